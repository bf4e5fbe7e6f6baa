"""The SLS files, run by Salt's state compiler, on a machine or a path that was not meant."""

import pytest
from salt.exceptions import CommandExecutionError

from tests.support.salt_loaders import build_minion_opts, load_state_run
from tests.support.simulator import simulated_cluster

pytestmark = pytest.mark.slow

#: in place of Salt's modules that would install or schedule something on the machine that runs the tests.
SUCCESS = (
    "def {}(name, **kwargs):\n    return {{'name': name, 'result': True, 'comment': '', 'changes': {{}}}}\n"
)
STAND_INS = {
    "states/pkg.py": SUCCESS.format("installed"),
    "states/schedule.py": SUCCESS.format("present") + SUCCESS.format("absent"),
    "modules/schedule.py": "__func_alias__ = {'list_': 'list'}\n"
    "def list_(return_yaml):\n    return __pillar__.get('jobs', {})\n",
}
METRICS = "# TYPE pve_corosync_running gauge\n"


@pytest.fixture
def apply_sls(tmp_path, monkeypatch):
    """Return a function that applies an SLS on pve1, which has no cluster, and returns ``{ID: result}``."""
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    for name, text in STAND_INS.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)

    def apply(sls, pillar, function="sls"):
        opts = build_minion_opts(tmp_path / "root", pillar=pillar or {"other": 1})
        opts["states_dirs"].insert(0, str(tmp_path / "states"))
        opts["module_dirs"].insert(0, str(tmp_path / "modules"))
        returned = load_state_run(opts).modules[f"state.{function}"](sls)
        return (
            {row["__id__"]: row for row in getattr(returned, "raw", returned).values()}
            if function == "sls"
            else returned
        )

    return apply


@pytest.mark.parametrize(
    "pillar",
    [{}, {"corosync": simulated_cluster.pillar({"pve4": 4, "pve5": 5})}],
    ids=["without a pillar", "with that of other nodes"],
)
def test_a_machine_that_is_no_node_gets_no_part_of_the_state(apply_sls, pillar):
    results = apply_sls("corosync", pillar)
    refusal = results.pop("corosync-pillar")
    assert refusal["result"] is False and ("corosync:nodes" in refusal["comment"]) == bool(pillar)
    assert "corosync packages" in results
    assert all(row["result"] is False and "requisite failed" in row["comment"] for row in results.values())


def test_a_new_node_of_the_pillar_gets_its_packages(apply_sls):
    pillar = simulated_cluster.pillar()
    pillar["nodes"]["pve1"]["minion"] = "pve1"
    states = apply_sls("corosync", {"corosync": pillar}, "show_sls")
    assert "corosync packages" in states and "corosync-pillar" not in states


def test_the_packages_by_themselves_need_no_pillar(apply_sls):
    assert apply_sls("corosync.packages", {})["corosync packages"]["result"] is True


@pytest.mark.parametrize(
    ("before", "after", "left"),
    [
        ("/", "/corosync.prom", {"old.prom", "smart.prom"}),
        ("", "/corosync.prom", {"old.prom", "smart.prom"}),
        ("", None, {"old.prom", "smart.prom"}),
        ("/smart.prom", "/corosync.prom", {"old.prom", "smart.prom"}),
        ("/old.prom", "/corosync.prom", {"smart.prom"}),
    ],
    ids=["the folder", "the folder without a slash", "the folder, then false", "another file", "our file"],
)
def test_a_new_path_of_the_metrics_removes_only_our_file(apply_sls, tmp_path, before, after, left):
    folder = tmp_path / "node-exporter"
    folder.mkdir()
    (folder / "smart.prom").write_text("# TYPE smartmon_version gauge\n")
    (folder / "old.prom").write_text(METRICS)
    jobs = {"pve-corosync-metrics": {"args": [f"{folder}{before}"]}}
    results = apply_sls(
        "corosync.metrics", {"corosync_metrics": bool(after) and f"{folder}{after}", "jobs": jobs}
    )
    assert all(row["result"] for row in results.values())
    assert {path.name for path in folder.iterdir()} == left


def test_the_metrics_do_not_replace_another_file(node):
    (node.root / "smart.prom").write_text("# TYPE smartmon_version gauge\n")
    with pytest.raises(CommandExecutionError, match="corosync_metrics"):
        node.salt["corosync.metrics"]("/smart.prom")
    assert "smartmon" in (node.root / "smart.prom").read_text()
