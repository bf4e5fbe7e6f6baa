"""The lab as tests and the command line see it.

.. code-block:: python

    from lab.cluster import Lab, wait_for

    with Lab("mine") as lab:                            # up … down
        lab.cut("vrack")
        wait_for(lambda: not lab.quorate("pve1"), 20)
        print(lab.exec("pve1", ["corosync-cfgtool", "-s"]).stdout)
"""

import json
import os
import shlex
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from lab import base, cgroups, faults, host, keeper, layer, package, pve, seed
from lab.naming import ORDINARY, SHORT
from lab.network import ALL_NETWORKS, MASTER_ADDRESS, PUBLIC, SEGMENTS, Network, check_name
from lab.node import Machine
from lab.patience import SYNC_S, patient
from lab.shell import LabError, note, wait_for
from lab.state import MASTER, Record, node_names

__all__ = ["MASTER", "Lab", "LabError", "wait_for"]


class Lab:
    """A cluster of nodes pve1, pve2 … and a Salt master, by the name of the lab.

    name
        up to 20 of a-z, 0-9 and -; labs of different names stand side by side
    suite
        trixie (Corosync 3.1.9, Salt 3008) or bookworm (3.1.7, 3006); of an existing lab it is known
    nodes
        how many nodes, 2 to 9
    root
        a folder with a real Proxmox VE's files, to be laid over the nodes; None for stand-ins alone
    packages
        more Debian packages for the nodes and the master; see lab.layer
    networks
        how many networks, 2 to 4: vrack, public, third, fourth
    short_names
        minion ids are the node names, and node ids are 1, 2 …, as in the docs; see lab.naming
    wheel
        a wheel of this project (see lab.package), for a first installation: no machine sees the checkout,
        only the master has the package, there is no pillar yet, and the minions have Salt's default settings
    checkout
        the folder whose modules and states Salt runs; the stand-ins are always those of this repository
    bare_user
        with a wheel: the master runs as this user, has no roots and no reactor, and nothing is installed yet

    All methods take and return node names.
    """

    def __init__(
        self,
        name="lab",
        suite=base.SUITES[0],
        nodes=2,
        root=None,
        packages=(),
        networks=2,
        short_names=False,
        wheel=None,
        checkout=host.REPO,
        bare_user=None,
    ):
        if networks not in range(2, len(ALL_NETWORKS) + 1):
            raise LabError(f"networks={networks!r}: a lab has 2 to {len(ALL_NETWORKS)}")
        self.record = Record(name)
        known = self.record.read()
        self.name = name
        self.suite = known.get("suite", suite)
        self.nodes = known.get("nodes") or node_names(nodes)
        self.root = known.get("pve", root)
        self.packages = packages
        self.wheel = known.get("wheel", wheel and str(wheel))
        self.bare_user = known.get("bare_user", bare_user)
        self.checkout = Path(known.get("checkout", checkout))
        self.networks = known.get("networks") or list(ALL_NETWORKS[:networks])
        self.naming = SHORT if known.get("short_names", short_names) else ORDINARY
        self.network = Network(self.record)
        self._answered = None

    def __enter__(self):
        self.up()
        return self

    def __exit__(self, *_):
        self.down()

    # -- the whole lab -------------------------------------------------------------------------------------

    def up(self, stay=False):
        """Build what is not there yet, boot all, and return when the cluster is quorate and Salt answers.

        stay
            the lab outlives this process, also one that is not whole; otherwise it is taken down when this
            process ends, however it ends
        """
        host.prepare()
        if self.record.exists():
            raise LabError(
                f"there is a lab {self.name!r} already: use it, or lab/lab --name {self.name} down first"
            )
        root = base.provide(self.suite)
        added = str(layer.provide(self.suite, self.packages)) if self.packages else None
        if not stay:
            keeper.start(self.name, self.record.prefix)
        with self.record.change() as record:
            record.update(suite=self.suite, base=str(root), nodes=self.nodes, procs={}, cut=[], lost=[])
            record.update(layer=added, networks=self.networks, short_names=self.naming == SHORT)
            record.update(wheel=self.wheel, checkout=str(self.checkout), bare_user=self.bare_user)
        try:
            if self.root:
                self.root = str(pve.provide(self.record, self.root))
                with self.record.change() as record:
                    record["pve"] = self.root
            seed.seed(self.record, self.nodes, self.naming, self.root)
            self.network.create()
            note(f"booting {', '.join(self.record.machines())} with Debian {self.suite}")
            for machine in self.record.machines():
                self._start(machine)
            self._all(lambda machine: machine.wait_booted(), self.record.machines())
            note("forming the cluster, with keys, certificates and a replicated guest")
            self._all(lambda machine: self._wait_healthy(machine.name), self.nodes)
            self._join()
            if self.wheel and not self.bare_user:
                note("installing this repository's code on the Salt master and its minions")
                package.install(self)
            else:
                self.wait_first_answer()
            self.check_units()
        except BaseException:
            if stay:
                note(f"{self.name}: did not start. Inspect it, then run: lab/lab --name {self.name} down")
            else:
                self.down()
            raise

    def check_units(self):
        """Raise LabError with the units that have failed since the nodes were booted."""
        failed = self._all(lambda machine: (machine.name, machine.failed()), self.nodes)
        if any(units for _, units in failed):
            said = "; ".join(f"{name}: {units}" for name, units in failed if units)
            look = f"lab/lab --name {self.name} exec NODE journalctl -u UNIT"
            raise LabError(f"units have failed ({said}): {look}")

    @property
    def about(self):
        """One sentence: what is real here."""
        return f"Real Corosync, systemd, sshd and Salt on Debian {self.suite}, in namespaces of this machine."

    def programs(self):
        """Return one line: which programs of Proxmox VE are real on the nodes, and which stand in."""
        return pve.describe(self.root)

    def down(self):
        """Leave nothing behind: processes, namespaces, cgroups, folders; also of a lab never whole."""
        host.require_root()
        if self.record.file.exists():
            for name in self.record.machines():
                self.machine(name).kill()
        cgroup = cgroups.root() / self.record.prefix
        # An `up` that was killed may have started what no record has; its cgroups do.
        for machine in cgroup.iterdir() if cgroup.is_dir() else ():
            if machine.is_dir() and machine.name != keeper.NAME:
                cgroups.kill(machine)
        self.network.delete()
        for folder in Path("/run/systemd/nspawn/propagate").glob(f"{self.record.prefix}-*"):
            if folder.name.removeprefix(f"{self.record.prefix}-") in {MASTER, *node_names(9)}:
                folder.rmdir()
        if self.record.folder.exists():
            shutil.rmtree(self.record.folder)
        cgroups.log_cpu_seconds(cgroup)
        cgroups.kill(cgroup)  # and the keeper, now that it has nothing to do

    def status(self):
        """Return one dict: name, suite, machines ({name: "running" or "off"}), cut, lost, faults."""
        record = self.record.read()
        if not record:
            raise LabError(f"there is no lab {self.name!r}: lab/lab --name {self.name} up makes one")
        machines = {
            name: "running" if self.machine(name).leader() else "off" for name in self.record.machines()
        }
        return {
            "name": self.name,
            "suite": record["suite"],
            "machines": machines,
            "cut": record["cut"],
            "lost": record["lost"],
            "faults": [faults.Fault(*row) for row in record.get("faults", [])],
        }

    # -- one machine ---------------------------------------------------------------------------------------

    def machine(self, name):
        """Return the lab.node.Machine of this name."""
        if name not in self.record.machines():
            raise LabError(f"there is no machine {name!r}: this lab has {', '.join(self.record.machines())}")
        return Machine(self.record, name, self.network.namespace(name))

    def command(self, name, argv):
        """Return the command of this machine that runs a program in one of the lab."""
        return self.machine(name).command(argv)

    def exec(self, node, argv, timeout=60, check=False, stdin=None, env=None):
        """Run a program in a machine; returns a CompletedProcess with text, raises LabError on a timeout.

        check
            raise LabError, with the last line the program said, when its exit code is not 0
        """
        return self.machine(node).exec(argv, timeout=timeout, check=check, stdin=stdin, env=env)

    def read(self, node, path):
        """Return the text of a file of a running machine.

        While someone on that node replaces the cluster file, pmxcfs lets a reader wait and then has no file
        for it; the next look finds it (measured on pmxcfs 8.1.3 and 9.1.6).
        """
        for _ in range(3 if path == "/etc/pve/corosync.conf" else 0):
            done = self.exec(node, ["cat", path])
            if done.returncode == 0:
                return done.stdout
            time.sleep(0.2)
        return self.exec(node, ["cat", path], check=True).stdout

    def write(self, node, path, text):
        """Write a file of a running machine, in place."""
        self.exec(node, ["tee", path], check=True, stdin=text)

    def crash(self, node):
        """kill -9 of everything on a machine; its cables lose their carrier, its disk stays."""
        machine = self.machine(node)
        machine.kill()
        self.network.carrier(node, up=False)

    def boot(self, node, wait=True):
        """Boot a machine that is off, with the disk it had; networks cut and cards lost stay so.

        wait
            False returns while it boots
        """
        if self.machine(node).leader():
            raise LabError(f"{node} is running already")
        self._start(node)
        if wait:
            self.machine(node).wait_booted()

    @contextmanager
    def standstill(self, node):
        """Let a machine stand still for the block, as a virtual machine that is paused; its cables stay."""
        self.machine(node).freeze(True)
        try:
            yield
        finally:
            self.machine(node).freeze(False)

    def disk(self, node):
        """Return a lab.seed.Disk to write to the disk of a machine that is off."""
        if self.machine(node).leader():
            raise LabError(f"{node} is running: crash it first, or use exec")
        return seed.Disk(self.record.disk(node))

    # -- networks ------------------------------------------------------------------------------------------

    def cut(self, network, node=None):
        """Take a network's cable out of one machine, or out of all nodes: no carrier, addresses stay."""
        self._mark("cut", network, [node] if node else self.nodes)

    def stop_switch(self, network):
        """Let a segment drop all packets while every card keeps its carrier, as a provider's network does."""
        check_name(network, [name for name in self.networks if name in SEGMENTS])
        with self.record.change() as record:
            record["stopped"] = [*record.get("stopped", []), network]
        self.network.apply([name for name in self.nodes if self.machine(name).leader()])

    def lose_card(self, node, network):
        """Delete a node's card in a network, and the addresses with it."""
        self._mark("lost", network, [node])

    def lose_packets(self, network, percent, node=None):
        """Lose a random share of the packets on a network, or on one node's cable in both directions."""
        faults.check_range("the percentage", percent, 1, 100)
        self._add_fault(network, node, faults.LOSS, [percent])

    def flap(self, network, down_s=12, up_s=15, node=None):
        """Let a network, or one node's cable, fail and recover in turn; it begins with the failure."""
        faults.check_range("the seconds down", down_s, 1, 3600)
        faults.check_range("the seconds up", up_s, 1, 3600)
        self._add_fault(network, node, faults.FLAP, [down_s, up_s])

    def drop_large_packets(self, network, above=1000, node=None):
        """Drop the packets of more than so many bytes on a network, or on one node's cable."""
        faults.check_range("the size", above, 100, 8999)
        self._add_fault(network, node, faults.SIZE, [above])

    def delay(self, network, round_trip_ms):
        """Give a network a round trip between any two nodes; the master gets half of it."""
        faults.check_range("the round trip in ms", round_trip_ms, 1, 10_000)
        self._add_fault(network, None, faults.DELAY, [round_trip_ms])

    def _add_fault(self, network, node, kind, values):
        """Give cables a fault, in place of an earlier one of its kind."""
        machines = [node] if node else self.nodes
        self._check_cables(network, machines)
        added = [[network, name, kind] for name in machines]
        with self.record.change() as record:
            kept = [row for row in record.get("faults", []) if row[:3] not in added]
            record["faults"] = kept + [[*row, values, bool(node)] for row in added]
            if network == PUBLIC:
                record["deaf"] = True
        self.network.apply([name for name in self.record.machines() if self.machine(name).leader()])

    def heal(self, network=None):
        """Undo every cut, stopped switch, lost card and fault, of one network or of all."""
        if network:
            check_name(network, self.networks)
        with self.record.change() as record:
            for kind in record.keys() & {"cut", "lost", "faults"}:
                record[kind] = [entry for entry in record[kind] if network and entry[0] != network]
            record["stopped"] = [name for name in record.get("stopped", []) if network and name != network]
        self.network.apply([name for name in self.record.machines() if self.machine(name).leader()])

    def _check_cables(self, network, machines):
        check_name(network, self.networks)
        for machine in machines:
            self.machine(machine)
            if network not in self.network.networks_of(machine):
                raise LabError(f"{machine} has no card in {network}")

    def _mark(self, kind, network, machines):
        self._check_cables(network, machines)
        with self.record.change() as record:
            record[kind] += [[network, name] for name in machines if [network, name] not in record[kind]]
            if network == PUBLIC:
                record["deaf"] = True
        self.network.apply([name for name in machines if self.machine(name).leader()])

    # -- Salt ----------------------------------------------------------------------------------------------

    def salt(self, *args, timeout=120, check=False):
        """Run ``salt ARGS`` on the master; node names in the target stand for their minions."""
        return self.exec(MASTER, self._retarget(["salt", *args]), timeout=timeout, check=check)

    def call(self, *args, timeout=120, check=False):
        """Run ``salt ARGS`` as :meth:`salt` does, and return ``{node: what its minion returned}``."""
        done = self.salt("--out=json", "--static", *args, timeout=timeout, check=check)
        return self.by_node(json.loads(done.stdout or "{}"))

    def minion(self, node):
        """Return a node's minion id."""
        return self.naming.minion(node)

    def by_node(self, returns):
        """Return ``{minion id: value}`` as ``{node: value}``."""
        nodes = {self.minion(node): node for node in self.nodes}
        return {nodes.get(minion, minion): value for minion, value in returns.items()}

    def retarget(self, line):
        """Return a command line of the docs as it is typed in this lab: ``salt`` targets minion ids."""
        words = shlex.split(line)
        typed = self._retarget(words)
        return line if typed == words else shlex.join(typed)

    def _retarget(self, words):
        if words[0] != "salt":
            return words
        for place, word in enumerate(words[1:], 1):
            if not word.startswith("-") and words[place - 1] != "-t":
                target = ",".join(
                    self.minion(name) if name in self.nodes else name for name in word.split(",")
                )
                return [*words[:place], target, *words[place + 1 :]]
        return words

    def salt_run(self, *args, timeout=180, check=False):
        """Run ``salt-run ARGS`` on the master."""
        return self.exec(MASTER, ["salt-run", *args], timeout=timeout, check=check)

    def sync(self):
        """Bring the repository's modules to the master and to all minions; needed after every edit."""

        def minions():
            self.wait_minions()
            wait_for(self._synced, 180, every=1, what="every minion to have the modules")

        tasks = [minions, lambda: self.salt_run("--out=quiet", "saltutil.sync_all", check=True)]
        with ThreadPoolExecutor() as pool:
            for result in [pool.submit(task) for task in tasks]:
                result.result()

    def _synced(self):
        """Sync the minions, and tell whether each of them has a module of ours now.

        Salt's exit code is no proof of it: under load a minion answers late, or misses the refresh that
        follows, and goes on without what it has on its disk. Salt must not give up on a slow minion: each
        new sync would run beside the earlier ones, and make all of them slower.
        """
        to = (f"--timeout={patient(SYNC_S):.0f}", "-L", ",".join(self.nodes))
        self.salt(*to, "saltutil.sync_all")
        try:
            told = self.call(*to, "corosync.unit")
        except ValueError:
            return False
        return all(isinstance(told.get(node), dict) for node in self.nodes)

    def wait_minions(self):
        """Wait until every minion is connected to the master and answers it.

        Where the connections are those on which all of them answered before, and nothing is stuck in one of
        them, they are not asked again.
        """

        def ports():  # asking costs a timeout for each minion that is not there yet; looking does not
            found = self._all(lambda machine: self._connections(machine, "dst"), self.nodes)
            return [rows[0][2] for rows in found] if all(found) else None

        def answer():
            said = self.salt("--out=txt", "-t", "3", "-L", ",".join(self.nodes), "test.ping").stdout
            return all(f"{self.minion(node)}: True" in said for node in self.nodes)

        connections = wait_for(ports, 60, what="all minions to connect to the master")
        stuck = [row for row in self._connections(self.machine(MASTER), "src") if row[1] != "0"]
        if stuck or connections != self._answered:
            wait_for(answer, 60, every=0.5, what="all minions to answer the master")
            self._answered = connections

    def wait_first_answer(self) -> None:
        """Wait for the minions of a new master; if they stay silent, show Salt's logs and restart it once.

        On a busy machine, a new minion can be connected and not answer for minutes; the cause is not known.
        """
        try:
            self.wait_minions()
        except LabError as error:
            note(f"{error}: Salt is restarted")
            for name in self.record.machines():
                log = self.exec(name, ["journalctl", "--no-pager", "--lines=20", "--unit=salt-*"]).stdout
                note(f"{name}:\n{log}")
            self.exec(MASTER, ["systemctl", "restart", "salt-master"], timeout=120, check=True)
            self._all(lambda machine: machine.exec(["lab-reset", "minion"]), self.nodes)
            self.wait_minions()

    def _connections(self, machine, end):
        """Return the connections to the master's publisher: [received, unsent, local, peer] (ss(8))."""
        wanted = ["ss", "-Htn", "state", "established", end, f"{MASTER_ADDRESS}:4505"]
        return [line.split() for line in machine.exec(wanted).stdout.splitlines()]

    # -- what the cluster looks like -----------------------------------------------------------------------

    def quorate(self, node):
        """Tell whether a node's Corosync has quorum (exit code 0 of corosync-quorumtool -s)."""
        return self.exec(node, ["corosync-quorumtool", "-s"]).returncode == 0

    def writable(self, node):
        """Tell whether a write to /etc/pve of a node goes through; its modes only show quorum."""
        return self.exec(node, ["lab-reset", "write"]).returncode == 0

    def members(self, node):
        """Return the names of the nodes that a node's Corosync sees as members."""
        nodeids = _members(self.exec(node, ["corosync-quorumtool", "-l"]).stdout)
        return [name for name in self.nodes if self.naming.nodeid(name) in nodeids]

    def healthy(self, node):
        """Tell whether a node sees all members and may write to /etc/pve."""
        seen = self.exec(node, ["corosync-quorumtool", "-s"])
        whole = seen.returncode == 0 and len(_members(seen.stdout)) == len(self.nodes)
        return whole and self.writable(node)

    def connected(self, node):
        """Tell whether a node's Corosync has every link to every other node."""
        said = self.exec(node, ["corosync-cmapctl", "-m", "stats", "stats.knet."]).stdout
        states = [line.split()[-1] for line in said.splitlines() if ".connected " in line]
        return bool(states) and set(states) == {"1"}

    def reset(self, force=False, state=None):
        """Bring the cluster back to its first state: healed, booted, one link on the vRack, clean disks.

        Nodes that are in that state already are left alone, unless force is given. Raises LabError when the
        cluster does not become healthy.

        state
            the nodes get the saved state of this name instead; see lab.saved_states
        """
        off = [name for name in self.record.machines() if not self.machine(name).leader()]
        deaf = self.record.read().get("deaf")
        self.heal()
        for name in off:
            self.boot(name, wait=False)
        self._all(lambda machine: machine.wait_booted(), off)
        # status names the last run if it failed
        self.exec(MASTER, ["find", "/var/cache/salt/master", "-path", "*/pve-corosync/*.jsonl", "-delete"])
        if force or state or any(self._all(self._needs_reset, self.nodes)):
            for step in ("stop", "start"):
                self._all(lambda machine, step=step: self._reset(machine, step, state), self.nodes)
            self._all(lambda machine: self._wait_healthy(machine.name), self.nodes)
        if deaf:  # a minion's connection that was cut for long takes its time to notice that it works again
            self._all(lambda machine: machine.exec(["lab-reset", "minion"]), self.nodes)
            with self.record.change() as record:
                del record["deaf"]
        if deaf or off:
            self.wait_minions()

    def _needs_reset(self, machine):
        return machine.exec(["lab-reset", "check"], timeout=120).returncode != 0

    def _reset(self, machine, step, state):
        """Run a step of lab-reset. Its error quotes the node's log, which goes away with the lab."""
        done = machine.exec(["lab-reset", step, state or ""], timeout=120)
        if done.returncode:
            log = machine.exec(["journalctl", "--lines=60", "--output=short-precise"]).stdout
            raise LabError(f"lab-reset {step} failed on {machine.name} of {self.name}:\n{done.stderr}{log}")

    # -- helpers -------------------------------------------------------------------------------------------

    def _start(self, name):
        self.network.renew(name)
        if name != MASTER or self.wheel:
            self.machine(name).start()
            return
        self.machine(name).start(
            [(self.checkout, seed.SOURCE), (seed.pillar(self.record, self.nodes, self.naming), seed.PILLAR)]
        )

    def _join(self):
        """Make a PVE cluster of the nodes: keys, certificates, a replicated guest; remember that state."""
        # One by one: its temporary files in /etc/pve have its process id, and fresh nodes have the same.
        for node in self.nodes:
            self.exec(node, ["pvecm", "updatecerts"], timeout=100, check=True)
        for name, text in seed.INSTALLED.items():
            self.write(self.nodes[0], f"/etc/pve/{name}", text)
        if "LAB_PVESR" not in os.environ and not pve.needs_storage(self.root):
            first, second = self.nodes[:2]
            self.write(first, seed.GUEST[0].format(node=first), seed.GUEST[1])
            self.exec(first, ["install", "-D", "/dev/null", f"{seed.VOLUMES}/vm-100-disk-0"], check=True)
            self.exec(
                first, ["pvesr", "create-local-job", seed.JOB, second, "--schedule", "*/15"], check=True
            )
            self.exec(first, ["pvesr", "run", "--id", seed.JOB], check=True)
        self._all(lambda machine: machine.exec(["lab-reset", "keep"], check=True), self.nodes)

    def _wait_healthy(self, node):
        wait_for(
            lambda: self.healthy(node),
            60,
            what=f"{node} to be quorate with {len(self.nodes)} members, and /etc/pve to be writable there",
        )

    def _all(self, task, names):
        """Run a task on several machines at once; returns the results in order, raises the first error."""
        with ThreadPoolExecutor(max_workers=max(1, len(names))) as pool:
            return list(pool.map(lambda name: task(self.machine(name)), names))


def _members(said):
    """Return the node ids in the membership of corosync-quorumtool."""
    rows = [line.split() for line in said.partition("Nodeid")[2].splitlines()]
    return sorted(int(row[0]) for row in rows if row and row[0].isdigit())


def elapsed(begin):
    """Return seconds since time.monotonic() said begin, as short text."""
    return f"{time.monotonic() - begin:.1f} s"
