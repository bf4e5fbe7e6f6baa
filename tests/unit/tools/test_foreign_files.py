"""Files of which only some lines are ours: the other lines are neither shown nor taken for configuration."""

import pytest
from pve_corosync import conf
from pve_corosync.cluster import ha
from pve_corosync.texts import split_lines
from pve_corosync.tools import datacenter, firewall, hosts

PROXY = "http_proxy: http://joe:hunter2@proxy.example:3128"


def shown(diff):
    return [line for line in diff.split("\n")[2:] if line and not line.startswith("@@")]


@pytest.mark.parametrize("end", ["", "\n", "\r\n"])
def test_the_diff_of_datacenter_cfg_has_only_the_lines_that_change(end):
    old = f"{PROXY}\nmigration: secure,network=10.66.0.0/24\n{PROXY}{end}"
    new, _ = datacenter.follow(old, {}, "degraded", "nominal", ["10.66.0.1"])
    diff = datacenter.changed(old, new)["diff"]
    assert shown(diff) == ["-migration: secure,network=10.66.0.0/24", "+migration: secure"]
    assert "@@ -2 +2 @@" in diff


def test_a_password_between_lines_that_change_places_is_not_shown():
    old = f"migration: secure\nreplication: secure\n{PROXY}\n"
    new = f"{PROXY}\nmigration: secure\nreplication: secure\n"
    assert "hunter2" not in datacenter.changed(old, new)["diff"]


def test_the_diff_of_hosts_leaves_out_a_last_line_that_only_gets_its_line_end():
    old = b"# wifi: hunter2\n10.66.0.1 pve1\n192.0.2.9 nas # admin:hunter2"
    new = hosts.move(old, {"pve1": "198.51.100.1", "pve2": "198.51.100.2"})
    diff = conf.diff_changed_lines(old, new, "/etc/hosts")
    assert shown(diff) == ["-10.66.0.1 pve1", "+198.51.100.1 pve1", "+198.51.100.2 pve2"]


def test_the_diff_of_cluster_fw_has_no_rule_of_the_user():
    old = b"[OPTIONS]\nenable: 1\n\n[RULES]\nIN ACCEPT -p tcp -dport 8443 # backup, hunter2"
    new = firewall.cluster_fw(old, {"vrack": {"pve1": "10.66.0.1"}}, ports=[5405])
    lines = shown(conf.diff_changed_lines(old, new, "cluster.fw"))
    assert lines
    assert all(line.startswith("+") and "hunter2" not in line for line in lines)


#: a node reads files with one character per byte; the second byte of this letter is U+0085 then.
RING_A = "Å".encode().decode("latin-1")


@pytest.mark.parametrize(
    ("text", "lines"),
    [("", []), ("a", ["a"]), ("a\r\n\nb\n", ["a", "", "b"]), (f"{RING_A}\f\x1cb\n", [f"{RING_A}\f\x1cb"])],
)
def test_only_a_line_feed_ends_a_line(text, lines):
    assert split_lines(text) == lines


def test_the_rest_of_a_comment_is_no_configuration():
    assert datacenter.settings(f"#{RING_A}migration: insecure\n") == {}
    assert ha.resources(f"vm: 100\n\tcomment {RING_A}state ignored\n") == {"vm:100": "started"}


@pytest.mark.parametrize("encoding", ["utf-8", "latin-1"])
def test_a_diff_shows_letters_as_an_editor_does(encoding):
    old = "10.66.0.1 pve1 # Århus\n".encode(encoding)
    new = hosts.move(old, {"pve1": "198.51.100.1"})
    for diff in (conf.diff(old, new), conf.diff_changed_lines(old, new, "/etc/hosts")):
        assert shown(diff) == ["-10.66.0.1 pve1 # Århus", "+198.51.100.1 pve1 # Århus"]
