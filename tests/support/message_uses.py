"""The keys and values of each use of a message, read from the source without running it.

An expression is followed through variables, constants, tables, results of functions and, for a function that
passes its key on, through each of its callers. A part of a key that only the running program knows is ``*``.
"""

import ast
import collections
import itertools
from dataclasses import dataclass, field
from typing import NamedTuple

FUNCTIONS = (ast.FunctionDef, ast.Lambda)
#: the functions that look a key up: ``{name: the parameters that are no values of the message}``.
FORMATTERS = {
    "format_message": (),
    "format_finding": (),
    "found": ("severity", "forceable", "remedy", "command"),
}
BUILTIN_METHODS = {*dir(dict), *dir(set)}
UNKNOWN = "*"
MAX_CALLERS = 4
MAX_STEPS = 12


class Use(NamedTuple):
    """A key as a call builds it."""

    place: str  #: ``file:line`` of the outermost call
    key: str
    values: frozenset  #: the names of its values, with ``*`` if there may be more


class Assignment(NamedTuple):
    statement: ast.AST
    value: object  #: ``name[key] = ...`` has a dict with that key
    replaces: bool  #: the earlier value is gone


@dataclass(eq=False)
class Scope:
    """A module or a function."""

    path: object
    node: ast.AST
    parent: "Scope | None" = None
    is_method: bool = False
    #: ``{name: [Assignment]}``, in the order of the source
    assigned: dict = field(default_factory=lambda: collections.defaultdict(list))
    returns: list = field(default_factory=list)
    functions: dict = field(default_factory=dict)
    imports: dict = field(default_factory=dict)  #: ``{name: the last two parts of its dotted name}``

    def list_parameters(self, with_keywords=False):
        arguments = getattr(self.node, "args", None)
        rows = [*arguments.posonlyargs, *arguments.args, *arguments.kwonlyargs] if arguments else []
        rows += [arguments.kwarg] if with_keywords and arguments and arguments.kwarg else []
        return [row.arg for row in rows][self.is_method :]


class Call(NamedTuple):
    node: ast.Call
    scope: Scope


class Value(NamedTuple):
    """An expression in its scope, with the calls that have led there, the innermost first."""

    node: ast.AST | None
    scope: Scope
    callers: tuple = ()

    def with_node(self, node):
        return self._replace(node=node)


class Element(NamedTuple):
    """An item of an expression, as a loop or an unpacking takes it; any item if ``index`` is None."""

    value: object
    index: int | None = None


class NeedsCaller(Exception):
    """A key depends on a parameter of the outermost function."""


