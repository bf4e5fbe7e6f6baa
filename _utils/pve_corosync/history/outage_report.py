"""The account of a run, out of its journal: what was found and done, and what each node went through.

Pure: lines of a journal in, an :class:`Account` out, and its pages: Markdown, and HTML that needs nothing
from outside. They are read by people who were not there, a hoster's client among them: what became of it and
what is left to do come first, every step and file last. Everything that comes from a node, a pillar or an
operator is escaped.

Times of a node are what that node saw: its answer to a step says after how many seconds it was quorate, and
could write again.
"""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from html import escape
from typing import Any, Literal

from pve_corosync.cluster.step_outcome import StepOutcome, decode_outcome
from pve_corosync.findings import INFO
from pve_corosync.history import journal
from pve_corosync.history.old_journals import convert_journal
from pve_corosync.messages import join_names, pluralize
from pve_corosync.render.history_screens import align_times
from pve_corosync.render.screen_blocks import group_diffs
from pve_corosync.render.tables import label_check
from pve_corosync.report import ChecklistItem, PastRun
from pve_corosync.results import BROKEN_OFF, UNDER_WAY, Result, is_failure, is_success

Line = dict[str, Any]
#: (from, to, state) in seconds since the start of the run; the state is None if it is not known.
Span = tuple[float, float, bool | None]
LaneKey = Literal["quorate", "writable"]

#: what the lanes of a node show: key in the state and in the outcomes -> its name on the page.
LANES: dict[LaneKey, str] = {"quorate": "quorum", "writable": "/etc/pve"}
#: what is left to do of a run without an end.
GO_ON = "Run salt-run corosync.status: it names the command that continues. Why: the run was interrupted"

#: width of the timeline, of its left column and of a lane, in pixels of the SVG's own; and of a letter.
WIDTH = 960
LEFT = 150
LANE = 18
GAP = 6
LETTER = 7
COLOURS = {True: "#2e7d32", False: "#c62828", None: "#9e9e9e"}
STEP = "#1565c0"
PHASE = "#455a64"
WORDS = {True: "yes", False: "no", None: "not known"}
HEADLINES = {True: "Done", False: "Not done", None: "Still running"}
MOODS = {True: "good", False: "bad", None: ""}
LEGEND = (
    "Green: the node had quorum, or could write to /etc/pve. Red: it did not, or could not. Grey: not known. "
    "Without quorum the configuration of the cluster cannot be changed."
)
#: (title, column names, rows of cells)
Table = tuple[str, tuple[str, ...], Sequence[tuple[str, ...]]]

STYLE = """
body { font: 15px/1.45 system-ui, sans-serif; color: #1b1b1b }
body { max-width: 62rem; margin: 2rem auto; padding: 0 1rem }
h1 { font-size: 1.5rem; margin-bottom: .2rem } h2 { font-size: 1.1rem; margin-top: 2rem }
p.head { font-size: 1.2rem; font-weight: 600; margin: .4rem 0 }
p.bad { color: #b71c1c } p.good { color: #1b5e20 }
table { border-collapse: collapse; width: 100%; font-size: .9rem }
th, td { text-align: left; vertical-align: top; padding: .25rem .9rem .25rem 0 }
tr { border-bottom: 1px solid #ddd }
td { overflow-wrap: break-word }
td:nth-child(-n+2):nth-last-child(n+3) { white-space: nowrap; font-variant-numeric: tabular-nums }
pre { background: #f6f6f6; padding: .6rem; overflow-x: auto; font-size: .8rem; white-space: pre-wrap }
svg { width: 100%; height: auto } svg text { font: 12px system-ui, sans-serif } svg text.in { fill: #fff }
@media print { body { margin: 0; max-width: none } h2 { break-after: avoid } tr, svg { break-inside: avoid } }
"""


@dataclass
class Deed:
    """One thing that was done: a step of the links, or a part of another phase."""

    text: str
    begun: float
    ended: float | None = None
    ok: bool | None = None
    #: ``{node: "ok" or what went wrong}``
    nodes: dict[str, str] = field(default_factory=dict)


@dataclass
class PhaseReport:
    """One phase of a run, from its line "begun" to its line "ended"."""

    title: str
    begun: float
    ended: float
    result: Result
    summary: str


