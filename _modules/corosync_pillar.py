"""
Whether the pillar is meant for this machine.

Part of the execution module ``corosync``. It also loads on a machine without Corosync.

.. versionadded:: 0.11.0
"""

from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters import salt_pillar
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.public_function import internal
from pve_corosync.findings import format_with_remedy, found
from pve_corosync.node import files, own_pillar
from pve_corosync.node.facts import read_local_conf
from pve_corosync.pillar.config import parse_pillar

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __grains__, __opts__, __pillar__

__virtualname__ = "corosync"


def __virtual__() -> str:
    return __virtualname__


@internal
@public
def check_new_node() -> list[str]:
    """Return why a machine without a ``corosync.conf`` must not get the state ``corosync``.

    The list is empty for a node that the pillar lists. It is also empty for any machine that has a
    ``corosync.conf``, because there each state checks the pillar values that it depends on.
    """
    if read_local_conf():
        return []
    minion = __opts__.get("id")
    pillar = salt_pillar.of_node(__opts__, __grains__, __pillar__, shell.pillar(__pillar__))[0]
    parsed = parse_pillar(pillar)
    if parsed.config:
        problems = [row.to_finding() for row in own_pillar.find_own_mismatches(parsed.config, minion)]
    else:
        missing = [found("pillar-none", "machine", words={"host": files.host(), "minion": minion})]
        causes = missing if pillar is None else parsed.errors
        problems = salt_pillar.broken(__opts__, __grains__, __pillar__, causes)
    return [format_with_remedy(item) for item in problems]