class SourceIndex:
    """The scopes and calls of some modules, given as ``{path: tree}``."""

    def __init__(self, trees):
        self.calls = []
        self.parents = {}
        self.methods = collections.defaultdict(list)
        self.modules = collections.defaultdict(list)
        for path, tree in trees.items():
            scope = Scope(path, tree)
            self.modules[path.parent.name if path.stem == "__init__" else path.stem].append(scope)
            self._read(tree, scope)
        self.callers = collections.defaultdict(list)
        for call in self.calls:
            for function in self.find_functions(call.node.func, call.scope):
                self.callers[function].append(call)

    def _read(self, parent, scope):
        for node in ast.iter_child_nodes(parent):
            self.parents[node] = parent
            if isinstance(node, FUNCTIONS):
                inner = Scope(scope.path, node, scope, isinstance(parent, ast.ClassDef))
                if inner.is_method:
                    self.methods[node.name].append(inner)
                elif isinstance(node, ast.FunctionDef):
                    scope.functions[node.name] = inner
                self._read(node, inner)
                continue
            if isinstance(node, ast.Call):
                self.calls.append(Call(node, scope))
            elif isinstance(node, ast.Return) and node.value:
                scope.returns.append(node.value)
            elif isinstance(node, ast.ImportFrom):
                module = node.module.rpartition(".")[2]
                scope.imports |= {row.asname or row.name: (module, row.name) for row in node.names}
            elif isinstance(node, (ast.For, ast.comprehension)):
                _assign(scope, node, node.target, Element(node.iter))
            elif isinstance(node, (ast.Assign, ast.AnnAssign, ast.NamedExpr, ast.AugAssign)) and node.value:
                for target in getattr(node, "targets", None) or [node.target]:
                    _assign(scope, node, target, node if isinstance(node, ast.AugAssign) else node.value)
            self._read(node, scope)

    def find_owners(self, node, scope):
        """Return ``(scope, name)`` of each definition of a name, or of a module's attribute."""
        base = node.value if isinstance(node, ast.Attribute) else node
        while scope and isinstance(base, ast.Name):
            if base.id in scope.imports:
                package, name = scope.imports[base.id]
                if base is node:
                    return [(module, name) for module in self.modules[package]]
                modules = self.modules[name]
                return [(module, node.attr) for module in modules if package in module.path.parts]
            is_defined = base.id in scope.assigned or base.id in scope.functions
            if is_defined or base.id in scope.list_parameters(with_keywords=True):
                return [(scope, base.id)] if base is node else []
            scope = scope.parent
        return []

    def find_functions(self, node, scope):
        """Return the functions that an expression may name. Of several methods, the nearest count."""
        if owners := self.find_owners(node, scope):
            return [owner.functions[name] for owner, name in owners if name in owner.functions]
        methods = self.methods.get(getattr(node, "attr", None))
        if not methods or node.attr in BUILTIN_METHODS and getattr(node.value, "id", "") != "self":
            return []
        in_file = [method for method in methods if method.path == scope.path]
        in_package = [method for method in methods if method.path.parent == scope.path.parent]
        return in_file or in_package or methods

    def list_ancestors(self, node):
        """Return ``(ancestor, its child on the way)``, from the node outwards."""
        ancestors = []
        while parent := self.parents.get(node):
            ancestors.append((parent, node))
            node = parent
        return ancestors

    def find_block(self, node):
        """Return the nodes in which a loop binds its variable, or else the block that has a statement."""
        if isinstance(node, (ast.For, ast.comprehension)):
            return getattr(node, "body", None) or [self.parents[node]]
        for parent, child in self.list_ancestors(node):
            for name in ("body", "orelse", "finalbody"):
                if isinstance(block := getattr(parent, name, None), list) and child in block:
                    return block
        return []

    def select_assignments(self, assignments, use):
        """Return the assignments whose values may reach a use in their function, and whether one must."""
        enclosing = {use, *(parent for parent, _child in self.list_ancestors(use))}
        selected = []
        for row in reversed(assignments):
            block = self.find_block(row.statement)
            is_enclosing = not enclosing.isdisjoint(block)
            if isinstance(row.statement, ast.comprehension):
                is_visible = is_enclosing and row.statement not in enclosing
            else:
                is_inside = row.statement in enclosing and not (
                    isinstance(row.statement, ast.For) and is_enclosing
                )
                is_left = not is_enclosing and isinstance(block[-1], (ast.Return, ast.Raise, ast.Continue))
                is_visible = row.statement.lineno <= use.lineno and not is_inside and not is_left
            if is_visible:
                selected.append(row)
                if is_enclosing and row.replaces:
                    return selected, True
        return selected, False

    def is_possible(self, name, constant):
        """Return whether the conditions around the use of a variable let it have a value."""
        for parent, child in self.list_ancestors(name):
            if isinstance(parent, (ast.If, ast.IfExp)) and child in _as_list(parent.body):
                is_and = isinstance(parent.test, ast.BoolOp) and isinstance(parent.test.op, ast.And)
                for text in map(ast.unparse, parent.test.values if is_and else [parent.test]):
                    is_other = text.startswith(f"{name.id} == '") and text != f"{name.id} == {constant!r}"
                    if is_other or (text == name.id and not constant):
                        return False
        return True


def _as_list(body):
    return body if isinstance(body, list) else [body]


def _assign(scope, statement, target, value):
    if isinstance(target, ast.Name):
        scope.assigned[target.id].append(Assignment(statement, value, value is not statement))
    elif isinstance(target, ast.Subscript) and isinstance(target.value, ast.Name):
        scope.assigned[target.value.id].append(
            Assignment(statement, ast.Dict([target.slice], [value]), False)
        )
    elif isinstance(target, ast.Tuple):
        for index, part in enumerate(target.elts):
            _assign(scope, statement, part, Element(value, index))


