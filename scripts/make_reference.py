"""
Write the reference of modules, states, runners and beacons from the docstrings, as HTML and as man pages:

    python3 scripts/make_reference.py build/reference

Needs Sphinx, and no Salt: the sources are read and not imported. A page is what Salt makes of several files,
one virtual name; a function is there under the name that one types. Warnings are errors.

Without a folder it writes the table of docs/programs.md: all functions that are not marked as internal.
"""

import ast
import pathlib
import re
import subprocess
import sys
import tempfile
import textwrap

ROOT = pathlib.Path(__file__).resolve().parent.parent
PAGE = ROOT / "docs/programs.md"
KINDS = {
    "modules": ("Execution modules", "asked of a node: salt pve1 MODULE.FUNCTION"),
    "runners": ("Runners", "asked of the master: salt-run RUNNER.FUNCTION"),
    "states": ("States", "for SLS files"),
    "beacons": ("Beacons", "the watch on a node"),
    "wrapper": ("Wrappers of salt-ssh", "asked of a node over ssh: salt-ssh pve1 MODULE.FUNCTION"),
}
#: what Salt calls by itself in a state.
HOOKS = {"mod_watch", "mod_init", "mod_aggregate"}
CONF = """\
project = "pve-corosync"
version = release = {version!r}
html_theme = "alabaster"
html_theme_options = {{"page_width": "1100px"}}
html_copy_source = False
add_module_names = False
man_pages = [
    (f"{{kind}}/index", f"pve-corosync-{{kind}}", text, "", 7)
    for kind, text in {titles!r}.items()
]
"""


def constant(tree, name, default):
    """Return the value of a constant of a parsed file, the default if the file does not set it."""
    for node in tree.body:
        if isinstance(node, ast.Assign) and getattr(node.targets[0], "id", None) == name:
            return ast.literal_eval(node.value)
    return default


def heading(text, line):
    """Return a heading of reStructuredText."""
    return f"{text}\n{line * len(text)}\n"


def pages(kind):
    """Return ``{virtual name: [(file, its syntax tree)]}`` of a kind."""
    found = {}
    for path in sorted([*ROOT.glob(f"_{kind}/*.py"), *ROOT.glob(f"saltext/*/{kind}/*.py")]):
        if path.name != "__init__.py":
            tree = ast.parse(path.read_text(encoding="utf-8"))
            found.setdefault(constant(tree, "__virtualname__", path.stem), []).append((path, tree))
    return found


def functions(tree):
    """Yield ``(name as it is typed, definition)`` of the functions that Salt offers from a file."""
    aliases = constant(tree, "__func_alias__", {})
    for node in tree.body:
        if isinstance(node, ast.FunctionDef) and not node.name.startswith("_") and node.name not in HOOKS:
            yield aliases.get(node.name, node.name), node


def warning(node):
    """Return the first line of the help of a function that is internal, "" for any other."""
    if any(getattr(mark, "id", None) == "internal" for mark in node.decorator_list):
        core = ast.parse((ROOT / "_utils/pve_corosync/api/public_function.py").read_text(encoding="utf-8"))
        return constant(core, "INTERNAL", "")
    first = (ast.get_docstring(node) or "").split("\n")[0]
    return first if first.startswith("Internal:") else ""


def function(name, node):
    """Return the entry of one function."""
    arguments, told = ast.unparse(node.args), ast.get_docstring(node) or ""
    if warning(node) not in told:
        told = f"{warning(node)}\n\n{told}"
    body = textwrap.indent(told, "    ")
    return f".. py:function:: {name}({arguments})\n\n{body}\n"


def page(kind, name, files):
    """Return the page of one virtual name: what each of its files says of itself, and its functions."""
    parts = [heading(name, "="), f".. index:: single: {name}; of {kind}\n"]
    parts.append(f".. py:currentmodule:: {kind}\n")
    for path, tree in files:
        if len(files) > 1:
            parts.append(heading(path.stem, "-"))
        parts.append((ast.get_docstring(tree) or "") + "\n")
        parts += [function(f"{name}.{typed}", node) for typed, node in functions(tree)]
    return "\n".join(parts)


def sources(folder):
    """Write the sources of the reference into a folder."""
    version = constant(
        ast.parse((ROOT / "_utils/pve_corosync/__init__.py").read_text(encoding="utf-8")), "__version__", None
    )
    titles = {kind: f"pve-corosync: {title.lower()}, {text}" for kind, (title, text) in KINDS.items()}
    (folder / "conf.py").write_text(CONF.format(version=version, titles=titles), encoding="utf-8")
    tree = [heading("pve-corosync", "="), ".. toctree::\n   :maxdepth: 2\n"]
    for kind, (title, text) in KINDS.items():
        tree.append(f"   {kind}/index")
        (folder / kind).mkdir()
        index = [heading(title, "="), f"{text[0].upper()}{text[1:]}.\n", ".. toctree::\n   :maxdepth: 1\n"]
        for name, files in pages(kind).items():
            index.append(f"   {name}")
            (folder / kind / f"{name}.rst").write_text(page(kind, name, files), encoding="utf-8")
        (folder / kind / "index.rst").write_text("\n".join(index) + "\n", encoding="utf-8")
    (folder / "index.rst").write_text("\n".join(tree) + "\n", encoding="utf-8")


#: how what is promised is called, by kind of file; of SLS files by folder.
CALLS = {
    "runners": "salt-run {}.…",
    "modules": "salt NODE {}.…",
    "wrapper": "salt-ssh NODE {}.…",
    "states": "{}.… in an SLS file",
}
LOCAL_CALLS = {"corosync_master": "salt-call --local {}.…"}
SLS = {
    "orch": "salt-run state.orchestrate orch.…",
    "corosync": "salt NODE state.apply corosync[.…]",
    "reactor": "salt://reactor/….sls",
}


def promise(page):
    """Return the page of what is promised with its table as the code has it."""
    rows = ["| how it is called | what there is |", "| --- | --- |"]

    def row(call, names):
        if names:
            rows.append(f"| `{call}` | {', '.join(f'`{name}`' for name in sorted(names))} |")

    for kind, call in CALLS.items():
        for name, files in pages(kind).items():
            known = [typed for _, tree in files for typed, node in functions(tree) if not warning(node)]
            row(LOCAL_CALLS.get(name, call).format(name), known)
    for folder, call in SLS.items():
        row(call, [path.stem for path in (ROOT / "states" / folder).glob("*.sls") if path.stem != "init"])
    return re.sub(rf"(?m)^{re.escape(rows[0])}\n(\|.*\n)+", lambda _: "\n".join(rows) + "\n", page)


def build(target):
    """Build ``target/html`` and ``target/man``; raise CalledProcessError where Sphinx has a warning."""
    with tempfile.TemporaryDirectory() as made:
        source = pathlib.Path(made, "source")
        source.mkdir()
        sources(source)
        for builder in ("html", "man"):
            subprocess.run(
                [sys.executable, "-m", "sphinx", "-W", "--keep-going", "-q", "-b", builder]
                + ["-d", f"{made}/trees", str(source), str(pathlib.Path(target, builder))],
                check=True,
            )


if __name__ == "__main__":
    if len(sys.argv) > 2:
        sys.exit("python3 scripts/make_reference.py [FOLDER]")
    if len(sys.argv) == 2:
        build(sys.argv[1])
    else:
        PAGE.write_text(promise(PAGE.read_text(encoding="utf-8")), encoding="utf-8")
