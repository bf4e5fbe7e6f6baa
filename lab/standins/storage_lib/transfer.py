"""The transfer of a volume to another node, with the processes and command lines of Proxmox VE.

Sources: ``storage_migrate`` in PVE/Storage.pm, PVE/CLI/pvesm.pm, and PVE/Storage/ZFSPoolPlugin.pm.
"""

import contextlib
import itertools
import os
import re
import shlex
import socket
import subprocess
import sys
from collections.abc import Callable

from storage_lib import zfs

INSECURE_PORTS = range(60000, 60050)
MIGRATION = "__migration__"

Log = Callable[[str], None]


class Failure(Exception):
    """What Perl's ``die`` prints, with the exit status that it ends with."""

    def __init__(self, text: str, status: int = 255) -> None:
        super().__init__(text)
        self.status = status


def send_volume(
    ssh: list[str], volume: str, snapshot: str, base: str, rate: float, network: str, log: Log
) -> None:
    """Send a snapshot, and those since its base.

    :param rate: in MB/s, or 0. :param network: for an insecure transfer the target's, else "".
    """
    options = ["-with-snapshots", "1", "-snapshot", snapshot]
    since = ["-base", base] if base else []
    _transfer(ssh, volume, [*options, *since], [*options, "-allow-rename", "0", *since], rate, network, log)


def migrate_volume(ssh: list[str], volume: str, rate: float, network: str, log: Log) -> str:
    """Copy a volume for an offline migration, and return its name on the target."""
    options = ["-with-snapshots", "0", "-snapshot", MIGRATION]
    snapshot = f"{name_dataset(volume)}@{MIGRATION}"
    lines = []

    def keep(line: str) -> None:
        lines.append(line)
        log(line)

    _run(["zfs", "snapshot", snapshot])
    try:
        importing = [*options, "-delete-snapshot", MIGRATION, "-allow-rename", "1"]
        _transfer(ssh, volume, options, importing, rate, network, keep)
    finally:
        _run(["zfs", "destroy", snapshot])
    return re.findall(r"successfully imported '(.+)'", "\n".join(lines))[0]


def _transfer(
    ssh: list[str],
    volume: str,
    exporting: list[str],
    importing: list[str],
    rate: float,
    network: str,
    log: Log,
) -> None:
    senders = [["pvesm", "export", volume, "zfs", "-", *exporting]]
    if rate:
        senders.append(["/usr/bin/cstream", "-t", str(int(rate * 1e6))])
    source = f"tcp://{network}" if network else "-"
    receiver = [*ssh, "--", "pvesm", "import", volume, "zfs", source, *importing]
    if network:
        _send_insecure(senders, receiver, log)
    else:
        _run_pipeline([*senders, receiver], log)


def export_volume(volume: str, _format: str, _file: str, *words: str) -> None:
    options = dict(zip(words[::2], words[1::2]))
    since = ["-I", options["-base"]] if "-base" in options else []
    _run(["zfs", "send", "-RpvU", *since, "--", f"{name_dataset(volume)}@{options['-snapshot']}"])


def import_volume(volume: str, _format: str, source: str, *words: str) -> None:
    """Receive a volume. If that fails, it is rolled back or destroyed, whoever has used it meanwhile."""
    options = dict(zip(words[::2], words[1::2]))
    base = options.get("-base")
    stream = None if source == "-" else _accept_sender()
    dataset = name_dataset(volume)
    if base and not _exists(f"{dataset}@{base}"):
        raise Failure(f"base snapshot '{dataset}@{base}' doesn't exist")
    if not base and _exists(dataset):
        if options.get("-allow-rename") != "1":
            raise Failure(f"volume '{dataset}' already exists")
        names = (f"{volume.rpartition('-')[0]}-{number}" for number in itertools.count())
        volume = next(name for name in names if not _exists(name_dataset(name)))
        dataset = name_dataset(volume)
    try:
        _run(["zfs", "recv", "-F", "-x", "encryption", "--", dataset], stream)
    except Failure:
        cleanup = ["rollback", "-r", "--", f"{dataset}@{base}"] if base else ["destroy", "-r", "--", dataset]
        subprocess.run(["zfs", *cleanup], check=False)
        raise
    if snapshot := options.get("-delete-snapshot"):
        _run(["zfs", "destroy", f"{dataset}@{snapshot}"])
    print(f"successfully imported '{volume}'")


def _exists(dataset: str) -> bool:
    command = ["zfs", "list", "-H", "-o", "name", dataset]
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False).returncode == 0


def name_dataset(volume: str) -> str:
    storage, _, name = volume.partition(":")
    return f"{zfs.read_pools()[storage]}/{name}"


def _accept_sender() -> socket.socket:
    address = os.environ["SSH_CONNECTION"].split()[2]
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as listener:
        for port in INSECURE_PORTS:
            with contextlib.suppress(OSError):
                listener.bind((address, port))
                break
        listener.listen(1)
        listener.settimeout(30)
        print(address, port, sep="\n", flush=True)
        return listener.accept()[0]


def _send_insecure(senders: list[list[str]], receiver: list[str], log: Log) -> None:
    """Send over a connection of the job's own, while the receiver's ssh is idle."""
    target = next(word for word in receiver if word.startswith("HostKeyAlias=")).partition("=")[2]
    error = None
    with subprocess.Popen(
        receiver, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as ssh:
        address = ssh.stdout.readline().strip()
        port = ssh.stdout.readline().strip()
        if not port.isdigit():
            raise Failure(f"failed to run insecure migration: no tunnel IP received, got '{address}'")
        with socket.create_connection((address, int(port))) as connection:
            try:
                _run_pipeline(senders, log, connection)
            except Failure as exc:
                error = exc
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_WR)
            for line in ssh.stdout:
                log(f"[{target}] {line.rstrip()}")
    check_exit(shlex.join(receiver), ssh.returncode, "failed to run insecure migration: ")
    if error:
        raise error


def _run_pipeline(commands: list[list[str]], log: Log, output: socket.socket | None = None) -> None:
    line = "set -o pipefail && " + " | ".join(" ".join(map(_quote, command)) for command in commands)
    reader, writer = os.pipe()
    with subprocess.Popen(
        ["/bin/bash", "-c", line], stdin=subprocess.DEVNULL, stdout=output or writer, stderr=writer
    ) as shell:
        os.close(writer)
        with open(reader, encoding="utf-8", errors="replace") as messages:
            for message in messages:
                log(message.rstrip())
    check_exit(line, shell.returncode)


def _quote(word: str) -> str:
    """Quote as Perl's String::ShellQuote does."""
    quoted = shlex.quote(word)
    return f"'{word}'" if "=" in word and quoted == word else quoted


def _run(command: list[str], stdin: socket.socket | None = None) -> None:
    check_exit(shlex.join(command), subprocess.run(command, stdin=stdin or sys.stdin, check=False).returncode)


def check_exit(command: str, code: int, prefix: str = "") -> None:
    """Fail as ``run_command`` does for a child's exit code, which is negative for a signal."""
    if code:
        end = f"got signal {-code}" if code < 0 else f"exit code {code}"
        raise Failure(f"{prefix}command '{command}' failed: {end}")
