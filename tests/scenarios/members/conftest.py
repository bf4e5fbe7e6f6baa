import contextlib

import pytest

from tests.support.remedies.premises import open_premises
from tests.support.simulator.member_site import MemberSite


@pytest.fixture
def member_site(design_world):
    """Return a function that opens a ``MemberSite`` of so many nodes, with or without a QDevice."""

    def open_site(count, device=False, protect=True):
        site = MemberSite(design_world(f"guide/{count}/generated"), protect)
        if device:
            site.add_device()
        return site

    return open_site


@pytest.fixture
def open_cluster():
    """Return a function that opens the ``Premises`` of a cluster such as ``2Q``, without HA."""
    with contextlib.ExitStack() as stack:
        yield lambda cluster="3": stack.enter_context(open_premises(cluster, "plain", has_ha=False))
