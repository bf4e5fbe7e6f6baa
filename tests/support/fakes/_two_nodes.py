"""
Two fake nodes, pve1 asking pve2 by a fake ssh, and the part of pmxcfs that brings the cluster file to both.
"""

import json
import shutil
import threading

from pve_corosync.conf import parse
from pve_corosync.masterless.backend import Sight
from pve_corosync.masterless.minion import LocalMinion

from lab.patience import patient
from tests.support.builders.clusters import as_observed
from tests.support.fakes._corosync_world import PUBLIC, VRACK, Node, conf
from tests.support.fakes._pve_world import put
from tests.support.salt_loaders import build_minion_opts, load_minion, load_state_functions, load_state_run

ADDRESSES = {name: {"vrack": VRACK[name], "public": PUBLIC[name]} for name in VRACK}
PILLAR = {
    "cluster_name": "prod",
    "nodes": {name: {"nodeid": n, "addresses": ADDRESSES[name]} for n, name in enumerate(sorted(VRACK), 1)},
    "layouts": {
        "nominal": {"links": {0: {"network": "vrack"}}, "primary": "vrack"},
        "degraded": {
            "links": {0: {"network": "public"}, 1: {"network": "vrack", "priority": 10}},
            "primary": "public",
        },
    },
    "layout": "nominal",
}
#: the rest of ``totem``. Without encryption, a link on the public network would be refused.
INTERFACES = "  crypto_cipher: aes256\n  crypto_hash: sha256\n  interface {\n    linknumber: 0\n  }\n"


