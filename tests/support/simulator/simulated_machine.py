"""The machine below a simulated node, on which the product's own node code runs.

Within :func:`on_node`, the disk, ``/etc/pve``, programs, sockets and the clock are those of one node of a
``SimulatedCluster``. So the decisions are the product's, and only their effects are simulated. A program that
is not in :meth:`Machine.run` is not installed.
"""

import atexit
import base64
import contextlib
import email
import email.policy
import errno
import functools
import ipaddress
import json
import os
import pathlib
import shutil
import socket
import sys
import tempfile
import time
from concurrent.futures import Future, ThreadPoolExecutor

from pve_corosync.node import (
    etc_pve_client,
    files,
    mail,
    ping,
    primary_network,
    runs,
    subprocesses,
    tasks,
    watch_timer,
)

from tests.support.simulator import simulation
from tests.support.simulator.simulated_firewall import FirewallPrograms

HOSTS = "/etc/hosts"
MAIN_PID = 77
ARPHRD_NONE = 0xFFFE


@contextlib.contextmanager
def replaced(changes):
    """Set ``(object, attribute, value)`` of each row for a block; far quicker than ``mock.patch``."""
    before = [(target, name, target.__dict__.get(name)) for target, name, _ in changes]
    for target, name, value in changes:
        setattr(target, name, value)
    try:
        yield
    finally:
        for target, name, value in reversed(before):
            setattr(target, name, value)


@contextlib.contextmanager
def on_node(backend, name):
    """Run the product's node code on a node of a simulated cluster; yield its :class:`Machine`."""
    machine = Machine(backend, name)
    changes = [
        (files, "root", lambda: machine.root),
        (files, "host", lambda: name),
        (files, "read", machine.read),
        (files, "replace", machine.replace),
        (files, "remove", machine.remove),
        (files, "ensure_folder", lambda path, mode=0: _ensure_folder(path)),
        (etc_pve_client, "ask", machine.ask_etc_pve),
        (etc_pve_client, "look", lambda timeout=0: machine.look_at_etc_pve()),
        (subprocesses, "run", machine.run),
        *replace_everywhere(time=Clock(backend), socket=Sockets(machine), ThreadPoolExecutor=InlineExecutor),
    ]
    changes.append((tasks, "list_work_ids", lambda: backend.list_task_ids(name)))
    with replaced(changes):
        yield machine


def replace_everywhere(**values):
    """Return the rows for :func:`replaced` that give all modules of the product other imports."""
    users = _find_users(len(sys.modules))
    return [(module, name, value) for name, value in values.items() for module in users[name]]


@functools.lru_cache(maxsize=1)
def _find_users(_module_count):
    modules = [module for name, module in sys.modules.items() if name.startswith("pve_corosync.")]
    names = ("time", "socket", ThreadPoolExecutor.__name__)
    return {name: [module for module in modules if name in vars(module)] for name in names}


_ensure_folder = functools.cache(files.ensure_folder)


