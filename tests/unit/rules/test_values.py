"""Values that no reader wants, against ``corosync -t``; and that what the rules advise can be done at all."""

import pytest
from pve_corosync.findings import errors
from pve_corosync.rules import all_rules

from tests.support.builders.clusters import as_cluster, check, plan_to
from tests.support.builders.reported import cut
from tests.support.builders.rules_cases import edit
from tests.support.builders.rules_world import conf, layout, observed, rewrite


def with_totem(line):
    """A file with a line in totem, which needs no key of this machine."""
    text = conf().replace("  secauth: on\n", "" if "secauth" in line else "  secauth: off\n")
    return edit(text, "  version: 2\n", f"  {line}\n  version: 2\n")


def with_quorum(line):
    text = conf().replace("  secauth: on\n", "  secauth: off\n")
    return edit(text, "quorum {\n", f"quorum {{\n  {line}\n")


def judged(text, **arguments):
    world = observed()
    rewrite(world, text)
    found = check(world, layout("degraded"), **arguments)
    return [item for item in found if item["code"] == "conf-value"], found


def test_an_unknown_provider_stops_a_start_and_no_reload():
    """A running daemon passes over a change of it (cfg.c), and corosync -t does not look at it."""
    text = edit(conf(), "corosync_votequorum", "other")
    assert [item["severity"] for item in judged(text)[0]] == ["warning"]
    (item,) = judged(text, strategy="restart")[0]
    assert (item["severity"], item["data"]["value"]) == ("error", "other")
    world = observed()
    rewrite(world, text)
    for row in world["nodes"].values():
        row["runtime"] = None
    assert "conf-value" in {item["code"] for item in errors(all_rules.check(as_cluster(world, layout())))}
    (item,) = judged(text.replace("other", "corosync_ykd"), strategy="restart")[0]
    assert (item["severity"], item["data"]["value"]) == ("warning", "corosync_ykd")


def test_a_file_without_a_provider_counts_no_votes():
    text = edit(conf(), "  provider: corosync_votequorum\n", "")
    (item,) = judged(text)[0]
    assert item["severity"] == "warning"
    assert (item["data"]["key"], item["data"]["value"]) == ("quorum.provider", None)


@pytest.mark.parametrize(
    "text",
    [
        with_totem("secauth: yes"),
        with_totem("block_unlisted_ips: maybe"),
        with_quorum("wait_for_all: 2"),
        edit(conf(), "corosync_votequorum", "other"),
    ],
    ids=["secauth", "block_unlisted_ips", "wait_for_all", "provider"],
)
def test_a_failover_goes_through_with_what_runs(text):
    world = observed()
    rewrite(world, text)
    cut(world)
    force = ["crypto-off"]  # these files need no key, so the public link would be unencrypted
    made = plan_to(layout("degraded"), world, force=force)
    assert errors([*all_rules.check(as_cluster(world, layout("degraded")), force), *made.findings]) == []
    assert made.path == "degraded" and made.steps and made.complete


ERRORS = {
    "conf-grammar": edit(conf(), "  secauth: on", "  secauth:on"),
    "version-fooled": "# config_version: 9\n" + conf(),
    "name-duplicate": edit(conf(), "name: pve2", "name: pve1"),
    "name-missing": edit(conf(), "    name: pve2\n", ""),
}


@pytest.mark.parametrize("code", ERRORS)
def test_a_remedy_can_be_done_with_quorum_and_without(code):
    """Without quorum /etc/pve is read-only: the local files are edited, as the plan itself does then."""
    world = observed()
    rewrite(world, ERRORS[code])

    def remedy():
        found = all_rules.check(as_cluster(world, layout("degraded")))
        return next(item["remedy"] for item in found if item["code"] == code)

    assert "/etc/pve/corosync.conf" in remedy() and "/etc/corosync/" not in remedy()
    cut(world)
    assert "/etc/corosync/corosync.conf" in remedy() and "/etc/pve/" not in remedy()
    assert "config_version 10" in remedy() if code == "version-fooled" else "config_version 6" in remedy()
    assert "corosync-cfgtool -R" in remedy()
    assert ("force=conf-grammar" in remedy()) == (code == "conf-grammar")
