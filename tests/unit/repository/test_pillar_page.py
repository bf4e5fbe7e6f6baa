"""docs/pillar.example and the example of docs/watch.md have no fault; test_findings has the tables."""

import functools
import pathlib
import re

import yaml
from pve_corosync.api.settings import SETTINGS
from pve_corosync.pillar import link_options
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.keys import TABLE, WATCH
from pve_corosync.pillar.validation import Reading

REPO = pathlib.Path(__file__).resolve().parents[3]
DOCS = REPO / "docs"


def examples(page):
    text = (DOCS / page).read_text(encoding="utf-8")
    return [yaml.safe_load(block) for block in re.findall(r"```yaml\n(.*?)```", text, re.DOTALL)]


def test_the_page_of_the_watch_shows_the_defaults():
    (shown,) = [
        row["corosync"]["watch"] for row in examples("watch.md") if row.get("corosync", {}).get("watch")
    ]
    defaults = {name: key.value for name, key in TABLE[WATCH].items()}
    assert shown == defaults | {"failover": "auto"}


def test_the_manual_has_every_setting_of_the_master():
    text = (DOCS / "settings.md").read_text(encoding="utf-8")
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
