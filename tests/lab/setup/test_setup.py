"""The installation by setup, its upgrade and its removal, typed as the manual gives them.

No machine sees the checkout. Run with both suites, the tests cover Salt 3008 and 3006.
"""

import json
import subprocess
import sys
import time

import pytest
import yaml

from lab import package, requirements
from lab.cluster import MASTER, wait_for
from lab.patience import patient
from lab.runbook import commands
from lab.stability import StabilityMonitor
from tests.compat import releases
from tests.lab.support.installed import (
    HIGHSTATE,
    PILLAR,
    PIP,
    PROBE,
    SETUP,
    has_beacon,
    has_timers,
    protect,
    reinstall_with_minion,
    type_line,
    type_pip,
    upload,
)
from tests.lab.support.phases import PUBLIC, VRACK, codes, heal, members, run
from tests.lab.support.watching import acted, said

pytestmark = pytest.mark.timeout(3000)

REMOVE, UNINSTALL = commands("Uninstall", "upgrade.md")
MAIN = "/etc/salt/master"
DROP_IN = "/etc/salt/master.d/zz-pve-corosync.conf"
BEACONS = "/etc/salt/minion.d/beacons.conf"
LIST_FOREIGN_FILES = "find /var/cache/salt/master ! -user salt"
COMMIT = "git init -qb master && git add . && git -c user.name=a -c user.email=a@lab.internal commit -qm a"
OWN_SETTINGS = """
file_roots:
  base: [/srv/states]
  dev: [/srv/dev]
fileserver_backend: [roots, gitfs]
gitfs_provider: gitpython
gitfs_remotes: ['file:///srv/git']
reactor:
  - 'site/*': [salt://site.sls]
"""
OWN_FILES = {
    "/srv/git/motd.sls": "/etc/motd: {file.managed: [contents: From Git]}\n",
    "/srv/states/top.sls": "base:\n  'pve*':\n    - {{ 'motd' }}\n",
    "/srv/dev/draft.sls": "draft: test.nop\n",
    "/srv/pillar/site.sls": "site: north\n",
    "/srv/pillar/top.sls": "base:\n  'pve*':\n    - site\n",
    "/var/cache/salt/master/extmods/runners/own.py": "def hello():\n    return 'hello'\n",
}
OWN_BEACONS = "# tuned by hand\nbeacons: {}\n"
PRINT_OPTIONS = f"""
import json, salt.config
print(json.dumps(dict(salt.config.master_config("{MAIN}").items()), default=str))
"""
WEBHOOK = """
import http.server

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/root/messages", "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\\n")
        self.send_response(200)
        self.end_headers()

http.server.HTTPServer(("127.0.0.1", 8099), Handler).serve_forever()
"""


def call(lab, line):
    """Type a call of corosync_master, and return its report."""
    done = lab.exec(MASTER, ["sh", "-c", f"{line} --out=json"], timeout=patient(200))
    print(f"master# {line}", done.stderr, done.stdout, sep="\n")
    report = json.loads(done.stdout)["local"]
    assert done.returncode == report["retcode"] == int(report["result"] in ("failed", "refused"))
    return report


def put(lab, path, text, machine=MASTER):
    lab.exec(machine, ["install", "-Dm644", "/dev/stdin", path], stdin=text, check=True)


def append(lab, path, text):
    lab.write(MASTER, path, lab.read(MASTER, path) + text)


def read_master(lab, with_bytecode=False):
    """Return the master's files with their times of change, and which start of its service runs.

    :param with_bytecode: list it too. A master compiles each module whenever it first needs that module.
    """
    places = "/etc/salt/master /etc/salt/master.d /srv /opt/pve-corosync /var/cache/salt/master/extmods"
    ignored = "" if with_bytecode else "! -name '*.pyc'"
    files = f"find {places} ! -type d {ignored} -printf '%p %T@\\n' | sort"
    start = ["systemctl", "show", "-p", "InvocationID", "salt-master"]
    return lab.exec(MASTER, ["sh", "-c", files]).stdout.splitlines(), lab.exec(MASTER, start).stdout


def read_options(lab):
    return json.loads(lab.exec(MASTER, ["/opt/salt/bin/python", "-c", PRINT_OPTIONS], check=True).stdout)


