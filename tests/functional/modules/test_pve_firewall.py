"""The rules of ``pve_firewall``, in nftables and in cluster.fw, by its functions and its state."""

import json
import os
import pathlib
import re
import subprocess
import sys
import time

import pytest
from pve_corosync.cluster.node import Node
from pve_corosync.node import etc_pve_client, member_addresses, own_pillar, subprocesses
from pve_corosync.tools import firewall, firewall_table
from pve_corosync.tools.firewall_members import UsedAddresses
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes.firewall_node import (
    CLUSTER_FW,
    MANAGEMENT,
    NETWORKS,
    PEERS,
    apply,
    build_node,
    turn_on,
)
from tests.support.salt_loaders import build_minion_opts, load_state_run
from tests.support.simulator import simulated_cluster, simulation

pytestmark = [pytest.mark.slow, pytest.mark.releases]


@pytest.fixture
def node(tmp_path, monkeypatch):
    with build_node(tmp_path, monkeypatch) as world:
        yield world


def test_nftables_is_loaded_kept_and_read_back(node):
    done = apply(node)
    wanted = firewall_table.nft_wanted(PEERS, MANAGEMENT)
    assert (
        done["backend"] == "nftables" and done["changed"] and done["seen"] == wanted and done["notes"] == []
    )
    kept = pathlib.Path(node.root / "etc/pve-corosync/firewall.nft")
    assert kept.read_text() == firewall_table.nft_text(firewall_table.nft_wanted(PEERS, MANAGEMENT))
    assert "ExecStart=" in (node.root / f"etc/systemd/system/{firewall_table.UNIT}").read_text()
    told = node.salt["pve_firewall.state"]()
    assert told["nft"] == wanted and told["persistent"] and told["dropped"]["ssh from strangers"] == 0
    assert apply(node)["changed"] is False


NEW_LINK = {"vrack": {"pve1": "10.77.0.1", "pve2": "10.77.0.2"}}


def test_a_new_link_is_added_to_the_table_and_nothing_is_closed(node):
    apply(node)
    assert node.salt["pve_firewall.admit"](NEW_LINK, [5406, 5500]) == {"changed": True}
    wanted = firewall_table.nft_wanted([*PEERS, *NEW_LINK["vrack"].values()], MANAGEMENT, ports=[5500])
    assert node.salt["pve_firewall.state"]()["nft"] == wanted
    assert node.salt["pve_firewall.admit"](NEW_LINK, [5500]) == {"changed": False}


def test_a_new_link_is_added_to_cluster_fw_and_nothing_is_closed(node):
    turn_on(node)
    apply(node)
    assert node.salt["pve_firewall.admit"](NEW_LINK, [5406, 5500]) == {"changed": True}
    assert node.salt["pve_firewall.admit"](NEW_LINK, [5500]) == {"changed": False}
    both = NETWORKS | {"vrack+": NEW_LINK["vrack"]}
    assert not node.salt["pve_firewall.apply"](both, MANAGEMENT, ports=[5500], test=True)["changed"]


@pytest.mark.parametrize(("age", "is_asked"), [(0, True), (60, False)])
def test_a_known_link_waits_for_pve_firewall_only_if_cluster_fw_is_new(node, age, is_asked):
    turn_on(node)
    apply(node)
    node.tool("pve-firewall", 'touch "$WORLD/root/asked"')
    os.utime(node.root / "etc/pve/firewall/cluster.fw", (time.time() - age,) * 2)
    assert node.salt["pve_firewall.admit"](NETWORKS, [5405]) == {"changed": False}
    assert (node.root / "asked").exists() is is_asked


def test_a_known_link_does_not_wait_for_changes_that_are_pending_for_ever(node):
    turn_on(node)
    apply(node)
    node.file("etc/pve/nodes/pve1/host.fw", "[OPTIONS]\nnftables: 1\n")
    node.tool("pve-firewall", 'touch "$WORLD/root/asked"')
    apply(node)
    assert node.salt["pve_firewall.admit"](NETWORKS, [5405]) == {"changed": False}
    assert not apply(node)["changed"]
    assert not (node.root / "asked").exists()