@functools.cache
def _make_scratch_folder():
    """Return a folder for what the product opens by itself, such as lock files."""
    folder = tempfile.mkdtemp(prefix="simulated-nodes-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


class Clock:
    """The module ``time``, by the clock of a simulated cluster."""

    def __init__(self, backend):
        self.backend = backend

    def time(self):
        return simulation.NOW + self.backend.clock

    def monotonic(self):
        return self.backend.clock

    def sleep(self, seconds):
        self.backend.sleep(seconds)

    def gmtime(self, seconds=None):
        return time.gmtime(self.time() if seconds is None else seconds)

    def __getattr__(self, name):
        return getattr(time, name)


class InlineExecutor(contextlib.AbstractContextManager):
    """A thread pool without threads: one node is simulated at a time."""

    def __init__(self, max_workers=None):
        pass

    def __exit__(self, *_error):
        return None

    def submit(self, function, *args, **kwargs):
        future = Future()
        try:
            future.set_result(function(*args, **kwargs))
        except Exception as error:
            future.set_exception(error)
        return future

    def map(self, function, *iterables):
        return list(map(function, *iterables))

    def shutdown(self, wait=True, cancel_futures=False):
        pass


class Machine(FirewallPrograms):
    """One node of a ``SimulatedCluster``, as the product's node code sees it."""

    def __init__(self, backend, name):
        self.backend = backend
        self.sim = backend.sim
        self.name = name
        self.daemon = backend.sim.daemons[name]
        self.root = f"{_make_scratch_folder()}/{name}"

    # ---- the disk

    def read(self, path, most=-1):
        path = path.removeprefix(self.root)
        if path == HOSTS:
            lines = [f"{address} {name}\n" for name, address in self.daemon.hosts.items()]
            text = "".join(["127.0.0.1 localhost\n", *lines])
        elif path == f"/proc/{MAIN_PID}/exe":
            text = "pmxcfs" if self.daemon.ignores_address else "pmxcfs nodeip_hash_set"
        elif path == files.LOCAL_CONF:
            text = self.daemon.local
        elif path == runs.REACHED:
            record = self.backend.reached.get(self.name)
            text = record and json.dumps(record)
        elif path.endswith(".jsonl"):  # the nodes' journals are real files, beside the master's
            return pathlib.Path(path).read_bytes()
        else:
            return self.daemon.disk.get(path)
        return None if text is None else text.encode("latin-1")

    def replace(self, path, data, mode=None, durable=True):
        path = path.removeprefix(self.root)
        if path == HOSTS:
            rows = [line.partition("#")[0].split() for line in data.decode("latin-1").splitlines()]
            self.daemon.hosts = {name: row[0] for row in rows for name in row[1:] if name != "localhost"}
        elif path == runs.REACHED:
            self.backend.reached[self.name] = json.loads(data)
        else:
            self.daemon.disk = self.daemon.disk | {path: data}

    def remove(self, path):
        disk = dict(self.daemon.disk)
        existed = disk.pop(path.removeprefix(self.root), None) is not None
        self.daemon.disk = disk
        return existed

    # ---- /etc/pve

    def look_at_etc_pve(self):
        mounted = self.daemon.mounted
        writable = mounted and not self.daemon.hung and self.sim.has_quorum(self.name)
        return {"mounted": mounted, "writable": writable, "said": "", "hung": self.daemon.hung}

    def ask_etc_pve(self, request, timeout):
        """Answer as the program ``node/etc_pve.py`` does."""
        if self.daemon.hung:
            raise etc_pve_client.NoAnswer("/etc/pve hangs", late=True)
        state = self.look_at_etc_pve()
        if request["do"] == "read":
            texts = {name: self._read_etc_pve(name) for name in request["names"]}
            return state | {"ok": True, "files": texts, "errors": {}}
        if not state["writable"]:
            raise etc_pve_client.NoAnswer("/etc/pve: Permission denied", errno=errno.EACCES)
        seconds = self.sim.write_seconds(self.name)
        self.backend.sleep(min(seconds, timeout))
        if seconds > timeout:
            raise etc_pve_client.NoAnswer("/etc/pve hangs", late=True)
        if request["do"] == "replace":
            old, new = (
                None if data is None else base64.b64decode(data).decode("latin-1")
                for data in (request["expected"], request["data"])
            )
            if old != self._read_etc_pve(request["name"]):
                raise etc_pve_client.NoAnswer(f"/etc/pve/{request['name']} was changed meanwhile")
            self.sim.write_etc_pve(self.name, request["name"], new)
        return {"ok": True, "changed": True, "seconds": 0.1, "taken": True, "held": True, "mtime": 0}

    def _read_etc_pve(self, name):
        if not self.daemon.mounted:
            return None
        if name == ".members":
            return json.dumps(self.sim.members(self.name))
        if name == "corosync.conf":
            return self.daemon.cluster
        return self.sim.read_etc_pve(self.name).get(name)

    # ---- programs

    def run(self, argv, timeout=5.0, data=None, kill=True):
        program, *arguments = map(str, argv)
        handler = {"ip": self._ip, "getent": self._getent, "ssh": self._ssh, "systemctl": self._systemctl}
        handler["perl"] = functools.partial(self._send_address, timeout)
        if program == self.root + mail.SENDMAIL and self.name not in self.backend.no_sendmail:
            handler[program] = functools.partial(self._sendmail, data)
        answer = self.run_firewall_program(program, arguments, data)
        if not answer and program not in handler:
            return subprocesses.Result(subprocesses.NOT_FOUND, "", f"{program}: not found", 0.0)
        code, text = answer or handler[program](arguments)
        return subprocesses.Result(code, "" if code else text, text if code else "", 0.0)

    def _send_address(self, timeout, arguments):
        """The call of PVE::IPCC. It succeeds without quorum, in local mode, and with any text."""
        assert ("perl", *arguments[:-1]) == primary_network.SET_ADDRESS
        if self.daemon.hung:
            self.backend.sleep(timeout)
            return None, ""
        if not self.daemon.mounted:
            return 111, "Connection refused"
        if not (self.daemon.local_mode or self.daemon.ignores_address):
            is_new = self.daemon.published != arguments[-1]
            self.sim.publish(self.name, arguments[-1])
            if is_new:
                self.backend.due.add(self.name)
                self.backend.on_publish()
        return 0, ""

    def _ip(self, arguments):
        if not {"addr", "address"} & set(arguments):
            return 0, "[]"
        rows = []
        for interface, addresses in self.sim.addresses(self.name).items():
            parts = [address.split("/") for address in addresses]
            info = [{"local": address, "prefixlen": int(length)} for address, length in parts]
            rows.append({"ifname": interface, "flags": ["UP", "LOWER_UP"], "addr_info": info})
        return 0, json.dumps(rows)

    def _getent(self, arguments):
        address = self.daemon.hosts.get(arguments[-1])
        return (0, f"{address} STREAM {arguments[-1]}\n") if address else (2, "")

    def _ssh(self, arguments):
        if "-G" in arguments:
            return 0, "port 22\n"
        address = next(word for word in arguments if word.startswith("root@")).removeprefix("root@")
        error = self.log_in(address)
        return (255, error) if error else (0, "")

    def _sendmail(self, data, arguments):
        if self.daemon.full:
            return 75, "postdrop: warning: uid=0: No space left on device"
        assert arguments[-1] == "root"
        self.backend.mails.append((self.name, email.message_from_bytes(data, policy=email.policy.default)))
        return 0, ""

    def _control_watch_timer(self, verb):
        if watch_timer.TIMER_FILE not in self.daemon.disk:
            return 1, "no such unit"
        if verb == "enable":
            self.backend.watch_timers.add(self.name)
        elif verb == "disable":
            self.backend.watch_timers.discard(self.name)
        elif self.name not in self.backend.watch_timers:
            return 1, "inactive"
        return 0, ""

    def _systemctl(self, arguments):
        if arguments == ["daemon-reload"]:
            return 0, ""
        if arguments[-1] == watch_timer.TIMER:
            return self._control_watch_timer(arguments[0])
        if arguments[0] == "show":
            return 0, "\n".join(map(self._show_unit, arguments[arguments.index("--") + 1 :]))
        if arguments == ["start", "--job-mode=ignore-dependencies", "pve-cluster.service"]:
            return (1, error) if (error := self.backend.start_pmxcfs(self.name)) else (0, "")
        elif arguments == ["stop", "corosync.service"]:
            self.daemon.runs, self.daemon.unit = False, "inactive"
            self.sim.stop_qdevice(self.name)
            self.sim.ring += 1
        elif arguments == ["start", "corosync.service"]:
            if not self.daemon.runs and (error := self.backend.start_corosync(self.name)):
                return 1, error
        else:
            return 1, "no such unit"
        return 0, ""

    def _show_unit(self, unit):
        is_stopped = unit == "corosync.service" and not self.daemon.runs
        state = self.daemon.unit if is_stopped else "active"
        process = f"MainPID={MAIN_PID}\n" if unit == "pve-cluster.service" else ""
        return f"Id={unit}\nLoadState=loaded\nActiveState={state}\n{process}"

    # ---- the network

    def find_owner(self, address):
        """Return ``(network, node)`` of an address; None for what is not known."""
        network = self.sim.nets.get(address)
        names = self.sim.daemons if network in simulation.NETS else ()
        owners = [name for name in names if self.sim.address(network, name) == address]
        return network, next(iter(owners), None)

    def reaches(self, address):
        network, peer = self.find_owner(address)
        return bool(peer) and self.sim.alive(network, self.name, peer) and not self.sim.daemons[peer].off

    def connect(self, address):
        """Return the error number of a connection to the ssh port, 0 if it is made."""
        network, peer = self.find_owner(address)
        if self.reaches(address):
            is_admitted = self.sim.admits_peer_ssh(network, self.name, peer)
            if not is_admitted or peer in self.backend.no_ssh:
                return errno.EAGAIN
            return errno.ECONNREFUSED if network in self.sim.no_sshd else 0
        return errno.EAGAIN if network in self.sim.routed else errno.EHOSTUNREACH

    def log_in(self, address):
        """Return what ssh says about a login as root at an address; "" if it works."""
        return self.sim.log_in(self.name, address, self.connect(address) in (0, errno.ECONNREFUSED))


class Sockets:
    """The module ``socket`` of a machine. Nothing is sent."""

    def __init__(self, machine):
        self.machine = machine

    def socket(self, family=socket.AF_INET, kind=socket.SOCK_STREAM, protocol=0):
        return Socket(self.machine, family)

    def create_connection(self, address, timeout=None, source_address=None):
        if error := self.machine.connect(address[0]):
            raise TimeoutError if error == errno.EAGAIN else OSError(error, os.strerror(error))
        return self.socket()

    def __getattr__(self, name):
        return getattr(socket, name)


class Socket(contextlib.AbstractContextManager):
    """A connection to an ssh port, or a request to a neighbour (ARP, NDP)."""

    def __init__(self, machine, family):
        self.machine = machine
        self.family = family
        self.bound = ("", 0)
        self.timeout = 0.0
        self.reply = b""
        self.delay_s = None  # what is left of the first request's round trip

    def __exit__(self, *_error):
        return None

    def close(self):
        pass

    def setsockopt(self, *_option):
        pass

    def settimeout(self, seconds):
        self.timeout = seconds

    def bind(self, address):
        self.bound = address

    def getsockname(self):
        sim = self.machine.sim
        is_routed = self.bound[0] in map(sim.interface, sim.routed)
        return *self.bound, 0, ARPHRD_NONE if is_routed else ping.ARPHRD_ETHER, b"\x02" * 6

    def connect_ex(self, address):
        if self.timeout and self._get_delay_s(address[0]) > self.timeout:
            return errno.EAGAIN
        return self.machine.connect(address[0])

    def _get_delay_s(self, address):
        sim = self.machine.sim
        return sim.delays.get(sim.nets.get(address), 0) / 1000

    def sendto(self, request, _destination):
        if self.family == socket.AF_PACKET:
            target = request[-4:]
            reply = ping.ARP_REPLY + bytes(6) + target
        else:
            target = request[8:24]
            reply = bytes([ping.ADVERTISEMENT]) + bytes(7) + target
        self.reply = reply if self.machine.reaches(str(ipaddress.ip_address(target))) else b""
        if self.delay_s is None:
            self.delay_s = self._get_delay_s(str(ipaddress.ip_address(target)))

    def recv(self, _size):
        self.delay_s -= self.timeout
        if not self.reply or self.delay_s > 0:
            self.machine.backend.sleep(max(self.timeout, 0.001))
            raise TimeoutError
        return self.reply
