"""config.db: read as pmxcfs writes it, and copied with every file."""

import hashlib
import hmac
import os
import sqlite3

import pytest
from pve_corosync.node import database, files

KINDS = "parent INTEGER, version INTEGER, writer INTEGER, mtime INTEGER, type INTEGER, name TEXT, data BLOB"
TABLE = f"CREATE TABLE tree (inode INTEGER PRIMARY KEY NOT NULL, {KINDS})"
ROWS = [
    (0, 0, 812, 0, 1763900000, 8, "__version__", None),
    (2, 0, 2, 0, 1763800000, 4, "nodes", None),
    (3, 2, 3, 0, 1763800000, 4, "pve1", None),
    (4, 3, 700, 1, 1763800000, 8, "100.conf", b"memory: 1024\n"),
    (5, 0, 5, 0, 1763800000, 8, "storage.cfg", b""),
    (6, 99, 5, 0, 1763800000, 8, "lost", b"no way to the root"),
    (7, 0, 5, 0, 1763800000, 8, "../../escape", b"x"),
]


@pytest.fixture
def root(tmp_path, monkeypatch):
    path = tmp_path / database.CONFIG_DB.lstrip("/")
    path.parent.mkdir(parents=True)
    with sqlite3.connect(path) as base:
        base.execute("PRAGMA journal_mode=WAL")
        base.execute(TABLE)
        base.executemany("INSERT INTO tree VALUES (?,?,?,?,?,?,?,?)", ROWS)
    base.close()
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    return tmp_path


def test_the_index_has_the_version_of_the_tree_and_all_files(root):
    told = database.index()
    assert (told["version"], told["mtime"]) == (812, 1763900000)
    assert set(told["files"]) == {"nodes/pve1/100.conf", "storage.cfg"}
    (root / database.CONFIG_DB.lstrip("/")).unlink()
    assert database.index() is None


def test_a_copy_has_the_database_and_the_files_and_is_made_once(root):
    told = database.save("run1")
    folder = root / told["folder"].lstrip("/")
    assert (folder / "pve/nodes/pve1/100.conf").read_bytes() == b"memory: 1024\n"
    assert told["files"] == database.index()["files"]
    assert not os.stat(folder).st_mode & 0o077 and not os.stat(folder / "config.db").st_mode & 0o077
    with sqlite3.connect(root / database.CONFIG_DB.lstrip("/")) as base:
        base.execute("UPDATE tree SET data = 'other' WHERE inode = 4")
    base.close()
    assert database.save("run1") == told  # saved before the halves met


def test_what_cannot_be_read_is_told(root):
    path = root / database.CONFIG_DB.lstrip("/")
    path.write_bytes(b"no database at all, and long enough for a header" * 40)
    with pytest.raises(database.DatabaseError, match="cannot be read"):
        database.index()
    with pytest.raises(database.DatabaseError):
        database.save("run1")
    assert not list(root.glob("**/halves/run1/config.db"))
    path.unlink()
    with pytest.raises(database.DatabaseError, match="does not exist"):
        database.save("run2")


def test_only_the_latest_copies_are_kept_and_always_the_new_one(root):
    for number in range(database.HALVES_KEPT + 2):
        folder = root / database.save(f"run{number}")["folder"].lstrip("/")
        os.utime(folder, (4e9 + number,) * 2)  # the clock is set back after each
    kept = {path.name for path in folder.parent.iterdir()}
    assert kept == {f"run{number}" for number in range(2, database.HALVES_KEPT + 2)}


PASSWORD = b"marker-of-a-password\n"
CA_KEY = b"marker of a private key " * 10


def write_files(root, contents):
    """Replace the files of the database by ``{path: content}``."""
    inodes, rows = {"": 0}, []
    for path, data in contents.items():
        parts = path.split("/")
        for depth, name in enumerate(parts, 1):
            own, parent = "/".join(parts[:depth]), "/".join(parts[: depth - 1])
            if own not in inodes:
                inodes[own] = len(inodes)
                kind, content = (database.FILE, data) if own == path else (database.DIRECTORY, None)
                rows.append((inodes[own], inodes[parent], 1, 1, 1, kind, name, content))
    with sqlite3.connect(root / database.CONFIG_DB.lstrip("/")) as base:
        base.execute("DELETE FROM tree WHERE inode")
        base.executemany("INSERT INTO tree VALUES (?,?,?,?,?,?,?,?)", rows)
    base.close()


@pytest.mark.parametrize(
    ("path", "content"),
    [
        ("priv/storage/backup.pw", PASSWORD),
        ("priv/realm/ldap.pw", PASSWORD),
        ("priv/notifications.cfg", b"smtp: mail\n\tpassword " + PASSWORD),
        ("nodes/pve1/priv/own", PASSWORD),
        ("datacenter.cfg", b"http_proxy: http://user:marker@proxy.example:3128\n"),
        ("sdn/ipams.cfg", b"netbox: main\n\ttoken marker\n"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_no_digest_lets_its_reader_test_a_guessed_password(root, path, content):
    write_files(root, {path: content, "priv/pve-root-ca.key": CA_KEY})
    for index in (database.index(), database.save("run1")):
        reported_keys = [bytes.fromhex(index["files"]["priv/pve-root-ca.key"]), b""]
        guesses = [hashlib.sha256(content), *(hmac.new(key, content, "sha256") for key in reported_keys)]
        assert not [guess for guess in guesses if guess.hexdigest() in index["files"][path]]


@pytest.mark.parametrize("key_file", ["etc/corosync/authkey", "priv/pve-root-ca.key"])
def test_the_digest_of_a_password_changes_only_with_it_or_with_the_key(root, key_file):
    def compute_digest(password, key=CA_KEY):
        (root / key_file).parent.mkdir(parents=True, exist_ok=True)
        (root / key_file).write_bytes(key)
        write_files(root, {"priv/storage/backup.pw": password, key_file: key})
        return database.index()["files"]["priv/storage/backup.pw"]

    first = compute_digest(PASSWORD)
    assert first == compute_digest(PASSWORD)
    assert first not in (compute_digest(b"another"), compute_digest(PASSWORD, b"another key"))


def test_files_without_a_password_keep_the_digest_of_earlier_releases(root):
    paths = ("datacenter.cfg", "nodes/pve1/qemu-server/100.conf", "priv/authorized_keys", "priv/authkey.key")
    write_files(root, dict.fromkeys(paths, b"keyboard: de\n"))
    assert database.index()["files"] == dict.fromkeys(paths, files.sha256(b"keyboard: de\n"))
