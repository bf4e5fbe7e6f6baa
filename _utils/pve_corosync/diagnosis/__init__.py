"""The diagnosis: what is wrong with a cluster, and which command helps. Pure.

One fault causes many findings, but an operator in an outage needs one statement and one command. That answer
is the *verdict*, with which status begins. ``diagnosis.py`` derives from the nodes' facts what all rules
need, such as the nodes with quorum and the networks that are down. ``verdict.py`` tries its ``RULES`` on that
``Diagnosis``, the worst fault first, and the first rule that returns a ``Conclusion`` decides. The other
files have further rules (``diagnose_*``), such as ``outage.py`` for lost quorum and ``network_failure.py``
for a failed network while quorum lasts. A rule returns None if it does not apply. If no rule applies,
``health.py`` checks that the cluster was really seen to be healthy. ``verdict.py`` then adds notes on other
problems, and ``status.py`` builds the report of status around the verdict.

A rule that recommends a failover gets it from ``advice.py``.
"""
