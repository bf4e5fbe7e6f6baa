"""Setup reads Salt's commands whatever the master's settings for output are. No daemon runs."""

import getpass
import json
import sys

import pytest
import yaml
from pve_corosync.node import files
from pve_corosync.setup.salt_cli import SaltCli

pytestmark = [pytest.mark.slow, pytest.mark.releases]

SETTINGS = {"show_jid": True, "output": "yaml", "output_indent": "pretty", "cli_summary": True, "color": True}


@pytest.fixture
def cli(tmp_path, monkeypatch):
    """The real commands, for a master that serves one file and has two keys."""
    places = {"root_dir": str(tmp_path), "pki_dir": "/pki", "file_roots": {"base": [str(tmp_path / "srv")]}}
    places |= {"user": getpass.getuser(), "output_file": str(tmp_path / "screen")}
    (tmp_path / "master").write_text(yaml.safe_dump(places | SETTINGS))
    for name in ("srv/own.sls", "pki/minions/pve1", "pki/minions_pre/pve2"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text("key")
    (tmp_path / "var/cache/salt/master/proc").mkdir(parents=True)
    monkeypatch.setattr(sys, "argv", [sys.executable])  # Salt's commands lie beside it
    return SaltCli(str(tmp_path))


def imitate_salt(folder, monkeypatch, out, err=""):
    program = folder / "salt"
    program.write_text(f"#!{sys.executable}\nimport sys\nprint({out!r})\nprint({err!r}, file=sys.stderr)\n")
    program.chmod(0o755)
    monkeypatch.setattr(sys, "argv", [str(folder / "salt-call")])
    return SaltCli(str(folder))


def test_a_runner_is_read_with_any_settings_for_output(cli):
    assert cli.run("fileserver.file_list", "backend=roots") == ["own.sls"]


def test_the_keys_are_read_with_any_settings_for_output(cli):
    assert cli.list_keys() == {"pve1": True, "pve2": False}


def test_the_answers_of_all_minions_are_joined(tmp_path, monkeypatch):
    answers = {
        "pve1": True,
        "pve2": "Minion did not return. [No response]\nThe minions may not have finished",
    }
    lines = ["jid: 20270101", *(json.dumps({minion: answer}) for minion, answer in answers.items())]
    assert imitate_salt(tmp_path, monkeypatch, "\n".join(lines)).ask("pve*", "test.ping") == answers


@pytest.mark.parametrize(
    ("out", "err"),
    [("", "Traceback:\n  File a\nThe master is not responding"), ('"The master is not responding"', "")],
)
def test_a_command_that_fails_is_reported_in_one_line(tmp_path, monkeypatch, out, err):
    with pytest.raises(files.Failed, match=r"^salt: The master is not responding$"):
        imitate_salt(tmp_path, monkeypatch, out, err).ask("pve*", "test.ping")
