"""Which of cloud-init's files decides whether it rewrites /etc/hosts."""

import pathlib

import pytest
from pve_corosync.node import cloud_init, files
from pve_corosync.node.cloud_init import CONFIG, DISABLED, INSTANCE, PROGRAM, TEMPLATE

ON, OFF = "manage_etc_hosts: true\n", "manage_etc_hosts: false\n"
MODULES = "cloud_init_modules:\n - update_etc_hosts\n"
DROP_IN = f"{CONFIG}.d/99_hosts.cfg"


@pytest.mark.parametrize(
    ("texts", "cause"),
    [
        ({}, None),
        ({CONFIG: MODULES}, None),
        ({CONFIG: MODULES + ON}, CONFIG),
        ({CONFIG: f"# {ON}"}, None),
        ({CONFIG: "manage_etc_hosts: localhost\n"}, None),
        ({CONFIG: OFF, DROP_IN: "manage_etc_hosts: 'template'\n"}, DROP_IN),
        ({CONFIG: ON, DROP_IN: OFF}, None),
        ({CONFIG: OFF, INSTANCE[1]: "manage_etc_hosts: True\n"}, INSTANCE[1]),
        ({CONFIG: MODULES.replace(" -", "# -"), INSTANCE[1]: ON}, None),
        ({CONFIG: ON, DISABLED: ""}, None),
    ],
)
def test_the_setting_with_the_highest_priority_counts(tmp_path, monkeypatch, texts, cause):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    template = "## template:jinja\n# 10.0.0.9 old\n10.66.0.1 {{fqdn}} {{hostname}}\n::1 localhost\n"
    for name, text in (texts | {TEMPLATE: template, PROGRAM: "#!/usr/bin/python3"}).items():
        path = pathlib.Path(files.path(name))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    expected = cause and {"file": files.path(cause), "addresses": ["10.66.0.1", "::1"]}
    assert cloud_init.read_hosts_template() == expected
    pathlib.Path(files.path(PROGRAM)).unlink()
    assert cloud_init.read_hosts_template() is None, "apt remove leaves the configuration behind"
