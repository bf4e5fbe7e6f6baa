"""The keys that a function's answer can have, read from its source."""

import ast
import functools

from tests.support.package_layout import CORE, REPO
from tests.support.source_trees import nodes, tree

#: among the keys: there may be others, which the source does not name.
UNKNOWN = "..."
DEFINITIONS = (ast.FunctionDef, ast.ClassDef)


@functools.cache
def list_execution_functions():
    """Return ``{"module.function": (file, definition)}`` for the execution modules."""
    functions = {}
    for path in sorted((REPO / "_modules").glob("[a-z]*.py")):
        body = tree(path).body
        constants = {ast.unparse(node.targets[0]): node.value for node in body if type(node) is ast.Assign}
        module = constants["__virtualname__"].value if "__virtualname__" in constants else path.stem
        for node in body:
            if isinstance(node, ast.FunctionDef) and not node.name.startswith("_"):
                functions[f"{module}.{node.name.rstrip('_')}"] = (path, node)
    return functions


def list_answer_keys(path, function, callers=()):
    """Return the keys at the top of all that a function returns."""
    if function in callers:
        return set()
    if function.returns and (found := _find_definition(path, function.returns)):
        if keys := _list_typed_keys(*found):
            return keys
    returns = [node.value for node in _walk_scope(function) if isinstance(node, ast.Return) and node.value]
    return set().union(*(_Scope(path, function, callers).list_keys(value) for value in returns))


class _Scope:
    def __init__(self, path, function, callers):
        self.path, self.function, self.callers = path, function, (*callers, function)
        self.variables = set()

    def list_keys(self, node):
        match node:
            case ast.Dict():
                return self._unite(
                    self.list_keys(value) if key is None else {_read_key(key)}
                    for key, value in zip(node.keys, node.values)
                )
            case ast.BinOp(left, ast.BitOr(), right) | ast.IfExp(_, left, right):
                return self.list_keys(left) | self.list_keys(right)
            case ast.BoolOp(_, values):
                return self._unite(map(self.list_keys, values))
            case ast.Constant() | ast.JoinedStr() | ast.Compare() | ast.List() | ast.ListComp():
                return set()
            case ast.Name(name):
                return self._list_variable_keys(name)
            case ast.Call(ast.Subscript(ast.Name("__salt__"), ast.Constant(name))):
                found = list_execution_functions().get(name)
                return list_answer_keys(*found, self.callers) if found else {UNKNOWN}
            case ast.Call(function) if found := _find_definition(self.path, function):
                if isinstance(found[1], ast.FunctionDef):
                    return list_answer_keys(*found, self.callers)
                return _list_typed_keys(*found) or {UNKNOWN}
        return {UNKNOWN}

    def _list_variable_keys(self, name):
        if name in self.variables:
            return set()
        self.variables.add(name)
        parts = []
        for node in _walk_scope(self.function):
            match node:
                case (
                    ast.Assign([ast.Name(target)], value)
                    | ast.AnnAssign(ast.Name(target), _, value)
                    | ast.AugAssign(ast.Name(target), _, value)
                    | ast.NamedExpr(ast.Name(target), value)
                    | ast.Call(ast.Attribute(ast.Name(target), "update"), [value])
                ) if target == name:
                    parts.append(self.list_keys(value))
                case ast.Call(ast.Attribute(ast.Name(target), "update"), [], keywords) if target == name:
                    parts.append({keyword.arg or UNKNOWN for keyword in keywords})
                case ast.Subscript(ast.Name(target), key, ast.Store()) if target == name:
                    parts.append({_read_key(key)})
        return self._unite(parts) if parts else {UNKNOWN}

    @staticmethod
    def _unite(parts):
        return set().union(*parts)


def _read_key(node):
    return node.value if isinstance(node, ast.Constant) else UNKNOWN


def _walk_scope(node):
    """Yield the nodes of a function without those of the functions in it."""
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, (*DEFINITIONS, ast.Lambda)):
            yield child
            yield from _walk_scope(child)


def _list_typed_keys(path, definition):
    """Return the keys of a ``TypedDict``; none for another definition."""
    if not isinstance(definition, ast.ClassDef):
        return set()
    bases = [found for base in definition.bases if (found := _find_definition(path, base))]
    inherited = set().union(*(_list_typed_keys(*base) for base in bases))
    if not inherited and "TypedDict" not in map(ast.unparse, definition.bases):
        return set()
    return inherited | {node.target.id for node in definition.body if isinstance(node, ast.AnnAssign)}


def _find_definition(path, node):
    """Return ``(file, definition)`` for ``name`` or ``module.name`` in a file, if the project defines it."""
    first, _, rest = ast.unparse(node).partition(".")
    target = (path, first)
    for statement in nodes(path):
        if isinstance(statement, ast.ImportFrom) and (statement.module or "").startswith(CORE.name):
            for alias in statement.names:
                if (alias.asname or alias.name) == first:
                    module = CORE.parent.joinpath(*statement.module.split("."))
                    target = (module / alias.name, rest) if rest else (module, alias.name)
    file, name = target[0].with_suffix(".py"), target[1]
    if not file.is_file() or (rest and name != rest):
        return None
    return next(
        ((file, row) for row in tree(file).body if type(row) in DEFINITIONS and row.name == name), None
    )