class Evaluator:
    """Evaluates expressions as far as the source shows them.

    :param asks_caller: raise :class:`NeedsCaller` for a parameter of the outermost function.
    """

    def __init__(self, index, asks_caller):
        self.index = index
        self.asks_caller = asks_caller

    def resolve(self, value, steps=0):
        """Return the expressions that a value may stand for; one without a node is not known."""
        node = value.node
        if steps > MAX_STEPS:
            return [value.with_node(None)]
        if isinstance(node, ast.IfExp):
            sources = [value.with_node(node.body), value.with_node(node.orelse)]
        elif isinstance(node, ast.BoolOp) and isinstance(node.op, ast.Or):
            sources = [value.with_node(part) for part in node.values]
        elif isinstance(node, ast.NamedExpr):
            sources = [value.with_node(node.value)]
        elif isinstance(node, (ast.Name, ast.Attribute)):
            sources = self._look_up(value)
        elif isinstance(node, Element):
            sources = self._list_items(value.with_node(node.value), node.index, steps)
        elif isinstance(node, ast.Subscript):
            index = node.slice.value if isinstance(node.slice, ast.Constant) else None
            sources = self._list_items(value.with_node(node.value), index, steps, of_dict=True)
        elif isinstance(node, ast.Call):
            sources = self._list_results(value, steps)
        else:
            return [value]
        rows = [row for source in sources for row in self.resolve(source, steps + 1)] or [
            value.with_node(None)
        ]
        if not isinstance(node, ast.Name):
            return rows
        return [
            row
            for row in rows
            if not isinstance(row.node, ast.Constant) or self.index.is_possible(node, row.node.value)
        ]

    def _look_up(self, value):
        sources = []
        for scope, name in self.index.find_owners(value.node, value.scope):
            own = Value(None, scope, value.callers if scope is value.scope else ())
            assignments, is_replaced = scope.assigned.get(name, ()), False
            if scope is value.scope and scope.parent:
                assignments, is_replaced = self.index.select_assignments(assignments, value.node)
            sources += [own.with_node(row.value) for row in assignments]
            if name in scope.list_parameters(with_keywords=True) and not is_replaced:
                if (
                    not own.callers
                    and self.asks_caller
                    and self.index.callers[scope]
                    and scope is value.scope
                ):
                    raise NeedsCaller
                sources.append(_get_argument(own, name) if own.callers else own)
        return sources

    def _list_items(self, container, index, steps, of_dict=False):
        items = []
        for row in self.resolve(container, steps + 1):
            parts = [None]
            if isinstance(row.node, (ast.Tuple, ast.List)):
                parts = row.node.elts[index : index + 1 or None] if isinstance(index, int) else row.node.elts
            elif isinstance(row.node, ast.Dict):
                parts = row.node.values if of_dict else row.node.keys
                if index is not None:
                    parts = [
                        one for key, one in zip(row.node.keys, parts) if getattr(key, "value", index) == index
                    ]
            items += map(row.with_node, parts)
        return items

    def _list_results(self, value, steps):
        node = value.node
        if getattr(node.func, "attr", "") == "get" and node.args:
            items = self._list_items(value.with_node(node.func.value), None, steps, of_dict=True)
            return items + [value.with_node(default) for default in node.args[1:]]
        if getattr(node.func, "attr", "") == "items":
            return [_pair_items(row) for row in self.resolve(value.with_node(node.func.value), steps + 1)]
        functions = self.index.find_functions(node.func, value.scope)
        callers = (Call(node, value.scope), *value.callers)
        return [Value(result, function, callers) for function in functions for result in function.returns]

    def list_texts(self, value, depth=0):
        """Return the texts that a value may be."""
        texts, suffixes = set(), {""}
        for row in self.resolve(value):
            if isinstance(row.node, ast.AugAssign):
                suffixes |= self.list_texts(row.with_node(row.node.value), depth + 1)
            else:
                texts |= self._list_own_texts(row, depth)
        return {text + suffix for text in texts for suffix in suffixes}

    def _list_own_texts(self, value, depth):
        node = value.node
        if isinstance(node, ast.Constant):
            return {node.value} if isinstance(node.value, str) else set()
        if depth > MAX_CALLERS:
            return {UNKNOWN}
        if isinstance(node, ast.JoinedStr):
            parts = [part.value if isinstance(part, ast.FormattedValue) else part for part in node.values]
        elif isinstance(node, ast.BinOp) and isinstance(node.op, ast.Add):
            parts = [node.left, node.right]
        elif isinstance(node, ast.BinOp) and isinstance(node.op, ast.Mult):  # by a condition
            return {"", *self.list_texts(value.with_node(node.left), depth + 1)}
        else:
            return {UNKNOWN}
        choices = [self.list_texts(value.with_node(part), depth + 1) for part in parts]
        return set(map("".join, itertools.product(*choices)))

    def list_names(self, value, depth=0):
        """Return the keys that a mapping may have."""
        names = set()
        for row in self.resolve(value):
            node, parts = row.node, []
            if depth > MAX_CALLERS * 2:
                names.add(UNKNOWN)
            elif isinstance(node, ast.Dict):
                parts = [part for key, part in zip(node.keys, node.values) if not key or _is_words(key)]
                names = names.union(*(self.list_texts(row.with_node(key)) for key in node.keys if key))
            elif isinstance(node, ast.BinOp):
                parts = [node.left, node.right]
            elif isinstance(node, ast.AugAssign):
                parts = [node.value]
            elif not isinstance(node, ast.Constant):
                names.add(UNKNOWN)
            names = names.union(*(self.list_names(row.with_node(part), depth + 1) for part in parts))
        return names


