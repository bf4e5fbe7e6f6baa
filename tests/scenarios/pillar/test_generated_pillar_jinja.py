"""Nothing that a node reports is Jinja in the generated pillar, which the master renders."""

import jinja2.sandbox
import pytest
import yaml
from pve_corosync.adapters.salt_config import format_yaml

from tests.support.simulator.network_designs import DESIGNS, build_site

EXPRESSION = "{{4200+42}}"
MARKERS = [EXPRESSION, "{%if 1%}a{%endif%}", "a{#b#}c", "{{{1}}}", r"\{{1}}", "it's {{'a'}}", "{plain}"]


def render(text):
    return jinja2.sandbox.SandboxedEnvironment(keep_trailing_newline=True).from_string(text).render()


def generate_pillar(change):
    """Return the text of ``corosync.pillar``, with the facts of pve2 updated by ``change(facts)``."""
    with build_site(DESIGNS["guide"]) as site:
        report_facts = site.backend.report_facts

        def report_changed_facts(name):
            facts = report_facts(name)
            return facts | change(facts) if name == "pve2" else facts

        site.backend.report_facts = report_changed_facts
        return site.world.run("corosync.pillar", "pve*")["data"]


@pytest.mark.parametrize("marker", MARKERS)
def test_keys_and_values_with_jinja_survive_rendering_unchanged(marker):
    data = {marker: {"list": [marker, f"{marker} " * 30], "empty": {}}}
    assert yaml.safe_load(render(format_yaml(data))) == data


def test_a_minion_id_with_jinja_reaches_the_pillar_as_text():
    text = generate_pillar(lambda facts: {"minion": EXPRESSION})
    assert yaml.safe_load(render(text))["corosync"]["nodes"]["pve2"]["minion"] == EXPRESSION


def test_a_card_name_with_jinja_is_not_rendered_in_the_comment():
    text = generate_pillar(lambda facts: {"cards": dict.fromkeys(facts["addresses"], [EXPRESSION])})
    assert "4200+42" in text
    assert render(text) == text
