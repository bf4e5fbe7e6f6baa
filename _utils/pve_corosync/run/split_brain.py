"""Parts of a cluster that were quorate apart: what ``/etc/pve`` may lose when they meet is saved before."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.rules import votes
from pve_corosync.run.run import Run

#: seconds to copy a database of at most 128 MiB.
SAVE_S = 60.0


class Merge:
    """The copies of ``/etc/pve`` of one attempt to bring such parts together.

    :param findings: of the plan; they tell whether the cluster has such parts.
    """

    def __init__(self, run: Run, findings: Sequence[Finding]):
        self.run = run
        self.needed = any(item["code"] == votes.HALVES for item in findings)
        #: ``{node: what pmxcfs.save returned}``
        self.saved: dict[str, dict] = {}

    def save(self, nodes: Sequence[str]) -> list[Finding]:
        """Have nodes save their ``/etc/pve``, if that is needed; return the findings."""
        run = self.run
        if not self.needed:
            return []
        run.backend.report_progress(format_message("saving", nodes=nodes))
        self.saved, bad = run.ask(nodes, "pmxcfs.save", {"txn": run.txn}, SAVE_S)
        run.backend.write_journal(
            "saved", folders={name: row["folder"] for name, row in self.saved.items()}, errors=bad
        )
        if bad:
            run.report["summary"] = format_message("unsaved")
        minions = run.request.minions
        return [
            found(
                "halves-unsaved", node=name, words={"error": error, "minion": minions[name], "run": run.txn}
            )
            for name, error in bad.items()
        ]

    def lost(self) -> Iterator[Finding]:
        """Yield what was lost when the parts met, with the places of the copies."""
        saved = self.saved
        if not saved:
            return
        current = self.run.ask(list(saved), "pmxcfs.index", {}, SAVE_S)[0]
        now = next(filter(None, current.values()), None)
        ids = {name: row.nodeid for name, row in self.run.request.layout.nodes.items()}
        survivor = votes.survived(saved, now) if now else votes.leader(saved, ids)
        if not survivor:
            return
        for node, paths in votes.lost_files(saved, survivor).items():
            data = {"node": node, "survivor": survivor, "files": paths, "folder": saved[node]["folder"]}
            yield found("halves-lost", words={"first": votes.first_ones(paths)}, **data)
