"""The project's execution modules and states in ``Loaders`` of pytest-salt-factories."""

import copy
import functools
import os
import pathlib
import tempfile

import salt.config
import salt.loader
import salt.utils.yaml
from saltfactories.utils.functional import Loaders

from tests.support.package_layout import REPO


def build_minion_opts(root, **settings):
    """Return the options of the masterless minion pve1, for which the folder ``root`` is ``/``.

    The code is loaded from the checkout, and not synced: ``renew`` would replace the package that the tests
    have imported and patched with the synced copy.
    """
    own = root.with_name("salt")
    opts = salt.config.DEFAULT_MINION_OPTS.copy() | {
        "id": "pve1",
        "__role": "minion",
        "file_client": "local",
        "master": "127.0.0.1",
        "cachedir": str(root / "cache"),
        "extension_modules": str(root / "cache/extmods"),
        "sock_dir": str(own / "sock"),
        "file_roots": {"base": [str(own / "states")]},
        "pillar_roots": {"base": [str(own / "pillar")]},
        "module_dirs": [str(REPO / "_modules")],
        "states_dirs": [str(REPO / "_states")],
        "utils_dirs": [str(REPO / "_utils")],
        "disable_modules": ["idem"],  # it loads all of Salt's utils whenever a function is missing
        "skip_grains": True,  # they would be those of the machine that runs the tests
        "grains": {},
        "pillar": {},
        "pve_corosync": {"root": str(root)},
    }
    return opts | settings


def cache_scan(scan):
    """Wrap a loader's scan of its folders, so that it is repeated only if they list other files."""
    results = {}

    def scan_once(loader):
        listings = [(path, os.listdir(path)) for path in loader.module_dirs if os.path.isdir(path)]
        key = repr([listings, sorted(loader.disabled), loader.static_modules, sorted(loader.suffix_map)])
        if key not in results:
            scan(loader)
            results[key] = loader.file_mapping, dict(loader.suffix_map), [*loader.suffix_order]
        loader.file_mapping, loader.suffix_map, loader.suffix_order = map(copy.copy, results[key])

    return scan_once


@functools.cache
def get_worker_loaders():
    """Return the one ``Loaders`` that a process constructs, which takes seconds."""
    with tempfile.TemporaryDirectory() as folder:
        return Loaders(build_minion_opts(pathlib.Path(folder, "root")))


def load_minion(opts):
    """Return the worker's ``Loaders`` for one job of a minion: with its options, and an empty context.

    Modules load on first use, so their ``__virtual__`` sees the programs that the test has put on ``PATH``.
    """
    loaders = copy.copy(get_worker_loaders())
    loaders.opts, loaders.context = opts, {}
    return loaders


def load_state_run(opts):
    """Return ``load_minion(opts)`` for Salt's state compiler, which reads SLS files and pillar from disk."""
    own = pathlib.Path(opts["sock_dir"]).parent
    if not own.exists():
        (own / "pillar").mkdir(parents=True)
        (own / "pillar/top.sls").write_text("base: {'*': [given]}\n")
        (own / "states").mkdir()
        (own / "states/corosync").symlink_to(REPO / "states/corosync")
    (own / "pillar/given.sls").write_text("#!yaml\n" + salt.utils.yaml.safe_dump(opts["pillar"]))
    return load_minion(opts)


def load_state_functions(loaders, lowstate=()):
    """Return the state functions without Salt's state compiler.

    The compiler loads execution modules of its own and asks the master, if there is one. So this is for tests
    that replace an execution function or simulate a master.

    :param lowstate: the states of the same run.
    """
    states = salt.loader.states(loaders.opts, loaders.modules, loaders.utils, {})
    states.inject_globals = {"__lowstate__": lowstate}
    return states
