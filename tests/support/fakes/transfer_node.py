"""A node with transfers. The processes are real; ``ss`` and the peer print what a test gives them."""

import contextlib
import json
import os
import signal
import socket
import subprocess

from pve_corosync.node import files, processes, replication_state

from tests.support.fakes._pve_world import World, until

OLD, NEW = "10.66.0.2", "203.0.113.20"
SNAPSHOT = "__replicate_100-0_1798673912__"
UNREACHABLE = "echo 'ssh: connect to host 10.66.0.2 port 22: Connection timed out' >&2; exit 255"
LOGIN = {"SSH_CONNECTION": f"{OLD} 40000 10.66.0.1 22", "SSH_TTY": ""}
#: the age of every process of the test, in seconds.
AGE = 3600
HOST, CONTAINER = 4026531836, 4026532999
NOTHING = {"ended": [], "left": []}


def describe_task(age=AGE + 5, guest=100, space=HOST, kind="qmigrate"):
    """Return the peer's first process as a task."""
    return age, f"task UPID:pve2:{4711:08X}:0A:6B000000:{kind}:{guest}:root@pam:", space


def format_row(port, peer_port, silent_s=60, retries=0, inode=1):
    timer = f"on,4.2sec,{retries}" if retries else "keepalive,119min,0"
    times = f"lastsnd:4 lastrcv:{silent_s * 1000:.0f} lastack:{silent_s * 1000:.0f}"
    return (
        f"ESTAB 0 0 10.66.0.1:{port} {OLD}:{peer_port} timer:({timer}) ino:{inode} sk:1 <-> cubic {times}\n"
    )


class TransferNode(World):
    """pve1, whose names have left the old network. Its ``/proc`` has only the processes of the test."""

    def __init__(self, path, monkeypatch):
        super().__init__(path, monkeypatch)
        monkeypatch.setattr(files, "host", lambda: "pve1")
        monkeypatch.setattr(processes.Process, "age", AGE)
        self.children = []
        (self.bin / "child").mkdir()
        self.mount()
        self.tool("pvesr", "exit 0")
        self.tool("ss", 'cat "$WORLD/root/own"')
        answers = '*" ps "*) cat processes ;; *" ip "*) cat addresses ;; *) cat of-peer ;;'
        self.tool("ssh", f'cd "$WORLD/root"; case "$*" in {answers} esac')
        nodes = {"pve1": {"id": 1, "online": 1}, "pve2": {"id": 2, "online": 1, "ip": OLD}}
        self.file("etc/pve/.members", json.dumps({"nodename": "pve1", "version": 1, "nodelist": nodes}))
        self.file("etc/hosts", f"{NEW} pve2\n")
        self.place_guest("pve2")

    def close(self):
        for child in self.children:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            child.wait()

    def place_guest(self, node):
        self.file("etc/pve/.vmlist", json.dumps({"ids": {"100": {"node": node, "type": "qemu"}}}))

    def start(self, argv, **options):
        """Start a program that prints the id of its child; return it, and that id."""
        child = subprocess.Popen(argv, stdout=subprocess.PIPE, start_new_session=True, **options)
        self.children.append(child)
        worker = int(child.stdout.readline())
        for pid in {child.pid, worker}:
            (self.root / f"proc/{pid}").symlink_to(f"/proc/{pid}")
        return child, worker

    def receive(self, silent_s=60):
        return self.start_import(f"zfs - -with-snapshots 1 -snapshot {SNAPSHOT} -allow-rename 0", silent_s)

    def start_import(self, words, silent_s=60, login=LOGIN):
        self.tool("pvesm", 'trap : TERM HUP; sleep 90 & echo $!; wait $! || : >"$WORLD/root/rolled-back"')
        self.file("own", format_row(22, 40000, silent_s))
        return self.start(["pvesm", "import", "tank:vm-100-disk-0", *words.split()], env=os.environ | login)

    def run_on_peer(self, *rows):
        """Give the peer processes besides its init, each as ``(age, command line, PID namespace)``."""
        lines = [
            f"{pid:7} {space} {age:7} {command}\n" for pid, (age, command, space) in enumerate(rows, 4711)
        ]
        self.file("processes", "".join([f"      1 {HOST}  900000 /sbin/init\n", *lines]))

    def end_orphans(self):
        return [stall["volume"] for stall in self.salt["pvesr.end_orphans"]()["ended"]]

    def send(self, task="", **state):
        """Start a job whose child has a socket. It exits with 7 if it sees that child end."""
        title = f'$0 = sprintf("task UPID:pve1:%08X:0A:0B:{task}:100:root\\@pam:", $$);' if task else ""
        script = title + '$| = 1; if (!fork) { print "$$\\n"; exec @ARGV } wait; exit 7'
        self.tool("child/ssh", "sleep 90; :")
        child = [str(self.bin / "child/ssh"), "-o", "HostKeyAlias=pve2"] if task else ["sleep", "90"]
        with (
            socket.socket() as connection,
            self.file(f"{replication_state.LOG_FOLDER}/100-0", "").open() as log,
        ):
            self.file("own", format_row(40000, 22, inode=os.fstat(connection.fileno()).st_ino, **state))
            job = self.start(["perl", "-e", script, *child], stdin=connection, stderr=log)[0]
        assert not task or until(lambda: self.log.exists() and "child/ssh" in self.log.read_text())
        started = (self.root / f"proc/{job.pid}/stat").read_text().rpartition(")")[2].split()[19]
        self.record_job(pid=job.pid, ptime=started)
        return job

    def record_job(self, **state):
        self.file(replication_state.JOB_STATES, json.dumps({"100": {"local/pve2": state}}))

    def list_causes(self):
        return [stall["cause"] for stall in self.salt["pvesr.stalled"]()]
