"""Following the remedy of one message, which must lead past its finding."""

from unittest import mock

from pve_corosync import messages

from tests.support.remedies.operator import Operator


def find_finding(command, key):
    """Call a function that returns a report; return its finding with a message such as ``code/variant``."""
    keys = {}
    format_finding = messages.format_finding

    def record_key(code, variant, values):
        text, remedy = format_finding(code, variant, values)
        keys[code, text] = f"{code}/{variant}" if variant else code
        return text, remedy

    with mock.patch.object(messages, "format_finding", record_key):
        findings = command()["findings"]
    printed = {keys.get((item["code"], item["text"])): item for item in findings}
    assert key in printed, [*printed]
    return printed[key]


def follow_remedy(premises, line, key, by_hand=None, is_last=True):
    """Type a command, follow the remedy of one of its findings, and repeat the command, which must pass.

    :param by_hand: does the part of the remedy that is no command; it gets the finding.
    :param is_last: no other refusal may follow.
    """
    operator = Operator(premises)
    item = find_finding(lambda: operator.type(line), key)
    if by_hand:
        by_hand(item)
    report = operator.type(operator.carry_out(line, f"{item['text']}; {item['remedy']}"))
    log = "\n".join(operator.log)
    left = [
        row for row in report["findings"] if row["code"] == item["code"] and not row["data"].get("forced")
    ]
    assert not left, log
    assert not (is_last and report["retcode"]), log
    assert not operator.terminal.harm, log