@pytest.mark.parametrize("is_pve", [False, True])
def test_a_new_link_is_not_added_to_a_firewall_of_the_operators_own(node, is_pve):
    if is_pve:
        turn_on(node)
    before = node.salt["pve_firewall.state"]()
    assert node.salt["pve_firewall.admit"](NEW_LINK, [5500]) == {"changed": False}
    assert node.salt["pve_firewall.state"]() == before


@pytest.mark.parametrize("is_pve", [False, True])
def test_the_facts_say_whether_a_node_has_rules_of_this_project(node, is_pve):
    if is_pve:
        turn_on(node)
    assert node.salt["corosync.facts"]()["manages_firewall"] is False
    apply(node)
    assert node.salt["corosync.facts"]()["manages_firewall"] is True
    node.salt["pve_firewall.remove"]()
    assert node.salt["corosync.facts"]()["manages_firewall"] is False


def test_test_changes_nothing(node):
    done = apply(node, test=True)
    assert done["changed"] and "+table inet pve_corosync {" in done["diff"] and done["seen"] is None
    told = node.salt["pve_firewall.state"]()
    assert told["nft"] is None and not told["persistent"]
    assert not (node.root / "etc/pve-corosync").exists()


def test_a_table_that_was_flushed_is_loaded_again(node):
    apply(node)
    subprocess.run([node.bin / "nft", "flush", "ruleset"], check=True)
    done = apply(node)
    assert done["changed"] and done["diff"] == "" and done["seen"]["peers"]


def test_rules_that_nft_refuses_leave_the_old_ones(node):
    apply(node)
    before = node.salt["pve_firewall.state"]()["nft"]
    real = (node.bin / "nft").read_text()
    node.tool(
        "nft", 'case "$*" in "-c -f -") echo "Error: no" >&2; exit 1 ;; esac\n' + real.split("\n", 2)[2]
    )
    with pytest.raises(CommandExecutionError, match="Error: no"):
        node.salt["pve_firewall.apply"](dict(NETWORKS, third={"pve1": "10.67.0.1"}), management=MANAGEMENT)
    assert node.salt["pve_firewall.state"]()["nft"] == before
    assert "10.67.0.1" not in (node.root / "etc/pve-corosync/firewall.nft").read_text()


def test_nobody_is_locked_out_who_was_not_meant_to_be(node):
    done = apply(node, management=None)
    assert done["ssh"] == "open" and done["seen"]["ssh"] == "open" and "not restricted" in done["notes"][0]
    # what was once named is not remembered: only the pillar closes ssh
    assert apply(node)["seen"]["ssh"] == "peers"
    subprocess.run([node.bin / "nft", "flush", "ruleset"], check=True)
    done = apply(node, management=None)
    assert done["changed"] and done["seen"]["ssh"] == "open" and done["seen"]["management"] == []


@pytest.mark.parametrize("fault", ["unmounted", "unreadable"])
def test_a_cluster_fw_that_cannot_be_read_changes_nothing(node, fault):
    apply(node)
    before = node.salt["pve_firewall.state"]()["nft"]
    if fault == "unmounted":
        (node.pve / "local").unlink()
    else:
        (node.pve / "firewall/cluster.fw").mkdir(parents=True)
    with pytest.raises(CommandExecutionError, match="cannot be read, so it is not known.*pve-cluster"):
        apply(node, ssh="open")
    with pytest.raises(CommandExecutionError, match="nothing was changed"):
        node.salt["pve_firewall.remove"]()
    ret = states(node)["pve_firewall.managed"]("x", networks=NETWORKS, management=MANAGEMENT)
    assert ret["result"] is False and ret["changes"] == {} and "nothing was changed" in ret["comment"]
    listing = subprocess.run(
        [node.bin / "nft", "-j", "list", "table", "inet", firewall_table.TABLE],
        capture_output=True,
        text=True,
    )
    assert firewall_table.listed(listing.stdout) == before
    assert (node.root / "etc/pve-corosync/firewall.nft").exists()


