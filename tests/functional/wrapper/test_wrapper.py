"""The wrappers for salt-ssh through Salt's loader, with what a node answers recorded."""

import json
import types

import pytest
import salt.client.ssh
import salt.config
import salt.loader
from pve_corosync.adapters import salt_module

from tests.support.fakes._pve_world import REPO

pytestmark = pytest.mark.releases

PILLAR = {"nodes": {"pve1": {}, "pve2": {}}, "layouts": {"nominal": {"links": {0: {"network": "vrack"}}}}}
#: what Salt 3006 prints where the modules came without the package that they import.
WITHOUT = "/x.py:27: DeprecationWarning: 'crypt'\n  import crypt\n'corosync.status' is not available.\n"


@pytest.fixture
def door(monkeypatch, tmp_path):
    """``call(function, pillar, **kwargs)``; ``answer``: what a node prints, ``asked``: what it was asked."""
    it = types.SimpleNamespace(asked=[], answer=("", "", 0), context={"fileclient": None}, master={})
    (tmp_path / "roster").write_text("{pve1: {host: 127.0.0.1}, pve2: {host: 127.0.0.2}}")
    command_line = {"tgt": "pve1", "roster_file": str(tmp_path / "roster"), "cachedir": str(tmp_path)}

    class Single:
        def __init__(self, opts, argv, minion_opts, **_more):
            it.asked.append(argv)
            it.minion_opts = minion_opts

        def cmd_block(self):
            return it.answer

    monkeypatch.setattr(salt.client.ssh, "Single", Single)

    def call(function, pillar=PILLAR, **kwargs):
        opts = salt.config.DEFAULT_MASTER_OPTS.copy() | command_line | it.master
        it.context["master_opts"] = opts
        opts.update(
            wrapper_dirs=[str(REPO / "_wrapper")],
            id="pve1",
            grains={},
            pillar={"corosync": pillar} if pillar else {},
        )
        functions = types.SimpleNamespace(
            mods={}, minion_opts={"pve_corosync": {"root": "/x"}}, kwargs={"id_": "pve1", "host": "192.0.2.1"}
        )
        return salt.loader.ssh_wrapper(opts, functions, it.context)[function](**kwargs)

    it.call = call
    return it


def it_names_commands_for_salt_ssh(opts):
    return salt_module.over_ssh(opts) and salt_module.root(opts) == "/x"


def test_the_masters_pillar_goes_along_and_the_report_comes_back(door):
    report = {"retcode": 1, "verdict": {"text": "lost", "command": "salt-ssh pve1 a"}}
    door.answer = (json.dumps({"local": {"return": report, "retcode": 1, "out": "corosync_table"}}), "", 0)
    told = door.call("corosync.apply", layout="degraded", degraded=True, patience=5, __pub_jid="1")["local"]
    assert told["out"] == "corosync_table" and door.context["retcode"] == 1
    assert told["return"] == report
    assert it_names_commands_for_salt_ssh(door.minion_opts), "and the roster's own options stay"
    ((function, *words),) = door.asked
    given = dict(word.split("=", 1) for word in words)
    assert function == "corosync.apply" and set(given) == {"layout", "degraded", "patience", "pillar"}
    assert json.loads(given["pillar"]) == json.loads(json.dumps(PILLAR))


@pytest.mark.parametrize(
    ("target", "kind", "minions"),
    [
        ("pve1", None, ["pve1"]),
        ("pve*", None, ["pve1", "pve2"]),
        (["pve1", "pve2"], "list", ["pve1", "pve2"]),
    ],
)
@pytest.mark.parametrize("function", ["corosync.apply", "corosync.failover", "corosync.failback"])
def test_a_node_learns_which_nodes_get_the_same_command(door, function, target, kind, minions):
    door.master = {"tgt": target, "selected_target_option": kind}
    door.call(function, test=True)
    assert door.asked[0][:2] == [function, "test=true"]
    assert sorted(salt_module.list_ssh_targets(door.minion_opts)) == minions


@pytest.mark.parametrize("function", ["corosync.status", "corosync.plan"])
def test_without_a_pillar_none_is_made_up(door, function):
    door.answer = (json.dumps({"local": {"return": {"retcode": 0}}}), "", 0)
    assert door.call(function, pillar=None) == {"local": {"return": {"retcode": 0}}}
    assert not any(word.startswith("pillar=") for word in door.asked[0]) and door.context["retcode"] == 0


def test_a_node_that_got_no_code_says_which_line_is_missing(door):
    door.answer = ("", WITHOUT, 1)
    told = door.call("corosync.status")["local"]
    assert told["return"].splitlines()[0] == "'corosync.status' is not available."
    assert (
        "  thin_extra_mods: pve_corosync\n" in told["return"]
        and "salt-ssh -t pve1 corosync.status" in told["return"]
    )
    assert max(map(len, told["return"].splitlines())) <= 80 and door.context["retcode"] == 1


def test_a_line_that_the_master_has_is_not_asked_for(door):
    door.answer = ("", WITHOUT, 1)
    door.master = {"thin_extra_mods": "yaml,pve_corosync"}
    text = door.call("corosync.status")["local"]["return"]
    assert "thin_extra_mods" not in text
    assert "salt-ssh -t pve1 corosync.status" in text


@pytest.mark.parametrize(
    "answer, said",
    [
        (("", "ssh: connect to host 192.0.2.1 port 22: Connection refused\r\n", 255), "Connection refused"),
        (("", "", 0), "the node gave no answer"),
        (("half a {", "", 0), "half a {"),
    ],
)
def test_no_answer_is_an_error_that_says_why(door, answer, said):
    door.answer = answer
    told = door.call("corosync.status")["local"]
    assert said in told["return"] and "thin_extra_mods" not in told["return"] and door.context["retcode"]
