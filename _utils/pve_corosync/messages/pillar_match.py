# ruff: noqa: E501
"""Messages about a pillar that is valid, but does not match the machine or its cluster."""

TEXT = """
pillar-none/machine | {host} belongs to no cluster, and its minion {minion!r} has no pillar `corosync`
    -> check the target; if {host} is a new node, give it the pillar in the pillar's top file
pillar-mismatch/cluster | {key} is {value}, but {node} belongs to the cluster {actual}
    -> check corosync:nodes:{node}:minion and the pillar's top file; if {node} is meant, correct {key}
pillar-mismatch/stranger | {key} has {value}, but neither the minion {actual} nor an address of {node}
    -> check the target and the pillar's top file; if {node} is a new node, add it to {key}
pillar-mismatch/minion | {key} is {value}, but that minion belongs to {actual}
    -> correct {key} in the pillar
pillar-mismatch/unlisted | {key} has {value}, but not the member {node}
    -> add {key}:{node} to the pillar
pillar-mismatch/address | {key} is {value}, but {node} has {actual} on that network
    -> set {key} to {actual} in the pillar; if {value} is right, configure it on {node} first
"""