def survive_cut_without_package(lab):
    type_line(lab, f"{UNINSTALL} -y && systemctl restart salt-master")  # as a new Python does
    lab.wait_minions()
    said(lab, "watch-healthy")
    code, status = run(lab, "corosync.status")
    assert (code, codes(status, "warning"), status["watch"]["state"]) == (0, [], "armed")
    with StabilityMonitor(lab) as monitor:
        begun = time.time()
        lab.stop_switch("vrack")
        acted(lab, "failover", "go-on")
    assert all(sample.quorate for node in lab.nodes for sample in monitor.samples[node])
    assert all(monitor.samples[node][-1].time > begun + 30 for node in lab.nodes)
    assert [members(lab, node) for node in lab.nodes] == [PUBLIC, PUBLIC]
    lab.exec("pve1", ["pvesr", "run", "--id", "100-0"], check=True)


@pytest.mark.nightly
def test_four_commands_protect_a_cluster(boot):
    lab = boot("root")
    type_pip(lab, PIP)
    protect(lab)
    before = read_master(lab)
    assert call(lab, SETUP)["result"] == "already"
    assert read_master(lab) == before
    survive_cut_without_package(lab)


@pytest.mark.nightly
def test_from_git_as_the_user_salt_with_a_rebuild_and_the_removal(boot, tmp_path):
    lab = boot("salt", ["git"])
    package.copy_source(tmp_path)
    download = ["download", "-q", "-c", requirements.CONSTRAINTS, "-d", tmp_path / "build", "setuptools"]
    subprocess.run([sys.executable, "-m", "pip", *download], check=True)
    upload(lab, tmp_path)
    type_line(lab, f"cd /root/source && {COMMIT}")
    type_pip(lab, PIP, "git+file:///root/source", PIP_FIND_LINKS="/root/build")
    bare = read_master(lab, with_bytecode=True)
    foreign = type_line(lab, LIST_FOREIGN_FILES)  # the master itself keeps a key for root
    assert PILLAR in type_line(lab, f"{SETUP} test=True")
    assert read_master(lab, with_bytecode=True) == bare
    protect(lab)
    assert type_line(lab, LIST_FOREIGN_FILES) == foreign
    survive_cut_without_package(lab)

    type_pip(lab, PIP)
    refusal = call(lab, REMOVE)
    assert (refusal["result"], codes(refusal)) == ("refused", ["setup-in-use"])
    heal(lab)
    type_line(lab, "salt-run corosync.failback")

    reinstall_with_minion(lab, "pve2")
    type_line(lab, f"salt {lab.minion('pve2')} state.apply && {PROBE}")
    assert has_beacon(lab) == has_timers(lab) == [True, True]

    refusal = call(lab, REMOVE)
    assert (refusal["result"], codes(refusal)) == ("refused", ["setup-link-stays"])
    assert "setup-link-stays" in type_line(lab, f"{REMOVE} force=setup-link-stays")
    assert read_master(lab, with_bytecode=True)[0] == bare[0]
    assert has_beacon(lab) == has_timers(lab) == [False, False]
    assert lab.call("pve*", "sys.list_functions", "corosync") == {"pve1": [], "pve2": []}
    for node in lab.nodes:
        assert lab.healthy(node) and lab.connected(node)
        assert "corosync" not in lab.exec(node, ["find", "/var/cache/salt/minion/extmods/utils"]).stdout
        assert "corosync" not in lab.exec(node, ["nft", "list", "tables"]).stdout


