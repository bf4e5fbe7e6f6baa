"""The labs that the test files of one pytest process share."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from lab.cluster import MASTER, Lab, LabError
from lab.saved_states import MEMORY
from lab.seed import MORE_PILLAR
from lab.shell import note


class LabPool:
    """Lends booted labs. An idle one still costs CPU, so it stays up only until another is needed."""

    def __init__(self, prefix: str) -> None:
        self.prefix = prefix
        self.idle: dict[str, Lab] = {}

    @contextlib.contextmanager
    def lend(self, suite: str, nodes: int, session) -> Iterator[Lab]:
        """Yield a lab that is as after its boot. It is not used again if a test has failed meanwhile."""
        name = f"{self.prefix}-{suite}-{nodes}"
        lab = self.idle.pop(name, None)
        self.close()
        if not (lab and renew(lab)):
            lab = Lab(name, suite, nodes=nodes)
            lab.up()
        failures = session.testsfailed
        try:
            yield lab
        finally:
            self.idle[name] = lab
            if session.testsfailed > failures:
                self.idle.pop(name).down()

    def close(self) -> None:
        """Take down the labs that are not lent."""
        while self.idle:
            self.idle.popitem()[1].down()


def renew(lab: Lab) -> bool:
    """Undo all that the tests of another file may have left. If that fails, take the lab down."""
    try:
        for node in lab.nodes:
            if lab.machine(node).leader():
                lab.exec(node, ["lab-reset", "units"], check=True)
        lab.reset(force=True)  # knet's counters would tell of earlier faults
        lab.write(MASTER, MORE_PILLAR, "{}\n")
        lab.exec(MASTER, ["rm", "-rf", MEMORY], check=True)
        lab.wait_minions()
        lab.salt("-L", ",".join(lab.nodes), "saltutil.refresh_pillar", "wait=True", check=True)
    except LabError as error:
        note(f"{lab.name} is booted anew: {error}")
        lab.down()
        return False
    return True
