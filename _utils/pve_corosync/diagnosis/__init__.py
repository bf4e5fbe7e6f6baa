"""The diagnosis: what is wrong with a cluster, and which command helps. Pure.

One fault causes many findings, but an operator in an outage needs one statement and one command. That answer
is the *verdict*, with which status begins. ``diagnosis.py`` derives from the nodes' facts what all rules
need, such as the nodes with quorum and the networks that are down. ``verdict.py`` tries its ``RULES`` on that
``Diagnosis``, the worst fault first, and the first rule that returns a ``Conclusion`` decides. Many rules
(``diagnose_*``) are in other files, such as ``outage.py`` for lost quorum and ``network_failure.py`` for a
failed network while quorum lasts. A rule returns None if it does not apply. If no rule applies, ``health.py``
checks that the cluster was really seen to be healthy. ``verdict.py`` then adds notes on other problems, and
``status.py`` builds the report of status around the verdict.

``advice.py`` finds the failover that most rules recommend. A few rules, such as the rule for a split brain,
ask ``failover_choice.py`` directly.
"""
