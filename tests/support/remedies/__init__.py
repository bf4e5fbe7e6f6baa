"""An operator who types only what pages and screens say, and the tasks that he must finish that way.

``situations.py`` plays one task (``tasks.py``) on one cluster (``premises.py``). The operator
(``operator.py``) knows the English of ``readings.py``. After each of his commands, ``ring_cuts.py`` cuts the
ring in a copy of the cluster.
"""