class Account:
    """What became of a run; times are in seconds since its start.

    :param lines: its journal, in order; where several runs dealt with one outage, one after the other.
    :param short: the last one as ``journal.summarize_run`` has it; default: the run is over.
    """

    def __init__(self, lines: list[Line], short: PastRun | None = None):
        notes = align_times(convert_journal(lines))
        row = short or journal.summarize_run(lines, True)
        first = notes[0]
        planned = [note for note in notes if note["event"] == "planned"]
        self.cluster = str(first["cluster"])
        self.layout = str(first.get("layout", ""))
        #: the names of all runs in it.
        self.runs = list(dict.fromkeys(str(note["jid"]) for note in notes if "jid" in note))
        self.title = f"Cluster {self.cluster}: {_on_members(first) or f'move to layout {self.layout}'}"
        self.by = str(first.get("by") or "")
        #: until when a planned failover lasts, and why.
        self.until = first.get("until")
        self.why = str(first.get("why") or "")
        self.begun = first["time"] - first["at"]  #: seconds since 1970
        self.length = max(note["at"] for note in notes)
        self.result = row["result"]
        self.summary = row["summary"]
        earlier = _list_unrepaired_phases(notes)
        if earlier and is_success(self.result):
            self.result = "failed"
            self.summary = "; ".join(_describe_failure(part) for part in earlier)
        #: good news, bad news, or None while the run is at work
        self.ok = None if self.result == UNDER_WAY else not is_failure(self.result)
        self.phases = [_phase(part) for part in journal.split_phases(notes)]
        self.deeds = _deeds(notes)
        self.links = _links(planned)  #: ``{link: network}`` of the layout, if a plan led there
        self.down = _list_down_networks(notes)
        self.found: list[Line] = []  #: findings on the cluster as it was before
        self.diffs: dict[str, str] = {}
        for note in planned:
            self.found += note.get("findings") or ()
            self.diffs |= note.get("diffs") or {}
        #: ``{node: {lane: spans}}``
        self.lanes = {
            node: {lane: spans(samples, self.length) for lane, samples in of.items()}
            for node, of in sorted(_samples(notes).items())
        }
        self.checklist = _merge_checklists(notes)
        #: what is left to do, a sentence each
        self.open = _open(notes, self.checklist, earlier)
        if self.result == BROKEN_OFF:
            self.open.append(GO_ON)

    def without(self, node: str, lane: str) -> float:
        """Return for how many seconds of the run a node had no quorum, or could not write."""
        return round(sum(end - begin for begin, end, state in self.lanes[node][lane] if state is False), 2)

    def from_before(self, node: str, lane: str) -> bool:
        """Tell whether it was so already when the run began."""
        return self.lanes[node][lane][:1] != [] and self.lanes[node][lane][0][2] is False


def spans(samples: list[tuple[float, bool | None]], end: float) -> list[Span]:
    """Return ``[(from, to, state)]`` out of what was seen when, up to an end; a state lasts until another one
    is seen."""
    rows: list[Span] = []
    for number, (at, state) in enumerate(samples):
        until = samples[number + 1][0] if number + 1 < len(samples) else max(end, at)
        start = 0.0 if not rows else at
        if rows and rows[-1][2] == state:
            rows[-1] = (rows[-1][0], until, state)
        elif until > start or not rows:
            rows.append((start, until, state))
    return rows


def _on_members(first: Line) -> str:
    """Return what is done to members, by the first line of a phase; "" if it is for a layout."""
    if first.get("phase") == journal.DEVICE_PHASE:
        return journal.DEVICE_PHASE
    works = {"rebuild": "rebuild of", "remove": "removal of", "reboot": "reboot of", "recover": "recovery of"}
    return next((f"{work} {first[key]}" for key, work in works.items() if key in first), "")


def _phase(notes: list[Line]) -> PhaseReport:
    first = notes[0]
    title = _on_members(first) or first.get("phase") or "links"
    end = next((note for note in notes if note["event"] == "ended"), {})
    result = end.get("result") or BROKEN_OFF
    summary = str(end.get("summary") or "")
    return PhaseReport(str(title), first["at"], notes[-1]["at"], result, summary)


