"""The time of a join and of a job's last attempt, from files as Proxmox VE writes them."""

import pytest
from pve_corosync.node import files, replication_state


@pytest.fixture
def write(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))

    def write_file(name, text=""):
        path = tmp_path / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    return write_file


def test_the_newest_backup_of_the_database_dates_the_join(write):
    assert replication_state.read_join_time() is None
    for name in ("config-999.sql.gz", "config-1798673912.sql.gz", "config-1898673912.sql.gz.mine"):
        write(f"/var/lib/pve-cluster/backup/{name}")
    assert replication_state.read_join_time() == 1798673912


@pytest.mark.parametrize(
    "text, tries",
    [
        ('{"200":{"local/pve2":{"last_try":1798673800,"fail_count":1}}}', {"200": {"pve2": 1798673800}}),
        ('{"200":{"local/pve2":{"last_try":0}}}', {"200": {}}),
        ('{"200":{"local/pve2":{"last_try":"soon"}}}', None),
        ('{"200":[]}', None),
        ("", None),
    ],
)
def test_only_a_readable_attempt_has_a_time(write, text, tries):
    assert replication_state.read_last_tries() is None
    write("/var/lib/pve-manager/pve-replication-state.json", text)
    assert replication_state.read_last_tries() == tries
