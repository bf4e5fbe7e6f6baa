"""A mypy plugin that rejects ``record.get("key")`` if the TypedDict has no such key.

mypy itself checks only subscripts, so a misspelt optional key would silently read as absent.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from mypy.errorcodes import TYPEDDICT_ITEM
from mypy.nodes import CallExpr, MemberExpr, StrExpr
from mypy.plugin import MethodContext, Plugin
from mypy.plugins.default import DefaultPlugin
from mypy.types import Type, TypedDictType, flatten_nested_unions, get_proper_type, get_proper_types

Hook = Callable[[MethodContext], Type]


class TypedKeysPlugin(Plugin):
    def get_method_hook(self, fullname: str) -> Hook | None:
        if fullname != "typing.Mapping.get":
            return None
        # only the first hook of a method runs, and mypy's own is needed for the type of the value
        return partial(check_get, DefaultPlugin(self.options).get_method_hook(fullname))


def check_get(default_hook: Hook | None, context: MethodContext) -> Type:
    """Report a literal key that the TypedDict lacks, and return the type of the call."""
    record = get_proper_type(context.type)
    key = context.args[0][0] if context.args and context.args[0] else None
    if isinstance(record, TypedDictType) and isinstance(key, StrExpr):
        if key.value not in record.items and not is_key_in_union(key.value, context):
            message = f'TypedDict "{record.fallback.type.name}" has no key "{key.value}"'
            context.api.fail(message, key, code=TYPEDDICT_ITEM)
    return default_hook(context) if default_hook else context.default_return_type


def is_key_in_union(key: str, context: MethodContext) -> bool:
    """Return whether another member of the receiver's union has the key; mypy checks each on its own."""
    call = context.context
    if not isinstance(call, CallExpr) or not isinstance(call.callee, MemberExpr):
        return False
    members = get_proper_types(flatten_nested_unions([context.api.get_expression_type(call.callee.expr)]))
    return any(isinstance(member, TypedDictType) and key in member.items for member in members)


def plugin(version: str) -> type[Plugin]:
    return TypedKeysPlugin
