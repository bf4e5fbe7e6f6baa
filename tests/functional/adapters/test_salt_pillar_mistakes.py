"""Pillar files as editors save them: in another encoding, or with a key that is not indented."""

import pytest
import salt.config
import yaml
from pve_corosync.adapters import salt_pillar
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import find_misplaced_keys

from tests.support.package_layout import REPO

EXAMPLE = (REPO / "docs/pillar.example").read_text(encoding="utf-8")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("start", "encoding", "named"),
    [
        ("# Büro\n", "latin-1", "latin-1"),
        ("# 5 €\n", "cp1252", "latin-1"),
        ("\ufeff", "utf-16-le", "utf-16"),
        ("\ufeff", "utf-16-be", "utf-16"),
        ("", "utf-16-le", "utf-16"),
    ],
)
def test_the_encoding_is_named(tmp_path, start, encoding, named):
    (tmp_path / "top.sls").write_text("base: {'*': [corosync]}")
    (tmp_path / "corosync.sls").write_text(start + EXAMPLE, encoding=encoding)
    opts = salt.config.master_config(None)
    opts.update(dict.fromkeys(("cachedir", "extension_modules"), str(tmp_path / "cache")))
    opts.update(pillar_roots={"base": [str(tmp_path)]}, file_roots={"base": []})
    (error,) = salt_pillar.compiled(opts, "pve1")["_errors"]
    assert error.endswith(format_message(f"encoding/{named}"))


@pytest.mark.parametrize(
    ("lines", "keys"),
    [
        ("failback: auto", ["failback"]),
        ("watch: {failover: auto}\ndevice: false", ["watch", "device"]),
        ("firewall: {zones: [dmz]}\ntoken: abc\nnodes: [web1]\nwatch:\ncluster_name: k8s", []),
    ],
)
def test_our_keys_at_the_top_level_get_a_warning_and_those_of_others_do_not(lines, keys):
    assert [item["data"]["key"] for item in find_misplaced_keys(yaml.safe_load(EXAMPLE + lines))] == keys
