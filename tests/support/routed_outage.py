"""An outage of a lab's routed network that no carrier shows."""

import contextlib

from lab import network


@contextlib.contextmanager
def silence_public(lab):
    """Drop what the nodes send each other on the public network; the master still reaches them."""
    peers = ", ".join(network.address(node, network.PUBLIC) for node in lab.nodes)
    rule = f'iifname "{network.CARD[network.PUBLIC]}" ip saddr {{ {peers} }} drop'
    table = f"table inet silent {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}"
    try:
        for node in lab.nodes:
            lab.exec(node, ["nft", "-f", "-"], stdin=table, check=True)
        yield
    finally:
        for node in lab.nodes:
            lab.exec(node, ["nft", "delete", "table", "inet", "silent"])
