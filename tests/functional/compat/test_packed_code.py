"""The package as setup serves it, in one archive: Salt's own sync brings it to processes that live on."""

import contextlib
import errno
import json
import os
import shlex
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
import salt.config
import salt.utils.extmods
from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.node import files, watch_timer
from pve_corosync.setup import archive_importer, deployment
from pve_corosync.setup.packing import pack_package

from lab.package import copy_as_served
from lab.seed import MINION_CODE
from tests.compat import releases
from tests.support.package_layout import CORE, REPO
from tests.support.repeats import repeat_nightly

pytestmark = [pytest.mark.slow, pytest.mark.releases]

PACKAGE = "var/cache/salt/minion/extmods/utils/pve_corosync"
#: evaluates each line of its input. ``load()`` is the beginning of each Salt module.
PROCESS = """
import importlib, json, os, sys, traceback
root, code = sys.argv[1:]
sys.path.append(code)

def get(name):
    return importlib.import_module("pve_corosync." + name)

def load():
    importlib.invalidate_caches()
    get("node.upgrade").renew({"__name__": "corosync", "__file__": code + "/../modules/corosync.py"})
    get("node.files").root = lambda: root
    return get("node.files").digest_core()

for line in sys.stdin:
    try:
        answer = {"value": eval(json.loads(line))}
    except Exception as exc:
        answer = {"error": type(exc).__name__, "text": str(exc), "trace": traceback.format_exc()}
    print(json.dumps(answer, default=repr), flush=True)
"""
ASK_ETC_PVE = "get('node.etc_pve_client').ask({'do': 'read', 'names': []}, 60)['ok']"
FAKE_SYSTEMD = "get('node.subprocesses').run = lambda *_: get('node.subprocesses').Result(0, '', '', 0)"


class Process:
    def __init__(self, child):
        self.child = child

    def attempt(self, expression):
        print(json.dumps(expression), file=self.child.stdin, flush=True)
        return json.loads(self.child.stdout.readline())

    def ask(self, expression):
        answer = self.attempt(expression)
        assert "value" in answer, answer["trace"]
        return answer["value"]

    def run(self, statements):
        self.ask(f"exec({statements!r}, globals())")


class Node:
    """A minion's folders."""

    def __init__(self, root, stack):
        self.root = root
        self.stack = stack
        self.package = root / PACKAGE
        self.archive = self.package / archive_importer.ARCHIVE
        self.extmods = self.package.parents[1]
        (self.extmods / "modules").mkdir(parents=True)
        (self.extmods / "modules/corosync.py").touch()

    def sync(self, tree, kinds=("utils",), **settings):
        opts = salt.config.DEFAULT_MINION_OPTS.copy() | settings
        opts |= {"cachedir": str(self.extmods.parent), "extension_modules": str(self.extmods)}
        opts |= {"file_client": "local", "file_roots": {"base": [str(tree / "states")]}}
        opts |= {"fileserver_list_cache_time": 0, "__role": "minion"}
        return [name for kind in kinds for name in salt.utils.extmods.sync(opts, kind)[0]]

    def install(self, tree):
        """Leave what a first sync does, which takes seconds for single files."""
        shutil.copytree(tree / "_utils", self.package.parent)

    def start(self, code=None):
        command = [sys.executable, "-I", "-c", PROCESS, self.root, code or self.package.parent]
        child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        return Process(self.stack.enter_context(child))


@pytest.fixture
def node(tmp_path):
    with contextlib.ExitStack() as stack:
        yield Node(tmp_path / "node", stack)


@pytest.fixture(scope="module")
def packed(tmp_path_factory):
    return copy_as_served(tmp_path_factory.mktemp("packed"))


@pytest.fixture(scope="module")
def later(tmp_path_factory):
    """A next release, in which one file has another value and the same size."""
    tree = tmp_path_factory.mktemp("later")
    sources = files.read_package(str(CORE))
    sources["node/watch_timer.py"] = sources["node/watch_timer.py"].replace(b"3 * 3600", b"4 * 3600")
    for name, data in pack_package(sources).items():
        path = tree / "states/_utils/pve_corosync" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
    return tree


