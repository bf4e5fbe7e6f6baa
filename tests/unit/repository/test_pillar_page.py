"""docs/pillar.example and the manual's pillar examples have no fault; test_findings has the tables."""

import functools
import pathlib
import re
import textwrap

import yaml
from pve_corosync.api.settings import SETTINGS
from pve_corosync.pillar import link_options
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.keys import TABLE, WATCH
from pve_corosync.pillar.validation import Reading

from lab.runbook import read_section

REPO = pathlib.Path(__file__).resolve().parents[3]
DOCS = REPO / "docs"


def examples(page):
    text = (DOCS / page).read_text(encoding="utf-8")
    return [yaml.safe_load(block) for block in re.findall(r"```yaml\n(.*?)```", text, re.DOTALL)]


def test_the_page_of_the_watch_shows_the_defaults():
    (shown,) = [row["watch"] for row in examples("watch.md") if row.get("watch")]
    defaults = {name: key.value for name, key in TABLE[WATCH].items()}
    assert shown == defaults | {"failover": "auto"}


def test_an_example_that_begins_with_corosync_is_a_whole_pillar():
    """Pasted into a pillar, a mere part would repeat that key."""
    blocks = [block for page in [*DOCS.glob("*.md"), REPO / "README.md"] for block in examples(page)]
    pillars = [block["corosync"] for block in blocks if "corosync" in block]
    assert pillars and all(load_config(pillar).nodes for pillar in pillars)


def test_each_part_of_a_pillar_fits_the_place_that_it_names():
    text = "".join(page.read_text(encoding="utf-8") for page in DOCS.glob("*.md"))
    blocks = re.findall(r"```yaml\n( *# (?:add|replace) below .*?) *```", text, re.DOTALL)
    assert len(blocks) > 5
    for block in blocks:
        pillar = yaml.safe_load((DOCS / "pillar.example").read_text(encoding="utf-8"))
        for verb, place, lines in re.findall(r"# (\w+) below (\S+):\n((?: .*\n)+)", textwrap.dedent(block)):
            keys = place.split(":")
            section = functools.reduce(dict.get, keys, pillar)
            part = yaml.safe_load(lines)
            assert len(lines) - len(lines.lstrip()) == 2 * len(keys), block
            assert {key in section for key in part} == {verb == "replace"}, block
            section.update(part)
        assert load_config(pillar["corosync"]).nodes


def test_the_manual_has_every_setting_of_the_master():
    text = read_section("Settings of the master", "pillar.md")
    rows = re.findall(r"^\| `(\w+)` \| `?([*\d]+)`? \|", text, re.M)
    assert dict(rows) == {name: str(value) for name, value in SETTINGS.items()}


def merged(one, two):
    """Two pillars as Salt merges them."""
    both = {key: merged(one[key], two[key]) for key in one.keys() & two.keys() if isinstance(one[key], dict)}
    return one | two | both


def test_the_example_in_one_file_is_the_one_in_several():
    example = yaml.safe_load((REPO / "docs/pillar.example").read_text(encoding="utf-8"))
    files = [
        yaml.safe_load(path.read_text(encoding="utf-8")) for path in (REPO / "pillar/corosync").glob("*.sls")
    ]
    several = functools.reduce(merged, files)["corosync"]
    del several["firewall"]  # it restricts SSH to the lab's master
    assert example["corosync"] == several
    assert load_config(example["corosync"]).firewall.management is None


def test_the_table_has_every_option_of_a_link_and_a_reader_for_every_kind():
    keys = [key for section in TABLE.values() for key in section.values()]
    assert [key.name for key in keys if key.kind == "option"] == list(link_options.OPTIONS)
    assert [key for key in keys if not hasattr(Reading, f"_{key.kind}")] == []
