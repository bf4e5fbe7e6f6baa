"""Reads of /etc/pve start the program only if ``cat`` and ``ls`` leave a doubt."""

import os
from unittest import mock

import pytest
from pve_corosync.node import etc_pve_client, files


@pytest.fixture
def base(tmp_path, monkeypatch):
    folder = tmp_path / "etc/pve"
    (folder / "nodes/pve1").mkdir(parents=True)
    (folder / "local").symlink_to("nodes/pve1")
    (folder / "datacenter.cfg").write_bytes(b"# \xe4\r\n")
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(etc_pve_client, "ask", mock.Mock(wraps=etc_pve_client.ask))
    return folder


def test_files_that_exist_or_clearly_do_not_need_no_program(base):
    (base / "empty").touch()
    texts = {"datacenter.cfg": "# \xe4\r\n", "empty": "", "datacenter": None, "firewall/cluster.fw": None}
    assert etc_pve_client.read(texts, 30) == texts
    assert not etc_pve_client.ask.called


def test_a_missing_file_is_read_twice_while_another_node_replaces_one(base):
    (base / ".fuse_hidden0000000100000001").touch()
    assert etc_pve_client.read(["storage.cfg"], 30) == {"storage.cfg": None}
    assert etc_pve_client.ask.call_count == 2


@pytest.mark.parametrize("name", ["datacenter.cfg", "firewall/cluster.fw"])
def test_nothing_is_read_from_a_bare_mount_point(base, name):
    (base / "local").unlink()
    with pytest.raises(etc_pve_client.NoAnswer):
        etc_pve_client.read([name], 30)


def test_an_unreadable_file_is_not_reported_as_absent(base):
    with pytest.raises(etc_pve_client.NoAnswer):
        etc_pve_client.read(["nodes"], 30)


def test_a_read_that_hangs_is_waited_for_once(base):
    os.mkfifo(base / ".members")
    with pytest.raises(etc_pve_client.NoAnswer) as caught:
        etc_pve_client.read([".members"], 0.1)
    assert caught.value.late and not etc_pve_client.ask.called
