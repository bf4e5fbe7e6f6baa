"""Which functions of the product no test calls: ``tests/run --coverage``.

A tracer such as coverage.py would slow down tests that have real deadlines. Here a function notes only its
first call in each process, at once, so a job of Salt that is killed or ends with ``os._exit`` loses nothing.
``hook/sitecustomize.py`` adds that to the code while Python imports it.
"""

from __future__ import annotations

import ast
import hashlib
import marshal
import os
import re
from collections.abc import Iterator
from pathlib import Path

from tests.support.package_layout import REPO
from tests.support.source_trees import tree

HOOK = Path(__file__).with_name("hook")
#: calls by which a function may write, kill or delete. They only sort the list.
EFFECTS = re.compile(
    r"\b(?:(?:os|files|shutil|etc_pve\w*)\.(?:replace|remove|rename|link|symlink|copy\w*|move)"
    r"|\w*write\w*|unlink|rmdir|rmtree|truncate|chown|chmod|kill\w*|terminate|\w*send_signal"
    r"|(?:subprocess|subprocesses|shell)\.(?:run\w*|Popen))\("
)


def find_sources() -> dict[str, Path]:
    """Return the product's files by the digest of their content, which also identifies a synced copy."""
    paths = [*REPO.glob("_*/**/*.py"), *REPO.glob("saltext/**/*.py")]
    return {hashlib.sha256(path.read_bytes()).hexdigest()[:16]: path for path in sorted(paths)}


def prepare(folder: Path) -> dict[str, str]:
    """Create the folder for the notes, and return the variables that make a Python write them."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "reached").touch()
    index = {digest: path.name for digest, path in find_sources().items()}
    (folder / "sources").write_bytes(marshal.dumps(index))
    path = os.pathsep.join(filter(None, [str(HOOK), os.environ.get("PYTHONPATH")]))
    return {"PYTHONPATH": path, "FUNCTION_COVERAGE": str(folder)}


def list_functions(node: ast.AST, prefix: str = "") -> Iterator[tuple[str, ast.FunctionDef]]:
    """Yield each function below a node with its dotted name, unless its body is only ``...`` or a text."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.expr):
            continue
        if isinstance(child, ast.FunctionDef) and not all(map(_is_constant, child.body)):
            yield prefix + child.name, child
        scope = f"{child.name}." if isinstance(child, (ast.FunctionDef, ast.ClassDef)) else ""
        yield from list_functions(child, prefix + scope)


def format_unreached(folder: Path) -> str:
    """Return the functions without a note, and last those among them that may write, kill or delete."""
    reached = set((folder / "reached").read_text(encoding="ascii").split())
    harmless: list[str] = []
    with_effects: list[str] = []
    total = 0
    for digest, path in find_sources().items():
        lines = path.read_text(encoding="utf-8").split("\n")
        for name, function in list_functions(tree(path)):
            total += 1
            if f"{digest}:{function.lineno}" not in reached:
                has_effects = any(map(EFFECTS.search, lines[function.lineno - 1 : function.end_lineno]))
                rows = with_effects if has_effects else harmless
                rows.append(f"{path.relative_to(REPO)}:{function.lineno} {name}")
    summary = f"== no test called {len(harmless) + len(with_effects)} of {total} functions"
    return "\n".join([*harmless, "== these may write, kill or delete:", *with_effects, summary])


def _is_constant(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
