"""Asking other nodes from a node, over the ssh that PVE itself uses between nodes.

Several at once, each with a deadline of its own. What runs on the peer only reads, unless its own Salt is
asked for more. PVE keeps a host key file for each node in ``/etc/pve/nodes/<node>/ssh_known_hosts``, and
connects with ``HostKeyAlias=<node>`` (PVE/SSHInfo.pm), so any address of a node will do.
"""

from __future__ import annotations

import functools
import json
import random
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import NamedTuple, TypeVar

from pve_corosync import addresses
from pve_corosync.cluster import facts as node_facts
from pve_corosync.cluster.node import Node
from pve_corosync.messages import format_message
from pve_corosync.node import etc_pve_client, runs, subprocesses
from pve_corosync.tools import corosync, ssh

#: longer than the 5 s for which ``hosts.deny`` stalls a connection, so that its refusal is no timeout.
CONNECT_TIMEOUT = 6
#: for one peer and one address: the connection, then 20 commands that a healthy node answers in half a
#: second.
ASK_TIMEOUT = 12.0
#: for all further addresses together, once a part of an answer has used that up: HA's watchdog may run.
RETRY_TIMEOUT = 4.0
CHECK_TIMEOUT = 25.0
READ_TIMEOUT = 3.0
#: for a Salt that is started there, beyond what it is asked to do.
SALT_TIMEOUT = 20.0
#: how often a connection is tried that a peer's sshd turns away, and the seconds between: a random part of
#: this, as other nodes ask at the same time.
TRIES = 6
PAUSE_S = 1.0
#: how many logins in a row an address may refuse, and the seconds between them. A shorter pause would add up
#: to a ban: Debian 13's sshd charges 5 s for each refusal (``PerSourcePenalties`` in sshd_config(5)).
MAX_REFUSALS = 4
LOGIN_PAUSE_S = 5.0

#: held while a peer's answer is parsed. The parsers keep their results for the files that all nodes share,
#: and threads that parse side by side would each do that work again.
_PARSING = threading.Lock()

Answer = TypeVar("Answer")


class _Refusal(NamedTuple):
    result: subprocesses.Result
    retry_at: float
    member: dict  #: the node's row in ``/etc/pve/.members`` before the login


def _failed(text: str) -> dict:
    return {"return": text, "retcode": 1, "success": False}


def patiently(line: list[str], timeout: float, data: bytes | None = None) -> subprocesses.Result:
    """Run an ssh to a peer as ``subprocesses.run`` does, again where its sshd has too many connections to log
    in.

    :param line: the command line. :param timeout: seconds, for all tries.
    :param data: for its standard input.
    """
    end = time.monotonic() + timeout
    for left in reversed(range(TRIES)):
        result = subprocesses.run(line, timeout=max(0.1, end - time.monotonic()), data=data)
        pause = random.uniform(0.1, PAUSE_S)
        busy = ssh.turned_away(result.err, result.rc, result.seconds)
        if not busy or not left or time.monotonic() + pause >= end:
            break
        time.sleep(pause)
    return result


def _candidates(name: str, own: Node, networks: dict) -> list[str]:
    """Return the addresses of another node in the order to try them: PVE's own, then the pillar's.

    Those with a link or a ping that is up come first, and those with one that is down last.

    :param networks: ``{network: {node: address}}``.
    """
    texts = [own.published.get(name), *(row.get(name) for row in networks.values())]
    is_up = dict(own.pings)
    for number, up in own.links.get(name, {}).items():
        is_up[own.running.get(number, {}).get(name, "")] = up
    unique = dict.fromkeys(addresses.canonical(address) for address in texts if address)
    return sorted(unique, key=lambda address: (True, None, False).index(is_up.get(address)))


