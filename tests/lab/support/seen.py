"""What became of the quorum while something was done."""

import threading

from lab.shell import LabError


class QuorumMonitor:
    """Which nodes were seen without quorum in a block, and how often none had it."""

    def __init__(self, lab):
        self.lab, self.lost, self.nobody = lab, [], 0
        self.over, self.thread = threading.Event(), threading.Thread(target=self._look)

    def _look(self):
        while not self.over.wait(0.2):
            lost = [node for node in self.lab.nodes if not self._quorate(node)]
            self.lost += lost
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