def test_cluster_fw_is_used_where_pve_firewall_runs(node):
    turn_on(node)
    done = apply(node)
    text = (node.pve / "firewall/cluster.fw").read_text()
    assert (
        done["backend"] == "pve-firewall"
        and done["changed"]
        and "IN SSH(ACCEPT) -source 192.0.2.7 # mine" in text
    )
    assert "192.0.2.0/24 # pve-corosync: management" in text and "-dport 5405:5412" in text
    assert done["seen"]["service"] == "Status: enabled/running" and done["seen"]["cluster_fw"]["ours"]
    assert done["ssh"] == "peers" and "IN DROP -p tcp -dport 22" in text
    assert any("IN SSH(ACCEPT) -source 192.0.2.7" in note for note in done["notes"]), done["notes"]
    assert apply(node)["changed"] is False
    # without management ssh is up to the file's own rules and its policy
    done = apply(node, management=None)
    assert done["ssh"] == "policy DROP of cluster.fw" and "not restricted" in done["notes"][0]
    assert "IN DROP -p tcp" not in (node.pve / "firewall/cluster.fw").read_text()
    assert os.listdir(node.pve / "firewall") == ["cluster.fw"] and os.listdir(node.pve / "priv/lock") == []
    assert node.salt["pve_firewall.remove"](test=True)["removed"] == ["firewall/cluster.fw"]
    node.salt["pve_firewall.remove"]()
    assert (node.pve / "firewall/cluster.fw").read_text() == CLUSTER_FW
    assert node.salt["pve_firewall.remove"]()["changed"] is False


def test_cluster_fw_is_not_changed_where_a_way_back_is_asked_for(node):
    """It has none: who asks for one may be locked out by what is written."""
    turn_on(node)
    with pytest.raises(CommandExecutionError, match="does not go back by itself: nothing was changed"):
        apply(node, confirm=120)
    assert (node.pve / "firewall/cluster.fw").read_text() == CLUSTER_FW
    assert apply(node)["changed"] and apply(node, confirm=120)["changed"] is False


def written_anew(text):
    """Return cluster.fw as PVE writes it: its sections, options and sets sorted, each line of a rule kept."""
    head, *parts = re.split(r"^(?=\[)", text, flags=re.M)
    assert not head.strip("\n")
    fresh = []
    for part in sorted(parts):
        header, *rows = [line for line in part.splitlines() if line.strip()]
        fresh += [header, "", *(rows if header.startswith("[RULES]") else sorted(rows, reverse=True)), ""]
    return "\n".join(line for line in fresh if not line.startswith("#")) + "\n"


def test_a_cluster_fw_that_pve_wrote_anew_in_its_own_order_is_no_change(node):
    path = turn_on(node)
    apply(node)
    fresh = written_anew(path.read_text())
    assert fresh != path.read_text()
    path.write_text(fresh)
    for test in (True, False):
        done = apply(node, test=test)
        assert (done["changed"], done["diff"]) == (False, ""), done
    ret = states(node)["pve_firewall.managed"]("x", networks=NETWORKS, management=MANAGEMENT)
    assert (ret["result"], ret["changes"]) == (True, {})
    assert path.read_text() == fresh


