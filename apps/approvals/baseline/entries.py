"""Compares an organisation's live configuration with its baseline, entry by entry. Read-only."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from typing import Any
from uuid import UUID

from django.db import connection

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.approvals.models import Rule
from rollback_portal.stored_json import parse_stored

ALL_ENTRIES = tuple(Selector(kind) for kind in EntryKind)
COMPARISON_SQL = "SELECT kind, subject_id, part, approved, live FROM compare_with_baseline(%s, %s)"
RULE_FIELDS_BY_COLUMN = {str(field.column): field.attname for field in Rule._meta.concrete_fields}


@dataclass(frozen=True)
class Entry:
    """One setting, with its content in the baseline and in the live configuration. None means that it is absent."""

    kind: EntryKind
    subject_id: UUID
    part: str
    approved: Any
    live: Any

    @property
    def selector(self) -> Selector:
        return Selector(self.kind, self.subject_id, self.part)

    @property
    def is_changed(self) -> bool:
        return bool(self.approved != self.live)

    def as_json(self) -> dict[str, object]:
        return {**asdict(self), "subject_id": str(self.subject_id)}

    @classmethod
    def from_json(cls, payload: Mapping[str, Any]) -> Entry:
        return parse_stored(cls, payload, kind=EntryKind(payload["kind"]), subject_id=UUID(payload["subject_id"]))


def load_entries(organisation_id: UUID, selectors: Iterable[Selector] = ALL_ENTRIES) -> list[Entry]:
    """Return the selected entries in a stable order. One query."""
    return _fetch(COMPARISON_SQL, organisation_id, selectors)


def load_changes(organisation_id: UUID, selectors: Iterable[Selector] = ALL_ENTRIES) -> list[Entry]:
    """Return the selected entries that differ from the baseline, in a stable order. One query."""
    return _fetch(f"{COMPARISON_SQL} WHERE approved IS DISTINCT FROM live", organisation_id, selectors)


def _fetch(sql: str, organisation_id: UUID, selectors: Iterable[Selector]) -> list[Entry]:
    selectors_json = json.dumps([selector._asdict() for selector in dict.fromkeys(selectors)], default=str)
    with connection.cursor() as cursor:
        cursor.execute(sql, [organisation_id, selectors_json])
        rows = cursor.fetchall()
    entries = {}  # selectors may overlap
    for kind, subject_id, part, approved, live in rows:
        entry = Entry(EntryKind(kind), subject_id, part, json.loads(approved or "null"), json.loads(live or "null"))
        entries[entry.selector] = entry
    return [entries[selector] for selector in sorted(entries)]


def build_rule(rule_id: UUID, content: Mapping[str, Any]) -> Rule:
    """Return an unsaved rule with an entry's content. Columns that a newer version added are ignored."""
    values = {name: content[column] for column, name in RULE_FIELDS_BY_COLUMN.items() if column in content}
    return Rule(pk=rule_id, **values)
