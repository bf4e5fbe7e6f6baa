"""Variants of a lab test that differ too little to play each of them every night."""

import pytest


def repeat_weekly(first, *others):
    """Return the values of a parameter, of which only the first is played at night."""
    return [first, *(pytest.param(value, marks=pytest.mark.weekly) for value in others)]
