"""Clusters that an earlier release has left."""
