import os

import pytest

pytest.importorskip("salt")

from pve_corosync.adapters import salt_module as module
from pve_corosync.node import files
from salt.exceptions import CommandExecutionError, SaltInvocationError


def test_paths_lie_below_the_configured_root():
    assert module.root() == "" and files.path("/etc/x") == "/etc/x"
    assert module.root({"pve_corosync": {"root": "/tmp/r"}}) == "/tmp/r"


def test_a_pillar_passed_with_the_call_wins():
    own = {"corosync": {"layout": "a"}}
    assert module.pillar(own) == {"layout": "a"} and module.pillar({}) is None
    assert module.pillar(own, {"layout": "b"}) == module.pillar(own, '{"layout": "b"}') == {"layout": "b"}
    with pytest.raises(SaltInvocationError, match="pillar='{no.*nothing was done"):
        module.pillar(own, "{no")


@pytest.mark.parametrize("old, error", [(False, CommandExecutionError), (True, AttributeError)])
def test_a_function_synced_before_the_core_reports_the_upgrade(tmp_path, old, error):
    """Its file can be loaded: what the core lacks is only used when it is called."""
    path = tmp_path / "corosync.py"
    path.write_text("def look(): return files.not_there_yet")
    if old:
        os.utime(path, (1e9, 1e9))
    salts = {"__file__": str(path), "files": files}
    exec(path.read_text(), salts)
    with pytest.raises(error, match="under way" if not old else "not_there_yet"):
        module.public(salts["look"])()


def test_a_bad_argument_is_not_blamed_on_an_upgrade(tmp_path):
    """Salt's error for a bad argument is a TypeError, as that of a call to an older core is."""
    path = tmp_path / "corosync.py"
    path.write_text("def look(): raise SaltInvocationError('node=pve9')")
    namespace = {"__file__": str(path), "SaltInvocationError": SaltInvocationError}
    exec(path.read_text(), namespace)
    with pytest.raises(SaltInvocationError, match="node=pve9"):
        module.public(namespace["look"])()
