"""The first day on an ordinary master: the steps of docs/install.md, as far as they need no cluster."""

import pytest

from lab.patience import patient
from tests.support.package_layout import REPO

pytestmark = pytest.mark.nightly


@pytest.fixture(scope="module")
def master(salt_factories, tmp_path_factory):
    """Someone's master, with a state of its own and the one line that was added to ``file_roots``."""
    own = tmp_path_factory.mktemp("srv-salt")
    (own / "mine.sls").write_text("mine:\n  test.nop: []\n")
    daemon = salt_factories.salt_master_daemon(
        "first-day", overrides={"file_roots": {"base": [str(own), str(REPO / "states")]}}
    )
    with daemon.started(), daemon.salt_minion_daemon("node1").started():
        yield daemon


def test_a_missing_sync_or_pillar_is_named_and_the_masters_own_states_still_apply(master):
    run, salt = master.salt_run_cli(timeout=round(patient(60))), master.salt_cli(timeout=round(patient(60)))
    assert "'corosync.status' is not available" in run.run("corosync.status").stdout
    assert "modules.corosync" in salt.run("saltutil.sync_all", minion_tgt="node1").data["modules"]
    assert "runners.corosync" in run.run("saltutil.sync_all").data["runners"]
    ret = run.run("corosync.status")
    assert ret.returncode == 2 and [row["code"] for row in ret.data["findings"]] == ["cluster-none"], ret
    assert salt.run("state.apply", "mine", minion_tgt="node1").returncode == 0
