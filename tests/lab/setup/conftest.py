"""A cluster and a master on which nothing is installed yet."""

import contextlib

import pytest

from lab import package
from lab.cluster import Lab
from tests.lab.conftest import SUITES


@pytest.fixture(scope="session")
def wheel(tmp_path_factory):
    return package.build_wheel(tmp_path_factory.mktemp("wheel"))


@pytest.fixture
def boot(request, lab_prefix, wheel):
    """A function that boots two nodes with one link, and a bare master that runs as some user."""
    with contextlib.ExitStack() as stack:

        def boot_lab(user, packages=()):
            lab = Lab(f"{lab_prefix}-setup", SUITES[0], wheel=wheel, bare_user=user, packages=packages)
            request.node.funcargs["lab"] = lab  # a failure saves its journals
            return stack.enter_context(lab)

        yield boot_lab
