"""Incidents: sequences of events on a simulated cluster, judged by five rules.

``sequence.py`` has their notation, ``drawing.py`` draws them, ``player.py`` plays and shrinks them, and
``rules.py`` judges the cluster. ``world.py`` is the cluster with its master. To replay one::

    python -m tests.support.incidents 'guide/3/generated: private fails; operator'
"""