@pytest.fixture(scope="module")
def earlier(tmp_path_factory):
    return releases.unpack(releases.LAST_UNPACKED, tmp_path_factory.mktemp("earlier"))


def test_a_node_syncs_at_most_80_files_and_has_the_digest_of_a_checkout(node, packed):
    assert 30 < len(node.sync(packed, [*MINION_CODE, "wrapper"])) <= 80
    assert node.start().ask("load()") == files.digest_core()


def test_the_same_source_gives_the_same_ordinary_archive(packed):
    sources = files.read_package(str(CORE))
    archive = packed / "_utils/pve_corosync" / archive_importer.ARCHIVE
    assert pack_package(dict(reversed(sources.items())))[archive.name] == archive.read_bytes()
    with zipfile.ZipFile(archive) as opened:
        assert {name: opened.read(name) for name in opened.namelist()} == sources


def test_setup_serves_these_files_and_the_master_runs_the_same(packed):
    wanted = deployment.build_deployment({})
    paths = [path for path in (packed / "_utils/pve_corosync").rglob("*") if path.is_file()]
    expected = {str(path.relative_to(packed / "_utils/pve_corosync")): path.read_bytes() for path in paths}
    for tree, folder in ((wanted.served, deployment.PACKAGE), (wanted.code, "utils/pve_corosync/")):
        assert {name.removeprefix(folder): tree[name] for name in tree if name.startswith(folder)} == expected


def test_every_program_stays_a_file():
    sources = files.read_package(str(CORE))
    programs = {name for name, data in sources.items() if b'\nif __name__ == "__main__":' in data}
    assert {"node/etc_pve.py", "node/watch_alarm.py", "node/write_guard.py"} <= programs
    assert programs <= {*archive_importer.LOOSE}


def test_packages_list_their_modules_and_tracebacks_show_the_source(node, packed):
    node.sync(packed)
    process = node.start()
    listing = "[row[1:] for row in __import__('pkgutil').iter_modules(get('cluster').__path__)]"
    assert process.ask(listing) == node.start(CORE.parent).ask(listing)
    assert "os.scandir(folder)" in process.attempt("get('node.upgrade').stat_sources('')")["trace"]
    assert "sources.items()" in process.attempt("get('node.files')._digest(None)")["trace"]
    assert process.attempt("get('cluster.unknown')")["error"] == "ModuleNotFoundError"


def test_bytecode_is_kept_and_only_its_owner_can_write_it(node, packed):
    node.sync(packed)
    node.start().run("os.umask(0); load(); get('cluster.node')")
    assert not [path for path in node.package.rglob("*.pyc") if path.stat().st_mode & 0o022]
    assert not node.package.stat().st_mode & 0o077
    process = node.start()
    process.run("seen = []; sys.addaudithook(lambda name, args: name == 'compile' and seen.append(args[1]))")
    process.run("load(); get('cluster.node'); get('node.mail')")
    compiled = process.ask("seen")
    assert f"{node.package}/node/mail.py" in compiled and f"{node.package}/cluster/node.py" not in compiled


def test_the_code_runs_where_no_bytecode_can_be_written(node, packed):
    node.sync(packed)
    (node.package / "__pycache__").touch()
    process = node.start()
    assert process.ask("load()") == files.digest_core() and process.ask(ASK_ETC_PVE)


@pytest.mark.parametrize("is_from_start", [False, True], ids=["modules", "the importer too"])
def test_a_disk_that_was_full_for_a_moment_leaves_the_code_working(node, packed, is_from_start):
    """A limit on the size of files shortens a write as a full disk does."""
    node.sync(packed)
    job = node.start()
    job.run("pass" if is_from_start else "import pve_corosync")
    job.run("import resource; resource.setrlimit(resource.RLIMIT_FSIZE, (2048, 2048))")
    job.ask("load()")
    console = node.start()
    assert console.ask("load()") == files.digest_core() and console.ask(ASK_ETC_PVE)


