"""Tests that compare the product with brute force or a real program, on generated cases."""
