"""Migrations import no application code, which would change what a released migration does."""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator

import pytest

from tests.conventions.sources import ROOT, get_relative_path

ALLOWED_PACKAGES = {"django", *sys.stdlib_module_names} - {"importlib"}
OPERATIONS_MODULE = "apps.timeline.migration_operations"
# Field classes and defaults, which `makemigrations` refers to by their import path.
FIELD_IMPORTS = {
    "apps.core.ids",
    "apps.core.ids.new_id",
    "apps.timeline.isolation.foreign_keys",
    "apps.timeline.isolation.foreign_keys.TenantForeignKey",
    "apps.timeline.isolation.foreign_keys.TenantOneToOneField",
}


def iter_imports(source: str) -> Iterator[str]:
    """Yield the dotted path of everything that the source imports. Relative paths start with a dot."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            module = "." * node.level + (node.module or "")
            yield from (f"{module}.{alias.name}" for alias in node.names)


def list_forbidden_imports(source: str) -> list[str]:
    return [name for name in iter_imports(source) if not is_allowed(name)]


def is_allowed(name: str) -> bool:
    package = name.partition(".")[0]
    return package in ALLOWED_PACKAGES or name in FIELD_IMPORTS or name.startswith(f"{OPERATIONS_MODULE}.")


def test_migrations_and_their_operations_import_no_application_code() -> None:
    migration_paths = sorted(ROOT.glob("apps/*/migrations/*.py"))
    assert migration_paths
    operations_path = ROOT / f"{OPERATIONS_MODULE.replace('.', '/')}.py"
    violations = [
        f"{get_relative_path(path)}: {name}"
        for path in [*migration_paths, operations_path]
        for name in list_forbidden_imports(path.read_text())
    ]
    assert violations == [], "Use apps.get_model(), and copy any other code into the migration."


@pytest.mark.parametrize(
    "source",
    [
        "from apps.rollbacks.models.runs import Rollback",
        "from apps.timeline.isolation.foreign_keys import OrganisationRow",
        "from .. import models",
        "def forwards():\n    import rollback_portal.sdk",
    ],
)
def test_application_import_is_detected(source: str) -> None:
    assert list_forbidden_imports(source)
