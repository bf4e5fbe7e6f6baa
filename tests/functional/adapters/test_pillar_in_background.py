"""Salt compiles a pillar in a thread, while the main thread goes on with Salt's own code."""

import os

import pytest
import salt.config
import salt.loader
from pve_corosync.adapters import salt_pillar
from pve_corosync.adapters.background_task import BackgroundTask

from lab.patience import patient

pytestmark = [pytest.mark.releases, pytest.mark.slow]


def test_a_pillar_that_waits_for_a_program_holds_up_nothing_else(tmp_path):
    (tmp_path / "pillar").mkdir()
    (tmp_path / "pillar/top.sls").write_text("base: {'*': [own]}\n")
    (tmp_path / "pillar/own.sls").write_text("corosync: {cluster_name: {{ salt['test.echo']('prod') }} }\n")
    store = tmp_path / "store"
    os.mkfifo(store)
    folders = dict.fromkeys(("cachedir", "extension_modules", "sock_dir", "pki_dir"), str(tmp_path))
    opts = salt.config.DEFAULT_MASTER_OPTS.copy() | folders | {"id": "master", "__role": "master"}
    opts |= {
        "file_roots": {"base": [str(tmp_path / "states")]},
        "pillar_roots": {"base": [str(tmp_path / "pillar")]},
        "ext_pillar": [{"cmd_json": f"cat {store}"}],
    }

    task = BackgroundTask(lambda: salt_pillar.compiled(opts, "pve1"))
    assert salt.loader.minion_mods(opts | {"grains": {}}, whitelist=["test"])["test.echo"]("main") == "main"
    assert not task.wait(0)
    store.write_text('{"secret": 1}')

    assert task.wait(patient(20))
    assert task.get_result() == {"corosync": {"cluster_name": "prod"}, "secret": 1}
