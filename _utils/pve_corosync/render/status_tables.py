"""The tables of status: the state of each node, and of each link between two nodes. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from pve_corosync.messages import join_names, join_pairs, name_nodes
from pve_corosync.render.tables import fits_width, format_flag, format_table
from pve_corosync.render.wrapping import get_width, limit_width, wrap_text


def format_state_table(state: Sequence[dict], networks: dict[str, dict[str, str]] | None = None) -> list[str]:
    """Return the node table: Corosync, quorum, votes, /etc/pve and HA.

    The config versions of the daemon, the local file and the cluster file are added if any of them differ, or
    if a node's last reload has not succeeded.

    :param state: from ``cluster.state_rows.list_node_states``.
    :param networks: from ``cluster.state_rows.list_network_states``; each network is a column.
        Columns that do not fit go into a further table.
    """
    if not state:
        return []
    versions = {row[key] for row in state for key in ("runtime", "local", "cluster_file")} - {None}
    reloads = {row["reload"] for row in state} - {None, 1}
    names = [*next(iter((networks or {}).values()), {})]
    rows = []
    for row in state:
        known = {key: "?" if value is None else value for key, value in row.items()}
        reload_note = f" (reload {row['reload']})" if row["reload"] not in (None, 1) else ""
        cells = {
            "node": row["node"],
            "corosync": row["corosync"] or "?",
            "quorate": format_flag(row["quorate"]),
            "votes": f"{known['total']}/{known['expected']}",
        }
        if len(versions) > 1 or reloads:
            cells |= {"runs": f"{known['runtime']}{reload_note}", "local": known["local"]}
            cells["cluster"] = known["cluster_file"]
        unwritable = "STALLS" if row.get("stalls") else "READ-ONLY"
        cells["/etc/pve"] = format_flag(row["writable"], "writable", unwritable)
        cells["HA"] = format_flag(row["ha"], "armed", "-")
        if not row["answers"]:
            answer = "AN ERROR" if row.get("error") else "NO ANSWER"
            cells = dict.fromkeys(cells, "?") | {"node": row["node"], "corosync": answer}
        headings = {name: f"network {name}" if name in cells else name for name in names}
        states = (networks or {}).get(row["node"], {})
        rows.append(cells | {heading: states.get(name, "?") for name, heading in headings.items()})
    lines: list[str] = []
    for columns in _split_columns(rows, [*headings.values()]):
        lines += ["", *format_table(columns, ([cells[name] for name in columns] for cells in rows))]
    return lines[1:]


def _split_columns(rows: Sequence[dict], networks: Sequence[str]) -> list[list[str]]:
    """Split the node table's columns into several tables, so that no cell has to be wrapped.

    Each table starts with the node's name. If a split is needed, the networks start a new table.
    """
    node, *others = rows[0]

    def is_fitting(columns: list[str]) -> bool:
        return fits_width(columns, ([cells[name] for name in columns] for cells in rows))

    if is_fitting([node, *others]):
        return [[node, *others]]
    tables: list[list[str]] = []
    for name in others:
        if not tables or name in networks[:1] or not is_fitting([*tables[-1], name]):
            tables.append([node])
        tables[-1].append(name)
    return tables


def format_matrix_table(matrix: dict | None) -> list[str]:
    """Return the link matrix: each row has one node's link states to every other node.

    If it is too wide, return one line per link instead, with the pairs that are down.

    :param matrix: from ``cluster.state_rows.build_link_matrix``.
    """
    if not matrix:
        return []
    if not any(matrix.values()):
        return ["no node reports its links"]
    peers = sorted(set(matrix).union(*filter(None, matrix.values())))
    rows = [
        [name, *("." if name == peer else _format_links(row, peer) for peer in peers)]
        for name, row in matrix.items()
    ]
    with limit_width(10_000):
        lines = format_table(["link from \\ to", *peers], rows)
    return lines if max(map(len, lines)) <= get_width() else _format_down_pairs(matrix)


def _format_links(row: dict | None, peer: str) -> str:
    if row is None:
        return "?"
    links = row.get(peer) or {}
    states = (f"{link} {'ok' if state == 'connected' else state.upper()}" for link, state in links.items())
    return ", ".join(states) or "none"


def _describe_link(states: dict[tuple[str, str], str], nodes: Iterable[str]) -> str:
    """Say between which nodes a link is down. A pair is down if either of its ends reports that."""
    down = sorted({tuple(sorted(pair)) for pair, state in states.items() if state != "connected"})
    if not down:
        return "up"
    # No node reports the link as connected, so name the nodes instead of each pair. Nodes that do not report
    # at all get a line of their own from the caller.
    if "connected" not in states.values():
        return f"DOWN between {join_names(name_nodes(set[str]().union(*down), nodes))}"
    return f"DOWN between {join_pairs(down, nodes)}"


def _format_down_pairs(matrix: dict[str, Any]) -> list[str]:
    links: dict[int, dict[tuple[str, str], str]] = {}
    for source, row in matrix.items():
        for peer, states in (row or {}).items():
            for number, state in states.items():
                links.setdefault(number, {})[source, peer] = state
    lines = []
    for number, rows in sorted(links.items()):
        lines += wrap_text(f"link {number}: {_describe_link(rows, matrix)}", "    ")
    if unreported := [name for name, row in matrix.items() if row is None]:
        lines += wrap_text(f"no report from {', '.join(unreported)}", "    ")
    return lines