def test_bytecode_that_was_cut_short_is_written_again(node, packed):
    node.sync(packed)
    node.start().ask("load()")
    (bytecode,) = node.package.glob("__pycache__/pve_corosync.node.files.*")
    os.truncate(bytecode, 100)
    assert node.start().ask("load()") == files.digest_core() and bytecode.stat().st_size > 100


@pytest.mark.parametrize("cleans", repeat_nightly(True, False))
def test_a_running_minion_follows_two_upgrades(node, earlier, packed, later, cleans):
    node.install(earlier)
    minion = node.start()
    minion.ask("load()")
    node.sync(packed, clean_dynamic_modules=cleans)
    assert minion.ask("load(), get('node.watch_timer').LIMIT_S") == [files.digest_core(), 3 * 3600]
    node.sync(later, clean_dynamic_modules=cleans)
    assert minion.ask("load()") == node.start().ask("load()") != files.digest_core()
    assert minion.ask("get('node.watch_timer').LIMIT_S") == 4 * 3600
    assert len([*node.root.rglob("*.zip")]) == 2, "the synced one, and that of Salt's file cache"


def test_a_job_keeps_its_release_through_an_upgrade_and_the_removal(node, packed, later, tmp_path):
    node.sync(packed)
    job = node.start()
    job.ask("load()")
    node.sync(later)
    assert job.ask("get('node.watch_timer').LIMIT_S") == 3 * 3600
    assert node.start().ask("get('node.watch_timer').LIMIT_S") == 4 * 3600, "despite the job's bytecode"
    node.sync(tmp_path / "nothing")
    assert job.ask("len(get('messages').CATALOGS)") > 1 and job.ask("get('node.write_guard')")
    assert not node.package.exists()


def test_a_guard_from_before_the_upgrade_starts_and_still_reaches_etc_pve(node, earlier, packed):
    node.install(earlier)
    guard = node.start()
    program = guard.ask("load() and get('node.write_guard').__file__")
    node.sync(packed)
    assert guard.ask(ASK_ETC_PVE)
    subprocess.run([sys.executable, "-I", "-S", program, node.root], check=True)
    assert node.start().ask("get('node.write_guard').__file__") == program


@pytest.mark.parametrize("release", ["earlier", "packed"])
def test_the_stored_unit_of_the_alarm_keeps_its_timer_and_mails(node, packed, release, request):
    node.install(request.getfixturevalue(release))
    node.start().run(f"load(); {FAKE_SYSTEMD}; get('node.watch_timer').install(False)")
    stored = Path(f"{REPO}/tests/compat/stored/16b393c2-node-alarm{watch_timer.SERVICE_FILE}").read_text()
    *_python, program, _limit, package = shlex.split(stored.partition("ExecStart=")[2])
    service = Path(f"{node.root}{watch_timer.SERVICE_FILE}")
    assert service.read_text().endswith(f'"{node.root}{program}" $LIMIT_S "{node.root}{package}"\n')
    node.sync(packed)
    os.utime(node.package / "__init__.py", (1e9, 1e9))  # the sync ended long ago

    alarm = node.start(f"{node.root}{program}")
    alarm.run(f"get('node.files').root = lambda: root; {FAKE_SYSTEMD}")
    alarm.run("alarm = get('node.watch_alarm'); alarm.daemon.query = lambda name: {name: None}")
    alarm.run("alarm.daemon.parse_output = lambda *_args: {'nodeid': 1, 'members': [1]}")
    alarm.run("mails = []; alarm._send = lambda key, _silence, remedy: mails.append([key, remedy])")
    check = f"alarm.mail_if_due(0, '{node.root}{package}')"
    alarm.run(check)
    assert alarm.ask("mails") == [["mail/unchecked", "next"]] and service.exists()
    (node.package / "node/watch_alarm.py").unlink()
    alarm.run(check)
    assert service.exists() == (release == "packed"), "this is why that file is still served"


