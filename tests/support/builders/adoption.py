"""The answers of a running cluster's minions, and the pillar that is generated from them."""

from pve_corosync import pillar_generator
from pve_corosync.pillar.config import load_config


def answers(seen):
    return {facts.get("minion") or name: dict(facts, node=name) for name, facts in seen["nodes"].items()}


def adopted(seen):
    """The pillar that is made, and what stands above it."""
    pillar, head, *_ = pillar_generator.adopt(answers(seen), "pve*")
    load_config(pillar)
    return pillar, " ".join(line.removeprefix("# ") for line in head)
