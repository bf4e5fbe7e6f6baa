"""States and facts of the nodes, through the master, by the real code on real minions."""

import json
import pathlib

import pytest
from pve_corosync.messages import format_message

from tests.support.salt_site import PUBLIC, TREE

STATE = "corosync_|-links of the cluster_|-links of the cluster_|-ring_layout"
CODE = {f"_{kind}" for kind in ("modules", "states", "runners", "utils", "output", "beacons", "grains")}
#: what a master does with a runner call of salt-api (salt/client/mixins.py).
RUNNER_CLIENT = """
import json, sys
import salt.config, salt.runner
client = salt.runner.RunnerClient(salt.config.master_config(sys.argv[1]))
low = {"arg": [sys.argv[2]], "kwarg": {}}
print(json.dumps(client.low("corosync.pillar", low, print_event=False, full_return=True)))
"""


def states(site, target, *words):
    """``salt TARGET state.apply …``: ``{node: row of the links}``."""
    told = site.salt(target, "state.apply", "corosync.links", *words).data
    return {name: row[STATE] for name, row in told.items()}


def test_states_of_the_users_own_are_served_as_before(site, tmp_path):
    """A tree with folders that are called like ours arrives whole."""
    target = tmp_path / "target"
    words = ("state.single", "file.recurse", f"name={target}", "source=salt://tree")
    assert [row["result"] for row in site.salt("pve1", *words).data["pve1"].values()] == [True]
    assert {str(path.relative_to(target)) for path in target.rglob("*") if path.is_file()} == set(TREE)


def test_minions_see_nothing_but_states_and_code(site):
    listed = site.salt("pve1", "cp.list_master").data["pve1"]
    tops = {path.split("/")[0] for path in listed}
    assert tops - CODE == {"tree", "corosync", "orch", "reactor"}


@pytest.mark.nightly
def test_facts_of_both_nodes_and_the_status_with_its_exit_code(site):
    facts = site.salt("*", "corosync.facts").data
    assert {row["node"] for row in facts.values()} == set(site.nodes)
    assert {row["runtime"]["version"] for row in facts.values()} == site.versions()
    assert site.run("corosync.status", "nonsense=1").returncode == 2
    site.cut("vrack")
    ret = site.run("corosync.status")
    assert ret.returncode == 1, ret
    assert [row["quorate"] for row in ret.data["state"]] == [False, False]
    assert ret.data["matrix"]["pve1"]["pve2"] == {"0": "down"}
    site.heal()
    ret = site.run("corosync.status")
    assert ret.data["matrix"]["pve1"]["pve2"] == {"0": "connected"} and ret.data["in_force"] == ["nominal"]
    assert [row["quorate"] for row in ret.data["state"]] == [True, True]
    errors = [item for item in ret.data["findings"] if item["severity"] == "error"]
    assert (ret.returncode, errors) == (0, []), ret


@pytest.mark.nightly
def test_the_state_changes_the_layout_once_and_then_nothing(site):
    before = site.versions()
    row = states(site, "pve1")["pve1"]
    assert (row["result"], row["changes"]) == (True, {}), row
    site.write_pillar(layout="degraded")
    tested = states(site, "pve1", "test=True")["pve1"]
    assert tested["result"] is None and PUBLIC in json.dumps(tested["changes"]), tested
    assert site.versions() == before
    rows = states(site, "*")
    assert [row["result"] for row in rows.values()] == [True, True], rows
    # one node changes the links of both; the other only closes its own ports
    others = [row["changes"].get("steps", []) for row in rows.values() if not row["changes"].get("diff")]
    assert others in ([[]], [[format_message("ports-closed")]]), others
    reached = site.versions()
    rows = states(site, "*")
    assert [(row["result"], row["changes"]) for row in rows.values()] == [(True, {})] * 2, rows
    assert site.versions() == reached and len(reached) == 1 and reached != before
    assert len(set(site.files().values())) == 1 and "ring1_addr" in site.shared.read_text()


def test_without_quorum_the_state_touches_nothing_and_names_the_command(site):
    site.write_pillar(layout="degraded")
    site.cut("vrack")
    before = site.files()
    row = states(site, "pve2")["pve2"]
    assert (row["result"], row["changes"]) == (False, {}) and "salt-run" in row["comment"], row
    assert site.files() == before


@pytest.mark.nightly
def test_the_pillar_of_the_cluster_is_what_its_first_plan_leaves_empty(site):
    ret = site.text("corosync.pillar", "pve*", out="txt")
    assert ret.returncode == 0 and "# Applying it leaves corosync.conf as it is." in ret.stdout, ret
    (site.pillar / "corosync.sls").write_text(ret.stdout)
    plan = site.run("corosync.plan")
    assert (plan.returncode, plan.data["steps"], plan.data["layout"]) == (0, [], "nominal"), plan
    assert site.run("corosync.pillar", "nobody*").returncode == 1


@pytest.mark.nightly
@pytest.mark.parametrize(("target", "success"), [("pve*", True), ("nobody*", False)])
def test_salt_api_learns_whether_the_pillar_was_generated(site, target, success):
    # Without -P, saltext/ in the working directory hides the installed package.
    call = [site.python, "-P", "-c", RUNNER_CLIENT, site.folder / "master/master", target]
    job = json.loads(site.exec("master", call, check=True).stdout.splitlines()[-1])
    assert job["success"] is success, job
    assert ("cluster_name: prod" in str(job["return"])) is success, job


@pytest.mark.nightly
def test_a_rebuild_is_told_and_refused_before_anything_is_changed(site):
    told = site.run("corosync.rebuild", "pve2", "test=True")
    assert (told.returncode, told.data["result"]) == (0, "test"), told
    assert "member already" in told.data["summary"]
    assert site.run("corosync.rebuild", "pve9").returncode == 1
    site.exec("pve2", ["systemctl", "stop", "corosync"], check=True)
    etc = pathlib.Path(site.world.root("pve2"), "etc")
    (etc / "corosync/authkey").unlink()
    (etc / "corosync/authkey").write_text("of another cluster")
    refused = site.run("corosync.rebuild", "pve2")
    assert (refused.returncode, refused.data["result"]) == (1, "refused"), refused
    assert refused.codes == ["rebuild-not-empty"]
    for name in ("corosync/authkey", "corosync/corosync.conf", "pve/corosync.conf"):
        (etc / name).unlink()
    told = site.run("corosync.rebuild", "pve2", "test=True")
    assert (told.returncode, told.data["result"]) == (0, "test"), told
    assert "would join through pve1 (10.66.0.1), links 0: 10.66.0.2; its entry" in told.data["summary"], told


def test_orch_rebuild_says_which_node_it_wants(site):
    ret = site.run("state.orchestrate", "orch.rebuild")
    assert ret.returncode == 1 and 'pillar=\'{\\"node\\": \\"pve2\\"}\'' in ret.stdout, ret
