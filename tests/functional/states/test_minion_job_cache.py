"""The minion's cache of jobs: the state ``corosync.minion`` does not ask for it, and clears what is there."""

import pytest
import yaml
from pve_corosync.adapters import salt_job_cache

from lab.seed import read_minion_settings
from tests.support.salt_loaders import build_minion_opts, load_state_run

#: runs the unit's command at once, with the substitution that systemd makes.
SYSTEMD_RUN = """
while [ "${1#--}" != "$1" ]; do shift; done
exec sh -c "$(printf %s "$3" | sed 's/\\$\\$/$/g')" "$4" "$WORLD/restart-mark" "$6"
"""


class Minion:
    """A minion with a cached job, and with the settings of the state in its configuration."""

    def __init__(self, node):
        self.node = node
        self.own_settings = node.file(f"etc/salt/{salt_job_cache.OWN_SETTINGS}", read_minion_settings())
        main = node.file("etc/salt/minion", f"id: pve1\nroot_dir: {node.root}\n")
        self.cache = node.file("cache/minion_jobs/20260101000000000000/return.p", "").parents[1]
        node.tool("systemd-run", SYSTEMD_RUN)
        node.tool("systemctl", 'test -e "$WORLD/unit-runs"')
        # it has not been restarted yet
        self.opts = build_minion_opts(node.root, conf_file=str(main), cache_jobs=True)

    def clear(self, test=False):
        return load_state_run(self.opts).states.corosync.job_cache_cleared("cache", test=test).filtered


@pytest.fixture
def minion(node):
    return Minion(node)


def test_the_settings_of_the_state_do_not_make_salt_keep_jobs():
    settings = yaml.safe_load(read_minion_settings())
    assert settings["return_retry_tries"] and "cache_jobs" not in settings


def test_a_cache_that_nobody_asks_for_is_deleted_by_a_unit(minion):
    assert minion.clear()["changes"] == {"removed": str(minion.cache)}
    assert len(minion.node.calls("systemd-run")) == 1 and not minion.cache.exists()
    again = minion.clear()
    assert (again["result"], again["changes"]) == (True, {})


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("minion", "id: pve1\ncache_jobs: True\n"),
        ("minion.d/a.conf", "cache_jobs: yes\n"),
        ("minion.d/broken.conf", "cache_jobs: [True\n"),
    ],
)
def test_the_cache_stays_if_the_administrator_may_want_it(minion, name, text):
    minion.node.file(f"etc/salt/{name}", text)
    state = minion.clear()
    assert (state["result"], state["changes"]) == (True, {}) and minion.cache.exists()


def test_a_preview_before_the_upgrade_announces_the_deletion_and_deletes_nothing(minion):
    minion.own_settings.write_text("cache_jobs: True\n")
    state = minion.clear(test=True)
    assert state["result"] is None and state["changes"] and minion.cache.exists()


def test_a_deletion_under_way_is_not_started_again(minion, tmp_path):
    (tmp_path / "unit-runs").touch()
    assert minion.clear()["changes"] == {} and not minion.node.calls("systemd-run")


def test_a_unit_that_does_not_start_fails_the_state(minion):
    minion.node.tool("systemd-run", "echo 'Failed to connect to bus' >&2; exit 1")
    state = minion.clear()
    assert state["result"] is False and "Failed to connect to bus" in state["comment"]
