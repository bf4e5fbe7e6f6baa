"""When the master ends a step on the nodes that still wait."""

import pytest
from pve_corosync.api.settings import parse_settings
from pve_corosync.cluster.step_outcome import CARRIER_FAILED, make_outcome
from pve_corosync.plan.plan import Step
from pve_corosync.run.step_call import StepCall

NODES = ["pve1", "pve2", "pve3"]
RUNNING = {"under_way": True}
GIVEN_UP = make_outcome("", 1, "cluster", "") | {"code": CARRIER_FAILED, "error": "given up"}


class Backend:
    """Nodes that give the same answer to every poll, or none."""

    settings = parse_settings(None)

    def __init__(self, answers):
        self.answers = answers
        self.clock = 0
        self.ended_on = []

    def call_nodes(self, names, function, kwarg, wait, on_response, grace=None):
        self.clock += 3
        if function == "corosync.give_up_step":
            self.ended_on += names
            self.answers |= dict.fromkeys(names, GIVEN_UP)
        for name in self.answers.keys() & names if function != "corosync.step" else ():
            on_response(name, {"return": self.answers[name]})

    def elapsed(self):
        return self.clock

    def report_progress(self, text):
        pass


@pytest.mark.parametrize(
    ("answers", "is_hopeless", "ended_on"),
    [
        pytest.param([RUNNING, GIVEN_UP, GIVEN_UP], False, ["pve1"], id="the writer cannot see the fault"),
        pytest.param([GIVEN_UP, GIVEN_UP, RUNNING], False, ["pve3"], id="another node cannot"),
        pytest.param([RUNNING] * 3, True, NODES, id="the master sees it"),
        pytest.param([RUNNING] * 3, False, [], id="nobody sees one"),
        pytest.param([RUNNING, RUNNING], True, ["pve1", "pve2"], id="a node that does not answer is left"),
        pytest.param([RUNNING, RUNNING, None], True, [], id="a lost call is repeated first"),
    ],
)
def test_a_step_ends_everywhere_once_one_node_gives_it_up(answers, is_hopeless, ended_on):
    backend = Backend(dict(zip(NODES, answers)))
    StepCall(backend, "run", Step("cluster", 6, "", ""), "pve1", "", NODES).execute(lambda _: is_hopeless)
    assert backend.ended_on == ended_on
    assert (backend.clock < 10) == bool(ended_on)


@pytest.mark.parametrize("can_write", [False, True])
def test_a_node_that_does_not_answer_is_waited_for_only_while_another_can_write(can_write):
    failed = make_outcome("", 1, "local", "") | {"error": "not seen", "seen": {"writable": can_write}}
    backend = Backend({"pve1": failed, "pve2": failed})
    results = StepCall(backend, "run", Step("local", 6, "", ""), "", "", NODES).execute()
    assert results.keys() == {"pve1", "pve2"} and (backend.clock > 30) == can_write