@pytest.mark.parametrize("first", ["earlier", "later"])
def test_a_job_between_any_two_files_of_a_sync_works(node, packed, first, request, monkeypatch):
    shutil.copytree(request.getfixturevalue(first) / "states/_utils", node.package.parent)
    minion = node.start()
    minion.ask("load()")
    copy_file = shutil.copyfile
    answers = []

    def copy_and_start_jobs(source, target):
        copy_file(source, target)
        answers.extend(job.attempt(f"load() and {ASK_ETC_PVE}") for job in (minion, node.start()))

    monkeypatch.setattr(shutil, "copyfile", copy_and_start_jobs)
    copied = node.sync(packed)
    assert len(copied) >= 2 and answers == [{"value": True}] * 2 * len(copied)
    assert minion.ask("load()") == files.digest_core()


def test_a_disk_without_room_for_the_archive_keeps_the_earlier_release(node, earlier, packed, monkeypatch):
    node.install(earlier)
    digest = node.start().ask("load()")

    def copy_until_full(source, target):
        data = Path(source).read_bytes()
        if Path(target).write_bytes(data[:100_000]) < len(data):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(shutil, "copyfile", copy_until_full)
    node.sync(packed)
    assert node.archive.exists() and node.start().ask("load()") == digest


DAMAGES = {
    "missing": Path.unlink,
    "empty": lambda path: os.truncate(path, 0),
    "cut off": lambda path: os.truncate(path, 100_000),
    "altered": lambda path: path.write_bytes(path.read_bytes().replace(b"texts.py", b"tests.py", 1)),
}


@pytest.mark.parametrize("damage", repeat_nightly(*reversed(DAMAGES)))
def test_a_damaged_archive_gives_one_error_whose_remedy_works(node, earlier, packed, later, damage):
    node.install(earlier)
    from_files, from_archive, console = node.start(), node.start(), node.start()
    from_files.ask("load()")
    node.sync(later)
    from_archive.ask("load()")
    node.sync(packed)
    up_to_date = node.start()  # it must not go on: its programs fail, which looks like a broken /etc/pve
    up_to_date.ask("load()")
    DAMAGES[damage](node.archive)
    processes = [from_files, from_archive, up_to_date, console]
    answers = [process.attempt("load()") for process in processes * 2]
    ((error, text),) = {(answer["error"], answer["text"]) for answer in answers}
    assert error == "ImportError" and str(node.archive) in text and "saltutil.sync_all" in text
    event = {"return": f"'corosync' __virtual__ returned False: {text}"}
    assert decode_cluster({"pve1": "pve1"}, {"pve1": event})[0].refusals["pve1"].code == "no-code"
    assert from_archive.ask("get('node.watch_timer').LIMIT_S") == 4 * 3600, "a running job goes on"
    node.sync(packed)
    assert {process.ask("load()") for process in processes} == {files.digest_core()}


def test_an_edit_of_a_program_beside_the_archive_changes_the_digest(node, packed):
    node.sync(packed)
    (node.package / "node/etc_pve.py").write_text("")
    assert node.start().ask("load()") != files.digest_core()


LOAD_AS_OTHER_MINION = """
import logging, salt.config, salt.loader
os.environ["PATH"] = ""
logged = []
handler = logging.Handler(logging.WARNING)
handler.emit = lambda record: logged.append(record.getMessage())
logging.root.addHandler(handler)
extmods = os.path.dirname(code)
opts = salt.config.DEFAULT_MINION_OPTS.copy()
opts.update(cachedir=root, extension_modules=extmods, grains={}, pillar={}, id="web1")
loaders = {
    kind: salt.loader.LazyLoader([f"{extmods}/{kind}"], opts, tag=kind, pack={"__salt__": {}})
    for kind in ("utils", "grains", "modules", "states", "beacons", "output")
}
functions = {kind: list(loader) for kind, loader in loaders.items()}
"""


def test_another_minion_loads_all_that_it_has_synced_and_logs_nothing(node, packed):
    node.sync(packed, MINION_CODE)
    minion = node.start()
    minion.run(LOAD_AS_OTHER_MINION)
    assert minion.ask("logged") == minion.ask("functions['utils']") == []
    assert "corosync.project_version" in minion.ask("functions['modules']")
