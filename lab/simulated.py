"""The lab where none can be booted: real Salt and the project's code, on nodes that are simulated.

:class:`Lab` has what ``lab.story`` uses of ``lab.cluster.Lab``. Master and minions are ordinary processes on
loopback; ``lab.simulated_node`` has the programs that a minion finds on its node.
"""

from __future__ import annotations

import importlib.util
import json
import os
import pwd
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lab import requirements, seed, venvs
from lab.host import REPO
from lab.marks import Keeper
from lab.naming import SHORT, Naming
from lab.network import NETWORKS, PUBLIC, address, check_name
from lab.patience import SYNC_S, patient
from lab.shell import LabError, note, run, wait_for
from lab.simulated_node import programs
from lab.simulated_node import world as cluster
from lab.state import MASTER, node_names

#: the Debian release whose Salt is installed; the project itself takes any Salt from 3006 on.
SUITE = "trixie"
#: what the nodes share of /etc/pve.
FOLDERS, FILES = ("priv", "ha", "firewall"), ("corosync.conf", "datacenter.cfg")
#: a checkout may hold what Python compiled.
COMPILED = ["*.pyc", "*/__pycache__/*"]


class Lab:
    """A cluster of simulated nodes behind a real master and real minions.

    :param nodes: how many, 2 to 9.
    :param python: one that has Salt; default this one, or one that is made.
    :param runner: what runs ``salt`` and ``salt-run`` in place of that Python.
    :param pillar: a folder that is the master's pillar; default the repository's own, for two nodes.
    :param states: the folders that are the master's ``file_roots``; default the repository's own.
    :param settings: more settings of the master.
    :param naming: the minion ids and node ids; default those of the repository's pillar.
    """

    #: one sentence: what is real here, and what is not.
    about = (
        "Real: Salt, and this project's code on a master and its minions. Simulated: the nodes with their"
        " networks, Corosync, systemd, ssh and Proxmox VE."
    )

    def __init__(
        self,
        nodes: int = 2,
        python: str = "",
        runner: str = "",
        pillar: Path = REPO / "pillar",
        states: Sequence[Path] = (REPO / "states",),
        settings: dict | None = None,
        naming: Naming = SHORT,
    ) -> None:
        self.nodes, self.python, self.pillar, self.states = node_names(nodes), python, pillar, states
        self.runner, self.settings = runner, settings or {}
        self.naming = naming
        self.minions = [naming.minion(node) for node in self.nodes]
        self.daemons: dict[str, subprocess.Popen] = {}
        self._keeper: Keeper | None = None

    def __enter__(self) -> Lab:
        self.up()
        return self

    def __exit__(self, *_exc) -> None:
        self.down()

    # -- the whole lab -------------------------------------------------------------------------------------

    def up(self, stay: bool = False) -> None:
        """Start everything, and return when all minions have the project's code.

        :param stay: is refused, as all of it ends with this process.
        """
        if stay:
            raise LabError("simulated nodes end with the command that started them: leave --keep out")
        self.python = self.python or python_with_salt()
        self.folder = Path(tempfile.mkdtemp(prefix="pve-corosync-"))
        self._keeper = Keeper(str(self.folder))
        self.world = cluster.ClusterState(str(self.folder))
        self._configure()
        self.begin()
        note(f"starting a Salt master and the minions of {', '.join(self.nodes)}")
        self._start_daemons()
        note("syncing this repository's code to them")
        self.sync()

    def down(self) -> None:
        """Leave nothing behind."""
        if self._keeper:
            self._keeper.close()

    def begin(self) -> None:
        """Give the nodes fresh disks, and the cluster its first state: one link, on the vRack."""
        conf, shared = seed.corosync_conf(self.nodes, naming=self.naming), self.folder / "pve"
        shutil.rmtree(shared, ignore_errors=True)
        for name in FOLDERS:
            (shared / name).mkdir(parents=True, exist_ok=True)
        (shared / "corosync.conf").write_text(conf)
        for node in self.nodes:
            shutil.rmtree(self.world.root(node), ignore_errors=True)
            disk = seed.Disk(self.world.root(node))
            disk.write("/etc/hosts", seed.hosts(self.nodes))
            disk.write("/etc/hostname", f"{node}\n")
            disk.write("/etc/network/interfaces", seed.interfaces(node))
            disk.write("/etc/corosync/corosync.conf", conf)
            disk.write("/etc/corosync/authkey", "the key of a simulated cluster", 0o400)
            disk.write("/etc/ssh/ssh_host_rsa_key.pub", f"ssh-rsa AAAA{node} root@{node}\n")
            disk.link("/etc/pve/local", f"nodes/{node}")
            # its own folder is no link, so that local/../.. is its /etc/pve
            (disk.root / f"etc/pve/nodes/{node}").mkdir(parents=True)
            for peer in set(self.nodes) - {node}:
                disk.link(f"/etc/pve/nodes/{peer}", f"{self.world.root(peer)}/etc/pve/nodes/{peer}")
            for name in (*FOLDERS, *FILES):
                disk.link(f"/etc/pve/{name}", shared / name)
            for name in ("proc", "var/lock", "etc/systemd/system/multi-user.target.wants"):
                (disk.root / name).mkdir(parents=True)
            disk.write("/proc/77/exe", "nodeip_hash_set")  # the binary of pmxcfs
        self.world.create({node: {name: address(node, name) for name in NETWORKS} for node in self.nodes})
        for node in self.nodes:
            self.exec(node, ["pvecm", "updatecerts"], check=True)

    def reinstall(self, node: str) -> None:
        """Leave a node as a new installation does: in no cluster, with new keys. Its minion keeps running."""
        root = Path(self.world.root(node))
        for name in (cluster.LOCAL, cluster.SHARED, cluster.AUTHKEY):
            (root / name).unlink()
        for name in ("root/.ssh", "run/pve-corosync", "var/lib/pve-corosync"):
            shutil.rmtree(root / name, ignore_errors=True)
        disk = seed.Disk(str(root))
        disk.write("/etc/hosts", f"127.0.0.1 localhost\n{address(node, PUBLIC)} {node}.lab {node}\n")
        disk.write("/etc/ssh/ssh_host_rsa_key.pub", f"ssh-rsa BBBB{node} root@{node}\n")
        with self.world.change() as state:
            state["nodes"][node]["running"] = None
            state["nodes"][node]["units"]["corosync"] = 0

    def _program(self, machine, name, command):
        path = self.folder / machine / "bin" / name
        path.parent.mkdir(exist_ok=True, parents=True)
        path.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, command))} "$@"\n')
        path.chmod(0o755)

    def _configure(self):
        self.ports = free_ports(2)
        common = {
            "user": user_name(),
            "publish_port": self.ports[0],
            "log_level": "warning",
            "log_level_logfile": "quiet",
            # each salt-run, and each refresh of a minion, would gather them anew
            "grains_cache": True,
            "grains_cache_expiration": 86400,
            "enable_gpu_grains": False,
            "enable_fqdns_grains": False,
        }
        master = {
            "id": MASTER,
            "interface": "127.0.0.1",
            "ret_port": self.ports[1],
            "auto_accept": True,
            "worker_threads": 3,
            "file_roots": {"base": list(map(str, self.states))},
            "file_ignore_glob": COMPILED,
            "pillar_roots": {"base": [str(self.pillar)]},
        }
        self._config(MASTER, "master", common | master | self.settings)
        for name in ("salt", "salt-key", "salt-master", "salt-run"):
            script = self.folder / MASTER / f"{name}.program"
            function = "salt_main" if name == "salt" else name.replace("-", "_")
            script.write_text(
                f"import sys\nfrom salt.scripts import {function}\n"
                f"sys.argv[1:1] = ['--config-dir={self.folder / MASTER}']\nsys.exit({function}())\n"
            )
            python = self.python if name == "salt-master" else self.runner or self.python
            self._program(MASTER, name, [python, script])
        for node in self.nodes:
            minion = {
                "id": self.naming.minion(node),
                "master": "127.0.0.1",
                "master_port": self.ports[1],
                "pve_corosync": {"root": self.world.root(node)},
                "pillar_roots": {"base": [f"{self.world.root(node)}/srv/pillar"]},
                "mine_enabled": False,
                "acceptance_wait_time": 1,
                "random_reauth_delay": 1,
            }
            self._config(node, "minion", common | minion)
            for name in (*programs.PROGRAMS, *programs.OF_SALT):
                # without the packages of that Python, most of them start in half of the time
                kept = ["env", "-u", "PYTHONDONTWRITEBYTECODE", f"PYTHONPYCACHEPREFIX={self.folder}/bytecode"]
                python = [self.python] if name in programs.OF_SALT else [*kept, self.python, "-S"]
                self._program(node, name, [*python, programs.__file__, self.folder, node, name])
            self._program(node, "ifquery", [REPO / "lab/standins/ifquery"])

    def _config(self, machine, kind, settings):
        folder = self.folder / machine
        places = {"root_dir": folder / "salt", "sock_dir": folder / "sock", "pidfile": folder / "pid"}
        (folder / "salt").mkdir(parents=True, exist_ok=True)
        (folder / kind).write_text(json.dumps(settings | {key: str(path) for key, path in places.items()}))

    def _start_daemons(self) -> None:
        for machine in (MASTER, *self.nodes):
            self._start(machine)
        wait_for(self._connected, 30, what="the minions to connect")

    def _start(self, machine):
        program = "salt-master" if machine == MASTER else "salt-minion"
        with open(self.folder / machine / "console.log", "w", encoding="utf-8") as log:
            command = self.command(machine, [program])
            self.daemons[machine] = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )

    # -- one machine ---------------------------------------------------------------------------------------

    def command(self, machine: str, argv: Sequence) -> list[str]:
        """Return the command that runs a program on a machine."""
        path = f"{self.folder / machine / 'bin'}:{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
        marks = [f"{key}={value}" for key, value in self._keeper.environment.items()]
        return ["env", f"PATH={path}", *marks, *(self._place(machine, str(word)) for word in argv)]

    def exec(self, machine: str, argv: Sequence, timeout=120, check=False, stdin=None, env=None):
        """Run a program on a machine; as that of ``lab.cluster.Lab``."""
        done = run(self.command(machine, argv), timeout=timeout, check=check, stdin=stdin, env=env)
        if machine in self.nodes:
            root = self.world.root(machine)
            done.stdout, done.stderr = done.stdout.replace(root, ""), done.stderr.replace(root, "")
        return done

    def _place(self, machine, word):
        """Return where a file of a node is."""
        is_file = machine in self.nodes and word.startswith("/etc/")
        return self.world.root(machine) + word if is_file else word

    # -- networks and Corosync -----------------------------------------------------------------------------

    def cut(self, network: str, node: str | None = None) -> None:
        """Take a network's cable out of one node, or out of all."""
        check_name(network)
        with self.world.change() as state:
            state["cut"] += [[network, name] for name in ([node] if node else self.nodes)]

    def heal(self) -> None:
        """Plug every cable in again."""
        with self.world.change() as state:
            state["cut"] = []

    def quorate(self, node: str) -> bool:
        """Tell whether a node has quorum."""
        return cluster.quorate(self.world.read(), node)

    #: its ``/etc/pve`` follows at once
    writable = quorate

    def connected(self, node: str) -> bool:
        """Tell whether a node has every link to every other node."""
        return all(all(rows.values()) for rows in cluster.links(self.world.read(), node).values())

    # -- Salt ----------------------------------------------------------------------------------------------

    def sync(self) -> None:
        """Bring the project's code to the master and to all minions."""
        with ThreadPoolExecutor() as pool:
            tasks = [pool.submit(self._sync_master), pool.submit(self._sync_minions)]
            for task in tasks:
                task.result()

    def wait_minions(self) -> None:
        """Wait until every minion answers the master."""
        wait_for(lambda: self._call_all("test.ping", 3, bool), 30, what="the minions to answer")

    def _connected(self):
        """Tell whether a connection of each minion to the publisher of the master is there (proc(5))."""
        for machine, daemon in self.daemons.items():
            if daemon.poll() is not None:
                said = (self.folder / machine / "console.log").read_text(encoding="utf-8", errors="replace")
                raise LabError(f"Salt of {machine} has ended: {' / '.join(said.splitlines()[-3:])}")
        publisher = f"0100007F:{self.ports[0]:04X}"
        rows = [line.split() for line in Path("/proc/net/tcp").read_text(encoding="ascii").splitlines()]
        return len([row for row in rows if row[2] == publisher and row[3] == "01"]) >= len(self.nodes)

    def _sync_master(self):
        self.exec(MASTER, ["salt-run", "--out=quiet", "saltutil.sync_all"], 60, check=True)

    def _sync_minions(self) -> None:
        """Sync once, when all minions take jobs: a repeated sync would run beside the slow one."""
        self.wait_minions()
        if not self._call_all("saltutil.sync_all", patient(SYNC_S), dict):
            raise LabError(f"not all of {', '.join(self.nodes)} have synced within {patient(SYNC_S):.0f} s")

    def _call_all(self, function: str, timeout: float, result_type: type) -> bool:
        """Call a function on all minions, and return whether each gave a result; errors come as text."""
        words = ["salt", "--out=json", "--static", f"--timeout={timeout:.0f}", "-L", ",".join(self.minions)]
        done = self.exec(MASTER, [*words, function])
        try:
            results = json.loads(done.stdout)
        except ValueError:
            return False
        return all(isinstance(results.get(minion), result_type) for minion in self.minions)


def free_ports(count: int) -> list[int]:
    """Return TCP ports of loopback that nobody uses."""
    sockets = [socket.socket() for _ in range(count)]
    for one in sockets:
        one.bind(("127.0.0.1", 0))
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


def user_name() -> str:
    """Return who runs this; Salt wants a name."""
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        raise LabError(f"user {os.geteuid()} has no name here, which Salt wants: be another one") from None


def python_with_salt() -> str:
    """Return a Python that has Salt: this one, or that of a virtual environment, which is made once."""
    if importlib.util.find_spec("salt"):
        return sys.executable
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    folder = cache / "pve-corosync" / f"salt-{sys.version_info.major}.{sys.version_info.minor}"
    python, ready = folder / "bin/python", folder / "ready"
    salt = requirements.format_requirement(SUITE)
    key = requirements.build_cache_key(SUITE)
    if not ready.exists() or ready.read_text() != key:
        note(f"installing {salt} in {folder}. This happens once, and takes a minute or two")
        venvs.build(folder, SUITE)
        ready.write_text(key)
    return str(python)
