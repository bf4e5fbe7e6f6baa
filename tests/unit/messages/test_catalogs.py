"""The catalogue of messages: what stands in it is read, and written with its values."""

import re

import pytest
from pve_corosync import commands, findings, messages
from pve_corosync.findings import found

from tests.support.printed_commands import FIELD


@pytest.mark.parametrize(
    "catalog", messages.CATALOGS, ids=lambda catalog: catalog.__name__.rpartition(".")[2]
)
def test_each_line_of_a_file_is_part_of_a_message(catalog):
    lines = [line for line in catalog.TEXT.splitlines() if line and not line.startswith("# ")]
    keys = [line.split(" |")[0] for line in lines if not line.startswith(" ")]
    remedies = [line[7:] for line in lines if line.startswith("    -> ")]
    assert len(keys) + len(remedies) == len(lines)
    assert set(keys) <= set(messages.MESSAGES)
    assert sorted(remedies) == sorted(filter(None, (messages.MESSAGES[key][1] for key in keys)))


def test_no_message_stands_in_two_files():
    keys = [key for catalog in messages.CATALOGS for key in re.findall(r"(?m)^(\S+) \|", catalog.TEXT)]
    assert len(keys) == len(set(keys))


def test_a_case_belongs_to_a_code():
    """Phrases may be a group without one; they have no remedy."""
    codes = {key.split("/")[0] for key, (_, remedy) in messages.MESSAGES.items() if "/" in key and remedy}
    assert len(codes) > 20
    assert codes <= set(findings.CODES) | {key for key in messages.MESSAGES if "/" not in key}


def test_a_finding_has_the_words_of_its_case_and_the_rest_of_its_code():
    data = {"link": 0, "network": "vrack", "pairs": ["pve1-pve2"], "left": 1}
    words = {"layout": "nominal"}
    item = found("redundancy-lost", "last", words=words, **data)
    other = found("redundancy-lost", words=words, **data)
    assert item["text"] != other["text"] and item["remedy"] == other["remedy"]
    assert "vrack" in item["text"] and item["data"] == data


def test_message_parameters_are_not_part_of_a_findings_data():
    item = found("address-shared", links=[0, 1], nodes=["pve2"], words={"which": ["pve2 (10.0.0.2)"]})
    assert "pve2 (10.0.0.2)" in item["text"] and item["data"] == {"links": [0, 1], "nodes": ["pve2"]}


def test_a_file_of_a_node_is_quoted_without_its_escape_sequences():
    """Texts reach events, webhooks and `--out=txt` as they are."""
    line = "interface {\x1b]0;title\x07\x1b[2J\u202e}"
    item = found("conf-unparsable", words={"where": "pve1", "rows": [line], "path": "", "node": "pve1"})
    assert "interface {}" in item["text"] and item["text"].isprintable()
    assert "interface {}" in messages.format_message("wrong", cluster="prod", why=line)


def test_a_command_for_the_master_is_a_field_of_its_message():
    """So it names the cluster; an orchestration's short name may be a file of the operator's own."""
    functions = "|".join(commands.CLUSTER_FUNCTIONS)
    texts = [FIELD.sub("", text) for both in messages.MESSAGES.values() for text in both]
    pattern = (
        rf"salt-run corosync\.({functions})\b|orchestrate|(?<!{{add:)\b(skip|force)=(?!$|True|{{given}})"
    )
    for wrong in ("salt-run corosync.status", "add skip=pve1", "salt-run state.orchestrate orch.failover"):
        assert re.search(pattern, wrong)
    assert [text for text in texts if re.search(pattern, text)] == []


@pytest.mark.parametrize(
    "text, value, written",
    [
        ("{x}", ["pve1", "pve2"], "pve1, pve2"),
        ("{x}", [["pve1", "pve2"], ["pve3"]], "pve1, pve2 / pve3"),
        ("{x:and}", ["pve1", "pve2", "pve3"], "pve1, pve2 and pve3"),
        ("{x:is|are}", ["pve1"], "is"),
        ("{x:is|are}", 2, "are"),
        ("{x}", [], ""),
        ("{x}", None, "None"),
        ("{x:.1f}", 1.25, "1.2"),
        ("{x!r}", "a b", "'a b'"),
        ("{x[0]}", [4, 5], "4"),
        ("{{{x}}}: {salt-run:corosync.apply {x}}", "a b", "{a b}: salt-run corosync.apply 'a b'"),
        ("{add:skip={x}}; {go-on:{x}}", "pve1", "skip=pve1; pve1"),
        ("{x:duration}", 1320, "22 min"),
        ("{x:duration}", 90061.4, "1 d 1 h 1 min 1 s"),
        ("{x:duration}", 0, "0 s"),
        ("on {x}: pvesm free {x}; {x}", "a;b", "on a;b: pvesm free 'a;b'; a;b"),
        ("pvesm free {x}", "tank:vm-100-disk-0", "pvesm free tank:vm-100-disk-0"),
        ("salt {x} pvesr.run {x}, then {x}", "$(a)", "salt '$(a)' pvesr.run '$(a)', then $(a)"),
        ("mv /a/{x} /$(hostname)/{x}", "b c", "mv /a/'b c' /$(hostname)/'b c'"),
        ("ssh-copy-id root@{x} && ssh -q root@{x}", "a&b", "ssh-copy-id root@'a&b' && ssh -q root@'a&b'"),
        ("journalctl -u corosync on {x}; ssh to {x}", "a b", "journalctl -u corosync on a b; ssh to a b"),
        ("`pvecm create` refuses {x!r}", "a b", "`pvecm create` refuses 'a b'"),
        ("salt a test.ping{x}", "; or b", "salt a test.ping; or b"),
    ],
)
def test_values_are_written_as_a_reader_expects(monkeypatch, text, value, written):
    monkeypatch.setitem(messages.MESSAGES, "some-phrase", (text, ""))
    assert messages.format_message("some-phrase", x=value) == written
