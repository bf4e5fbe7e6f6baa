"""The outputter: what it prints has no control character but Salt's own colours."""

import pytest

pytest.importorskip("salt")


from _output import corosync_table

EVIL = "a\x1b[2J\x1b]0;title\x07\x00b\nc"


def set_options(monkeypatch, **options):
    monkeypatch.setattr(corosync_table, "__opts__", {"extension_modules": "/x"} | options, raising=False)


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (EVIL, "ab\nc"),
        ([EVIL], "['a\\x1b[2J\\x1b]0;title\\x07\\x00b\\nc']"),
        ({"pve1": EVIL, f"pve2{EVIL}": 5}, "pve1:\nab\nc\npve2ab\nc:\n5"),
        ({"local": {"do": "x", "summary": "a\x1b[2Jb"}}, "corosync.x: ab"),
    ],
)
def test_control_characters_are_taken_out_of_everything(monkeypatch, data, expected):
    set_options(monkeypatch, color=False)
    assert corosync_table.output(data) == expected


@pytest.mark.parametrize(
    ("variable", "forced", "coloured"), [("1", False, False), ("1", True, True), ("", False, True)]
)
def test_no_color_is_honoured(monkeypatch, variable, forced, coloured):
    monkeypatch.setenv("NO_COLOR", variable)
    set_options(monkeypatch, color=True, force_color=forced)
    assert ("\x1b" in corosync_table.output({"do": "x", "summary": "NO QUORUM"})) is coloured


def test_salts_own_colours_stay(monkeypatch):
    monkeypatch.delenv("NO_COLOR", raising=False)
    set_options(monkeypatch, color=True)
    told = corosync_table.output({"do": "x", "summary": "\x1b[2JNO QUORUM"})
    assert "\x1b[2J" not in told and "NO QUORUM" in told and told.count("\x1b") >= 2