def test_of_two_nodes_that_write_the_same_cluster_fw_one_reports_the_change(node, monkeypatch):
    """Both have read the old file; the other one is faster."""
    path = turn_on(node)
    assert apply(node)["changed"]
    theirs, real, written = path.read_text(), etc_pve_client.ask, []

    def slow(request, *args):
        if request["do"] == "replace":
            path.write_text(theirs)
            written.append(path.stat().st_ino)
        return real(request, *args)

    monkeypatch.setattr(etc_pve_client, "ask", slow)
    path.write_text(CLUSTER_FW)
    done = apply(node)
    assert done["changed"] is False and done["seen"]["cluster_fw"]["ours"]
    path.write_text(CLUSTER_FW)
    ret = states(node)["pve_firewall.managed"]("x", networks=NETWORKS, management=MANAGEMENT)
    assert (ret["result"], ret["changes"]) == (True, {}), ret
    assert path.read_text() == theirs and written == [path.stat().st_ino] * 2, "it was not written again"


def test_turning_pve_firewall_on_takes_the_table_out(node):
    apply(node)
    node.file("etc/pve/firewall/cluster.fw", CLUSTER_FW)
    assert [item["code"] for item in node.salt["pve_firewall.state"]()["findings"]] == [
        "firewall-idle",
        "firewall-local-network",
    ]
    (node.path_units / "pve-firewall").write_text("active")
    done = apply(node)
    assert any("was removed" in note for note in done["notes"])
    assert (
        node.salt["pve_firewall.state"]()["nft"] is None
        and not (node.root / "etc/pve-corosync/firewall.nft").exists()
    )


def test_beside_proxmox_firewall_the_table_has_the_rules_too_and_follows_a_new_link(node):
    path = turn_on(node)
    node.file("etc/pve/nodes/pve1/host.fw", "[OPTIONS]\nnftables: 1\n")
    assert firewall_table.NFT_FILE in apply(node, test=True)["diff"]
    assert node.salt["pve_firewall.state"]()["nft"] is None
    assert [apply(node)["changed"] for _ in range(2)] == [True, False]
    now = node.salt["pve_firewall.state"]()
    assert now["nft"] == firewall_table.nft_wanted(PEERS, MANAGEMENT) and now["persistent"]
    assert now["cluster_fw"]["ours"] and now["has_other_firewall"] is False
    # another node has already extended cluster.fw
    path.write_bytes(
        firewall.cluster_fw(path.read_bytes(), NETWORKS | {"new": NEW_LINK["vrack"]}, MANAGEMENT)
    )
    assert node.salt["pve_firewall.admit"](NEW_LINK, []) == {"changed": True}
    assert "10.77.0.2" in node.salt["pve_firewall.state"]()["nft"]["peers"]


@pytest.fixture
def close_ports(node, monkeypatch):
    """Return a function that closes the ports of a public link, and returns the firewall's state."""

    def close(port=5405, ends=NETWORKS["public"], **facts):
        nodes = {name: {"nodeid": 1, "addresses": {0: at}} for name, at in ends.items()}
        facts["runtime"] = {"nodes": nodes, "interfaces": {0: {"mcastport": str(port)}}}
        monkeypatch.setattr(own_pillar, "observe_self", lambda _minion: Node("pve1", facts))
        return node.salt["pve_firewall.close_ports"]() | node.salt["pve_firewall.state"]()

    return close


def test_a_run_loads_only_the_rules_for_corosync_and_the_state_completes_them(node, close_ports):
    now = close_ports()
    assert now["changed"] and now["persistent"] and not close_ports()["changed"]
    assert now["nft"] == firewall_table.nft_wanted(NETWORKS["public"].values(), (), "open", ssh_ports=())
    assert "tcp" not in (node.root / "etc/pve-corosync/firewall.nft").read_text()
    assert apply(node)["seen"] == firewall_table.nft_wanted(PEERS, MANAGEMENT)


def test_a_run_adds_a_new_port_to_the_rules_of_the_state_and_keeps_them(node, close_ports):
    apply(node)
    assert not close_ports()["changed"]
    wanted = firewall_table.nft_wanted(PEERS, MANAGEMENT, ports=[5500])
    assert close_ports(5500)["nft"] == wanted
    assert (node.root / "etc/pve-corosync/firewall.nft").read_text() == firewall_table.nft_text(wanted)


