"""The code served by GitFS with the lines of docs/install.md."""

import subprocess

import pytest

from tests.integration._gitfs import git, gitfs_lines
from tests.support.package_layout import REPO


def repository(folder):
    git(folder, "init", "-q", "-b", "main")
    git(folder, "add", "-A")
    git(folder, "commit", "-qm", "everything")
    return f"file://{folder}"


@pytest.fixture
def master(tmp_path, alone):
    """A function that runs a runner of a master whose configuration is that of the page; no daemon."""
    ours, own, srv = tmp_path / "ours", tmp_path / "own", tmp_path / "srv"
    subprocess.run(
        ["git", "-C", str(REPO), "checkout-index", "--all", f"--prefix={ours}/"],
        check=True,
    )
    for path, text in {own / "web.sls": "x: {test.nop: []}\n", own / "tests/file": "mine\n"}.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    srv.mkdir()
    (srv / "top.sls").write_text("base: {'*': [corosync]}\n")
    lines = gitfs_lines(repository(ours))
    lines["gitfs_remotes"].insert(0, {repository(own): [{"base": "main"}]})
    salt_run = alone(**({"file_roots": {"base": [str(srv)]}} | lines))

    def run(function):
        done = salt_run(function)
        assert done.returncode == 0, done
        return done.data

    return run


@pytest.mark.nightly
def test_states_and_code_come_from_git_and_the_users_own_files_stay(master):
    assert master("fileserver.update") is True
    files = set(master("fileserver.file_list"))
    assert {"top.sls", "web.sls", "tests/file"} <= files
    assert {"orch/failover.sls", "corosync/init.sls", "reactor/watch.sls", "_runners/corosync.py"} <= files
    synced = master("saltutil.sync_all")
    assert "utils.pve_corosync.run.apply" in synced["utils"] and "runners.corosync" in synced["runners"]
    assert master("corosync.about")["code"].endswith("extmods/utils/pve_corosync")
    again = master("saltutil.sync_all")
    assert not any(again.values()), again
