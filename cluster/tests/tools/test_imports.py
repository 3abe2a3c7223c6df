"""Rules for the imports of the Python in cluster/."""

import ast
import graphlib
import re
import sys

import pytest

from holdfast_cluster.paths import REPOSITORY

ROOT = REPOSITORY / "cluster"
PACKAGE = ROOT / "holdfast_cluster"


def imports(source):
    """Yields each dotted name that `source` imports, even inside a function. `from a import b` gives a and a.b."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            module = "." * node.level + (node.module or "")
            yield module
            yield from (f"{module}.{alias.name}" for alias in node.names)


def needs(program):
    """The files of the package that `program` can load, and the other packages beyond the standard library."""
    files, packages, pending = set(), set(), {PACKAGE / program}
    while pending:
        files.add(path := pending.pop())
        names = [name.split(".") for name in imports(path.read_text())]
        packages |= {parts[0] for parts in names}
        found = {path.with_name("__init__.py"), *(ROOT.joinpath(*parts).with_suffix(".py") for parts in names)}
        pending |= {file for file in found - files if file.exists()}
    return files, packages - sys.stdlib_module_names - {PACKAGE.name}


def import_cycle(sources):
    """Modules that import each other in a circle, or None. `sources` has the text of each module by its dotted name.

    Imports in functions and under TYPE_CHECKING count, too: a reader must follow them all the same.
    """
    graph = {module: set(imports(source)) & sources.keys() for module, source in sources.items()}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return error.args[1][::-1]
    return None


def imports_a_test(source):
    return any(
        part in ("tests", "conftest") or (part.startswith("test_") and part != "test_runner")
        for name in imports(source)
        for part in name.split(".")
    )


@pytest.mark.parametrize("program", ("builds.py", "local/main.py", "local/command_line.py"))
def test_a_local_cluster_needs_only_the_standard_library(program):
    assert needs(program)[1] == set()


def test_the_check_finds_a_package_that_a_function_of_another_module_imports():
    assert "playwright" in needs("screenshots/main.py")[1]


def test_a_build_needs_only_the_files_that_the_image_gets():
    assert "!cluster/holdfast_cluster/*.py" in (REPOSITORY / ".dockerignore").read_text().split()
    assert {path.parent for path in needs("builds.py")[0]} == {PACKAGE}


def test_the_package_has_no_import_cycle():
    sources = {
        ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path.read_text()
        for path in PACKAGE.rglob("*.py")
    }
    assert "holdfast_cluster.faults.stage" in sources
    # `import_cycle` follows only absolute imports.
    assert [name for name, text in sources.items() if re.search(r"^ *from \.", text, re.MULTILINE)] == []
    assert import_cycle(sources) is None, "move what these modules share to a module that imports none of them"


@pytest.mark.parametrize(
    "last", ("import p.a", "from p import a", "def f():\n from p.a import x", "if TYPE_CHECKING:\n from p.a import X")
)
def test_the_check_finds_a_cycle(last):
    sources = {"p": "", "p.a": "from p import b, c", "p.b": "from p.c import x", "p.c": "import os"}
    assert import_cycle(sources) is None
    assert {"p.a", "p.c"} <= set(import_cycle(sources | {"p.c": last}))


def test_nothing_imports_a_test():
    found = []
    for path in ROOT.rglob("*.py"):
        source = path.read_text()
        # Parsing all files would take seconds.
        if re.search(r"^ *(from|import) .*\b(test_|tests|conftest)", source, re.MULTILINE) and imports_a_test(source):
            found.append(path)
    assert not found, "move what tests share to holdfast_cluster/testing, or a fixture to conftest.py"


@pytest.mark.parametrize("source", ("import test_a", "from conftest import a", "def a():\n from tests.b import c"))
def test_the_check_finds_an_import_of_a_test(source):
    assert imports_a_test(source)
