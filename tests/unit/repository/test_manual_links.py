"""Every link of the manual leads to a file and a heading, and so does every reference of the product."""

import re

import pytest

from tests.support.package_layout import REPO

DOCS = REPO / "docs"
PAGES = sorted(
    [*REPO.glob("*.md"), *DOCS.rglob("*.md"), *REPO.glob("lab/*/*.md"), *REPO.glob("tests/*/*.md")]
)
#: What releases since 0.11.0 name in screens, mails, help and generated pillars. These outlive an upgrade.
RELEASED = """
    guests.md install.md links.md master.md monitoring.md nodes.md pillar.md rules.md runbook.md upgrade.md
    uses.md watch.md changelog.md programs.md pve-corosync.conf
    links.md#leave-a-lossy-link links.md#limit-the-packet-size uses.md#ways-to-fail-back watch.md#mails
    runbook.md#master-cut-off runbook.md#addresses-have-changed
""".split()


def read_prose(page):
    """Return a page without its fenced blocks, whose comments look like headings."""
    return re.sub(r"```.*?```", "", page.read_text(encoding="utf-8"), flags=re.S)


def make_anchor(heading):
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def list_links(page):
    return re.findall(r"\]\((?!https?:)([^)]+)\)", read_prose(page))


def can_follow(link, page=DOCS / "README.md"):
    name, _, anchor = link.partition("#")
    target = page.parent / name if name else page
    if not target.exists():
        return False
    return not anchor or anchor in map(make_anchor, re.findall(r"^#+ (.+)$", read_prose(target), re.M))


def list_references(text):
    """Return as links the pages that a text names, also in the form ``"Heading" in page.md``."""
    links = re.findall(r"\b(?:dev/)?[a-z][a-z-]+\.md\b(?:#[\w-]+)?", text)
    for heading, name in re.findall(r'"([^"\n]+)"\s+in\s+(?:docs/)?([a-z/-]+\.md)', text):
        links.append(f"{name}#{make_anchor(heading)}")
    return links


def list_product_files():
    suffixes = (".py", ".sls", ".jinja", ".yml", ".example", ".conf")
    for folder in (*REPO.glob("_*"), REPO / "states", REPO / "saltext", REPO / "pillar", DOCS):
        yield from (path for path in folder.rglob("*") if path.suffix in suffixes)


def test_every_link_leads_to_a_file_and_a_heading():
    links = [(page, link) for page in PAGES for link in list_links(page)]
    assert len(links) > 200
    assert [f"{page.relative_to(REPO)}: {link}" for page, link in links if not can_follow(link, page)] == []


def test_every_reference_of_the_product_leads_to_a_page_and_a_heading():
    links = set()
    for path in list_product_files():
        links.update(list_references(path.read_text(encoding="utf-8")))
    assert {"monitoring.md", "runbook.md#master-cut-off"} <= links
    assert sorted(link for link in links if not can_follow(link)) == []


def test_what_earlier_releases_refer_to_still_exists():
    assert [link for link in RELEASED if not can_follow(link)] == []


@pytest.mark.parametrize(
    "link", ["nowhere.md", "watch.md#nowhere", "#nowhere", "links.md#add-below-corosync"]
)
def test_a_missing_page_or_heading_is_noticed(link):
    assert not can_follow(link)


@pytest.mark.parametrize("folder", [DOCS, DOCS / "dev"], ids=["users", "maintainers"])
def test_the_index_lists_every_page(folder):
    pages = {page.name for page in folder.glob("*.md")}
    assert pages - set(list_links(folder / "README.md")) == {"README.md"}
