"""The public functions of the Salt files; loading them needs Salt."""

import importlib.util
import inspect
import pathlib

REPO = pathlib.Path(__file__).resolve().parents[2]
#: files that import nothing of this project, as a process of Salt's own keeps them; they check themselves.
ALONE = {"corosync_look", "corosync_heard"}


def functions():
    """Yield every public function that takes arguments, out of the files as Salt loads them."""
    for folder in ("_modules", "_runners", "_states"):
        for path in sorted((REPO / folder).glob("[!_]*.py")):
            if path.stem in ALONE:
                continue
            spec = importlib.util.spec_from_file_location(f"public{folder}.{path.stem}", path)
            module = importlib.util.module_from_spec(spec)
            spec.loader.exec_module(module)
            module.__context__, module.__opts__, module.__salt__, module.__pillar__ = (
                {},
                {"test": False},
                {},
                {},
            )
            for name, function in vars(module).items():
                if inspect.isfunction(function) and function.__module__ == spec.name and name[0] != "_":
                    yield folder, function
