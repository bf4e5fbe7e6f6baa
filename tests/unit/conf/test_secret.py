"""The key of a corosync.conf is never seen outside of its node, and is whole again when it is written."""

import subprocess

import pytest
from pve_corosync import conf
from pve_corosync.conf import secret

from lab.patience import patient
from tests.support.builders import rules_world
from tests.support.needs import need

KEY = "Marker/" + "k3y+" * 32
TEXT = "totem {\n  version: 2\n  config_version: 5\n  %s\n  cluster_name: prod\n}\n"


@pytest.mark.parametrize(
    "line",
    [
        f"key: {KEY}",
        f"key:{KEY}  ",
        f"key: {KEY}\r",
        f"KEY : {KEY}",
        f"#key: {KEY}",
        f"  # key = {KEY}",
        f"key {KEY}",
        f"key:\n    {KEY}",
        f"key: {KEY}\n    {KEY}\n    {KEY}",
        f"token: 3000 key: {KEY}",
        f"totem {{ key: {KEY} }}",
        f"key: two words # and {{ {KEY}",
        f"key: {KEY * 9}",
    ],
)
def test_a_key_is_hidden_in_every_file_and_comes_back(line):
    text = TEXT % line
    hidden = secret.hide(text)
    assert "Marker" not in hidden and "k3y+k3y" not in hidden
    assert hidden.count("\n") == text.count("\n")
    assert secret.hide(hidden) == hidden and secret.is_hidden(hidden)
    assert secret.restore(hidden, [TEXT, text]) == text


@pytest.mark.parametrize(
    "line",
    [
        "keyfile: /etc/corosync/authkey",
        "# the key is kept in: authkey",
        "token: 3000",
        "key {\n  }",
        "key:",
        "authkey: x",
    ],
)
def test_text_that_is_not_a_key_stays_unchanged(line):
    assert secret.hide(TEXT % line) == TEXT % line
    assert not secret.is_hidden(TEXT % line)


def test_another_key_is_another_text():
    one, two = (secret.hide(TEXT % f"key: {key}") for key in (KEY, KEY[::-1]))
    assert one != two
    assert secret.restore(one, [TEXT % f"key: {KEY[::-1]}"]) == one


def test_only_as_many_files_are_read_as_are_needed():
    def files():
        yield TEXT % f"key: {KEY}"
        pytest.fail("the next file was asked for")

    assert secret.restore(secret.hide(TEXT % f"key: {KEY}"), files()) == TEXT % f"key: {KEY}"
    assert secret.restore(TEXT, files()) == TEXT


@pytest.mark.parametrize("value", [KEY, "two words", "a#comment", "a{brace", "x" * 600])
def test_parsers_report_the_same_problems_for_the_masked_file_and_the_real_one(value):
    def list_problems(text):
        return [(item["line"], item["reader"]) for item in conf.lint(text)]

    text = TEXT % f"key: {value}"
    assert list_problems(secret.hide(text)) == list_problems(text)


def test_corosync_refuses_a_stand_in_as_the_key(tmp_path):
    """So a node with the code of an earlier release, which would write it, stops when it checks the file."""
    need("corosync")

    def refused(text):
        (tmp_path / "x.conf").write_text(text.replace("10.66.0.1", "127.0.0.1"))
        command = ["corosync", "-t", "-c", str(tmp_path / "x.conf")]
        ran = subprocess.run(command, capture_output=True, text=True, timeout=patient(20), check=False)
        return ran.stderr if ran.returncode else ""

    text = rules_world.conf(totem={"key": KEY, "secauth": "on"})
    assert refused(text) == ""
    assert "key is too short" in refused(secret.hide(text))
