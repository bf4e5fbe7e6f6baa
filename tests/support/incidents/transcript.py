"""The record of a sequence that was played: its events, the commands, and what they showed."""

from pve_corosync import render


class Transcript:
    """The lines of a play; :meth:`log` is the player's ``log``.

    :param with_screens: show the whole screen of each command, not only its result and its verdict.
    """

    def __init__(self, with_screens=False):
        self.with_screens = with_screens
        self.lines = []

    def log(self, text, reports=()):
        self.lines.append(text)
        for report in reports:
            self.lines += [f"      {line}" for line in self._describe(report)]

    def _describe(self, report):
        if self.with_screens and "do" in report:
            return render.format_report(report)
        verdict = report.get("verdict") or {}
        errors = [item["code"] for item in report.get("findings", ()) if item["severity"] == "error"]
        parts = [report.get("result"), ",".join(dict.fromkeys(errors))]
        parts += [verdict.get("text") or report.get("summary"), verdict.get("command")]
        return [" | ".join(filter(None, parts))]

    def __str__(self):
        return "\n".join(self.lines)
