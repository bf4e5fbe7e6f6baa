"""The tests; docs/lab.md says what is real in each folder."""
