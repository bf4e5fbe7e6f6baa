"""The outputter: what it prints has no control character but Salt's own colours."""

import pytest

pytest.importorskip("salt")


from _output import corosync_table

EVIL = "a\x1b[2J\x1b]0;title\x07\x00b\nc"


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (EVIL, "ab\nc"),
        ([EVIL], "['a\\x1b[2J\\x1b]0;title\\x07\\x00b\\nc']"),
        ({"pve1": EVIL, f"pve2{EVIL}": 5}, "pve1:\nab\nc\npve2ab\nc:\n5"),
        ({"local": {"do": "x", "summary": "a\x1b[2Jb"}}, "corosync.x: ab"),
    ],
)
@pytest.mark.parametrize("synced", [True, False])
def test_control_characters_are_taken_out_of_everything(monkeypatch, data, expected, synced):
    monkeypatch.setattr(
        corosync_table, "__opts__", {"color": False, "extension_modules": "/x"}, raising=False
    )
    if not synced:
        monkeypatch.setattr(corosync_table, "show", None)
    assert corosync_table.output(data) == expected


@pytest.mark.parametrize(
    ("variable", "forced", "coloured"), [("1", False, False), ("1", True, True), ("", False, True)]
)
def test_no_color_is_honoured(monkeypatch, variable, forced, coloured):
    monkeypatch.setenv("NO_COLOR", variable)
    monkeypatch.setattr(corosync_table, "__opts__", {"color": True, "force_color": forced}, raising=False)
    assert ("\x1b" in corosync_table.output({"do": "x", "summary": "NO QUORUM"})) is coloured


def test_salts_own_colours_stay(monkeypatch):
    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setattr(corosync_table, "__opts__", {"color": True}, raising=False)
    told = corosync_table.output({"do": "x", "summary": "\x1b[2JNO QUORUM"})
    assert "\x1b[2J" not in told and "NO QUORUM" in told and told.count("\x1b") >= 2
