"""How setup handles the master's service."""

import pytest
from pve_corosync.node import files
from pve_corosync.setup.salt_cli import SaltCli

#: systemd refuses a start after too many failed ones, until ``reset-failed``.
SYSTEMCTL = """
case $1 in
    is-active) test -e "$WORLD/running" ;;
    reset-failed) touch "$WORLD/reset" ;;
    restart) [ -e "$WORLD/reset" ] || { echo "start-limit-hit" >&2; exit 1; }; touch "$WORLD/running" ;;
esac
"""


def test_a_master_that_has_hit_its_start_limit_is_restarted(node):
    node.tool("systemctl", SYSTEMCTL)
    master = SaltCli(str(node.root))
    assert not master.is_master_running()
    master.restart_master()
    assert master.is_master_running()


def test_a_restart_that_fails_is_an_error(node):
    node.tool("systemctl", "echo 'Job for salt-master.service failed' >&2; exit 1")
    with pytest.raises(files.Failed, match="salt-master"):
        SaltCli(str(node.root)).restart_master()
