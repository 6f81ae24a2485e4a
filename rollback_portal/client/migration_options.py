"""Parses the `--migration` options of `register`."""

from __future__ import annotations

from collections.abc import Sequence

from rollback_portal.client.api_client import UsageError
from rollback_portal.client.resources import Migration
from rollback_portal.client.terminal import print_message

NO_MIGRATIONS = "none"
SYNTAX = "ID:KIND[:reversible]"
ADDITIVE, DESTRUCTIVE = "additive", "destructive"
REVERSIBLE, IRREVERSIBLE = "reversible", "irreversible"


def parse_migrations(options: Sequence[str]) -> list[Migration] | None:
    """Parse the --migration options. Return None if there are none, and [] for `--migration none`.

    Raises UsageError.
    """
    if not options:
        return None
    if any(option.lower() == NO_MIGRATIONS for option in options):
        if len(options) > 1:
            raise UsageError(f"--migration {NO_MIGRATIONS} cannot be combined with other migrations.")
        return []
    return [_parse_migration(option) for option in options]


def _parse_migration(option: str) -> Migration:
    """Parse ID:KIND[:reversible] from the right, because an ID may contain colons. Raises UsageError."""
    if option and ":" not in option:
        print_message(
            f"Migration {option} has no kind, so it counts as destructive and irreversible. "
            f"Use --migration {SYNTAX} to specify one."
        )
        return Migration(id=option, kind=DESTRUCTIVE, reversible=False)
    parts = option.split(":")
    reversibility = IRREVERSIBLE
    if parts[-1] in (REVERSIBLE, IRREVERSIBLE):
        reversibility = parts.pop()
    kind = parts.pop()
    migration_id = ":".join(parts)
    if not migration_id or kind not in (ADDITIVE, DESTRUCTIVE):
        raise UsageError(
            f"Invalid --migration {option!r}: expected {SYNTAX}, where KIND is {ADDITIVE} or {DESTRUCTIVE}, "
            f"or {NO_MIGRATIONS}."
        )
    return Migration(id=migration_id, kind=kind, reversible=reversibility == REVERSIBLE)
