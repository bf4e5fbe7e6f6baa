"""The arbiter: the host that provides the quorum device's vote."""

from __future__ import annotations

import posixpath
from typing import Any, cast

from pve_corosync import addresses
from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.responses import extract_error, shorten_error
from pve_corosync.findings import Finding, found
from pve_corosync.members.procedure import WAIT, Procedure, Stopped
from pve_corosync.members.qdevice_state import get_arbiter_address
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import QuorumDevice
from pve_corosync.texts import split_lines
from pve_corosync.tools import qdevice

#: seconds to wait for the installation of a package with its dependencies.
INSTALL_WAIT = 300
#: seconds after which a node's test connection to the arbiter's port times out.
CONNECT_S = 5
QNETD = "corosync-qnetd"
PORT = 5403
FOLDER = "/etc/corosync/qnetd"
STORE = f"{FOLDER}/nssdb"
#: By default the daemon also serves clients without TLS, and so without a certificate. This drop-in requires
#: TLS. The option's value is ``req`` (corosync-qnetd.c), although corosync-qnetd(8) says ``required``.
DROP_IN = f"/etc/systemd/system/{QNETD}.service.d/pve-corosync.conf"
REQUIRE_TLS = ["[Service]", "ExecStart=", f"ExecStart={QNETD} -f -s req $COROSYNC_QNETD_OPTIONS"]


