"""The examples of the documentation, and the benchmarks."""
