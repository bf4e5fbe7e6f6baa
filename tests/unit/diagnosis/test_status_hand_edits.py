"""corosync.conf as people leave it: the mistake is named, and cured where that is possible."""

import pytest
from pve_corosync import conf as corosync_conf
from pve_corosync.diagnosis import status
from pve_corosync.findings import errors
from pve_corosync.messages import format_message
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import load_config, parse_pillar

from tests.support.builders import reported
from tests.support.builders.adoption import adopted
from tests.support.builders.clusters import as_cluster, plan_to
from tests.support.builders.rules_world import conf, layout, observed, pillar, problems, rewrite
from tests.support.incidents.outages import OF_FILES, edit_all

NEXT = conf(version=6)
RING2 = "    ring0_addr: 10.66.0.2"
#: what an editor or a web page leaves in a file, as it stands there in UTF-8, and what it is called.
INVISIBLE = {
    "byte-order mark": "\xef\xbb\xbf" + NEXT,
    "hard blank": NEXT.replace(RING2, RING2.replace(" ", "\xc2\xa0", 4)),
    "zero-width blank": NEXT.replace(RING2, "\xe2\x80\x8b" + RING2),
}


def judged(text):
    """The status of a cluster whose files were all edited: corosync has refused to reload them."""
    report = status.build_status("prod", parse_pillar(pillar()), as_cluster(rewrite(observed(), text)), [])
    return report, " ".join(reported.says(report["findings"]))


@pytest.mark.parametrize(("what", "text"), INVISIBLE.items(), ids=INVISIBLE)
def test_invisible_characters_are_named_and_removed(what, text):
    result, said = judged(text)
    assert what in said and "backup" not in said and "\xc2" not in said
    assert what in result["verdict"]["text"] and result["verdict"]["command"] == "salt-run corosync.apply"
    made = plan_to(layout(), rewrite(observed(), text))
    assert errors(made.findings) == []
    written = made.steps[-1].conf.replace("    knet_ping_precision: 64\n", "")
    assert written == conf(version=7)


def test_comments_in_any_language_are_left_as_they_are():
    """A hard blank is half of an 'à' in UTF-8."""
    comment = "# d\xc3\xa9j\xc3\xa0 vu\n"
    assert (
        plan_to(layout(), rewrite(observed(), "\xef\xbb\xbf" + comment + NEXT))
        .steps[-1]
        .conf.startswith(comment)
    )


def test_a_copy_that_parses_goes_first():
    world = rewrite(observed(), conf(version=5) + "# as it runs\n")
    rewrite(world, "\xef\xbb\xbf" + NEXT, "pve1", ["local"])
    assert "# as it runs" in plan_to(layout(), world).steps[-1].conf


def test_node_id_in_place_of_nodeid_is_named():
    """The pillar and the daemons know the ids: the plan writes them."""
    text = NEXT.replace("nodeid:", "node_id:")
    result, said = judged(text)
    assert "nodeid to 0" not in said
    assert result["verdict"]["command"] == "salt-run corosync.apply" and errors(result["findings"]) == []
    made = plan_to(layout(), rewrite(observed(), text))
    ids = [row["nodeid"] for row in corosync_conf.parse(made.steps[-1].conf).nodes().values()]
    assert ids == [1, 2]


# ---- all nodes have the damaged file, and run well ---------------------------------------------------------


@pytest.fixture(params=sorted(OF_FILES))
def edited(request, plain_world):
    world = plain_world(["pve1", "pve2", "pve3"])
    edit_all(world.sim, request.param, reload=True)
    return world


def test_with_quorum_status_names_the_command_that_corrects_the_files(edited):
    verdict = edited.ask_status()
    assert not verdict["ok"] and "corosync.apply" in verdict["command"]
    assert edited.follow(verdict["command"])["result"] == "reached"
    assert edited.ask_status()["kind"] == "healthy"
    assert len({daemon.local for daemon in edited.sim.daemons.values()}) == 1


def test_without_quorum_a_failover_writes_a_good_file(edited):
    edited.sim.dead.add("vrack")
    assert edited.ask_status()["command"] == "salt-run corosync.failover"
    assert edited.follow("salt-run corosync.failover")["result"] == "reached"
    (text,) = {daemon.local for daemon in edited.sim.daemons.values()}
    assert "cluster_name: prod\n" in text and "transport" not in text


# ---- adoption: there is no pillar yet ----------------------------------------------------------------------


def test_a_cluster_with_only_link_1_is_handled():
    """ring0_addr was taken out by hand; corosync runs so, and counts the votes by link 0 (votequorum)."""
    text = conf().replace("ring0_addr", "ring1_addr").replace("linknumber: 0", "linknumber: 1")
    made, head = adopted(observed(text=text))
    assert made["layouts"]["nominal"]["links"] == {0: {"network": "eno2"}}
    assert format_message("note-no-link-0", link=1) in head
    steps = [
        format_message("step/add-quick", link=0, network="eno2"),
        format_message("step/remove", link=1, network="eno2"),
    ]
    assert "; ".join(steps) in head
    plan = plan_to(load_config(made).get_layout(), observed(text=text))
    assert plan.complete and errors(plan.findings) == []


def test_the_node_ids_are_taken_from_the_running_daemons():
    made, _ = adopted(rewrite(observed(), NEXT.replace("nodeid:", "node_id:")))
    assert [row["nodeid"] for row in made["nodes"].values()] == [1, 2] and problems(made) == []


def test_a_setting_that_no_pillar_has_must_be_corrected_in_corosync_conf():
    text = conf(cluster_name="prod").replace("10.66.0.2", "fe80::2")
    with pytest.raises(reader.LayoutError) as error:
        adopted(observed(text=text))
    for item in error.value.findings:
        assert "corosync:" not in item["text"] + item["remedy"] and "pillar" not in item["remedy"]
        assert format_message("adopt-correct", version=6) in item["remedy"]
