import pytest
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.messages import format_message
from pve_corosync.run import probe as port_probe
from pve_corosync.tools import packets


class Net:
    """Two sessions and a wire with a delay, a size limit and directions that are closed."""

    def __init__(self, *, mtu=1500, limit=9000, closed=(), late=0.0, one_way_ms=0.5):
        self.sides = {"a": packets.Session("t", ["b"], mtu), "b": packets.Session("t", ["a"], mtu)}
        self.limit, self.closed, self.delay = limit, closed, int(one_way_ms * 1e6)
        self.begins = {"a": 0, "b": int(late * 1e9)}
        self.wire, self.now = [], 0

    def send(self, source, target, data):
        if (source, target) not in self.closed and len(data) + 28 <= self.limit:
            self.wire.append((self.now + self.delay, source, target, data))

    def run(self, seconds=2.0):
        ended = {}
        while self.now < seconds * 1e9 and len(ended) < 2:
            for name, side in self.sides.items():
                if self.now < self.begins[name] or name in ended:
                    continue
                if side.is_finished(self.now):
                    ended[name] = self.now / 1e9
                for target, data in side.take_due_packets(self.now):
                    self.send(name, target, data)
            arrived, self.wire = (
                [p for p in self.wire if p[0] <= self.now],
                [p for p in self.wire if p[0] > self.now],
            )
            for _when, source, target, data in arrived:
                if self.now >= self.begins[target] and target not in ended:
                    reply = self.sides[target].receive(self.now, source, data)
                    if reply:
                        self.send(target, source, reply)
            self.now += 500_000
        self.ended = ended
        return {name: side.get_results()[{"a": "b", "b": "a"}[name]] for name, side in self.sides.items()}


def test_an_open_way_is_seen_from_both_sides_and_ends_early():
    net = Net()
    told = net.run()
    for side in told.values():
        assert side["in"] and side["out"] and side["mtu"] == 1500 and 1000 <= side["latency_us"] <= 2500
    assert max(net.ended.values()) < 0.6


@pytest.mark.parametrize(("late", "ends"), [(0.7, 1.6), (2.5, packets.WINDOW)])
def test_a_side_that_begins_late_is_waited_for(late, ends):
    """Also a minion that begins seconds later."""
    net = Net(late=late)
    told = net.run(packets.WINDOW)
    assert all(side["in"] and side["out"] for side in told.values()) and max(net.ended.values()) < ends


def test_one_closed_direction_is_told_from_the_other():
    net = Net(closed=[("a", "b")])
    told = net.run()
    assert (told["b"]["in"], told["a"]["in"]) == (False, True)
    assert not told["a"]["out"] and not told["b"]["out"] and net.ended == {}
    assert told["a"]["latency_us"] is None and told["a"]["mtu"] is None


def test_the_path_mtu_is_the_largest_that_arrives():
    assert Net(limit=1420).run()["a"]["mtu"] == 1420
    assert Net(mtu=9000, limit=1500).run()["a"]["mtu"] == 1500
    assert Net(mtu=9000).run()["a"]["mtu"] == 9000
    assert Net(mtu=1397).run()["b"]["mtu"] == 1397


RUNS = "run 1", "run 2"


def test_strangers_and_other_runs_get_no_answer():
    session = packets.Session(RUNS[0], ["b"], 1500)
    probe, other = (packets.Packet(packets.PROBE, 0, 0, 0, packets.make_token(run), 0).pack() for run in RUNS)
    assert session.receive(0, "x", probe) is None
    assert session.receive(0, "b", other) is None
    for noise in (b"", b"x" * 100, probe[:-1]):
        assert session.receive(0, "b", noise) is None
    assert not session.get_results()["b"]["in"]
    reply = session.receive(0, "b", probe)
    assert len(reply) <= len(probe) and session.get_results()["b"]["in"]  # nothing to amplify with


ADDRESSES = {"pve1": "198.51.100.10", "pve2": "203.0.113.20"}


def told(arrived=True, mtu=1500, busy=""):
    peer = {"in": arrived, "out": arrived, "latency_us": 300, "mtu": mtu, "answers": 3}
    return {"busy": busy, "peers": {} if busy else {"x": peer}}


def results(first, second):
    for mine, other in ((first, "pve2"), (second, "pve1")):
        if mine and "x" in mine["peers"]:
            mine["peers"] = {other: mine["peers"]["x"]}
    return {"pve1": first, "pve2": second}


def problems(first, second):
    links = {"1 public": port_probe.LinkTest(1, "public", ADDRESSES, 5406)}
    return port_probe.judge(links, Cluster(), {"1 public": results(first, second)})["findings"]


def codes(first, second):
    return [problem["code"] for problem in problems(first, second)]


def test_no_problem():
    assert codes(told(), told()) == []


def test_a_filtered_port_names_the_direction_and_the_rule():
    (problem,) = problems(told(), told(arrived=False))
    assert problem["code"] == "port-filtered" and problem["severity"] == "error" and problem["forceable"]
    addresses = ["198.51.100.10", "203.0.113.20"]
    assert problem["text"] == format_message("port-filtered", **problem["data"], addresses=addresses)
    assert "IN ACCEPT -source 198.51.100.10 -p udp -dport 5405:5412" in problem["remedy"]
    assert "ip saddr 198.51.100.10 udp dport 5406 accept" in problem["remedy"]
    assert codes(told(arrived=False), told(arrived=False)) == ["port-filtered"]


def test_busy_silent_and_small():
    assert codes(told(busy="corosync"), told()) == ["port-busy"]
    assert codes(None, told()) == ["probe-silent"]
    assert codes(told(mtu=576), told()) == ["path-mtu-low"]
    assert "ip6 saddr" in port_probe.rule_to_add("pve1", "m1", "2001:db8::1", 5406)


def test_the_rule_to_add_names_the_range_or_the_ports_own():
    assert "-dport 5405:5412'" in port_probe.rule_to_add("pve2", "m2", "198.51.100.10", 5407)
    assert "-dport 6000'" in port_probe.rule_to_add("pve2", "m2", "198.51.100.10", 6000)
