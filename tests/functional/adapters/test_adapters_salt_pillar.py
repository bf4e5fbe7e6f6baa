"""adapters.salt_pillar: the same pillar as pillar.show_pillar, for every kind of line in the top file."""

import json
import os

import pytest
import salt.cache
import salt.config
import salt.loader.lazy
import salt.runner
from pve_corosync.adapters import salt_pillar
from pve_corosync.pillar.digest import compute_digest

pytestmark = pytest.mark.releases

TOP = {
    "*": ["all"],
    "pve1": ["exact"],
    "pve[12]": ["range"],
    "pve?": ["one"],
    "PVE1": ["case"],
    "web* or pve1": ["compound"],
    "not pve1": ["others"],
    "E@pve[0-9]": ["pcre"],
    "pve1,pve2": [{"match": "list"}, "listed"],
    "pve.*": [{"match": "pcre"}, "expression"],
    "and": ["operator"],
    "group": [{"match": "nodegroup"}, "grouped"],
    "N@group": ["by-group"],
    "L@pve2,web": ["by-list"],
}


@pytest.fixture
def runner(tmp_path):
    for name in {item for data in TOP.values() for item in data if isinstance(item, str)}:
        (tmp_path / f"{name}.sls").write_text(json.dumps({name: True}))
    (tmp_path / "top.sls").write_text(json.dumps({"base": TOP}))
    opts = {
        "root_dir": str(tmp_path / "root"),
        "cachedir": str(tmp_path / "cache"),
        "pki_dir": str(tmp_path / "pki"),
        "sock_dir": str(tmp_path / "sock"),
        "extension_modules": str(tmp_path / "extmods"),
        "pillar_roots": {"base": [str(tmp_path)]},
        "file_roots": {"base": []},
        "nodegroups": {"group": "pve1 or web"},
    }
    (tmp_path / "master").write_text(json.dumps(opts))
    return salt.runner.RunnerClient(salt.config.master_config(str(tmp_path / "master")))


@pytest.mark.parametrize("minion", ["pve1", "pve2", "web", "and", "PVE1"])
def test_the_pillar_is_what_salt_makes_of_it(runner, minion):
    made = salt_pillar.compiled(runner.opts, minion)
    assert made == runner.functions["pillar.show_pillar"](minion)
    assert made["all"] is True


def test_the_errors_of_a_pillar_are_told(runner, tmp_path, caplog):
    (tmp_path / "exact.sls").write_text("a: 1\npassword: secret\n  b: 2\n")
    (tmp_path / "one.sls").write_text("{% what %}")
    caplog.clear()
    errors = salt_pillar.compiled(runner.opts, "pve1")["_errors"]
    assert "Rendering SLS 'exact' failed: mapping values are not allowed in this context, line 3" in errors
    assert [text for text in errors if "SLS 'one'" in text and "line 1" in text]
    assert "secret" not in str(errors)
    assert not [row for row in caplog.records if row.exc_info], "no traceback on the terminal"


@pytest.mark.parametrize(
    "value",
    [
        "!Tr0ub4dor",
        "!Tr0ub4dor!x y",
        "*Tr0ub4dor",
        "{{Tr0ub4dor}}",
        "{{ a Tr0ub4dor }}",
        "a{% Tr0ub4dor %}",
        "{{ grains['x']['Tr0ub4dor'] }}",
        "{{ raise('Tr0ub4dor') }}",
        "{{ '{{Tr0ub4dor}}' }}",
        "!!int Tr0ub4dor",
        "{Tr0ub4dor: 1, Tr0ub4dor: 2}",
    ],
)
def test_an_error_quotes_nothing_from_the_file(runner, tmp_path, caplog, value):
    (tmp_path / "exact.sls").write_text(f"user: admin\npassword: {value}\n")
    (error,) = salt_pillar.compiled(runner.opts, "pve1")["_errors"]
    assert "'exact'" in error and "Tr0ub" not in error
    assert "line 2" in error or value.startswith("!!")  # Python's own error has no line
    assert not [row for row in caplog.records if row.levelname != "DEBUG" and "Tr0ub" in row.getMessage()]


@pytest.mark.parametrize(
    "environments, expected",
    [({}, {"base", "dev"}), ({"pillarenv": "base"}, {"base"}), ({"pillarenv": "dev"}, {"dev"})],
)
def test_the_pillar_is_that_of_the_minions_environment(runner, tmp_path, environments, expected):
    roots = {name: [str(tmp_path / name)] for name in ("base", "dev")}
    for name in roots:
        (tmp_path / name).mkdir()
        (tmp_path / name / "top.sls").write_text(json.dumps({name: {"*": ["own"]}}))
        (tmp_path / name / "own.sls").write_text(name + ": {{ grains['id'] }} {{ grains['os'] }}")
    opts = dict(runner.opts.items()) | {"pillar_roots": roots, "pillar": {"of an orchestration": 1}}
    pillar = salt_pillar.compiled(opts, "pve1", {"os": "Debian"}, **environments)
    assert pillar == dict.fromkeys(expected, "pve1 Debian")


def test_grains_are_read_from_the_masters_cache(runner):
    """Salt 3008 reads other folders of its cache than 3006: after an upgrade it knows none."""
    assert not salt_pillar.read_grains(runner.opts, "pve1")
    cache = salt.cache.factory(runner.opts)
    cache.store("grains", "pve1", {"os": "Debian"})  # as 3008 does, and 3006:
    cache.store("minions/pve1", "data", {"grains": {"os": "Debian"}, "pillar": {}})
    assert salt_pillar.read_grains(runner.opts, "pve1") == {"os": "Debian"}


@pytest.mark.parametrize("backends, loaded", [(["roots"], False), (["roots", "git"], True)])
def test_the_file_server_for_git_is_loaded_only_where_it_is_configured(runner, monkeypatch, backends, loaded):
    """It costs more than all else before the first question to the nodes."""
    names, load = [], salt.loader.lazy.LazyLoader._load_module
    monkeypatch.setattr(
        salt.loader.lazy.LazyLoader, "_load_module", lambda self, name: names.append(name) or load(self, name)
    )
    salt_pillar.compiled(runner.opts | {"fileserver_backend": backends}, "pve1")
    assert ("gitfs" in names) is loaded and "roots" in names


@pytest.mark.parametrize("driver", [None, "other"], ids=["Salt 3008.7", "Salt 3008.4"])
def test_the_last_sent_pillar_is_found_in_either_cache(runner, monkeypatch, tmp_path, driver):
    """The other cache has an older pillar, as after an upgrade or a downgrade of Salt."""
    caches = {name: salt.cache.Cache(runner.opts, str(tmp_path / str(name))) for name in (None, "other")}
    monkeypatch.setattr(salt.cache, "factory", lambda _opts, driver=None: caches[driver])
    monkeypatch.setattr(salt_pillar, "IS_BANKED", True)
    for name, cache in caches.items():
        sent_at = 2000 if name == driver else 1000
        cache.store("pillar", "pve1", {"corosync": {"token": sent_at}})
        os.utime(tmp_path / f"{name}/pillar/pve1.p", (sent_at, sent_at))
    opts = dict(runner.opts.items()) | {"pillar.cache_driver": "other"}

    assert salt_pillar.read_sent_digest(opts, "pve1", since=500) == compute_digest({"token": 2000})
    assert salt_pillar.read_sent_digest(opts, "pve1", since=2000) is None
    assert salt_pillar.read_sent_digest(opts, "pve2", since=500) is None
