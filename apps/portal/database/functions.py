"""Creates the database functions that the apps declare with `@database_function`, and drops the unused ones."""

from __future__ import annotations

from collections.abc import Sequence
from importlib import import_module

from django.db import connections, transaction

from apps.core.database_functions import NAME_PREFIX, DatabaseFunction

DECLARING_MODULES = (
    "apps.dashboard.environment_rows",
    "apps.dashboard.overview",
    "apps.dashboard.personal_work",
    "apps.dashboard.related_rows",
    "apps.releases.overview",
    "apps.releases.still_running",
    "apps.releases.verdicts",
    "apps.releases.verification.current_health",
    "apps.releases.targets.eligibility",
    "apps.releases.targets.staleness",
    "apps.getting_started.stages",
    "apps.portal.navigation.usage",
)
EXISTING_NAMES_SQL = "SELECT proname FROM pg_proc WHERE proname = ANY(%s) AND pg_function_is_visible(oid)"
UNUSED_SIGNATURES_SQL = """
SELECT oid::regprocedure::text FROM pg_proc
WHERE pronamespace = to_regnamespace(current_schema()) AND proname ~ %s AND proname <> ALL(%s)
"""
GENERATED_NAME_PATTERN = f"^{NAME_PREFIX}.+_[0-9a-f]{{16}}$"


def list_declared_functions() -> list[DatabaseFunction]:
    """Import the declaring modules and return their functions."""
    members = [member for name in DECLARING_MODULES for member in vars(import_module(name)).values()]
    return list(dict.fromkeys(member for member in members if isinstance(member, DatabaseFunction)))


def list_missing_functions(alias: str) -> list[DatabaseFunction]:
    """Return the declared functions that the database lacks."""
    functions = list_declared_functions()
    names = [function.name for function in functions]
    with connections[alias].cursor() as cursor:
        cursor.execute(EXISTING_NAMES_SQL, [names])
        existing_names = {name for (name,) in cursor.fetchall()}
    return [function for function in functions if function.name not in existing_names]


def create_functions(alias: str, functions: Sequence[DatabaseFunction]) -> None:
    """Create the functions in one transaction. `alias` must connect as the owner of the schema."""
    with transaction.atomic(using=alias), connections[alias].cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtext('database_functions'))")  # concurrent callers take turns
        for function in functions:
            cursor.execute(f"CREATE OR REPLACE FUNCTION {function.name}{function.definition}")


def list_unused_functions(alias: str) -> list[str]:
    """Return the signatures of the generated functions that this version does not declare."""
    names = [function.name for function in list_declared_functions()]
    with connections[alias].cursor() as cursor:
        cursor.execute(UNUSED_SIGNATURES_SQL, [GENERATED_NAME_PATTERN, names])
        return [signature for (signature,) in cursor.fetchall()]


def drop_functions(alias: str, signatures: Sequence[str]) -> None:
    """Drop the functions. `alias` must connect as the owner of the schema."""
    with connections[alias].cursor() as cursor:
        cursor.execute(f"DROP FUNCTION IF EXISTS {', '.join(signatures)}")
