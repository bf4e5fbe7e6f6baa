"""docs/links.md on real daemons: a ring is added, moved and removed, with and without a confirmation."""

import json
import shlex

import pytest

from lab.cluster import MASTER, Lab, wait_for
from lab.seed import MORE_PILLAR
from tests.lab.support.links import addresses, files, healthy
from tests.lab.support.phases import flat, run
from tests.support.manual_commands import read_commands

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]

PREVIEW, APPLY, _STATUS = read_commands("docs/links.md")["Edit, preview, apply"]
APPLY_WITH_LIMIT, CONFIRM = read_commands("docs/links.md")["Apply with a time limit"]
#: a port that the firewall state does not open for the pillar that the lab starts with.
PORT = 5500


@pytest.fixture(scope="module")
def lab(lab_prefix):
    """One link on the vRack, and the project's firewall."""
    with Lab(f"{lab_prefix}-edits", networks=4) as lab:
        lab.wait_minions()
        lab.salt("pve*", "state.apply", "corosync.firewall", check=True)
        yield lab


def edit_links(lab, links):
    """Lay links over those of the layout nominal, which has link 0."""
    lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": {"layouts": {"nominal": {"links": links}}}}))


def type_line(lab, line):
    done = lab.exec(MASTER, shlex.split(line), timeout=300)
    print(f"$ {line}", done.stderr, done.stdout, sep="\n")
    return done.returncode, flat(done.stdout)


def has_rollback_timer(lab):
    words = ["systemctl", "list-units", "--all", "--no-legend", "pve-corosync-back*"]
    return any(lab.exec(node, words).stdout.strip() for node in lab.nodes)


def check_links_run(lab, expected):
    assert addresses(lab) == expected
    healthy(lab)
    for node in lab.nodes:
        status = lab.exec(node, ["corosync-cfgtool", "-s"], check=True).stdout
        own = {line.split()[-1] for line in status.splitlines() if line.strip().startswith("addr")}
        assert len(own) == len(expected) and all(own & link for link in expected.values()), status
        assert lab.connected(node)


@pytest.mark.core
def test_a_ring_is_added_moved_and_removed(lab):
    third = {"10.67.0.1", "10.67.0.2"}
    public = {"198.51.101.10", "198.51.102.10"}
    first = addresses(lab)
    edits = [
        ({1: {"network": "public", "port": PORT}}, first | {1: public}),
        ({1: {"network": "third"}}, first | {1: third}),
        ({}, first),
    ]
    for links, expected in edits:
        before = addresses(lab)
        edit_links(lab, links)
        assert type_line(lab, PREVIEW)[0] == 0 and addresses(lab) == before

        code, screen = type_line(lab, APPLY_WITH_LIMIT.replace("=120", "=20"))
        assert code == 0 and CONFIRM in screen and addresses(lab) == expected
        wait_for(lambda: not has_rollback_timer(lab), 180, every=2, what="the nodes to roll back")
        check_links_run(lab, before)

        assert type_line(lab, APPLY)[0] == 0
        check_links_run(lab, expected)
        code, status = run(lab, "corosync.status")
        assert code == 0 and "pillar-differs" not in [item["code"] for item in status["findings"]]


def test_a_yaml_error_changes_nothing(lab):
    edit_links(lab, {1: {"network": "third"}})
    assert type_line(lab, APPLY_WITH_LIMIT)[0] == 0
    assert type_line(lab, CONFIRM)[0] == 0 and not has_rollback_timer(lab)
    before = files(lab)
    edit_links(lab, {})  # what still compiles lacks link 1
    copy = lab.record.folder / "pillar/corosync/nodes.sls"
    copy.write_text(copy.read_text().replace("  nodes:\n    ", "  nodes:\n      "))

    code, screen = type_line(lab, "salt-run corosync.status")
    assert code == 1 and "does not compile" in screen[:200] and "line " in screen[:300]
    code, screen = type_line(lab, APPLY)
    assert code == 1 and "nothing was changed" in screen and "does not compile" in screen
    assert files(lab) == before
