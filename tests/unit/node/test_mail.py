"""Mail to root, through a stand-in for sendmail below the test's own root."""

import email
import email.policy

import pytest
from pve_corosync.node import files, mail


@pytest.fixture
def mailbox(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    assert not mail.has_sendmail() and mail.send_once("a", "b", "first", 60) == "logged"
    program = tmp_path / mail.SENDMAIL.lstrip("/")
    program.parent.mkdir(parents=True)
    program.write_text(f"#!/bin/sh\ncat > {tmp_path}/mailbox\n")
    program.chmod(0o755)
    assert mail.has_sendmail()
    return tmp_path / "mailbox"


def test_a_subject_adds_no_header_and_any_text_arrives(mailbox):
    assert mail.send("caf\u00e9\nBcc: somebody", "caf\u00e9\n.\nmore\n")
    message = email.message_from_bytes(mailbox.read_bytes(), policy=email.policy.default)
    assert (message["To"], message["Bcc"], message["Subject"]) == ("root", None, "caf\u00e9 Bcc: somebody")
    assert message.get_content() == "caf\u00e9\n.\nmore\n"


def test_only_a_prompt_repeat_of_the_last_mail_is_dropped(mailbox):
    calls = [("one", 60), ("one", 60), ("two", 60), ("one", 60), ("one", 0)]
    outcomes = [mail.send_once("a", "b", key, seconds) for key, seconds in calls]
    assert outcomes == ["sent", "repeated", "sent", "sent", "sent"]