def test_a_link_that_is_given_by_host_names_is_closed(close_ports):
    names = {name: [at] for name, at in NETWORKS["public"].items()}
    now = close_ports(ends={name: name for name in names}, names=names)
    assert now["nft"]["peers"] == [*NETWORKS["public"].values()]


def test_a_link_whose_host_names_are_not_known_is_closed_on_a_node_with_a_public_address(close_ports):
    own = {"lo": ["127.0.0.1/8"], "eno1": ["198.51.100.10/24"]}
    now = close_ports(ends={"pve1": "one.example", "pve2": "two.example"}, addresses=own)
    assert now["nft"]["peers"] == ["198.51.100.10"] and now["persistent"]


@pytest.mark.parametrize("later", ["admit", "dismiss", "another port"])
def test_no_run_overwrites_the_stored_rules_of_a_table_that_was_flushed(
    node, close_ports, monkeypatch, later
):
    apply(node)
    stored = (node.root / "etc/pve-corosync/firewall.nft").read_text()
    subprocess.run([node.bin / "nft", "flush ruleset"], check=True)
    assert close_ports()["nft"]["ssh"] == "open"
    if later == "admit":
        assert node.salt["pve_firewall.admit"](NEW_LINK, [])["changed"]
    elif later == "dismiss":
        monkeypatch.setattr(member_addresses, "read_used_addresses", lambda *_: UsedAddresses("pve1"))
        members = {"nodename": "pve1", "version": 3, "nodelist": {"pve1": {"id": 1, "online": 1}}}
        (node.root / "etc/pve/.members").write_text(json.dumps(members))
        assert node.salt["pve_firewall.dismiss"]([NETWORKS["public"]["pve2"]])["changed"]
    else:
        assert close_ports(5500)["changed"]
    assert not (node.root / "etc/pve-corosync/firewall.nft.new").exists()
    assert (node.root / "etc/pve-corosync/firewall.nft").read_text() == stored


def test_a_run_does_not_replace_a_table_that_nft_lists_too_late(node, close_ports, monkeypatch):
    apply(node)
    run = subprocesses.run
    late = [subprocesses.Result(None, "", "", 10.0)]
    monkeypatch.setattr(
        subprocesses,
        "run",
        lambda argv, *more, **how: late.pop() if late and "table" in argv else run(argv, *more, **how),
    )
    with pytest.raises(CommandExecutionError, match="no answer in time"):
        close_ports()
    assert node.salt["pve_firewall.state"]()["nft"]["ssh"] == "peers"


def test_a_run_loads_no_table_if_cluster_fw_has_the_rules(node, close_ports):
    turn_on(node)
    apply(node)
    assert close_ports()["nft"] is None


def test_the_removal_of_the_table_is_a_change_though_cluster_fw_has_the_rules(node):
    """As on a rebuilt node, which got its table before it joined."""
    turn_on(node)
    apply(node)
    host = node.file("etc/pve/nodes/pve1/host.fw", "[OPTIONS]\nenable: 0\n")
    apply(node)
    host.unlink()
    for test in (True, False):
        done = apply(node, test=test)
        assert done["changed"] and "-table inet pve_corosync {" in done["diff"]
    assert not apply(node)["changed"]


def test_a_node_that_pves_firewall_leaves_alone_has_a_table_of_its_own(node):
    """enable: 0 in its host.fw: PVE makes no rule there, whatever cluster.fw says."""
    turn_on(node)
    host = node.file("etc/pve/nodes/pve1/host.fw", "[OPTIONS]\n\nlog_level_in: info\nenable: 0\n\n[RULES]\n")
    done = apply(node)
    assert (done["backend"], done["findings"]) == ("nftables", []) and done[
        "seen"
    ] == firewall_table.nft_wanted(PEERS, MANAGEMENT)
    assert (node.pve / "firewall/cluster.fw").read_text() == CLUSTER_FW
    assert apply(node)["changed"] is False
    host.write_text("[OPTIONS]\nenable: 1\n\n[RULES]\n\n# enable: 0\n")
    assert apply(node)["backend"] == "pve-firewall" and node.salt["pve_firewall.state"]()["nft"] is None


