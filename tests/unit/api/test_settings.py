"""arguments: the settings of the master, and what a pillar says of its members."""

import pytest
from pve_corosync.api.errors import RunError
from pve_corosync.api.settings import check_setting_names, parse_settings
from pve_corosync.pillar import reader


def test_settings_have_defaults_and_take_values():
    assert parse_settings(None)["gather_timeout"] == 5
    assert parse_settings({"gather_timeout": 2.5, "minions": "pve*"}) == parse_settings(None) | {
        "gather_timeout": 2.5,
        "minions": "pve*",
    }


def test_settings_report_every_bad_value():
    with pytest.raises(RunError) as caught:
        parse_settings(
            {
                "stage_timeout": 0,
                "step_margin": "3",
                "minions": "",
                "verify_timeout": True,
                "outcome_patience": 601,
            }
        )
    assert len(caught.value.findings) == 5


def test_an_unknown_setting_is_ignored_with_a_warning():
    raw = {"task_timeout": "never", "gather_timeout": 9}
    assert parse_settings(raw) == parse_settings({"gather_timeout": 9})
    (item,) = check_setting_names(raw)
    assert (item["code"], item["severity"]) == ("setting-bad", "warning") and "task_timeout" in item["text"]


def test_settings_must_be_a_mapping():
    with pytest.raises(RunError) as error:
        parse_settings(["gather_timeout"])
    assert error.value.findings[0]["code"] == "setting-bad"


@pytest.mark.parametrize(
    "pillar, expected",
    [
        (
            {"nodes": {"a": {"minion": "a.example"}, "b": {}, "c": None}},
            {"a": "a.example", "b": "b", "c": "c"},
        ),
        ({"nodes": ["a"]}, {}),
        ({}, {}),
        ("corosync", {}),
        (None, {}),
    ],
)
def test_members_are_read_from_an_invalid_pillar(pillar, expected):
    assert reader.map_minions(pillar) == expected