def _deeds(notes: list[Line]) -> list[Deed]:
    """Return what was done; the keys of a line tell what it is, as its event may hold any text."""
    deeds: list[Deed] = []
    for note in notes:
        nodes = {str(node): str(text) for node, text in _mapping(note.get("nodes")).items()}
        if "act" in note:
            deeds.append(Deed(str(note.get("text", "")), note["at"]))
        elif "outcomes" in note and deeds:
            step = deeds[-1]
            step.ended = note["at"]
            step.ok = bool(note.get("ok", True))
            step.nodes = nodes or dict.fromkeys(step.nodes, "ok")
        elif "seconds" in note and "ok" in note:
            begun = round(note["at"] - float(note["seconds"]), 2)
            deeds.append(Deed(str(note["text"]), begun, note["at"], bool(note["ok"]), nodes))
    return deeds


def _links(planned: list[Line]) -> dict[str, str]:
    """Return the networks that the last step of the last plan leaves the links on."""
    steps = (planned[-1].get("steps") if planned else None) or [{}]
    return {str(link): str(net) for link, net in sorted(_mapping(steps[-1].get("links")).items())}


def _list_down_networks(notes: list[Line]) -> list[str]:
    """Return the networks that were down during the run; older journals have them only in findings."""
    networks: list[str | None] = []
    for note in notes:
        networks += note.get("down") or ()
        dead_links = [item for item in note.get("findings") or () if item.get("code") == "link-dead"]
        networks += [_mapping(item.get("data")).get("network") for item in dead_links]
    return [str(name) for name in dict.fromkeys(networks) if name]


def _mapping(value: Any) -> dict[Any, Any]:
    return value if isinstance(value, dict) else {}


def _samples(notes: list[Line]) -> dict[str, dict[str, list[tuple[float, bool | None]]]]:
    """``{node: {lane: [(at, state)]}}``: the state before, what was seen in each step, the state after."""
    samples: dict[str, dict[str, list[tuple[float, bool | None]]]] = {}
    measured = {key for note in notes for _node, outcome in _outcomes(note) for key in outcome["seconds"]}

    def add(node: str, key: LaneKey, at: float, state: bool | None) -> None:
        lane = samples.setdefault(node, {name: [] for name in LANES.values()})[LANES[key]]
        lane.append((max(at, lane[-1][0]) if lane else at, state))

    start = 0.0
    for note in notes:
        for row in note.get("state") or ():
            for key in LANES:
                add(row["node"], key, note["at"], row.get(key))
        start = note["at"] if "act" in note else start
        for node, outcome in _outcomes(note):
            for key in LANES:
                state = outcome["seen"].get(key)
                after = outcome["seconds"].get(key)
                if state is True and after is not None:
                    # from the start of its call, which took its time to get there
                    since = min(note["at"], start + (outcome.get("delivery_s") or 0.0) + after)
                    lost = outcome.get("without_quorum_s") if key == "quorate" else None
                    if lost:
                        add(node, key, since - lost, False)
                    add(node, key, since, True)
                elif state is not True or key not in measured:
                    # what only looked well, and was measured in a later step, counts from then
                    add(node, key, note["at"], state)
    return samples


def _outcomes(note: Line) -> list[tuple[str, StepOutcome]]:
    rows = _mapping(note.get("outcomes")).items()
    return [(node, outcome) for node, row in rows if (outcome := decode_outcome(row))]


def _merge_checklists(notes: list[Line]) -> list[ChecklistItem]:
    """Return the last checklist, with the checks that failed before it and were not made again."""
    items: dict[str, ChecklistItem] = {}
    for note in notes:
        if note["event"] == "verified":
            latest = {item["item"]: item for item in note.get("items") or ()}
            still_open = {name: row for name, row in items.items() if not row["ok"] and name not in latest}
            items = latest | still_open
    return list(items.values())


def _list_unrepaired_phases(notes: list[Line]) -> list[list[Line]]:
    """Return the lines of each phase that went wrong in an earlier run, and that no run has done since.

    A phase that was refused or only tested leaves the failure before it as it is.
    """
    failed: dict[str, list[Line]] = {}
    for part in journal.split_phases(notes):
        phase = _phase(part)
        if is_failure(phase.result):
            if phase.result != "refused" or phase.title not in failed:
                failed[phase.title] = part
        elif phase.result not in ("test", journal.WITHDRAWN):
            failed.pop(phase.title, None)
    return [part for part in failed.values() if part[0].get("jid") != notes[-1].get("jid")]


def _describe_failure(part: list[Line]) -> str:
    phase = _phase(part)
    return f"{phase.title}: {phase.summary or phase.result}"