def test_what_cannot_be_edited_safely_stays(node):
    turn_on(node, "oops\n" + CLUSTER_FW)
    with pytest.raises(SaltInvocationError, match="before the first"):
        apply(node)
    with pytest.raises(SaltInvocationError, match="networks"):
        node.salt["pve_firewall.apply"](["x"])
    assert (node.pve / "firewall/cluster.fw").read_text() == "oops\n" + CLUSTER_FW


def test_remove_takes_table_file_and_unit(node):
    apply(node)
    done = node.salt["pve_firewall.remove"]()
    assert done["changed"] and firewall_table.NFT_FILE in done["removed"]
    told = node.salt["pve_firewall.state"]()
    assert told["nft"] is None and not told["persistent"]
    assert not (node.root / f"etc/systemd/system/{firewall_table.UNIT}").exists()
    assert not (node.root / "etc/pve-corosync").exists()


def states(node, test=False):
    return load_state_run(build_minion_opts(node.root, test=test)).states


def test_state_tells_then_changes_then_has_nothing_to_do(node):
    ret = states(node, test=True)["pve_firewall.managed"]("x", networks=NETWORKS, management=MANAGEMENT)
    assert ret["result"] is None and ret["changes"]
    ret = states(node)["pve_firewall.managed"]("x", networks=NETWORKS, management=MANAGEMENT)
    assert ret["result"] is True and ret["changes"] and "read back" in ret["comment"]
    ret = states(node)["pve_firewall.managed"]("x", networks=NETWORKS, management=MANAGEMENT)
    assert ret["result"] is True and ret["changes"] == {}
    ret = states(node)["pve_firewall.managed"]("x", networks={"vrack": {"pve1": "nonsense"}})
    assert ret["result"] is False and "nonsense" in ret["comment"]
    assert states(node, test=True)["pve_firewall.absent"]("x")["result"] is None
    assert states(node)["pve_firewall.absent"]("x")["changes"]["removed"]
    assert states(node)["pve_firewall.absent"]("x")["changes"] == {}


def give_pillar(node, firewall, **options):
    """Give the node a pillar with what the operator wrote below ``firewall``."""
    pillar = {
        "cluster_name": "prod",
        "nodes": {
            name: {"nodeid": number, "addresses": {network: row[name] for network, row in NETWORKS.items()}}
            for number, name in enumerate(("pve1", "pve2"), 1)
        },
        "layouts": {"nominal": {"links": {0: {"network": "vrack", **options}}, "primary": "vrack"}},
        "layout": "nominal",
        "firewall": firewall,
    }
    node.pillar = {"corosync": pillar}
    node.salt["pve_firewall.apply"].__globals__["__pillar__"] = node.pillar


def run_sls(node):
    """Return the result of the one state that firewall.sls holds."""
    loaders = load_state_run(build_minion_opts(node.root, pillar=getattr(node, "pillar", {})))
    (ret,) = loaders.modules.state.apply("corosync.firewall")
    return ret.filtered


def test_the_sls_takes_networks_and_firewall_from_the_pillar(node):
    give_pillar(node, {"management": ["192.0.2.9/24"]})
    ret = run_sls(node)
    assert ret["result"] is True, ret
    assert node.salt["pve_firewall.state"]()["nft"] == firewall_table.nft_wanted(PEERS, MANAGEMENT)
    assert run_sls(node)["changes"] == {}
    give_pillar(node, {"ssh": "open"})
    assert run_sls(node)["result"] is True
    assert node.salt["pve_firewall.state"]()["nft"] == firewall_table.nft_wanted(PEERS, ssh="open")


