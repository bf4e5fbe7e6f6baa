"""A simulated cluster that gets a quorum device, and the faults that prevent it."""

import base64

from pve_corosync import conf
from pve_corosync.members.qdevice import device as set_up
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.builders.clusters import as_cluster, as_observed
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import SimulatedCluster, pillar

HOST = "192.0.2.7"
DEVICE = {"host": HOST, "minion": "arbiter"}
PEM = "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----"
NOTHING = {
    "installed": False,
    "active": False,
    "enabled": False,
    "authority": "",
    "cluster": "",
    "arbiter": "",
    "tie_breaker": "",
    "store": False,
}


class Cluster(SimulatedCluster):
    """Nodes of the model with the service of a device, and an arbiter's machine; ``did`` has what is done."""

    def __init__(self, request, sim):
        super().__init__(request, sim)
        self.nodes = {name: dict(NOTHING) for name in sim.daemons}
        self.arbiter = {"installed": False, "alive": True, "listed": "", "authority": PEM.format("one")}
        self.filtered, self.did, self.signed = set(), [], None

    def section(self, name):
        return conf.parse(self.sim.daemons[name].local).get("quorum.device.net.host")

    def gather(self):
        observed, findings = as_observed(super().gather()[0]), []
        for name, row in observed["nodes"].items():
            if not self.nodes[name]["active"]:
                row["quorum"]["qdevice_votes"] = None
                continue
            votes = int(self.arbiter["alive"] and bool(self.section(name)))
            row["quorum"] |= {"qdevice_votes": votes, "total": len(self.nodes) + votes}
            row["quorum"]["expected"] = len(self.nodes) + 1
        return as_cluster(observed), findings

    def call_nodes(self, nodes, function, kwarg, wait, on_response=None, grace=None):
        if function not in ("corosync.device", "corosync.stage", "corosync.finish", "network.connect"):
            self.did.append((function.partition(".")[2], *nodes))
        return super().call_nodes(nodes, function, kwarg, wait, on_response, grace)

    def network_connect(self, name, host, port, timeout):
        assert (host, port) == (HOST, 5403)
        return {"result": name not in self.filtered, "comment": ""}

    def pkg_install(self, name, pkgs, refresh):
        self.nodes[name]["installed"] = True
        return {"corosync-qdevice": {"old": "", "new": "3.0.3"}}

    def corosync_device(self, name):
        return dict(self.nodes[name])

    def corosync_device_request(self, name, authority, cluster):
        assert self.nodes[name]["installed"]
        self.nodes[name] |= {"authority": authority, "cluster": "", "store": True}
        return {"request": base64.b64encode(name.encode()).decode()}

    def corosync_device_certificate(self, name, certificate, cluster):
        assert base64.b64decode(certificate).decode() == f"{name} signed"
        self.nodes[name]["cluster"] = cluster
        return {"cluster": cluster}

    def corosync_device_start(self, name):
        """One that starts without the section ends, and is failed after some tries (measured)."""
        document = conf.parse(self.sim.daemons[name].local)
        assert self.section(name) and self.nodes[name]["cluster"]
        tie = document.get("quorum.device.net.tie_breaker") or "lowest"
        self.nodes[name].update(active=True, enabled=True, arbiter=self.section(name), tie_breaker=tie)
        return self.corosync_device(name)

    def corosync_device_stop(self, name):
        assert not self.section(name), "Corosync still expects its vote"
        self.nodes[name] |= {"active": False, "enabled": False, "arbiter": "", "tie_breaker": ""}
        return self.corosync_device(name)

    def corosync_device_forget(self, name):
        assert not self.section(name)
        self.nodes[name] |= {"authority": "", "cluster": "", "store": False}
        return self.corosync_device(name)

    def call_outside_minion(self, minion, function, kwarg, wait):
        assert minion == "arbiter"
        value = getattr(self, "_there_" + function.partition(".")[2])(**kwarg)
        return {"return": value, "retcode": 0, "success": True}

    def _there_has_exec(self, cmd):
        return self.arbiter["installed"]

    def _there_mkdir(self, dir_path):
        return True

    def _there_write(self, path, args):
        self.arbiter["drop-in"] = " ".join(args)
        return "Wrote 3 lines"

    def _there_install(self, pkgs, refresh):
        self.did.append(("install", "arbiter"))
        self.arbiter["installed"] = True
        self.arbiter.setdefault(
            "tls", "Required" if " -s req " in self.arbiter.get("drop-in", "") else "Supported"
        )
        return {}

    def _there_run_all(self, cmd, python_shell, ignore_retcode):
        assert isinstance(cmd, list) and python_shell is False and self.arbiter["installed"]
        said = ""
        if cmd[0] == "certutil":
            said = self.arbiter["authority"]
        elif cmd == ["corosync-qnetd-tool", "-s"]:
            said = f"TLS:\t\t\t\t{self.arbiter['tls']} (client certificate required)\n"
        elif cmd[0] == "corosync-qnetd-tool":
            said = self.arbiter["listed"]
        else:
            self.signed += b" signed"
        return {"retcode": 0, "stdout": said, "stderr": ""}

    def _there_base64_decodefile(self, instr, outfile):
        self.signed = base64.b64decode(instr)
        return True

    def _there_base64_encodefile(self, fname):
        return base64.encodebytes(self.signed).decode()

    def _there_remove(self, path):
        return True


def cluster(device=DEVICE, nodes=("pve1", "pve2"), **more):
    given = pillar(nodes) | ({} if device is None else {"device": device})
    return Cluster(build_request(load_config(given), **more), simulation.Sim({0: "vrack"}, nodes))


def carry_out(backend, device=..., test=False):
    """Run with the pillar as it is, or with another device in it."""
    if device is not ...:
        backend.request = build_request(load_config(backend.request.config.raw_pillar | {"device": device}))
    backend.kept, backend.did = {}, []
    request = build_request(backend.request.config, force=backend.request.force)
    return set_up(request, backend, test=test)


def odd(backend):
    return cluster(nodes=("pve1", "pve2", "pve3"))


def silent(backend):
    backend.sim.silent = ["pve2"]


def cut(backend):
    backend.sim.dead = {"vrack"}


def edited(backend, old, new):
    for daemon in backend.sim.daemons.values():
        daemon.local = daemon.cluster = daemon.local.replace(old, new)


def two_node(backend):
    edited(backend, "quorum {\n", "quorum {\n  two_node: 1\n")


def votes(backend):
    edited(backend, "nodeid: 7\n    quorum_votes: 1", "nodeid: 7\n    quorum_votes: 2")


def filtered(backend):
    backend.arbiter["installed"] = True
    backend.filtered = {"pve2"}


def namesake(backend):
    backend.arbiter |= {
        "installed": True,
        "listed": 'Cluster "prod":\n  Client address: ::ffff:10.0.0.9:41000\n',
    }
