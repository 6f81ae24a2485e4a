"""Creates the database functions that the apps declare with `@database_function`.

Functions of other versions are never dropped, so those versions keep working during an upgrade and after a revert.
"""

from __future__ import annotations

from collections.abc import Sequence
from importlib import import_module

from django.db import connections, transaction

from apps.core.database_functions import DatabaseFunction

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
