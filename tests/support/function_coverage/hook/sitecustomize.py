"""Python runs this at its start if the folder is on ``PYTHONPATH``: see ``function_coverage``.

Programs that are started with ``-I`` or ``-S``, or as a script, note nothing.
"""

import builtins
import marshal
import os
import sys
from importlib.machinery import SourceFileLoader
from posix import O_APPEND, O_WRONLY, close, write  # tests replace those of os
from posix import open as open_file

FOLDER = os.environ.get("FUNCTION_COVERAGE")
NOTE = "if {key!r} not in _reached_functions: _note_function({key!r})"
reached = set()
get_plain_code = SourceFileLoader.get_code


def note_function(key):
    reached.add(key)
    try:
        file = open_file(f"{FOLDER}/reached", O_WRONLY | O_APPEND)
    except OSError:  # the process has become another user
        return
    try:
        write(file, f"{key}\n".encode())
    finally:
        close(file)


def get_code(loader, name):
    """Return the code of a module; with notes if its file has the content of one of the product."""
    if os.path.basename(loader.path) not in NAMES:
        return get_plain_code(loader, name)
    import _imp
    import hashlib

    source = loader.get_data(loader.path)
    digest = hashlib.sha256(source).hexdigest()[:16]
    if digest not in SOURCES:
        return get_plain_code(loader, name)
    cached = f"{FOLDER}/{digest}.{sys.implementation.cache_tag}"
    try:
        code = marshal.loads(loader.get_data(cached))
    except OSError:
        code = compile_with_notes(source, digest)
        loader.set_data(cached, marshal.dumps(code))
    _imp._fix_co_filename(code, loader.path)  # as importlib does for a file that was moved
    return code


def compile_with_notes(source, digest):
    import ast

    tree = ast.parse(source)
    for function in [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)]:
        (note,) = ast.parse(NOTE.format(key=f"{digest}:{function.lineno}")).body
        function.body.insert(
            ast.get_docstring(function) is not None, ast.increment_lineno(note, function.lineno - 1)
        )
    return compile(tree, digest, "exec", dont_inherit=True)


if FOLDER and os.access(f"{FOLDER}/sources", os.R_OK):
    with open(f"{FOLDER}/sources", "rb") as index:
        SOURCES = marshal.load(index)
    NAMES = set(SOURCES.values())
    builtins._reached_functions, builtins._note_function = reached, note_function
    SourceFileLoader.get_code = get_code
