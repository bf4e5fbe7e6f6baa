"""What a node without a master shows: the next step first, and never the command that was just typed."""

import pytest
import salt.pillar
from pve_corosync import render
from pve_corosync.render import wrapping

pytestmark = pytest.mark.slow

DEGRADED = "salt-call --local corosync.failover degraded"


def screen(pair, function, *args, **kwargs):
    lines = render.format_report(pair.call(f"corosync.{function}", *args, **kwargs))
    assert max(map(len, lines)) <= wrapping.WIDTH
    return lines


@pytest.mark.parametrize(
    "deaf", [True, pytest.param(False, marks=pytest.mark.nightly)], ids=["ssh fails", "ssh works"]
)
def test_a_finished_console_names_the_next_node_first(pair, deaf):
    pair.quorum(False, dead=[0, 2])
    if deaf:
        pair.deaf.touch()
    first = screen(pair, "apply", "degraded", degraded=True, patience=0.2)
    assert first[0] == f"on pve2: {DEGRADED}"
    assert first[1].startswith("pve1 is done. Quorum returns after the same command on pve2.")
    assert len(first) < 15 and not [line for line in first if "FAIL" in line], "what cannot be true yet"
    for again in (
        screen(pair, "status"),
        screen(pair, "apply", "degraded", degraded=True, patience=0.2),
        screen(pair, "plan", "degraded", degraded=True),
        screen(pair, "failover", "degraded", patience=0.2),
    ):
        assert again[:2] == first[:2]
    ret = pair.state("corosync.ring_layout", "links", layout="degraded", degraded=True, patience=0.2)
    assert ret["result"] is False and ret["comment"].startswith("on pve2: salt-call --local")


def test_no_console_is_named_again_once_all_have_finished(pair):
    pair.quorum(False, dead=[0, 2])
    screen(pair, "apply", "degraded", degraded=True, patience=0.2)
    pair.follow()
    for node in pair.both:
        node.daemon(dead_links=[0, 2])
    lines = screen(pair, "apply", "degraded", degraded=True, patience=0.2)
    before_quorum = " ".join(lines).partition("once quorum is back")[0]
    assert lines[0].startswith("prod has NO QUORUM") and DEGRADED not in before_quorum
    assert "No failover can help now: repair vrack or public." in " ".join(lines)


def test_a_minion_id_that_the_pillar_does_not_know_stops_no_work_on_the_node(pair):
    pair.quorum(False, dead=[0, 2])
    pair.deaf.touch()
    pair.pillar["nodes"]["pve1"]["minion"] = "pve1.example.com"
    ret = pair.call("corosync.apply", "degraded", degraded=True, patience=0.2)
    assert ret["result"] == "waiting" and ret["done"][0]["ok"], ret
    (item,) = [item for item in ret["findings"] if item["code"] == "minion-other"]
    assert item["severity"] == "warning" and "set corosync:nodes:pve1:minion to pve1" in item["remedy"]


def test_a_refusal_does_not_begin_with_the_command_that_was_typed(pair):
    pair.quorum(False, dead=[0, 2])
    pair.deaf.touch()
    pair.one.tool(
        "ip", """echo '[{"ifname": "eth0", "addr_info": [{"local": "10.66.0.1", "prefixlen": 24}]}]'"""
    )
    lines = screen(pair, "apply", "degraded", degraded=True, patience=0.2)
    assert lines[0].startswith("prod, layout degraded: refused") and DEGRADED not in "\n".join(lines)


def test_a_sentence_is_not_wrapped_like_a_command(pair):
    pair.one.daemon(running=False)
    pair.deaf.touch()
    shown = [screen(pair, "apply"), screen(pair, "status")]
    pair.pillar = None
    shown += [screen(pair, "apply"), screen(pair, "status")]
    assert [line for lines in shown for line in lines if line.endswith("\\")] == []
    assert "without a master, put it into /srv/pillar (top.sls and corosync/) on this node" in shown[-1]


@pytest.mark.parametrize("where", ["corosync", "nodes"])
def test_a_wrong_indent_in_the_pillar_is_named_with_its_line(pair, tmp_path, where):
    """Salt leaves the line to the log of a master, which is not there."""
    text = "corosync:\n  cluster_name: prod\n  nodes:\n    pve1: {nodeid: 1}\n   layouts: {}\n"
    (tmp_path / "top.sls").write_text("base: {'*': [corosync]}")
    (tmp_path / "corosync.sls").write_text("include: [nodes]\ncorosync: {cluster_name: prod}\n")
    (tmp_path / f"{where}.sls").write_text(text)
    options = pair.opts

    def opts(test=False):
        found = options(test) | {"pillar_roots": {"base": [str(tmp_path)]}, "renderer": "jinja|yaml"}
        safe = {key: value for key, value in found.items() if key != "pillar"}
        return found | {"pillar": salt.pillar.get_pillar(safe, {}, "pve1").compile_pillar()}

    pair.opts = opts
    pair.quorum(False, dead=[0, 2])
    said = f"Rendering SLS '{where}' failed: did not find expected key, line 5, column 4"
    for lines in (screen(pair, "status"), screen(pair, "apply", "degraded", degraded=True)):
        text = " ".join(" ".join(lines).split())
        assert said in text and f"correct it in {tmp_path}" in text
        assert "pillar-none" not in "\n".join(lines) and "pillar-missing" not in "\n".join(lines)


def test_the_status_of_a_node_has_the_warnings_of_the_pillar(pair):
    pair.pillar["layouts"]["degraded"]["links"]["0"]["pong_count"] = 200
    assert "corosync:layouts:degraded:links:0:pong_count" in "\n".join(screen(pair, "status"))
