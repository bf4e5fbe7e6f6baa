"""Tests of the files that Salt loads: modules, runners, states, the beacon and the outputter."""
