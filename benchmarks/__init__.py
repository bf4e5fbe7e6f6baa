"""What ``tests/bench`` and ``tests/campaign`` measure."""
