"""The runner needs nothing but Python."""

import ast
import sys

from rollback_portal.distribution import PACKAGE


def test_runner_imports_only_the_standard_library_and_itself():
    modules = set()
    for path in (PACKAGE / "runner").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Import):
                modules.update(alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                modules.add(node.module)
    third_party = {name for name in modules if name.partition(".")[0] not in sys.stdlib_module_names}
    assert {name for name in third_party if not name.startswith("rollback_portal.runner")} == {
        "rollback_portal.console",
        "rollback_portal.distribution",
        "rollback_portal.stored_json",
        "rollback_portal.text",
    }
