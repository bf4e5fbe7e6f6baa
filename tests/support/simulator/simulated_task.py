"""``BackgroundTask`` by the clock of a simulated cluster."""

from unittest import mock


class SimulatedTask:
    """Does the work at once, and has its result after the seconds that it has slept."""

    def __init__(self, nodes, work):
        self.nodes = nodes
        slept = []
        with mock.patch.object(nodes, "sleep", slept.append):
            self.result = work()
        self.end = nodes.clock + sum(slept)

    def wait(self, seconds):
        if seconds and self.nodes.clock < self.end:
            self.nodes.sleep(min(seconds, self.end - self.nodes.clock + 1e-6))
        return self.nodes.clock >= self.end

    def get_result(self):
        return self.result