def _is_words(key):
    """Return whether a key is the argument of ``found`` that has more values."""
    return isinstance(key, ast.Constant) and key.value == "words"


def _pair_items(mapping):
    """Return the items of a dict as a list of pairs."""
    if not isinstance(mapping.node, ast.Dict):
        return mapping.with_node(None)
    return mapping.with_node(
        ast.List([ast.Tuple([*pair]) for pair in zip(mapping.node.keys, mapping.node.values)])
    )


def _build_keywords(call, skipped):
    """Return the keyword arguments of a call as a dict."""
    rows = [row for row in call.keywords if row.arg not in skipped]
    return ast.Dict([row.arg and ast.Constant(row.arg) for row in rows], [row.value for row in rows])


def _get_argument(function, name):
    """Return what the innermost caller passes for a parameter, or else its default."""
    call, *outer = function.callers
    passed = Value(None, call.scope, tuple(outer))
    arguments, parameters = function.scope.node.args, function.scope.list_parameters()
    if name not in parameters:
        by_position = {row.arg for row in arguments.posonlyargs}
        return passed.with_node(_build_keywords(call.node, set(parameters) - by_position))
    positional = [*arguments.posonlyargs, *arguments.args]
    given = dict(zip([row.arg for row in positional][function.scope.is_method :], call.node.args))
    given = {row.arg: row.value for row in call.node.keywords} | given
    if name in given or None in given or any(isinstance(row, ast.Starred) for row in call.node.args):
        return passed.with_node(given.get(name))
    defaults = [
        *zip(positional[::-1], arguments.defaults[::-1]),
        *zip(arguments.kwonlyargs, arguments.kw_defaults),
    ]
    return function.with_node(next((default for row, default in defaults if row.arg == name), None))


def _list_uses_of(index, formatter, call, callers=()):
    value = Value(call.node, call.scope, callers)
    arguments = [value.with_node(node) for node in call.node.args]
    evaluator = Evaluator(index, asks_caller=len(callers) < MAX_CALLERS)
    try:
        keys = evaluator.list_texts(arguments[0])
        if formatter != "format_message" and arguments[1:]:
            variants = evaluator.list_texts(arguments[1])
            keys = {f"{code}/{variant}" if variant else code for code in keys for variant in variants}
        mappings = [_build_keywords(call.node, FORMATTERS[formatter]), *call.node.args[2:]]
        values = set().union(*(evaluator.list_names(value.with_node(node)) for node in mappings))
    except NeedsCaller:
        outer = index.callers[(callers[-1] if callers else call).scope]
        return [use for row in outer for use in _list_uses_of(index, formatter, call, (*callers, row))]
    outermost = callers[-1] if callers else call
    return [Use(f"{outermost.scope.path}:{outermost.node.lineno}", key, frozenset(values)) for key in keys]


def list_uses(trees):
    """Return the uses of messages in modules, given as ``{path: tree}``."""
    index = SourceIndex(trees)
    uses = []
    for call in index.calls:
        names = {name for _scope, name in index.find_owners(call.node.func, call.scope)}
        is_formatter = getattr(call.scope.node, "name", "") in FORMATTERS and not call.scope.is_method
        for name in () if is_formatter else names & FORMATTERS.keys():
            uses += _list_uses_of(index, name, call)
    return uses
