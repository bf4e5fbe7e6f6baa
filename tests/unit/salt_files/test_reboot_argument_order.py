"""``corosync.reboot`` was released with and without ``maintenance`` as its fourth argument: both work."""

import contextlib
import importlib.util
import pathlib
from types import SimpleNamespace

import pytest

pytest.importorskip("salt")

FILE = pathlib.Path(__file__).resolve().parents[3] / "_runners/corosync_members.py"
FIRST = ("pve2", True, "reboot-quorum")
DEFAULTS = {"maintenance": False, "cluster": None, "timeout": 1200, "progress": True}


@pytest.fixture
def reboot():
    """The runner's function; its report has the arguments that reached the run."""
    spec = importlib.util.spec_from_file_location("runner_members", FILE)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    got = {}

    def lock(progress, **_how):
        got["progress"] = progress
        return contextlib.nullcontext()

    def request(_master, force, cluster):
        got["cluster"] = cluster
        return SimpleNamespace(lock=lock), None

    def run(_request, _backend, *nodes, patience, maintenance, **_how):
        return {"retcode": 0, "findings": [], "got": got | {"timeout": patience, "maintenance": maintenance}}

    module.__context__ = {}
    module.salt_master = SimpleNamespace(of=lambda _globals: None)
    module.managed_cluster = SimpleNamespace(load_with_request=request)
    module.reboot_run = SimpleNamespace(select_nodes=lambda _request, nodes: nodes, reboot=run)
    return module.reboot


@pytest.mark.parametrize(
    "args, kwargs, expected",
    [
        ((), {}, {}),
        (("prod",), {}, {"cluster": "prod"}),
        ((2024,), {}, {"cluster": "2024"}),
        ((None, 600), {}, {"timeout": 600}),
        (("prod", 600, False, False), {}, {"cluster": "prod", "timeout": 600, "progress": False}),
        (("prod",), {"maintenance": True}, {"cluster": "prod", "maintenance": True}),
        ((True,), {}, {"maintenance": True}),
        ((True,), {"cluster": "prod"}, {"cluster": "prod", "maintenance": True}),
        ((False, "prod", 600, False, False), {}, {"cluster": "prod", "timeout": 600, "progress": False}),
    ],
)
def test_both_released_orders_work(reboot, args, kwargs, expected):
    assert reboot(*FIRST, *args, **kwargs)["got"] == DEFAULTS | expected


@pytest.mark.parametrize(
    "args, kwargs",
    [(("prod",), {"cluster": "test"}), (("prod", 600, True, False, "more"), {}), (("prod", "soon"), {})],
)
def test_a_call_that_fits_neither_order_is_refused(reboot, args, kwargs):
    assert reboot(*FIRST, *args, **kwargs)["retcode"] == 2