class Arbiter:
    """The arbiter host, a Salt minion that needs no code of this project.

    Only Salt's built-in functions are used. corosync-qnetd has its own certificate authority, and only root
    can sign (corosync-qnetd-certutil(8)). One arbiter serves many clusters, identified by name.
    """

    def __init__(self, run: Procedure, wanted: QuorumDevice):
        self.run = run
        # ``wanted.minion`` is never None here: every caller passes a device whose arbiter has a minion.
        self.minion = cast("str", wanted.minion)
        self.host = wanted.host

    def _call(self, function: str, kwarg: dict, wait: float = WAIT) -> Any:
        event = self.run.backend.call_outside_minion(self.minion, function, kwarg, wait)
        if event is None:
            raise Stopped(format_message("arbiter-silent", minion=self.minion))
        value, problem = response_schemas.checked(event.get("return"))
        if problem or not event.get("success", True) or event.get("retcode"):
            error = shorten_error(problem or extract_error(event) or str(value))
            raise Stopped(format_message("arbiter-failed", minion=self.minion, what=function, error=error))
        return value

    def _run_program(self, *argv: str, wait: float = WAIT) -> str:
        """Run a program on the arbiter and return its standard output."""
        kwarg = {"cmd": list(argv), "python_shell": False, "ignore_retcode": True}
        result = self._call("cmd.run_all", kwarg, wait)
        if result["retcode"]:
            output = result["stderr"] or result["stdout"]
            error = shorten_error(output or format_message("exit-code", code=result["retcode"]))
            raise Stopped(format_message("arbiter-failed", minion=self.minion, what=argv[0], error=error))
        return result["stdout"]

    def is_installed(self) -> bool:
        return bool(self._call("cmd.has_exec", {"cmd": "corosync-qnetd-certutil"}))

    def install(self) -> None:
        """Install the package, which creates the certificate authority and starts the daemon.

        TLS is required first, because a repeat of an interrupted run leaves an installed arbiter as it is.
        """
        run = self.run
        text = format_message("install/on", package=QNETD, node=self.minion)
        begun = run.backend.elapsed()
        run.backend.report_progress(text)
        self._call("file.mkdir", {"dir_path": posixpath.dirname(DROP_IN)})
        self._call("file.write", {"path": DROP_IN, "args": REQUIRE_TLS})
        self._call("pkg.install", {"pkgs": [QNETD], "refresh": True}, INSTALL_WAIT)
        run.record_act(self.minion, text, begun)

    def confirm_tls(self) -> None:
        """Stop unless the running daemon requires TLS."""
        if not qdevice.is_tls_required(self._run_program("corosync-qnetd-tool", "-s")):
            raise Stopped(format_message("arbiter-without-tls", minion=self.minion, path=DROP_IN))

    def check(self, cluster: str, services: dict[str, dict]) -> list[Finding]:
        """Return an error if a node cannot reach the arbiter, or another cluster uses it under our name.

        If none of our nodes uses this arbiter, a client with our cluster's name must belong to another
        cluster, whatever its address.

        :param cluster: The cluster's name.
        :param services: ``{node: result of corosync.device}``.
        """
        kwargs = {"host": self.host, "port": PORT, "timeout": CONNECT_S}
        responses, failures = self.run.ask(self.run.request.nodes, "network.connect", kwargs, CONNECT_S + 10)
        unreachable = sorted([*failures, *(name for name, row in responses.items() if not row["result"])])
        if unreachable:
            params = {"host": self.host, "port": PORT, "minion": self.minion, "service": QNETD}
            # Return early, because corosync-qnetd-tool may fail too if the daemon is unreachable.
            return [found("device-arbiter", nodes=unreachable, words=params)]
        clients = self._run_program("corosync-qnetd-tool", "-l", "-c", cluster)
        is_ours = any(row["active"] and get_arbiter_address(row) == self.host for row in services.values())
        if qdevice.has_clients(clients) and not is_ours:
            params = {"host": self.host, "cluster": cluster}
            return [found("device-arbiter", "namesake", nodes=[], words=params)]
        return []

    def list_clients(self, cluster: str) -> list[int]:
        """Return the nodeids of the cluster's nodes that are connected to the arbiter.

        The timeout is short, because the removal of a node waits for this answer, and the cluster may have no
        quorum until that node is removed.
        """
        wait = self.run.settings["gather_timeout"]
        text = self._run_program("corosync-qnetd-tool", "-l", "-c", cluster, wait=wait)
        return qdevice.list_client_ids(text)

    def read_ca_certificate(self) -> str:
        """Return the arbiter's CA certificate, as PEM."""
        text = self._run_program("certutil", "-L", "-d", f"sql:{STORE}", "-n", "QNet CA", "-a")
        return "\n".join(line.strip() for line in split_lines(text.strip()))

    def sign(self, request: str, cluster: str, node: str) -> str:
        """Sign a node's certificate request and return the certificate. Both are base64."""
        path = f"{FOLDER}/{cluster}-{node}.crq"
        self._call("hashutil.base64_decodefile", {"instr": request, "outfile": path})
        try:
            self._run_program("corosync-qnetd-certutil", "-s", "-c", path, "-n", cluster)
            signed = self._call("hashutil.base64_encodefile", {"fname": f"{STORE}/cluster-{cluster}.crt"})
            return "".join(signed.split())
        finally:
            self._call("file.remove", {"path": path})


def check_leaving_node(run: Procedure, node: str, cluster: Cluster) -> Finding:
    """Return an error if a node that is being removed is still connected to the arbiter.

    Otherwise, or if the arbiter cannot be asked, return a warning that the node must stay off.
    """
    host = cluster.view.device.get("net.host", "")
    name = run.request.layout.cluster_name
    try:
        clients = _find_arbiter(run, host).list_clients(name)
    except Stopped as error:
        return found("remove-keep-off", "unasked", node=node, words={"error": error})
    if cluster.nodelist.get(node, {}).get("nodeid") in clients:
        return found("remove-alive", "arbiter", node=node, words={"host": host})
    return found("remove-keep-off", node=node)


def _find_arbiter(run: Procedure, host: str) -> Arbiter:
    """Return the arbiter whose minion has the address ``host``.

    The minion is searched by address, because a pillar with ``device: false`` names no minion.

    :raises Stopped: No minion has that address, or several have.
    """
    minions = run.backend.find_minions_at(host) if addresses.parse(host) else set()
    if len(minions) != 1:
        raise Stopped(format_message("arbiter-unknown", host=host, count=len(minions)))
    return Arbiter(run, QuorumDevice(host, minions.pop(), None))
