"""Variants of a test that differ too little to play each of them in every run."""

import zlib

import pytest

#: the nights in which every weekly case is played once: Monday to Saturday.
NIGHTS = 6


def choose_night(test_id):
    """Return the night of a weekly case, 0 for Monday. It does not change when other tests come or go."""
    return zlib.crc32(test_id.encode()) % NIGHTS


def repeat_nightly(first, *others):
    """Return the values of a parameter, of which CI plays only the first."""
    return [first, *(pytest.param(value, marks=pytest.mark.nightly) for value in others)]


def repeat_weekly(first, *others):
    """Return the values of a parameter, of which only the first is played at night."""
    return [first, *(pytest.param(value, marks=pytest.mark.weekly) for value in others)]
