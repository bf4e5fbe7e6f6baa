"""The key in a corosync.conf: no run brings it anywhere but into the files of its nodes."""

import json
import threading

import pytest
import salt.utils.event

KEY = b"Marker/" + b"k3y+" * 32
#: the files of a node that are to have it, with their copies on its disk, and the simulated daemons.
ITS_PLACES = ("corosync.conf", "state")


def with_key(site, key=KEY):
    """Give all copies of the configuration a key of their own."""
    for path, data in site.files().items():
        path.write_bytes(data.replace(b"totem {\n", b"totem {\n  key: " + key + b"\n"))


def found(site):
    """The files outside of a node's own that have the key: the master's cache, the minions', their logs."""
    files = (path for path in site.folder.rglob("*") if path.is_file() and not path.is_symlink())
    having = {str(path.relative_to(site.folder)) for path in files if KEY[:20] in path.read_bytes()}
    return {name for name in having if not name.rpartition("/")[2].startswith(ITS_PLACES)}


class Heard:
    """Everything that goes over the master's bus in a block, as it is packed."""

    def __init__(self, site):
        self.config, self.data, self.over = site.config, b"", threading.Event()
        self.ready = threading.Event()
        self.thread = threading.Thread(target=self._listen, daemon=True)

    def _listen(self):
        with salt.utils.event.get_master_event(self.config, self.config["sock_dir"], listen=True) as bus:
            self.ready.set()
            while not self.over.is_set():
                event = bus.get_event(wait=0.5, full=True)
                self.data += json.dumps(event, default=repr).encode() if event else b""

    def __enter__(self):
        self.thread.start()
        self.ready.wait(10)
        return self

    def __exit__(self, *_):
        self.over.set()
        self.thread.join(10)


@pytest.mark.nightly
def test_the_key_of_a_configuration_stays_on_its_nodes(site):
    with_key(site)
    printed = b""
    with Heard(site) as heard:
        for cut, words in (
            (False, ("corosync.status",)),
            (False, ("corosync.plan", "degraded", "diff=True")),
            (True, ("corosync.apply", "degraded", "--log-level=debug")),
            (False, ("corosync.apply", "nominal", "--log-level=debug")),
            (False, ("corosync.journal", "last=1")),
            (False, ("corosync.verify",)),
        ):
            site.cut("vrack") if cut else site.heal()
            ret = site.run(*words)
            assert ret.returncode == 0, ret
            printed += (ret.stdout + ret.stderr).encode()
        printed += site.run("corosync.report").stdout.encode()
        result = site.salt("*", "pmxcfs.files", "corosync.conf"), site.salt("*", "state.apply", "corosync")
        printed += b"".join((ret.stdout + ret.stderr).encode() for ret in result)
    copies = set(site.files().values())
    assert len(copies) == 1 and KEY in copies.pop(), "each node has put its own back"
    assert b"corosync.step" in heard.data and b"secret-" in heard.data, "the steps were heard"
    assert KEY[:20] not in heard.data and KEY[:20] not in printed
    assert found(site) == set()


@pytest.mark.nightly
def test_a_node_with_another_key_is_detected(site):
    with_key(site)
    path = site.folder / "pve2/root/etc/corosync/corosync.conf"
    path.write_bytes(path.read_bytes().replace(KEY, KEY[::-1]))
    ret = site.run("corosync.status")
    assert "copies-clash" in ret.codes and KEY[:20].decode() not in ret.stdout, ret
    ret = site.run("corosync.apply")
    assert ret.returncode == 0 and KEY[:20].decode() not in ret.stdout, ret
    assert KEY in path.read_bytes(), "it has the others' from the cluster file"
