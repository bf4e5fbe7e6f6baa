import pytest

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
