"""The contract of our listing of cmap, with the Corosync of each Debian release."""

import pytest

from tests.support import harmless_reads

pytestmark = pytest.mark.nightly


def test_a_listing_survives_reloads_and_shows_one_that_was_refused(lab):
    def run(*command):
        return lab.exec("pve1", list(command))

    harmless_reads.check_listing_beside_reloads(run)
    harmless_reads.check_refused_reload(run)
