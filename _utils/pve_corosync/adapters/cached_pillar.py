"""A node's cached copy of the pillar from its master: saving it and reporting it."""

from __future__ import annotations

import logging
from collections.abc import Mapping

from pve_corosync.adapters import salt_module
from pve_corosync.cluster import conf_copies
from pve_corosync.cluster.node import Node
from pve_corosync.node import daemon, facts, last_pillar
from pve_corosync.pillar import last_good, reader
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.digest import compute_digest

log = logging.getLogger(__name__)


def describe_pillar(own_pillar: dict) -> dict:
    """Return this node's name, its cluster's name and the pillar ``corosync`` that it uses.

    The keys are ``node``, ``cluster``, ``pillar``, ``since`` and ``is_good``. ``since`` is when the pillar
    was cached, or None if it is not the cached copy.

    If the current pillar did not compile, the cached last good pillar is returned instead. Without such a
    copy, ``is_good`` is False. The copy also replaces an invalid pillar, which is then returned under the
    additional key ``invalid``.

    :param own_pillar: Salt's ``__pillar__``.
    """
    text = facts.read_local_conf()
    cached = last_pillar.load()
    pillar = salt_module.pillar(own_pillar)
    rejected = {}
    if own_pillar.get("_errors") and cached:
        pillar = cached["pillar"]
    elif last_good.check_invalid(pillar, cached.get("pillar")):
        pillar, rejected = cached["pillar"], {"invalid": pillar}
    is_cached = pillar is not None and compute_digest(pillar) == cached.get("digest")
    return {
        "node": daemon.find_own_name(text or None),
        "cluster": conf_copies.read(text)[0].cluster_name if text else None,
        "pillar": pillar,
        "since": cached["since"] if is_cached else None,
        "is_good": is_cached or not own_pillar.get("_errors"),
    } | rejected


def save_pillar(opts: Mapping, own_pillar: dict, node: Node) -> None:
    """Cache the pillar from the master, if it is valid and describes this node's cluster.

    Use this only in a call from a master: within a state, the caller may have passed in another pillar.

    :param opts: Salt's ``__opts__``.
    :param own_pillar: Salt's ``__pillar__``.
    :param node: The facts of this node.
    """
    if opts["file_client"] == "local" or own_pillar.get("_errors"):
        return
    if not node.pillar or node.pillar == last_pillar.load().get("digest"):
        return
    pillar = salt_module.pillar(own_pillar)
    try:
        config = load_config(pillar)
        if config.cluster_name == node.cluster_name and node.called in config.nodes:
            last_pillar.save(pillar, node.pillar)
    except (reader.LayoutError, OSError) as exc:
        log.info("the pillar is not kept: %s", exc)