def test_without_management_in_the_pillar_the_sls_leaves_ssh_alone_and_says_so(node):
    give_pillar(node, {})
    ret = run_sls(node)
    assert ret["result"] is True and "SSH is not restricted" in ret["comment"], ret
    assert node.salt["pve_firewall.state"]()["nft"] == firewall_table.nft_wanted(PEERS, ssh="open")
    give_pillar(node, {"management": []})
    ret = run_sls(node)
    assert "not restricted" not in ret["comment"]
    assert node.salt["pve_firewall.state"]()["nft"] == firewall_table.nft_wanted(PEERS, [])


def test_the_port_of_a_link_of_the_pillar_is_open(node):
    give_pillar(node, {"management": []}, port=6000)
    run_sls(node)
    assert node.salt["pve_firewall.state"]()["nft"]["ports"] == [[5405, 5412], [6000, 6000]]
    turn_on(node)
    run_sls(node)
    assert "-dport 5405:5412,6000 " in (node.pve / "firewall/cluster.fw").read_text()


def test_a_pillar_with_an_error_changes_nothing(node):
    give_pillar(node, {"management": ["everywhere"], "ssh": "shut"})
    ret = run_sls(node)
    assert ret["result"] is False and ret["changes"] == {}
    assert "corosync:firewall:management:0: 'everywhere'" in ret["comment"]
    assert "corosync:firewall:ssh: 'shut'" in ret["comment"]
    assert node.salt["pve_firewall.state"]()["nft"] is None


def test_the_ports_that_ssh_would_use_are_guarded(node, tmp_path):
    """The real ssh reads a Host line that has the addresses of one network only."""
    config = tmp_path / "ssh_config"
    config.write_text("Host 10.66.0.*\n Port 2222\n")
    node.tool("ssh", f'exec /usr/bin/ssh -F {config} "$@"')
    seen = apply(node)["seen"]
    assert (seen["ssh"], seen["ssh_ports"]) == ("peers", [22, 2222]) and not apply(node)["changed"]
    config.write_text("Port 2222\n")
    assert apply(node)["seen"]["ssh_ports"] == [2222]
    config.write_text("Port none\n")
    with pytest.raises(CommandExecutionError, match="ssh does not tell its port"):
        apply(node)
    config.write_text("Port 2222\n")
    cluster_fw = turn_on(node)
    apply(node)
    text = cluster_fw.read_text()
    assert "IN DROP -p tcp -dport 2222 " in text and "-dport 22 " not in text


@pytest.mark.parametrize(
    ("properties", "backend"),
    [
        ("ActiveState=activating", "pve-firewall"),
        ("ActiveState=inactive\\nJob=117", "pve-firewall"),
        ("ActiveState=inactive\\nJob=", "nftables"),
    ],
    ids=["starting", "waits for its turn", "stopped"],
)
def test_a_highstate_at_boot_writes_no_table_while_pve_firewall_is_starting(node, properties, backend):
    turn_on(node)
    node.tool("systemctl.units", f"printf 'Id=pve-firewall.service\\nLoadState=loaded\\n{properties}\\n'")
    done = apply(node)
    assert done["backend"] == backend
    assert (node.salt["pve_firewall.state"]()["nft"] is None) == (backend == "pve-firewall")


def test_the_state_shows_whom_a_new_table_admits_in_a_few_lines(node):
    ret = states(node)["pve_firewall.managed"]("x", networks=NETWORKS, management=MANAGEMENT)
    diff = ret["changes"]["diff"]
    assert len(diff.splitlines()) < 10 and all(source in diff for source in (*PEERS, *MANAGEMENT))


def test_the_facts_have_the_restrictions_of_the_loaded_table(node):
    apply(node)
    assert node.salt["corosync.facts"]()["restrictions"] == [
        {"service": "ssh", "sources": PEERS + MANAGEMENT}
    ]
    subprocess.run([node.bin / "nft", "flush", "ruleset"], check=True)
    assert "restrictions" not in node.salt["corosync.facts"]()