def _open(notes: list[Line], items: list[ChecklistItem], earlier: list[list[Line]]) -> list[str]:
    """Return what is left to do: what failed and was not repaired, and what the last look found.

    :param earlier: the phases of earlier runs that are still open.
    """
    ends = [note for note in notes if note["event"] == "ended" and note.get("jid") == notes[-1].get("jid")]
    bad = [note for note in ends if is_failure(note["result"])]
    left = [
        f"{label_check(item)}: {item.get('seen')}; expected: {item.get('expected')}"
        for item in items
        if not item["ok"]
    ]
    left += [f"Run {part[0].get('jid')} left open: {_describe_failure(part)}" for part in earlier]
    before = [note for part in earlier for note in part if note["event"] == "ended"]
    for note in [*before, *(bad or ends[-1:])]:
        left += [
            f"{item['remedy']}. Why: {item['text']}" if item.get("remedy") else item["text"]
            for item in note["findings"]
            if item["severity"] != INFO
        ]
    return list(dict.fromkeys(left))


def markdown(account: Account) -> str:
    lines = [f"# {_plain(account.title)}", "", f"**{_plain(_headline(account))}**", ""]
    lines += [_plain(_when(account)), ""]
    if account.open:
        lines += ["## Still open", "", *(f"- {_plain(text)}" for text in account.open), ""]
    for title, head, rows in _tables(account):
        cells = [[_plain(cell).strip() or " " for cell in row] for row in rows]
        table = [head, ["---"] * len(head), *cells]
        lines += [f"## {title}", "", *(f"| {' | '.join(row)} |" for row in table), ""]
    for places, text in group_diffs(account.diffs).items():
        longest = max((len(line) - len(line.lstrip("~")) for line in text.splitlines()), default=0)
        fence = "~" * max(3, 1 + longest)
        lines += [f"## Changed in {_plain(places)}", "", f"{fence}diff", text.rstrip("\n"), fence, ""]
    return "\n".join(lines)


def html(account: Account) -> str:
    """Return the account as one HTML page: no script, no file or address besides it."""
    parts = [
        "<!doctype html>",
        '<html lang="en"><head><meta charset="utf-8">',
        f"<title>{escape(account.title)}</title><style>{STYLE}</style></head><body>",
        f"<h1>{escape(account.title)}</h1>",
        f'<p class="{f"head {MOODS[account.ok]}".strip()}">{escape(_headline(account))}</p>',
        f"<p>{escape(_when(account))}</p>",
    ]
    if account.open:
        parts += ["<h2>Still open</h2><ul>", *(f"<li>{escape(text)}</li>" for text in account.open), "</ul>"]
    parts.append(timeline(account))
    for title, head, rows in _tables(account):
        parts.append(f"<h2>{escape(title)}</h2>")
        parts.append("<table><tr>" + "".join(f"<th>{escape(name)}</th>" for name in head) + "</tr>")
        parts += ["<tr>" + "".join(f"<td>{escape(cell)}</td>" for cell in row) + "</tr>" for row in rows]
        parts.append("</table>")
    for places, text in group_diffs(account.diffs).items():
        parts.append(f"<h2>Changed in {escape(places)}</h2><pre>{escape(text)}</pre>")
    return "\n".join([*parts, "</body></html>", ""])


def timeline(account: Account) -> str:
    """Return the timeline as inline SVG: the phases, their steps, and one lane a node and subject."""
    scale = (WIDTH - LEFT - 10) / (account.length or 1.0)

    def x(seconds: float) -> float:
        return round(LEFT + seconds * scale, 1)

    # what stands before a lane -> its bars: from, to, colour, text
    lanes: dict[str, list[tuple[float, float, str, str]]] = {
        "phases": [(row.begun, row.ended, PHASE, row.title) for row in account.phases],
        "what was done": [
            (deed.begun, deed.ended or account.length, STEP if deed.ok else COLOURS[deed.ok], deed.text)
            for deed in account.deeds
        ],
    }
    for node, of_node in account.lanes.items():
        for name, rows in of_node.items():
            lanes[f"{node} {name}"] = [(*row[:2], COLOURS[row[2]], WORDS[row[2]]) for row in rows]
    ticks = [account.length * part / 4 for part in range(5)]
    parts = [f'<text x="{x(at)}" y="14" text-anchor="middle">{_took(at)}</text>' for at in ticks]
    top = 24
    for label, bars in lanes.items():
        parts.append(f'<text x="0" y="{top + 13}">{escape(label)}</text>')
        for begun, ended, colour, text in bars:
            left = x(begun)
            width = max(1.5, round(x(ended) - x(begun) - 0.5, 1))
            title = escape(f"{text}: {begun:.1f} s to {ended:.1f} s")
            place = f'x="{left}" y="{top}" width="{width}" height="{LANE}" fill="{colour}"'
            parts.append(f"<rect {place}><title>{title}</title></rect>")
            if (len(text) + 1) * LETTER < width:
                parts.append(f'<text class="in" x="{left + 4}" y="{top + 13}">{escape(text)}</text>')
        top += LANE + GAP
    label = "Timeline of the run: what was done, quorum and /etc/pve of every node"
    return (
        f'<svg viewBox="0 0 {WIDTH + 30} {top}" role="img" aria-label="{label}">{"".join(parts)}</svg>'
        f"<p>{LEGEND if account.lanes else ''}</p>"
    )


