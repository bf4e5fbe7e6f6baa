"""A pasted line must be a whole command: without its option, `pvesr delete` destroys a replica."""

import pytest
from pve_corosync.render.wrapping import WIDTH, wrap_text


@pytest.mark.parametrize(
    "command",
    [
        "pvesr delete 302-0 --keep",
        "pvesr delete 302-0 --force",
        "pvesr delete 302-0 --force 1",
        f"salt pve1.site.example pvecm.drop_key SHA256:{'a' * 43}",
    ],
)
def test_a_command_keeps_its_last_argument_wherever_the_line_ends(command):
    for column in range(WIDTH):
        assert any(command in line for line in wrap_text(f"{'x' * column} {command}; then wait"))
