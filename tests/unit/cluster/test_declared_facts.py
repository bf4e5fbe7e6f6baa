"""``response_schemas`` declares a node's facts; what reads, reports or describes one must agree with it."""

import ast
import re

import pytest

from tests.support.builders.node_answers import list_declared_facts
from tests.support.package_layout import CORE, REPO
from tests.support.source_trees import nodes

MODULE = REPO / "_modules/corosync.py"


def find_function(path, name):
    return next(node for node in nodes(path) if isinstance(node, ast.FunctionDef) and node.name == name)


def list_texts(expressions):
    return {node.value for node in expressions if isinstance(node, ast.Constant)}


def list_keys(tree_nodes, *variables):
    """Return the keys with which some variables are indexed, asked or updated."""
    keys = []
    for node in tree_nodes:
        if isinstance(node, ast.Subscript) and ast.unparse(node.value) in variables:
            keys.append(node.slice)
        elif isinstance(node, ast.Call) and ast.unparse(node.func).removesuffix(".get") in variables:
            keys.append(node.args[0])
        elif isinstance(node, ast.AugAssign) and ast.unparse(node.target) in variables:
            keys += getattr(node.value, "keys", [])
    return list_texts(keys)


def list_read_facts():
    return list_keys(nodes(CORE / "cluster/node.py"), "facts", "self.facts", "part", "timed")


def list_reported_facts():
    common = find_function(CORE / "cluster/facts.py", "facts").body[-1].value
    of_module = list_keys(ast.walk(find_function(MODULE, "facts")), "own")
    return list_texts(common.keys) | list_keys(nodes(CORE / "node/facts.py"), "report") | of_module


def list_documented_facts():
    listing = re.search(
        r"Returns ``\{(.*?)\}``\.", ast.get_docstring(find_function(MODULE, "facts")), re.DOTALL
    )
    return set(re.findall(r'"(\w+)"', re.sub(r"\{.*?\}", "", listing[1])))


@pytest.mark.parametrize("list_facts", [list_read_facts, list_reported_facts, list_documented_facts])
def test_each_fact_has_a_declared_form(list_facts):
    keys = list_facts()
    assert len(keys) > 30, "the scan finds them"
    assert keys - list_declared_facts().keys() == set()
