"""
The quorum device on a node: the service ``corosync-qdevice`` and the certificates that identify it to the
arbiter, as ``orch.device`` sets them up.

Part of the execution module ``corosync``. It uses the tools of the package ``corosync-qdevice``, which have
one certificate store at a fixed path (corosync-qdevice-net-certutil(8)). Only public data leaves the node: a
certificate signing request.

:depends: the packages corosync and corosync-qdevice

.. versionadded:: 0.3.0
"""

import base64
import binascii
import os
import shutil
import sys

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.arguments import Line, Name, Text
from pve_corosync.api.public_function import internal
from pve_corosync.node import files, subprocesses
from pve_corosync.node.systemd_timer import QDEVICE_UNIT
from pve_corosync.tools import qdevice
from pve_corosync.tools.qdevice import FOLDER, STORE
from salt.exceptions import CommandExecutionError, SaltInvocationError

__virtualname__ = "corosync"

TOOL = "corosync-qdevice-net-certutil"
#: the name under which corosync-qdevice-net-certutil stores the CA's certificate.
CA_CERTIFICATE = "QNet CA"
#: the name under which corosync-qdevice-net-certutil stores the node's certificate.
NODE_CERTIFICATE = "Cluster Cert"
#: seconds for a call of corosync-qdevice-net-certutil, which may generate a key, and for ``systemctl``, which
#: waits until the service is ready (systemd itself waits 90 s).
SLOW_TIMEOUT_S = 60.0
#: a Python program that unregisters the quorum device from Corosync (votequorum.h). corosync-qdevice does
#: that itself only on a clean exit.
_UNREGISTER = """
import ctypes
library, handle = ctypes.CDLL("libvotequorum.so.8"), ctypes.c_uint64()
assert library.votequorum_initialize(ctypes.byref(handle), None) == 1
library.votequorum_qdevice_unregister(handle, b"Qdevice")
library.votequorum_finalize(handle)
"""


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "corosync-cfgtool", "corosync")


def device() -> dict:
    """
    Return the state of the quorum device (QDevice) on this node.

    Returns ``{"installed", "active", "enabled": bool, "authority": PEM, "cluster": name, "arbiter":
    address, "tie_breaker": text, "store": bool}``. ``authority`` is the arbiter's CA certificate in the
    node's certificate store, and ``cluster`` is the name in the node's own certificate. ``arbiter`` and
    ``tie_breaker`` are the values that the running service uses.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' corosync.device
    """
    store = f"sql:{files.path(STORE)}"
    results = subprocesses.run_all(
        {
            "active": ["systemctl", "is-active", "--quiet", QDEVICE_UNIT],
            "enabled": ["systemctl", "is-enabled", "--quiet", QDEVICE_UNIT],
            "authority": ["certutil", "-L", "-d", store, "-n", CA_CERTIFICATE, "-a"],
            "own": ["certutil", "-L", "-d", store, "-n", NODE_CERTIFICATE],
            "works": qdevice.STATUS_COMMAND,
        }
    )
    texts = {key: row.out if row.rc == 0 else "" for key, row in results.items()}
    return {
        "installed": bool(shutil.which(TOOL, path=subprocesses.environment()["PATH"])),
        "active": results["active"].rc == 0,
        "enabled": results["enabled"].rc == 0,
        "authority": qdevice.extract_certificate(texts["authority"]),
        "cluster": qdevice.parse_common_name(texts["own"]),
        **qdevice.parse_status(texts["works"]),
        "store": os.path.isdir(files.path(FOLDER)),
    }


@internal
@public
def device_request(authority: Text, cluster: Name) -> dict:
    """Generate a new key for the quorum device, and return a signing request for the arbiter.

    :param authority: The arbiter's CA certificate, PEM.
    :param cluster: The cluster's name in corosync.conf.

    An existing certificate is replaced. Returns ``{"request": base64}``.
    """
    pem = qdevice.extract_certificate(authority)
    if not pem:
        raise SaltInvocationError("authority: no certificate in it; needed is PEM, as in qnetd-cacert.crt")
    if os.sep in cluster:
        raise SaltInvocationError(f"{cluster!r} cannot be the name of a certificate")
    shutil.rmtree(files.path(STORE), ignore_errors=True)
    shell.run([TOOL, "-i", "-c", _write_file("qnetd-cacert.crt", f"{pem}\n".encode())], SLOW_TIMEOUT_S)
    shell.run([TOOL, "-r", "-n", cluster], SLOW_TIMEOUT_S)
    data = files.read(files.path(f"{STORE}/qdevice-net-node.crq"))
    if not data:
        raise CommandExecutionError(f"{TOOL} -r left no request in {STORE}")
    return {"request": base64.b64encode(data).decode("ascii")}


@internal
@public
def device_certificate(certificate: Line, cluster: Name) -> dict:
    """Import the certificate that the arbiter issued for the last request.

    :param certificate: The arbiter's output, base64.
    :param cluster: As for ``corosync.device_request``.

    Returns ``{"cluster": name}``.
    """
    try:
        data = base64.b64decode(certificate, validate=True)
    except binascii.Error as exc:
        raise SaltInvocationError(f"certificate: no base64: {exc}") from None
    shell.run([TOOL, "-M", "-c", _write_file("cluster.crt", data)], SLOW_TIMEOUT_S)
    if device()["cluster"] != cluster:
        raise CommandExecutionError(f"{STORE} has no certificate for {cluster} after {TOOL} -M")
    return {"cluster": cluster}


@internal
def device_start() -> dict:
    """Enable and restart the service of the quorum device, so that it reads corosync.conf again.

    Returns the same as ``corosync.device``.
    """
    subprocesses.run(["systemctl", "reset-failed", QDEVICE_UNIT])
    for verb in ("enable", "restart"):
        shell.run(["systemctl", verb, QDEVICE_UNIT], SLOW_TIMEOUT_S)
    return device()


@internal
def device_stop() -> dict:
    """Stop and disable the service of the quorum device.

    Corosync still expects the device's vote until the section ``device`` is removed from corosync.conf.
    Returns the same as ``corosync.device``.
    """
    if device()["installed"]:
        shell.run(["systemctl", "disable", "--now", QDEVICE_UNIT], SLOW_TIMEOUT_S)
        subprocesses.run(["systemctl", "reset-failed", QDEVICE_UNIT])
    return device()


@internal
def device_forget() -> dict:
    """Remove the quorum device's certificates, and any registration that a crashed service left in corosync.

    Refused while the service runs. Returns the same as ``corosync.device``.
    """
    if device()["active"]:
        raise CommandExecutionError("corosync-qdevice runs: first corosync.device_stop")
    shutil.rmtree(files.path(os.path.dirname(FOLDER)), ignore_errors=True)
    subprocesses.run([sys.executable or "python3", "-I", "-S", "-c", _UNREGISTER])
    return device()


def _write_file(name: str, data: bytes) -> str:
    path = files.path(f"{FOLDER}/{name}")
    files.install(path, data, folder_mode=0o770)
    return path
