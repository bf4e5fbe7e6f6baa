"""What became of the quorum while something was done."""

import threading

from lab.shell import LabError


def list_outages(lab, node, since):
    """Return the seconds of each time without quorum that has ended, by the log of a node's Corosync."""
    command = ["journalctl", "--no-pager", "-o", "short-unix", "-u", "corosync", f"--since=@{since:.0f}"]
    outages, lost_at = [], None
    for line in lab.exec(node, command, check=True).stdout.splitlines():
        if "within the non-primary component" in line:
            lost_at = float(line.split()[0])
        elif "within the primary component" in line and lost_at:
            outages.append(float(line.split()[0]) - lost_at)
            lost_at = None
    return outages


class QuorumMonitor:
    """Which nodes were seen without quorum in a block, and how often none had it."""

    def __init__(self, lab):
        self.lab, self.lost, self.nobody, self.samples = lab, [], 0, 0
        self.over, self.thread = threading.Event(), threading.Thread(target=self._look)

    def _look(self):
        while not self.over.wait(0.2):
            lost = [node for node in self.lab.nodes if not self._quorate(node)]
            self.lost += lost
            self.samples += 1
            self.nobody += lost == self.lab.nodes

    def _quorate(self, node):
        try:
            return self.lab.quorate(node)
        except LabError:  # it is off
            return False

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        self.thread.join()
