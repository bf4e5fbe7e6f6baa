"""The QEMU on the target of a live migration: its pid file, its monitor, and a socket that listens.

It runs as a program named ``kvm``, with the folder of these files and the VMID as arguments. It prints its
pid, and then the inode of that socket. The file ``VMID.states`` has its next answers to ``query-status``, of
which the last one stays; ``mute`` is no answer, and ``error`` a refusal. Each answer is added to
``VMID.asked``. The answer to any other command is in the file ``VMID.COMMAND``. The messages are those of
QEMU 10.0.
"""

import json
import os
import socket
import sys
from pathlib import Path

GREETING = {"QMP": {"version": {"qemu": {"micro": 0, "minor": 0, "major": 10}}, "capabilities": ["oob"]}}
EVENT = {"timestamp": {"seconds": 1, "microseconds": 0}, "event": "MIGRATION", "data": {"status": "active"}}
REFUSAL = {"error": {"class": "CommandNotFound", "desc": "Expecting capabilities negotiation"}}


def take_state(stem):
    state, *later = stem.with_suffix(".states").read_text().split()
    stem.with_suffix(".states").write_text(" ".join(later) or state)
    with stem.with_suffix(".asked").open("a") as log:
        print(state, file=log)
    return state


def serve(client, stem):
    def send(message):
        client.sendall(json.dumps(message).encode() + b"\r\n")

    send(GREETING)
    has_negotiated = False
    for request in map(json.loads, client.makefile("rb")):
        echo = {"id": request["id"]} if "id" in request else {}
        if request["execute"] == "qmp_capabilities":
            has_negotiated = True
            send({"return": {}} | echo)
            send(EVENT)
            continue
        if request["execute"] != "query-status":
            send({"return": json.loads(stem.with_suffix(f".{request['execute']}").read_text())} | echo)
            continue
        state = take_state(stem)
        if state == "error" or not has_negotiated:
            send(REFUSAL | echo)
        elif state != "mute":
            send({"return": {"status": state, "running": state == "running"}} | echo)


def main(folder, vmid):
    stem = Path(folder, vmid)
    with (
        stem.with_suffix(".pid").open("w") as pid_file,
        socket.socket(socket.AF_UNIX) as monitor,
        socket.socket(socket.AF_UNIX) as listener,
    ):
        print(os.getpid(), file=pid_file, flush=True)
        stem.with_suffix(".qmp").unlink(missing_ok=True)
        monitor.bind(str(stem.with_suffix(".qmp")))
        monitor.listen(1)
        print(os.getpid(), os.fstat(listener.fileno()).st_ino, sep="\n", flush=True)
        while True:
            with monitor.accept()[0] as client:
                serve(client, stem)


if __name__ == "__main__":
    main(*sys.argv[1:])