def _headline(account: Account) -> str:
    return HEADLINES[account.ok] + ("" if account.ok is None else f": {account.summary or account.result}")


def _when(account: Account) -> str:
    when = time.strftime("%Y-%m-%d %H:%M:%S %Z", time.localtime(account.begun))
    who = f" by {account.by}" if account.by else ""
    links = ", ".join(f"link {number} over {network}" for number, network in account.links.items())
    text = f"Started {when}{who}, took {_took(account.length)}."
    if account.down:
        subject = pluralize(account.down, "Network {} was", "Networks {} were")
        text += f" {subject.format(join_names(account.down))} down."
    if links:
        text += f" Goal: layout {account.layout}, {links}."
    if account.until or account.why:
        until = (
            time.strftime(" until %Y-%m-%d %H:%M %Z", time.localtime(account.until)) if account.until else ""
        )
        why = f" ({account.why})" if account.why else ""
        text += f" Planned{until}{why}."
    return f"{text} {pluralize(account.runs, 'Run', 'Runs')} {', '.join(account.runs)}."


def _tables(account: Account) -> list[Table]:
    def clock(at: float) -> str:
        return time.strftime("%H:%M:%S", time.localtime(account.begun + at))

    done = [(clock(row.begun), _lasted(row), row.title, _describe_outcome(row)) for row in account.phases]
    lanes = [(node, *(_without(account, node, lane) for lane in LANES.values())) for node in account.lanes]
    before = [(row.get("severity", ""), row.get("text", "")) for row in account.found]
    checks = [(label_check(item), f"NO: {item.get('seen')}") for item in account.checklist if not item["ok"]]
    if good := [label_check(item) for item in account.checklist if item["ok"]]:
        checks.append((", ".join(good), "yes"))
    steps = [(clock(deed.begun), _lasted(deed), deed.text, _where(deed)) for deed in account.deeds]
    tables: list[Table] = [
        ("What was done", ("at", "took", "what", "outcome"), done),
        ("Effect on the nodes", ("node", "no quorum", "/etc/pve read-only"), lanes),
        ("Checks at the end", ("what", "passed"), checks),
        ("Before the run", ("kind", "what"), before),
        ("Every step", ("at", "took", "what", "where"), steps),
    ]
    return [table for table in tables if table[2]]


def _describe_outcome(phase: PhaseReport) -> str:
    return "no end" if phase.result == BROKEN_OFF else phase.summary or phase.result


def _without(account: Account, node: str, lane: str) -> str:
    seconds = account.without(node, lane)
    if account.from_before(node, lane):
        return f"for {_took(seconds)} of the run, and for an unknown time before it"
    known = all(state is not None for *_, state in account.lanes[node][lane])
    return f"for {_took(seconds)}" if seconds else "never" if known else "not known"


def _took(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{seconds:.1f} s" if seconds < 99.95 else f"{minutes} min {rest} s"


def _lasted(row: Deed | PhaseReport) -> str:
    return "not known" if row.ended is None else _took(row.ended - row.begun)


def _where(deed: Deed) -> str:
    parts = [f"{node}: {text}" for node, text in deed.nodes.items() if text != "ok"]
    if good := [node for node, text in deed.nodes.items() if text == "ok"]:
        parts.insert(0, ", ".join(good))
    return "; ".join(parts)


def _plain(text: str) -> str:
    return re.sub(r"([\\`*_{}\[\]<>#|])", r"\\\1", re.sub(r"[\r\n]", " ", text))
