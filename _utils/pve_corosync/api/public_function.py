"""A function that Salt exposes, whose arguments are validated before any work starts.

Such functions are decorated with ``public`` from ``adapters.salt_master`` (runners) or
``adapters.salt_module`` (execution modules), or with the latter's ``state``. All three use
:class:`PublicFunction`, and differ in how they report an error.
"""

from __future__ import annotations

import functools
import inspect
import types
from collections.abc import Callable, Mapping
from typing import Any

from pve_corosync.api.arguments import get_argument_type
from pve_corosync.api.errors import RunError, bad_argument

#: the help text that replaces the docstring of an ``@internal`` function.
INTERNAL = "Internal: this project's own commands call it."


class PublicFunction:
    """A public function. Each parameter is annotated with its argument type, plus ``| None`` if optional."""

    def __init__(self, function: Callable):
        self.function = function
        self.name = function.__name__.rstrip("_")
        self.signature = inspect.signature(function)
        self.argument_types = {
            name: get_argument_type(parameter.annotation)
            for name, parameter in self.signature.parameters.items()
            if parameter.kind is not parameter.VAR_KEYWORD
        }

    def parse_arguments(self, args: tuple, kwargs: Mapping) -> inspect.BoundArguments:
        """Validate and convert the arguments of a call.

        :raises RunError: with one finding for each invalid argument.
        :raises TypeError: for unknown or missing arguments, like any function.
        """
        bound = self.signature.bind(*args, **kwargs)
        problems = []
        # Validate the defaults too. A required argument can have the default None, which the loop then
        # rejects.
        bound.apply_defaults()
        for name, value in bound.arguments.items():
            # Only the parameter **kwargs has no argument type. Its values are not validated.
            argument_type, optional = self.argument_types.get(name, (None, True))
            if argument_type is None or (value is None and optional):
                continue
            is_list = self.signature.parameters[name].kind is inspect.Parameter.VAR_POSITIONAL
            try:
                bound.arguments[name] = (
                    tuple(map(argument_type.parse, value)) if is_list else argument_type.parse(value)
                )
            except (TypeError, ValueError):
                problems.append(bad_argument(name, value, f"; allowed: {argument_type.allowed}"))
        if problems:
            raise RunError(problems)
        return bound

    def wrap(self, handler: Callable, accepts_unknown: bool = False) -> Callable:
        """Return the wrapper that Salt loads in place of the function; it calls ``handler``.

        :param accepts_unknown: Whether to add ``**kwargs`` to the signature, so that Salt also passes unknown
            arguments to the handler.
        """

        def call(*args: Any, **kwargs: Any) -> Any:
            return handler(*args, **kwargs)

        # Salt writes __jid__, __user__ and __low__ into the globals of the function that it calls. The
        # wrapper must therefore share the globals of the original function.
        function = types.FunctionType(call.__code__, self.function.__globals__, closure=call.__closure__)
        functools.update_wrapper(function, self.function)
        del function.__wrapped__  # type: ignore[attr-defined]  # Salt would inspect the wrapped signature
        parameters = [
            parameter.replace(annotation=parameter.empty) for parameter in self.signature.parameters.values()
        ]
        if accepts_unknown:
            parameters.append(inspect.Parameter("kwargs", inspect.Parameter.VAR_KEYWORD))
        function.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
        return function


def internal(function: Callable) -> Callable:
    """Mark a Salt function that only this project's own commands should call.

    Its help becomes one line, so that ``sys.doc`` shows the operator's functions. The docstring remains in
    the source and in the reference (scripts/make_reference.py).

    All other functions belong to the stable interface (docs/programs.md).
    """
    function.__doc__ = INTERNAL
    return function
