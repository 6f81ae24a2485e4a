"""Exports and imports what a deployment changed: its migrations, declared data loss and variables."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from apps.core.parsing import ParseError
from apps.core.parsing.name_lists import parse_identifiers, split_lines
from apps.core.parsing.text import clean_text
from apps.deployments import validation
from apps.deployments.models import Deployment
from apps.web.bulk_import import Cell, Column, Row, is_null, parse_boolean

CHANGE_COLUMNS = (Column("migrations"), Column("losses"), Column("env_changes"))


@dataclass(frozen=True)
class ImportedChanges:
    """The change columns of a row. `migrations` is None if they are unknown, and empty if there are none."""

    migrations: list[validation.StoredMigration] | None
    losses: list[str]
    env_changes: list[str | dict[str, str]]
    warnings: Sequence[str]

    @property
    def details(self) -> dict[str, str]:
        """The values to show in the preview."""
        migrations = "unknown"
        if self.migrations is not None:
            migrations = ", ".join(f"{row['id']} ({row['kind']})" for row in self.migrations) or "none"
        return {"migrations": migrations, "losses": "; ".join(self.losses)}


def format_changes(deployment: Deployment) -> dict[str, str]:
    """Return the change cells as JSON lists, because their entries can contain any separator."""
    return {
        "migrations": json.dumps(deployment.migrations, ensure_ascii=False) if deployment.has_migration_report else "",
        "losses": json.dumps(deployment.losses, ensure_ascii=False),
        "env_changes": json.dumps(deployment.env_changes, ensure_ascii=False),
    }


def read_changes(row: Row) -> ImportedChanges:
    """Read JSON lists, or the plain text of a spreadsheet. Raises ParseError or InvalidInputError."""
    migrations_cell = row.get_cell("migrations")
    migrations = _parse_json_list(migrations_cell, dict)
    warnings = []
    if migrations is None and migrations_cell.text:
        warnings.append(f"{migrations_cell.description}, which is not a JSON list. The migrations stay unknown.")

    losses_cell = row.get_cell("losses")
    losses = _parse_json_list(losses_cell, str)
    if losses is None:
        has_no_losses = is_null(losses_cell) or parse_boolean(losses_cell.text) is False
        losses = [] if has_no_losses else split_lines(losses_cell.text)
    if len(losses) > validation.MAX_LOSSES:
        raise ParseError(f"A deployment can have at most {validation.MAX_LOSSES} data loss items. Combine some.")

    variables_cell = row.get_cell("env_changes")
    env_changes = _parse_json_list(variables_cell, object)
    if env_changes is None:
        env_changes = [] if is_null(variables_cell) else parse_identifiers(variables_cell.text)
    return ImportedChanges(
        migrations=None if migrations is None else validation.clean_migrations(migrations),
        losses=[clean_text(loss, "losses", limit=300) for loss in losses],
        env_changes=validation.clean_env_changes(env_changes),
        warnings=warnings,
    )


def _parse_json_list(cell: Cell, item_type: type) -> list[Any] | None:
    """Return None for a cell that does not start like JSON. Raises ParseError for a damaged list."""
    if not cell.text.startswith(("[", "{")):
        return None
    try:
        items = json.loads(cell.text)
    except ValueError, RecursionError:
        items = None
    if not isinstance(items, list) or not all(isinstance(item, item_type) for item in items):
        raise ParseError(f"“{cell.heading}” is not a valid JSON list. Use the format of an exported file.")
    return items
