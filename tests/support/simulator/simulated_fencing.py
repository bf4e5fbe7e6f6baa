"""What HA's manager does by itself about a dead node (pve-ha-manager, ``Manager.pm``)."""

#: seconds after a node's death at which its services get the state ``fence``, and at which its lock expires.
FENCE_S = 60
RECOVERY_S = 120


class Fencing:
    def __init__(self, is_member, locate, select_node, move):
        """The first function takes a node, the others a service; ``move`` also its new node."""
        self.is_member = is_member
        self.locate = locate
        self.select_node = select_node
        self.move = move
        self.absent_since = {}
        self.aborted_rounds = 0

    def run_round(self, status, resources, now):
        """Fence and recover; return False if the round aborts, because a guest's file has been moved."""
        absent = {row["node"] for row in status.values() if not self.is_member(row["node"])}
        self.absent_since = {node: self.absent_since.get(node, now) for node in absent}
        for service, row in sorted(status.items()):
            request = resources[service]["state"]
            if request == "ignored" or row["state"] in ("freeze", "error"):
                continue
            if row["state"] == "stopped" and (request == "disabled" or self.locate(service) != row["node"]):
                continue
            seconds = now - self.absent_since.get(row["node"], now)
            if seconds >= FENCE_S and row["state"] != "recovery":
                row.update(state="fence", running=0)
            if row["state"] not in ("fence", "recovery") or FENCE_S <= seconds < RECOVERY_S:
                continue
            target = self.select_node(service)
            if not self.is_member(target):
                row["state"] = "stopped" if request == "disabled" else "recovery"
            elif self.locate(service) != row["node"]:
                self.aborted_rounds += 1
                return False
            else:
                self.move(service, target)
                row.update(node=target, state="started" if request == "started" else "stopped")
        return True
