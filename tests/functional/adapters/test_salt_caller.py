"""What was typed, and who typed it."""

import os
import pwd

import pytest
import salt.utils.args
from pve_corosync import timespec
from pve_corosync.adapters import salt_caller


def parsed(word):
    _, given = salt.utils.args.parse_input([word], condition=False)
    return salt_caller.restore_typed({"arg": [word]}, given.get("pillar", given))["until"]


@pytest.mark.parametrize("form", ["until=%s", "pillar={until: %s}"])
def test_until_is_read_as_it_was_typed(form):
    for clock in ("1:30", "01:30", "9:05", "15:00"):
        assert parsed(form % clock) == clock
    for number in ("900", "90", "1:30:00"):
        with pytest.raises(ValueError, match=number):
            timespec.parse(parsed(form % number))


def test_the_login_is_named_in_place_of_the_masters_user(tmp_path, monkeypatch):
    monkeypatch.delenv("SUDO_USER", raising=False)
    monkeypatch.setattr(salt_caller, "LOGIN_UID", tmp_path / "loginuid")
    typed = {"fun": "corosync.failover"}
    (tmp_path / "loginuid").write_text("4294967295")
    assert salt_caller.find_user(typed, "salt") == "salt"
    (tmp_path / "loginuid").write_text(str(os.getuid()))
    assert salt_caller.find_user(typed, "salt") == pwd.getpwuid(os.getuid()).pw_name
    monkeypatch.setenv("SUDO_USER", "oncall")
    assert salt_caller.find_user(typed, "salt") == "sudo_oncall"
    assert salt_caller.find_user({}, "api-login") == "api-login"