class Peers:
    """The other nodes of a cluster; the address that answered is tried first the next time.

    :param minions: ``{node: minion id}`` of the other nodes.
    :param networks: ``{network: {node: address}}``.
    """

    def __init__(self, minions: dict[str, str], networks: dict):
        self.minions = minions
        self.networks = networks
        self.addresses: dict[str, str] = {}
        #: ``{node: why it did not answer}``
        self.why: dict[str, str] = {}
        #: ``{(node, address): the refusals since its last successful login}``
        self._refusals: dict[tuple[str, str], list[_Refusal]] = {}
        #: ``{node: its row in /etc/pve/.members}``, as of the last call of :meth:`facts`
        self._members: dict[str, dict] = {}

    def facts(self, own: dict, names: Iterable[str] | None = None) -> dict[str, dict]:
        """Return ``{node: facts}`` of those that answer; ``why`` then says of each other one why not.

        :param own: this node's facts. :param names: nodes to ask; default all.
        """
        node = Node("", own)
        names = self.minions if names is None else names
        if own and node.fresh:  # no peer knows its key yet, and ban tools count each refused login
            self.why = dict.fromkeys(names, format_message("login-not-tried"))
            return {}
        if self._known_hosts is None and node.mounted:
            del self._known_hosts
        self._members = (node.pmxcfs.get("members") or {}).get("nodelist") or {}
        asked = self._each(names, lambda name: self._facts(name, own))
        return {name: facts for name, facts in asked.items() if facts}

    def check(self, names: Iterable[str], conf: str) -> dict[str, str]:
        """Return ``{node: "" or why its corosync did not take a configuration}``; nothing is written.

        A node that gives no answer did not take it.

        :param conf: the file, one character per byte.
        """
        data = runs.checked_conf(conf)
        return self._each(names, lambda name: self._check(name, data))

    def log_in_here(self, names: Iterable[str], own: str, address: str) -> dict[str, str]:
        """Have peers log in to this node at an address, once each; return ``{node: error or ""}``.

        :param own: this node's name.
        """
        known = bool(self._known_hosts)
        command = ssh.ssh_command(own, address, ["true"], known_hosts=known, connect_timeout=CONNECT_TIMEOUT)

        def log_in(name: str) -> str:
            result = self._ask(name, self.addresses[name], command, ASK_TIMEOUT, b"")
            return result.complaint if result.rc != 0 else ""

        return self._each([name for name in names if name in self.addresses], log_in)

    def salt(self, name: str, function: str, kwarg: dict, seconds: float) -> dict:
        """Have a peer call a function of its own Salt, without a master, and return it as a return event.

        :param function: takes all its arguments as one text, JSON in hexadecimal digits: ssh hands it to a
            shell. :param seconds: that the work may take.
        """
        if name not in self.addresses:
            return _failed(self.why.get(name) or "no address of it answered")
        words = ["salt-call", "--local", "--out=json", function]
        words += [json.dumps(kwarg).encode().hex()] if kwarg else []
        result = self._run_command(name, self.addresses[name], words, seconds + SALT_TIMEOUT, b"")
        try:
            value = json.loads(result.out)["local"]
        except (ValueError, KeyError, TypeError):
            return _failed(result.complaint)
        return {"return": value, "retcode": 0, "success": isinstance(value, dict)}

    def salt_all(self, names: Iterable[str], function: str, kwarg: dict, seconds: float) -> dict[str, dict]:
        """Do what :meth:`salt` does on several peers at once; return ``{node: return event}``."""
        return self._each(names, lambda name: self.salt(name, function, kwarg, seconds))

    def _each(self, names: Iterable[str], work: Callable[[str], Answer]) -> dict[str, Answer]:
        names = list(names)
        if not names:
            return {}
        self._known_hosts  # noqa: B018 - asked before the threads start
        return subprocesses.map_in_threads(work, names)

    @functools.cached_property
    def _known_hosts(self) -> set[str] | None:
        """The nodes for which PVE keeps a host key file of its own; pve-cluster before 8.0.6 does not.

        Read once, in a child process, since ``/etc/pve`` can hang. None if it hangs or is not mounted,
        as while pve-cluster restarts; :meth:`facts` has it read again once that is over.
        """
        paths = {peer: f"nodes/{peer}/ssh_known_hosts" for peer in self.minions}
        try:
            texts = etc_pve_client.read(paths.values(), READ_TIMEOUT)
        except etc_pve_client.NoAnswer:
            return None
        return {peer for peer, path in paths.items() if texts[path] is not None}

    def _run_command(
        self, name: str, address: str, command: list[str], timeout: float, data: bytes
    ) -> subprocesses.Result:
        """Call :meth:`_ask`, but limit the logins that an address refuses, because ban tools count them.

        After a refusal, the address is skipped for ``LOGIN_PAUSE_S``, and that refusal is returned. After
        ``MAX_REFUSALS``, the address is given up.

        A node also refuses logins while it restarts pve-cluster, because root's ``authorized_keys`` is a link
        into ``/etc/pve``. So the address that answered last is waited for. Any other is tried again at once
        if ``.members`` shows the node online, and its row differs from the one at the refusal. The last login
        is never early.
        """
        refusals = self._refusals.setdefault((name, address), [])
        member = self._members.get(name, {})
        while len(refusals) < MAX_REFUSALS:
            if refusals and (pause := refusals[-1].retry_at - time.monotonic()) > 0:
                is_back = member.get("online") and member != refusals[-1].member
                if address == self.addresses.get(name):
                    time.sleep(pause)
                elif not is_back or len(refusals) == MAX_REFUSALS - 1:
                    return refusals[-1].result
            result = self._ask(name, address, command, timeout, data)
            if result.rc != ssh.FAILED:
                refusals.clear()
                return result
            if not self._is_refusal(result.complaint):
                return result
            # An early login leaves the later ones where they were, so the address is given up no sooner.
            due = max([time.monotonic(), *(row.retry_at for row in refusals)])
            refusals.append(_Refusal(result, due + LOGIN_PAUSE_S, member))
        last = refusals[-1].result
        return replace(last, err=format_message("login-given-up", why=last.complaint, count=MAX_REFUSALS))

    def _is_refusal(self, error: str) -> bool:
        """Return whether ssh was refused, and would be refused again.

        A host key that fails while this node cannot read ``/etc/pve`` says nothing about the next login.
        """
        lacks_host_key = self._known_hosts is None and ssh.classify_login_error(error) == "host-key"
        return ssh.is_refusal(error) and not lacks_host_key

    def _ask(
        self, name: str, address: str, command: list[str], timeout: float, data: bytes
    ) -> subprocesses.Result:
        """Run a fixed command as root on another node, as PVE does.

        :param command: words without blanks or anything that a shell reads.
        """
        known = name in (self._known_hosts or ())
        first, *line = ssh.ssh_command(
            name, address, command, known_hosts=known, connect_timeout=CONNECT_TIMEOUT
        )
        return patiently([first, "-T", "-o", "LogLevel=ERROR", *line], timeout, data)

    def _facts(self, name: str, own: dict) -> dict | None:
        reasons = []
        candidates = _candidates(name, Node("", own), self.networks)
        if name in self.addresses:
            candidates.insert(0, self.addresses[name])
        deadline = float("inf")
        for address in dict.fromkeys(candidates):
            if (timeout := min(ASK_TIMEOUT, deadline - time.monotonic())) <= 0:
                break
            result = self._run_command(name, address, ["sh", "-s"], timeout, node_facts.SCRIPT.encode())
            try:
                with _PARSING:
                    facts = node_facts.parse(result.out, self.minions[name])
            except node_facts.FactsError as exc:
                reasons.append(f"{address}: {result.complaint if result.rc else exc}")
                if result.late and result.out:
                    deadline = min(deadline, time.monotonic() + RETRY_TIMEOUT)
                continue
            self.addresses[name] = address
            self.why.pop(name, None)
            return facts
        self.addresses.pop(name, None)
        self.why[name] = "; ".join(reasons) or "no address of it is known"
        return None

    def _check(self, name: str, data: bytes) -> str:
        if name not in self.addresses:
            return f"corosync -t could not be asked: {self.why.get(name) or 'no address of it answered'}"
        command = ["corosync", "-t", "-c", "/dev/stdin"]
        data = corosync.prepare_check(data)
        result = self._run_command(name, self.addresses[name], command, CHECK_TIMEOUT, data)
        if result.late:
            return f"corosync -t gave no answer within {CHECK_TIMEOUT:g} s"
        if result.rc == ssh.FAILED:
            return f"corosync -t could not be asked: {result.complaint}"
        answer = corosync.check_result(result.rc, result.out, result.err)
        return "" if answer["ok"] else "; ".join(answer["errors"])
