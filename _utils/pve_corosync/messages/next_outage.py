"""Messages about the effect that a network failure would have now."""

TEXT = """
no-failover | {cluster} has quorum{place}, but {why}.
no-failover/test | {cluster} has quorum{place}, but {why}. Repair that, then test again:
failed-ports | But no test packet passed on {networks:and} {ago} ago. Repair {networks:it|them}, or open Corosync's UDP ports there, and then type that command.
network-fails | if {network} fails, a failover to {networks:and} should work
network-fails/untested | if {network} fails, a failover to {networks:and} should work: not rehearsed lately
network-fails/tested | if {network} fails, a failover to {networks:and} would work: rehearsed {ago} ago
network-fails/failed | if {network} fails, a failover to {networks:and} would not work: {why} ({ago} ago)
network-fails/cards | if {network} fails, a failover to {networks:and} helps only while {cards:and} {cards:works|work}: both networks need {cards:it|them}
network-fails/unstable | if {network} fails, a failover to {networks:and} may not work: {fault}
network-fails/kept | if {network} fails, quorum stays
network-fails/none | if {network} fails, no layout has another network to fail over to
network-fails/no-spare | {network} has no spare network while {down:and} {down:is|are} down
network-fails/refused | if {network} fails, every failover is refused: {why}
network-fails/without | if {network} fails, a failover leaves out {nodes:and}: {why}
"""  # noqa: E501
