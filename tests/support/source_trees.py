"""The project's source as trees, parsed once for all tests that look at it."""

import ast
import functools


@functools.cache
def tree(path):
    """The tree of a file."""
    return ast.parse(path.read_text())


@functools.cache
def nodes(path):
    """Every node of it."""
    return list(ast.walk(tree(path)))