class Pair:
    """
    pve1 (``one``) and pve2 (``two``); Salt runs on pve1. ``deaf`` makes pve2 unreachable by ssh.
    """

    def __init__(self, path, monkeypatch):
        self.path = path
        self.two = self._node(path / "two", monkeypatch, 2)
        self.one = self._node(path / "one", monkeypatch, 1)
        self.two.tool("salt-call", "echo 'no Salt here' >&2; exit 1")
        self.deaf = path / "one/deaf"
        self.one.tool(
            "ssh",
            f"""
            while [ "$1" != -- ]; do shift; done; shift
            if [ -s "$WORLD/refusals" ]; then
                truncate -s -1 "$WORLD/refusals"
                echo "kex_exchange_identification: read: Connection reset by peer" >&2
                exit 255
            fi
            case "$*" in "corosync -t"*)
                if [ -e "$WORLD/deaf-check" ]; then echo "client_loop: Broken pipe" >&2; exit 255; fi
            esac
            if [ -e "$WORLD/deaf" ]; then echo "ssh: connect to host: Connection timed out" >&2; exit 255; fi
            export WORLD={path}/two RING_ROOT={path}/two/root
            export PATH={path}/two/bin:/usr/sbin:/usr/bin:/sbin:/bin
            exec "$@"
            """,
        )
        self.one.tool(  # the call that publishes the address of pve1, which is its last argument
            "perl",
            f"""
            for address; do :; done
            for file in {path}/*/root/etc/pve/.members; do
                sed -i 's/\\("pve1": [^}}]*"ip": "\\)[^"]*/\\1'$address/ "$file"
            done
            """,
        )
        self.pillar = json.loads(json.dumps(PILLAR))
        self.context = {}

    @staticmethod
    def _node(path, monkeypatch, number):
        path.mkdir()
        node = Node(path, monkeypatch)
        node.daemon(me=number)
        rows = [
            {
                "ifname": f"eth{n}",
                "mtu": 1500,
                "addr_info": [{"local": ADDRESSES[f"pve{number}"][network], "prefixlen": 24}],
            }
            for n, network in enumerate(("vrack", "public"))
        ]
        node.tool("ip", f"echo '{json.dumps(rows)}'")
        node.file("etc/hosts", "127.0.0.1 localhost\n10.66.0.1 pve1.example pve1\n10.66.0.2 pve2\n")
        node.file("etc/pve/priv/lock/.keep", "").unlink()
        node.file("etc/pve/nodes/pve2/ssh_known_hosts", "pve2 ssh-rsa AAAA\n")
        for copy in (node.local, node.cluster):
            copy.write_text(conf(5, extra=INTERFACES))
        node.file("etc/pve/.members", members())
        (node.root / "etc/corosync/authkey").chmod(0o400)
        node.mount()
        return node

    def keep(self):
        """
        Keep all files as they are now, for :meth:`restore`.
        """
        shutil.copytree(self.path, f"{self.path}-kept", symlinks=True)

    def restore(self):
        """
        Let everything be as it was at :meth:`keep`, so that a scene that costs seconds is made once.
        """
        shutil.rmtree(self.path)
        shutil.copytree(f"{self.path}-kept", self.path, symlinks=True)
        self.pillar = json.loads(json.dumps(PILLAR))

    @property
    def both(self):
        return (self.one, self.two)

    def opts(self, test=False):
        return build_minion_opts(self.one.root, test=test, pillar={"corosync": self.pillar})

    def call(self, function, *args, **kwargs):
        """
        Call an execution function on pve1.
        """
        loaders = load_minion(self.opts())
        self.context = loaders.context
        return loaders.modules[function](*args, **kwargs)

    def observe(self):
        """
        Return what pve1 sees: ``{"nodes": {name: facts}, "silent": [name], "why": {name: text}}``.
        """
        opts = self.opts()
        functions = load_minion(opts).modules

        def gather():
            minion = LocalMinion(functions, opts, opts["grains"], opts["pillar"])
            sight = Sight(minion.build_request(minion.load_pillar()[0], "pve1"), functions)
            return as_observed(sight.gather(functions["corosync.facts"]())[0]) | {"why": sight.peers.why}

        return functions.run(gather)

    def state(self, function, name, test=False, lowstate=(), **kwargs):
        """
        Call a state function on pve1; ``lowstate`` has the states of the same run.
        """
        opts = self.opts(test)
        if lowstate or opts["file_client"] != "local":
            return load_state_functions(load_minion(opts), lowstate)[function](name, **kwargs)
        return load_state_run(opts).states[function](name, **kwargs).filtered

    def quorum(self, yes, dead=()):
        """
        Give both nodes quorum or take it, with links that are dead.
        """
        for node in self.both:
            node.daemon(quorate=yes, dead_links=list(dead))
            node.mount(writable=yes)

    def texts(self):
        """
        All copies of the configuration, as a set.
        """
        return {path.read_text() for node in self.both for path in (node.local, node.cluster)}

    def links(self):
        """``{link: addresses}`` of the one text that all copies have."""
        (text,) = self.texts()
        return {number: link["addresses"] for number, link in parse(text).links().items()}

    def move(self, text):
        """Let both nodes have this file, and run it."""
        for node in self.both:
            put(node.local, text)
            put(node.cluster, text)
            node.reload(text)

    def follow(self):
        """Let pve2 do its share: it takes the local file of pve1."""
        put(self.two.local, self.one.local.read_text())
        self.two.reload(self.one.local.read_text())

    def pmxcfs(self):
        """
        Bring each new cluster file of pve1 to all copies and daemons, as pmxcfs does, until the block ends.
        """
        return _Distributor(self)


class _Distributor:
    def __init__(self, pair):
        self.pair, self.end = pair, threading.Event()
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.versions = []

    def __enter__(self):
        self.seen = self.pair.one.cluster.read_text()
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.end.set()
        self.thread.join(patient(10))

    def work(self):
        while not self.end.wait(0.05):
            if not self.pair.one.cluster.exists():
                continue
            text = self.pair.one.cluster.read_text()
            if not text or text == self.seen:  # pmxcfs does not pass an empty file on
                continue
            self.seen = text
            for path in (self.pair.two.cluster, self.pair.one.local, self.pair.two.local):
                put(path, text)
            for node in self.pair.both:
                self.versions.append(node.reload(text))


def members(pve1="10.66.0.1", pve2="10.66.0.2"):
    return json.dumps(
        {
            "nodename": "pve1",
            "version": 3,
            "cluster": {"name": "prod", "version": 5, "nodes": 2, "quorate": 1},
            "nodelist": {
                "pve1": {"id": 1, "online": 1, "ip": pve1},
                "pve2": {"id": 2, "online": 1, "ip": pve2},
            },
        }
    )
