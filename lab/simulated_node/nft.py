"""nft for a node that has no kernel of its own: ``nft.py ROOT WORD…``

A run loads firewall rules, which the real program would put into the machine that runs the tests. This one
keeps the table ``inet pve_corosync`` in a file below the node's root, and forgets all other tables.
"""

from __future__ import annotations

import ipaddress
import json
import pathlib
import re
import sys


class Table:
    """The table ``inet pve_corosync``, from the text for ``nft -f``."""

    def __init__(self, text: str) -> None:
        self.sets = {}
        for name, body in re.findall(r"^    set (\w+) \{\n(.*?)^    \}", text, re.M | re.S):
            elements = re.search(r"elements = \{ (.*) \}", body)
            self.sets[name] = elements[1].split(", ") if elements else []
        #: the sets to which the output chain adds the destinations of Corosync's packets.
        self.dynamic_sets = re.findall(r"update @(\w+)", text)
        self.rules = []
        chain = re.search(r"hook input (.*?)^    \}", text, re.M | re.S)[1]
        for protocol, ports, rest in re.findall(r"^ +(udp|tcp) dport (\{.*?\}|\d+) (.*)$", chain, re.M):
            ranges = [[int(low), int(high or low)] for low, high in re.findall(r"(\d+)(?:-(\d+))?", ports)]
            source = re.search(r"saddr @(\w+)", rest)
            self.rules.append((protocol, ranges, source and source[1], re.search("accept|drop", rest)[0]))

    def accepts(self, protocol: str, source: str, port: int, is_contacted: bool = False) -> bool:
        """Return whether a packet passes. :param is_contacted: the node sends Corosync's packets there."""
        for rule_protocol, ranges, name, verdict in self.rules:
            if rule_protocol != protocol or not any(low <= port <= high for low, high in ranges):
                continue
            if not name or (is_contacted and name in self.dynamic_sets) or self._has(name, source):
                return verdict == "accept"
        return True

    def _has(self, name: str, source: str) -> bool:
        return any(ipaddress.ip_address(source) in ipaddress.ip_network(item) for item in self.sets[name])

    def format_json(self) -> str:
        """Return what ``nft -j list table`` prints, without counters."""
        rows = [{"set": {"name": name, "elem": elements}} for name, elements in self.sets.items()]
        rows.append({"chain": {"name": "input", "hook": "input"}})
        for protocol, ranges, _name, verdict in self.rules:
            left = {"payload": {"protocol": protocol, "field": "dport"}}
            match = {"left": left, "right": {"set": [{"range": ends} for ends in ranges]}}
            rows.append({"rule": {"expr": [{"match": match}, {verdict: None}]}})
        return json.dumps({"nftables": rows})


def run(root: str, words: list[str]) -> int:
    """Load or list the table, and return the exit code."""
    loaded = pathlib.Path(root, "run/nft-table")
    if "-f" in words:
        text = sys.stdin.read()
        if "-c" not in words and re.search(r"table inet pve_corosync\s", text):
            loaded.parent.mkdir(exist_ok=True)
            loaded.write_text(text)
    elif "table" in words and "list" in words:
        text = loaded.read_text() if words[-1] == "pve_corosync" and loaded.exists() else ""
        if "hook input" not in text:
            print("Error: No such file or directory", file=sys.stderr)
            return 1
        print(Table(text).format_json())
    return 0


if __name__ == "__main__":
    sys.exit(run(sys.argv[1], sys.argv[2:]))