@pytest.mark.nightly
@pytest.mark.weekly
def test_setup_keeps_the_settings_and_files_of_a_master_in_use(boot):
    lab = boot("root", ["git"])
    for path, text in OWN_FILES.items():
        put(lab, path, text)
    put(lab, BEACONS, OWN_BEACONS, "pve1")
    append(lab, MAIN, OWN_SETTINGS)
    type_line(lab, f"cd /srv/git && {COMMIT} && salt-run fileserver.update && systemctl restart salt-master")
    lab.wait_minions()
    type_pip(lab, PIP)
    setup = f"{SETUP} protect=False"
    own_options, own_files = read_options(lab), read_master(lab)[0]

    fault = "/etc/systemd/system/salt-master.service.d/fault.conf"
    put(lab, fault, f"[Service]\nExecStartPre=/usr/bin/test ! -e {DROP_IN}\n")
    type_line(lab, "systemctl daemon-reload")
    assert [item["data"] for item in call(lab, setup)["findings"]] == [{"is_restored": True}]
    assert read_master(lab)[0] == own_files
    type_line(lab, f"rm {fault} && systemctl daemon-reload")

    edits = {item["data"]["path"]: item["data"]["lines"] for item in call(lab, setup)["findings"]}
    assert edits.keys() == {"/srv/pillar/top.sls", "/srv/states/top.sls"}
    assert {*own_files} < {*read_master(lab)[0]}
    reactors = yaml.safe_load(lab.read(MASTER, "/opt/pve-corosync/current/docs/pve-corosync.conf"))["reactor"]
    assert read_options(lab) == own_options | {
        "file_roots": {"base": ["/srv/states", "/opt/pve-corosync/current/states"], "dev": ["/srv/dev"]},
        "reactor": own_options["reactor"] + reactors,
    }
    for path, lines in edits.items():
        append(lab, path, "\n".join(lines[2:]) + "\n")
    type_line(lab, call(lab, setup)["next"][0].partition(": ")[2])
    type_line(lab, PROBE)
    assert lab.read("pve1", BEACONS) == OWN_BEACONS
    assert "From Git" not in lab.exec("pve1", ["cat", "/etc/motd"]).stdout

    append(lab, PILLAR, "  watch: {}\n")
    type_line(lab, HIGHSTATE)
    assert has_beacon(lab) == [True, True]
    assert "network: public0" in type_line(lab, f"{SETUP} protect=True")

    main = lab.read(MASTER, MAIN)
    lab.write(MASTER, MAIN, main.replace("[/srv/dev]", "[/srv/dev, /srv/more]"))
    assert "setup-outdated" in codes(run(lab, "corosync.status")[1], "warning")
    lab.write(MASTER, MAIN, main)

    assert call(lab, REMOVE)["result"] == "refused"
    put(lab, "/srv/states/top.sls", OWN_FILES["/srv/states/top.sls"])
    assert call(lab, REMOVE)["result"] == "done"
    assert read_options(lab) == own_options
    type_line(lab, HIGHSTATE)
    assert lab.read("pve1", "/etc/motd") == "From Git\n"
    assert type_line(lab, "salt-run own.hello 2>/dev/null") == "hello"  # Salt 3008 warns at its exit


def install_0_9_0(lab, folder):
    """Take the ten steps of that release, and add a webhook."""
    subprocess.run(["tar", "x", "-C", folder], input=releases.run_git("archive", "9ce340a1"), check=True)
    old = package.build_wheel(folder / "build", folder)
    upload(lab, old.parent)
    type_pip(lab, PIP, f"/root/{old.name}")
    about = run(lab, "corosync.about")[1]
    append(lab, MAIN, f"file_roots:\n  base:\n    - /srv/salt\n    - {about['states']}\n")
    type_line(lab, f"cp {about['reactors']} /etc/salt/master.d/")
    append(lab, "/etc/salt/master.d/pve-corosync.conf", "pve_corosync_webhook: http://127.0.0.1:8099/\n")
    type_line(lab, "systemctl restart salt-master")
    lab.wait_minions()
    type_line(lab, "salt 'pve*' saltutil.sync_all --out=quiet")
    type_line(lab, f"mkdir -p /srv/pillar && salt-run corosync.pillar 'pve*' > {PILLAR}")
    put(lab, "/srv/pillar/top.sls", "base: {'pve*': [corosync]}\n")
    put(lab, "/srv/salt/top.sls", "base: {'pve*': [corosync]}\n")
    type_line(lab, f"{HIGHSTATE} && {PROBE}")


@pytest.mark.nightly
@pytest.mark.weekly
def test_an_installation_by_hand_is_taken_over_during_a_failover(boot, tmp_path):
    lab = boot("salt")
    install_0_9_0(lab, tmp_path)
    lab.stop_switch("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
    type_line(lab, "salt-run corosync.failover")
    conf = lab.read("pve1", "/etc/pve/corosync.conf")
    options, files = read_options(lab), read_master(lab)[0]

    pip, setup = commands("Upgrade", "upgrade.md")
    type_pip(lab, pip)
    type_line(lab, setup)
    type_line(lab, f"{UNINSTALL} -y")
    assert {*files} < {*read_master(lab)[0]}
    roots = {"base": ["/srv/salt", "/opt/pve-corosync/current/states"]}
    assert read_options(lab) == options | {"file_roots": roots}
    about = run(lab, "corosync.about")[1]
    assert {row["version"] for row in about["nodes"].values()} == {about["version"]} != {"0.9.0"}
    assert lab.read(MASTER, f"{about['manual']}/runbook.md")
    type_line(lab, HIGHSTATE)
    assert lab.read("pve1", "/etc/pve/corosync.conf") == conf

    put(lab, "/root/messages", "")
    lab.exec(MASTER, ["systemd-run", "python3", "-c", WEBHOOK], check=True)
    heal(lab)
    type_line(lab, "salt-run corosync.failback")
    assert members(lab, "pve1") == VRACK
    wait_for(lambda: "succeeded" in lab.read(MASTER, "/root/messages"), 30, what="the last message")
    messages = lab.read(MASTER, "/root/messages").splitlines()
    assert len(messages) == len({*messages})
