"""A master that serves more than this cluster: other environments, a retired minion, no cache of grains."""

import copy
import http.server
import json
import shutil
import sys
import threading

import pytest

from lab.shell import wait_for
from tests.support.package_layout import REPO
from tests.support.salt_site import PILLAR, SIM, Site

pytestmark = pytest.mark.nightly

SECRET = "Tr0ub4dor"


class ExistingMaster(Site):
    """Its minions take the pillar from ``base``, and states and code from ``prod``."""

    def _config(self, machine, kind, settings):
        if kind == "minion":
            own = {"pillarenv": "base", "saltenv": "prod", "grains": {"rack": {"name": machine}}}
        else:
            own = {
                "pillar_roots": {"base": [str(self.pillar)], "dev": [str(self.pillar / "dev")]},
                "file_roots": {"base": [], "prod": settings["file_roots"]["base"]},
                "minion_data_cache": False,
                "reactor": [{"corosync/*/run/*/run": ["salt://reactor/webhook.sls?saltenv=prod"]}],
            }
        super()._config(machine, kind, settings | own)

    def _sync_master(self):
        self.exec("master", ["salt-run", "--out=quiet", "saltutil.sync_all", "saltenv=prod"], 60, check=True)

    def _sync_minions(self):
        self.wait_minions()
        assert self.salt("*", "saltutil.sync_all", "saltenv=prod", "--timeout=120").returncode == 0


def add_link(pillar):
    edited = copy.deepcopy(pillar)
    edited["layouts"]["nominal"]["links"][1] = {"network": "public"}
    return edited


class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.received.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()


@pytest.fixture(scope="module")
def webhook():
    with http.server.HTTPServer(("127.0.0.1", 0), Hook) as server:
        server.received = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def existing(tmp_path_factory, forking, webhook):
    folder = tmp_path_factory.mktemp("pillar")
    (folder / "dev").mkdir()
    (folder / "top.sls").write_text("base: {'pve*': [corosync, rack]}\n")
    (folder / "rack.sls").write_text("")
    (folder / "dev/top.sls").write_text("dev: {'pve*': [corosync]}\n")
    (folder / "dev/corosync.sls").write_text(json.dumps({"corosync": add_link(PILLAR)}))
    site = ExistingMaster(sys.executable, forking, folder, [SIM, REPO / "states"])
    site.settings["pve_corosync_webhook"] = f"http://127.0.0.1:{webhook.server_port}/{SECRET}"
    site.write_pillar()
    with site:
        keys = site.folder / "master/salt/etc/salt/pki/master/minions"
        shutil.copy(keys / site.minions[0], keys / "pve0.lab.internal")
        yield site


@pytest.fixture
def site(existing):
    (existing.pillar / "rack.sls").write_text("rack: {{ grains['rack']['name'] }}\n")
    existing.reset()
    existing.salt("-L", ",".join(existing.minions), "saltutil.refresh_pillar", "wait=True")
    return existing


def list_pillar_codes(ret):
    return [code for code in ret.codes if code.startswith(("pillar-", "cluster-"))]


def test_the_draft_of_another_environment_is_not_applied(site):
    before = site.files()
    for _ in ("without the index", "with it"):
        ret = site.run("corosync.status")
        assert (ret.returncode, list_pillar_codes(ret)) == (0, []), ret
    assert site.run("corosync.apply").data["result"] == "already"
    ret = site.run("state.orchestrate", "orch.nominal", "saltenv=prod", "pillarenv=dev")
    assert ret.returncode == 0, ret
    assert site.files() == before


def test_an_edit_in_the_nodes_environment_is_applied(site):
    site.write_pillar(layouts=add_link(PILLAR)["layouts"])
    ret = site.run("corosync.apply")
    assert (ret.data["result"], list_pillar_codes(ret)) == ("reached", []), ret


def test_nodes_with_different_pillars_refuse_a_planned_change(site):
    text = (
        "{% if grains['rack']['name'] == 'pve2' %}corosync: {certificates: renew, token: 5000}{% endif %}\n"
    )
    (site.pillar / "rack.sls").write_text(text)
    site.salt("pve2", "saltutil.refresh_pillar", "wait=True")
    for function in ("corosync.plan", "corosync.apply"):
        ret = site.run(function, "degraded")
        (item,) = [item for item in ret.data["findings"] if item["code"] == "pillar-conflict"]
        assert (ret.data["result"], item["data"]["keys"]) == ("refused", ["corosync:token"]), ret


def test_a_failover_from_another_saltenv_while_the_first_node_is_offline(site):
    assert site.run("corosync.status").returncode == 0
    with site.silent("pve1"):
        ret = site.run("corosync.status")
    assert "node-silent" in ret.codes and not list_pillar_codes(ret), ret
    site.cut("vrack")
    ret = site.run("state.orchestrate", "orch.failover", "saltenv=prod")
    assert ret.returncode == 0 and all(map(site.quorate, site.nodes)), ret
    last = max(site.memory.glob("prod/*.jsonl")).read_text().splitlines()[0]
    assert json.loads(last)["command"] == "salt-run state.orchestrate orch.failover saltenv=prod"


def test_the_webhooks_address_is_in_no_file_of_the_masters_cache(site, webhook):
    webhook.received.clear()
    site.cut("vrack")
    assert site.run("corosync.apply", "degraded").returncode == 0
    wait_for(lambda: webhook.received, 30, what="a notification")
    assert webhook.received[0]["text"].startswith("prod: ")
    jobs = site.memory.parent / "jobs"
    stored = b"".join(path.read_bytes() for path in jobs.rglob("*") if path.is_file())
    assert b"config.option" in stored and f"/{SECRET}".encode() not in stored


def test_an_unrelated_error_is_a_warning_that_quotes_no_secret(site):
    assert site.run("corosync.status").returncode == 0
    (site.pillar / "rack.sls").write_text(f"user: admin\npassword: !{SECRET} x\n")
    site.salt("pve2", "saltutil.refresh_pillar", "wait=True")
    ret = site.run("corosync.apply", "degraded")
    assert (ret.data["result"], list_pillar_codes(ret)) == ("reached", ["pillar-render"]), ret
    (item,) = [item for item in ret.data["findings"] if item["code"] == "pillar-render"]
    assert "'rack'" in item["text"] and "line 2" in item["text"]
    journals = [path.read_text() for path in site.memory.glob("prod/*.jsonl")]
    assert journals and SECRET not in "".join([ret.stdout, ret.stderr, *journals])
