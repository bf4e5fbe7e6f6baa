"""Without root, a simulated node still reports a key that belongs to root."""

import os
import types

from pve_corosync.node import facts, files

from lab.simulated_node.process import show_key_as_roots
from lab.simulated_node.world import AUTHKEY


def test_only_the_key_belongs_to_root(tmp_path, monkeypatch):
    key = tmp_path / AUTHKEY
    other = tmp_path / "other"
    key.parent.mkdir(parents=True)
    for path in (key, other):
        path.touch(0o400)
        os.chown(path, os.geteuid() or 1234, -1)
    for name in ("stat", "lstat", "fstat", "chown"):  # so that they are restored
        monkeypatch.setattr(os, name, getattr(os, name))
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))

    show_key_as_roots(types.SimpleNamespace(root=tmp_path))

    assert facts._read_key_rows()["keymode"].text == "0400 root:root"
    with other.open() as file:
        assert os.fstat(file.fileno()).st_uid != 0
