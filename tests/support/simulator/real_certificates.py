"""Real certificates for a simulated cluster, and programs outside it that verify them.

The product's own ``pve_certs`` runs on each node, and a client makes a TLS handshake in memory.
"""

import contextlib
import datetime
import functools
import ipaddress
import itertools
import ssl

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from pve_corosync.node import files, pveproxy, subprocesses
from salt.exceptions import CommandExecutionError

from tests.support.builders.node_certificates import KEY, encode_key, make_key
from tests.support.simulator.simulated_machine import Machine
from tests.support.simulator.simulated_minion import load_folder

ROOT_CA = "pve-root-ca.pem"


class Authority:
    """A CA. Each certificate is a minute younger than the one before."""

    def __init__(self, name):
        self.key = make_key()
        self.name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        self._serials = itertools.count(1)
        self.pem = self._sign(self.name, self.key, x509.BasicConstraints(True, None))

    def issue(self, key, name, *addresses):
        names = [x509.DNSName(name), *(x509.IPAddress(ipaddress.ip_address(text)) for text in addresses)]
        subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        return self._sign(subject, key, x509.SubjectAlternativeName(names))

    def _sign(self, subject, key, extension):
        serial = next(self._serials)
        start = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=-1, minutes=serial)
        end = start + datetime.timedelta(days=730)
        builder = x509.CertificateBuilder(self.name, subject, key.public_key(), serial, start, end)
        signed = builder.add_extension(extension, False).sign(self.key, hashes.SHA256())
        return signed.public_bytes(serialization.Encoding.PEM).decode()


class Certificates:
    """The certificates of a world's nodes.

    :param network: whose addresses they have at first; by default that of the node names.
    """

    def __init__(self, world, monkeypatch, folder, network=None):
        self.world, self.sim, self.folder = world, world.sim, folder
        self.authority = Authority("PVE Cluster Manager CA")
        self.keys = {node: make_key() for node in self.sim.daemons}
        self.renewals = []  # the node of each ``pvecm updatecerts --force``
        self.put(ROOT_CA, self.authority.pem)
        for node, daemon in self.sim.daemons.items():
            daemon.disk = daemon.disk | {"/etc/ssh/ssh_host_rsa_key.pub": KEY.encode()}
            self.put(f"nodes/{node}/ssh_known_hosts", f"{node} {KEY}")
            address = self.sim.address(network, node) if network else daemon.published
            self.install(node, "pve-ssl", self.authority.issue(self.keys[node], node, address))
        for function in ("facts", "update"):
            setattr(world.nodes, f"pve_certs_{function}", functools.partial(self._call, function))
        run = Machine.run

        def run_or_update(machine, argv, *more, **how):
            if argv[:2] == ["pvecm", "updatecerts"]:
                return self._update(machine.name, "--force" in argv)
            return run(machine, argv, *more, **how)

        monkeypatch.setattr(Machine, "run", run_or_update)
        monkeypatch.setattr(files, "backups", self._list_backups)
        monkeypatch.setattr(pveproxy, "_find_listener", lambda: "127.0.0.1")
        monkeypatch.setattr(pveproxy, "_fetch_certificate", lambda *_: self.connect(files.host()))

    def put(self, file, text):
        self.world.nodes._write_everywhere(file, text)

    def install(self, node, stem, pem):
        self.put(f"nodes/{node}/{stem}.pem", pem)
        self.put(f"nodes/{node}/{stem}.key", encode_key(self.keys[node]))

    def connect(self, node, authority=None, identity=None):
        """Return the certificate that a node serves, or None if a client that trusts this CA refuses it."""
        read = self.world.nodes._read_newest
        path = self.folder / "served.pem"
        pem = read(f"nodes/{node}/pveproxy-ssl.pem") or read(f"nodes/{node}/pve-ssl.pem")
        path.write_text(pem + encode_key(self.keys[node]))
        server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        server.load_cert_chain(path)
        if authority:
            client.load_verify_locations(cadata=authority.pem)
        else:
            client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
        up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
        near = client.wrap_bio(down, up, server_hostname=identity)
        far = server.wrap_bio(up, down, server_side=True)
        try:
            for end in (near, far, near, far):
                with contextlib.suppress(ssl.SSLWantReadError):
                    end.do_handshake()
        except ssl.SSLCertVerificationError:
            return None
        return near.getpeercert(binary_form=True)

    def pin(self):
        """Return what a client that pins each node's certificate remembers."""
        return {node: self.connect(node) for node in self.keys}

    def is_accepted(self, identify, authority=None):
        """Return whether a client that trusts a CA accepts each node as ``identify(node)``."""
        return all(self.connect(node, authority or self.authority, identify(node)) for node in self.keys)

    def _call(self, function, node, *args, **kwargs):
        try:
            with self.world._get_minion(node)._running():
                return load_folder("_modules")[1][f"pve_certs.{function}"](*args, **kwargs)
        except CommandExecutionError as error:
            return str(error)

    def _update(self, node, is_forced):
        """Do what PVE/Cluster/Setup.pm does: sign the old key for the present address."""
        if is_forced:
            self.renewals.append(node)
            if self.sim.read_etc_pve(node)[ROOT_CA] != self.authority.pem:
                return subprocesses.Result(1, "", "CA certificate and CA private key do not match", 0.0)
            pem = self.authority.issue(self.keys[node], node, self.sim.daemons[node].published)
            self.sim.write_etc_pve(node, f"nodes/{node}/pve-ssl.pem", pem)
        return subprocesses.Result(0, "", "", 0.0)

    def _list_backups(self, name):
        paths = self.sim.daemons[files.host()].disk
        copies = [files.path(path) for path in paths if path.startswith(f"{files.BACKUPS}/{name}.")]
        return sorted(copies, key=files._place)
