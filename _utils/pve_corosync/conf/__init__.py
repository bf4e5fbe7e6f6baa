"""corosync.conf: read and change it, check it against every reader, compare it.

The one door to the parts: :mod:`.conf.grammar` (corosync's grammar), :mod:`.conf.document` (changes that keep
every other byte), :mod:`.conf.lint` (where corosync, PVE and pmxcfs differ), :mod:`.conf.secret` (the key in
it).
"""
# ruff: noqa: F401

from __future__ import annotations

from pve_corosync.conf.document import PATH, Document, diff, diff_changed_lines, parse
from pve_corosync.conf.grammar import MAX_FILE, ConfError, first_few, problem, says_nothing
from pve_corosync.conf.lint import lint, pmxcfs_version, take_out
from pve_corosync.conf.secret import hide, is_hidden, restore
