"""Setup on masters with several environments or clusters. Salt itself compiles pillars and top files."""

import pytest

from tests.support.fakes.imitated_master import LoadedMaster, list_edits, observe_cluster, open_master

pytestmark = pytest.mark.slow

ENVIRONMENTS = {
    "etc/master.d/roots.conf": "".join(
        f"{key}: {{base: [HERE/srv/{tree}/base], prod: [HERE/srv/{tree}/prod]}}\n"
        for key, tree in (("file_roots", "salt"), ("pillar_roots", "pillar"))
    ),
    "srv/salt/prod/common.sls": "{}",
}
OWN_PILLAR = {"srv/pillar/prod/site.sls": "site: a", "srv/pillar/prod/top.sls": "prod: {'*': [site]}"}
PINNED = {"saltenv": "prod", "lock_saltenv": True, "pillarenv": "prod"}


@pytest.fixture
def master():
    with open_master(LoadedMaster) as master:
        yield master


def follow_setup(master, **arguments):
    """Run setup, make the edits that it prints, and run it again."""
    report = master.type(**arguments)
    assert report["result"] == "done"
    for edit in list_edits(report):
        master.merge(edit["path"], edit["lines"])
    report = master.type(**arguments)
    assert (report["result"], list_edits(report)) == ("already", [])


@pytest.mark.parametrize(
    ("top", "settings", "served"),
    [
        ({"srv/salt/base/top.sls": "prod: {'pve*': [common]}"}, {}, ["base", "prod"]),
        ({"srv/salt/prod/top.sls": "prod: {'*': [common]}"}, {}, ["base", "prod"]),
        ({"srv/salt/prod/top.sls": "prod: {'*': [common]}"}, PINNED, ["base", "prod"]),
        ({"srv/salt/base/top.sls": "base: {'*': [common]}"}, {"pillarenv": "prod"}, ["base"]),
    ],
    ids=["by the top file of base", "by its own top file", "by saltenv and pillarenv", "by pillarenv"],
)
def test_nodes_in_the_second_environment_are_served_there(master, top, settings, served):
    master.write(ENVIRONMENTS | OWN_PILLAR | top)
    master.settings = settings
    own = master.read_options()
    follow_setup(master, protect=True)
    node = master.minions[0]
    assert master.is_served(node) and "site" in master.read_pillar(node)
    assert "common" in master.read_top(node)[served[-1]] and len(master.read_top(node)) == 1
    assert master.read_options() == master.add_own_entries(own, served) and master.list_warnings() == []


@pytest.mark.releases
@pytest.mark.parametrize(
    "roots",
    [
        ENVIRONMENTS,
        {
            "etc/master": "file_roots: {base: [HERE/a], __env__: [HERE/b/__env__]}",
            "etc/master.d/pillar.conf": "pillar_roots: {__env__: [HERE/c/__env__]}",
        },
    ],
    ids=["named", "__env__"],
)
def test_an_empty_second_environment_needs_no_edit_and_is_restored(master, roots):
    master.write(roots)
    master.settings = PINNED
    own = master.read_files()
    assert list_edits(master.type()) == [] and master.is_served(master.minions[0])
    assert master.list_warnings() == []
    assert master.type("remove")["result"] == "done" and master.read_files() == own


def test_a_pillarenv_that_the_master_lacks_is_named_before_any_change(master):
    master.settings = {"pillarenv": "prod"}
    assert master.refuse()["data"]["environments"] == ["prod"]


@pytest.mark.parametrize(
    "texts", [{"etc/master": "ext_pillar:\n  -\n"}, {"srv/pillar/top.sls": "base: {'*': [missing]}"}]
)
def test_a_pillar_that_does_not_compile_is_refused_before_any_change(master, texts):
    master.write(texts)
    error = master.refuse()
    assert (error["code"], error["data"]) == ("setup-node", {"minions": master.minions})


@pytest.mark.parametrize(
    ("first", "second"), [("pve*", "pve[45]*"), ("pve*", "pve*"), ("pve[12]*", "pve[45]*"), (None, "pve*")]
)
def test_each_cluster_gets_its_own_pillar_without_an_edit(master, first, second):
    if first:
        master.type(tgt=first, protect=True)
    master.facts |= observe_cluster("test", [4, 5])
    assert list_edits(master.type(tgt=second, protect=True)) == []
    assert all(map(master.is_served, master.minions[::2]))


@pytest.fixture
def shared_top(master):
    """The administrator's top file gives ``pve*`` a pillar that is included, and named by Jinja."""
    master.type()
    text = master.read("srv/pillar/corosync.sls").replace("cluster_name: prod", "cluster_name: {{ 'prod' }}")
    master.write({"srv/pillar/site.sls": text, "srv/pillar/corosync.sls": "include: [site]"})
    master.write({"srv/pillar/top.sls": "base: {'pve*': [corosync]}"})
    master.facts |= observe_cluster("test", [4, 5])
    return master


def test_nodes_that_get_another_pillar_are_not_sent_to_highstate_before_the_edit(shared_top):
    report = shared_top.type(tgt="pve[45]*", protect=False)
    (edit,) = report["findings"]
    assert "and not pve[45]*" in edit["remedy"] and "state.apply" not in str(report["next"])
    shared_top.merge(edit["data"]["path"], edit["data"]["lines"])
    assert shared_top.refuse()["code"] == "setup-node", "half of the edit merges the two pillars"
    top = shared_top.read("srv/pillar/top.sls")
    shared_top.write({"srv/pillar/top.sls": top.replace("pve*", "pve* and not pve[45]*")})
    assert "state.apply" in str(shared_top.type(tgt="pve[45]*")["next"])
    assert all(map(shared_top.is_served, shared_top.minions[::2]))


def test_a_pillar_file_that_needs_rendering_is_not_offered_to_a_second_cluster(shared_top):
    shared_top.write({"srv/pillar/top.sls": "base: {'pve[12]*': [corosync]}"})
    follow_setup(shared_top, tgt="pve[45]*")
    assert all(map(shared_top.is_served, shared_top.minions[::2]))
