"""The tests; docs/dev/lab.md says what is real in each folder."""
