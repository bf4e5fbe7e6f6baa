"""The project's source as trees, parsed once for all tests that look at it."""

import ast
import functools
from pathlib import Path


@functools.cache
def tree(path: Path) -> ast.Module:
    """The tree of a file."""
    return ast.parse(path.read_text())


@functools.cache
def nodes(path: Path) -> list[ast.AST]:
    """Every node of it."""
    return list(ast.walk(tree(path)))