LISTEN = """import socket, sys
s = socket.socket(type=int(sys.argv[1])); s.bind(("10.66.0.1", int(sys.argv[2]))); s.settimeout(20)
is_tcp = s.type == socket.SOCK_STREAM
is_tcp and s.listen(); print(flush=True); sys.stdin.read(); s.settimeout(0.2)
s.accept() if is_tcp else s.recv(9)"""
SEND = """import os, socket, sys
kind, port, source, target, user = sys.argv[1:]; os.setuid(int(user))
s = socket.socket(type=int(kind)); s.bind((source, int(port) * (kind == "2"))); s.settimeout(0.5)
s.connect((target, int(port))); s.send(b"x")"""
#: the type of the socket, and the port.
KNET, SSH = ("2", "5405"), ("1", "22")
STRANGER = "10.66.0.200"


class Cable:
    """Real packets between the node, which is 10.66.0.1, and other addresses of its subnet."""

    own, peer = f"pvefw-{os.getpid()}", f"pvefw-peer-{os.getpid()}"

    def build_command(self, space, program, *arguments):
        return ["ip", "netns", "exec", space, sys.executable, "-S", "-c", program, *arguments]

    def send_from_node(self, target, user=0):
        subprocess.run(self.build_command(self.own, SEND, *KNET, "10.66.0.1", target, str(user)), check=True)

    def passes(self, source, service):
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        with subprocess.Popen(self.build_command(self.own, LISTEN, *service), **pipes) as listener:
            assert listener.stdout.readline()
            send = self.build_command(self.peer, SEND, *service, source, "10.66.0.1", "0")
            subprocess.run(send, capture_output=True, check=False)
            listener.communicate()
        return listener.returncode == 0


@pytest.fixture
def cable(node):
    own, peer = Cable.own, Cable.peer
    lines = [f"netns add {peer}", f"-n {own} link add ring type veth peer name ring netns {peer}"]
    for space, addresses in ((own, ["10.66.0.1"]), (peer, ["10.66.0.2", "10.66.0.3", STRANGER])):
        lines += [f"-n {space} address add {address}/24 dev ring" for address in addresses]
        lines.append(f"-n {space} link set ring up")
    for line in lines:
        subprocess.run(["ip", *line.split()], check=True)
    yield Cable()
    subprocess.run(["ip", "netns", "delete", peer], check=True)


def test_an_address_that_corosync_sends_to_gets_its_ports_and_is_no_change(node, cable):
    apply(node)
    assert not cable.passes("10.66.0.3", KNET)
    cable.send_from_node("10.66.0.3")
    cable.send_from_node(STRANGER, user=65534)
    assert cable.passes("10.66.0.3", KNET)
    assert not cable.passes("10.66.0.3", SSH) and not cable.passes(STRANGER, KNET)
    assert not apply(node)["changed"]
    assert "expires" in subprocess.check_output([node.bin / "nft", "list", "ruleset"], text=True)


def test_a_member_that_the_pillar_lacks_gets_corosync_and_ssh(node, cable):
    for name in ("etc/corosync/corosync.conf", "etc/pve/corosync.conf"):
        node.file(name, simulation.conf({0: "vrack"}, ("pve1", "pve2", "pve3"), 5))
    give_pillar(node, {"management": []})
    assert run_sls(node)["result"]
    assert cable.passes("10.66.0.3", KNET) and cable.passes("10.66.0.3", SSH)
    assert not cable.passes(STRANGER, SSH)


def test_a_standalone_node_that_gets_the_pillar_of_a_cluster_keeps_its_ssh(node, cable):
    others = simulated_cluster.pillar({"pve4": 4, "pve5": 5})
    node.pillar = {"corosync": others | {"firewall": {"management": []}}}
    assert run_sls(node)["result"] is False and cable.passes(STRANGER, SSH)
