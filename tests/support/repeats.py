"""Variants of a test that differ too little to play each of them in every run."""

import pytest


def repeat_nightly(first, *others):
    """Return the values of a parameter, of which CI plays only the first."""
    return [first, *(pytest.param(value, marks=pytest.mark.nightly) for value in others)]


def repeat_weekly(first, *others):
    """Return the values of a parameter, of which only the first is played at night."""
    return [first, *(pytest.param(value, marks=pytest.mark.weekly) for value in others)]
