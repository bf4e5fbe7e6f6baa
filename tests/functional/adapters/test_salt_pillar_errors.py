"""What Salt says of a pillar that it cannot render: captured from Salt 3006 and 3008."""

import pytest
from pve_corosync.adapters import salt_pillar

INDENT = """Rendering SLS 'corosync' failed, render error:
while parsing a block mapping
  in "<unicode string>", line 2, column 3
did not find expected key
  in "<unicode string>", line 10, column 4"""
COLON = """Rendering SLS 'corosync' failed, render error:
Mapping values are not allowed here; line 3

---
corosync:
  password: secret
  cluster_name: prod: x    <======================
---"""
MISSING = "Specified SLS 'corosync.nodes' in environment 'base' is not available on the salt master"


def test_a_line_that_the_text_lacks_is_added():
    text = "Rendering SLS 'a' failed, render error:\nmapping values are not allowed in this context"
    assert salt_pillar.render_error(text, 3).endswith("not allowed in this context, line 3")
    assert salt_pillar.render_error(COLON, 3).endswith("not allowed here, line 3")


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (INDENT, "Rendering SLS 'corosync' failed: did not find expected key, line 10, column 4"),
        (COLON, "Rendering SLS 'corosync' failed: Mapping values are not allowed here, line 3"),
        ("Failed to load ext_pillar vault: https://u:secret@vault", "Failed to load ext_pillar vault"),
        (MISSING, MISSING),
        ("Rendering SLS 'a' failed, render error:\n", "Rendering SLS 'a' failed"),
        ("", ""),
    ],
)
def test_the_file_the_fault_and_the_line_are_named_and_no_line_is_shown(text, said):
    assert salt_pillar.render_error(text) == said
