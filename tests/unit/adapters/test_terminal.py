"""Ctrl-C in a command that an operator typed."""

import logging
import os
import signal

import pytest
from pve_corosync import render
from pve_corosync.adapters import terminal
from pve_corosync.run.run import at_work

TYPED = "salt-run corosync.failover skip=pve3"


@pytest.fixture(autouse=True)
def loop(monkeypatch):
    """What the event loop of Salt logs with."""
    logger = logging.getLogger("tornado.application")
    monkeypatch.setattr(logger, "disabled", False)
    return logger


def pressed(number=signal.SIGINT):
    """Work in which Ctrl-C is pressed while nobody does anything."""
    os.kill(os.getpid(), number)


def pressed_at_work(number=signal.SIGINT):
    with at_work("restart pve-cluster on pve2"):
        pressed(number)


@pytest.mark.parametrize("number", terminal.STOP_SIGNALS)
@pytest.mark.parametrize(
    ("work", "lines"),
    [
        (pressed, ["interrupted; no node is changing anything. Go on:", TYPED]),
        (
            pressed_at_work,
            ["interrupted: restart pve-cluster on pve2; the nodes finish it. Go on:", TYPED],
        ),
    ],
)
def test_ctrl_c_prints_what_was_under_way_and_how_to_resume(work, lines, number):
    before = [signal.getsignal(one) for one in terminal.STOP_SIGNALS]
    report = {"do": "failover"} | terminal.handle_interrupt(lambda: work(number), TYPED)()
    assert (report["result"], report["retcode"]) == ("interrupted", 1)
    assert render.format_report(report) == lines
    assert [signal.getsignal(one) for one in terminal.STOP_SIGNALS] == before


def test_a_signal_that_nohup_ignores_stays_ignored():
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        assert terminal.handle_interrupt(lambda: pressed(signal.SIGHUP) or {"result": "done"}, TYPED)() == {
            "result": "done"
        }
    finally:
        signal.signal(signal.SIGHUP, before)


def test_an_event_loop_that_was_left_in_the_middle_shows_no_traceback(loop, caplog):
    """On Salt 3006 it knows nothing of a socket that was closed meanwhile."""
    loop.error("before")
    terminal.handle_interrupt(pressed, TYPED)()
    loop.error("Exception in callback %r", None)
    assert caplog.messages == ["before"]


def test_a_call_without_a_terminal_is_interrupted_as_usual():
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            terminal.handle_interrupt(pressed, "")()
    finally:
        signal.signal(signal.SIGINT, before)


def test_the_command_is_the_one_that_was_typed():
    opts = {"fun": "corosync.apply", "arg": ["degraded", "force=a b"]}
    assert terminal.get_command_line(opts) == "salt-run corosync.apply degraded 'force=a b'"
    assert terminal.get_command_line({}) == ""


def test_salts_remarks_on_its_own_objects_are_hidden_and_nothing_else():
    logged, root = [], logging.getLogger()
    handler = logging.Handler()
    handler.emit = logged.append
    root.addHandler(handler)
    try:
        terminal.hide_unclosed_warnings()
        for text in ("unclosed Runner <salt.runner.Runner object>", "the disk is full"):
            logging.getLogger("salt.x").warning(text)
    finally:
        root.removeHandler(handler)
        logging.lastResort.filters.clear()
    assert [record.msg for record in logged] == ["the disk is full"]
