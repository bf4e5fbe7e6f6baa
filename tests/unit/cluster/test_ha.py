import pytest
from pve_corosync.cluster import ha
from pve_corosync.messages import format_message


def node(armed=False, configured=True, disarm=True, lrm="active", crm="active"):
    return {"armed": armed, "configured": configured, "disarm_supported": disarm, "lrm": lrm, "crm": crm}


@pytest.mark.parametrize(
    "version, usage, expected",
    [
        ("5.1.3", "", True),
        ("5.2.0", "", True),
        ("5.1.2", "", False),
        ("4.0.6", "", False),
        ("10.0", "", True),
        ("5.1.3~bpo12+1", "", True),
        # the version decides where there is one
        ("4.0.6", "ha-manager crm-command disarm-ha <resource-mode>", False),
        ("", "       ha-manager crm-command disarm-ha <resource-mode>", True),
        ("", "       ha-manager crm-command node-maintenance enable <node>", False),
    ],
)
def test_disarm_needs_a_version(version, usage, expected):
    assert ha.disarm_supported(version, usage) is expected


def test_resources_leaves_ignored_ones_out():
    text = "vm: 100\n\tstate started\n\ngroup: x\n\nct: 101\n\tstate ignored\n\nvm: 102\n\tmax_restart 2\n"
    assert ha.resources(text) == {"vm:100": "started", "vm:102": "started"}
    assert ha.resources("") == {}


ARMED = node(armed=True)
UNUSED = node(configured=False)
#: name -> seconds without quorum, pve1, pve2, whether there is quorum, action, what is done on which nodes
GUARDS = {
    "a live plan": (0, ARMED, node(), True, "none", ""),
    "a live plan is not delayed while a watchdog runs out": (0, ARMED, ARMED, False, "none", ""),
    "unused": (7, UNUSED, UNUSED, True, "none", ""),
    "unused, and one is silent": (7, UNUSED, None, True, "none", ""),
    "configured, but closed": (7, node(), node(), True, "none", ""),
    "all can disarm": (
        *(7, node(armed=True, crm="inactive"), node(), True, "disarm"),
        "disarm pve2, wait_released pve1 pve2, arm pve2",
    ),
    "one cannot; what did not run is not started": (
        *(7, ARMED, node(disarm=False, lrm="inactive"), True, "stop"),
        "stop_lrm pve1, stop_crm pve1 pve2, start_crm pve1 pve2, start_lrm pve1",
    ),
    "without quorum the LRM comes back first; unread is configured": (
        *(7, node(configured=None), None, False, "stop"),
        "stop_lrm pve1, stop_crm pve1, start_lrm pve1, start_crm pve1",
    ),
    "without quorum and armed": (7, ARMED, node(), False, "refuse", ""),
    "a silent one would have to stop": (7, node(armed=True, disarm=False), None, True, "refuse", ""),
    "a silent one is disarmed with all": (
        7,
        ARMED,
        None,
        True,
        "disarm",
        "disarm pve1, wait_released pve1, arm pve1",
    ),
    "all are silent": (7, None, None, True, "refuse", ""),
}


@pytest.mark.parametrize("loss, pve1, pve2, quorate, action, done", GUARDS.values(), ids=GUARDS)
def test_what_is_done_about_ha(loss, pve1, pve2, quorate, action, done):
    answer = ha.guard(loss, {"pve1": pve1, "pve2": pve2}, quorate)
    calls = [" ".join([row["function"], *row["nodes"]]) for row in answer["before"] + answer["after"]]
    assert (answer["action"], ", ".join(calls).replace("ha_manager.", "")) == (action, done)


def test_services_are_frozen_and_the_risk_is_told():
    answer = ha.guard(7.0, {"pve1": ARMED}, True)
    assert answer["before"][0]["kwargs"] == {"mode": "freeze"}
    assert "60 s" in answer["text"] and "7 s" in answer["text"]
    assert ha.guard(0.0, {"pve1": ARMED}, True)["text"] == format_message("ha-short", armed="pve1", safe=40)
    assert "pve2" in ha.guard(7.0, {"pve1": node(), "pve2": None}, False)["text"]


@pytest.mark.parametrize(
    "facts, word",
    [
        (node(armed=True), "armed"),
        (node(), "standby"),
        (node(configured=None), "unknown"),
        (node(configured=False), "unused"),
    ],
)
def test_describe(facts, word):
    assert ha.describe(facts).startswith(word)
