"""Builds records in the format of the Postgres catalogue query."""

from __future__ import annotations

import hashlib
import json
import re

from rollback_portal.runner.protocol import DatabaseEngine

SCHEMA = "public"  # these engines have one schema per database, and the portal omits this name from messages
ENGINE_KIND = "engine"
REFERENTIAL_ACTIONS = {"NO ACTION": "a", "RESTRICT": "r", "CASCADE": "c", "SET NULL": "n", "SET DEFAULT": "d"}
_PLAIN_DEFAULT_RE = re.compile(r"[0-9]{1,9}|[a-z0-9_]+\(\)")


def build_engine_record(engine: DatabaseEngine) -> str:
    return json.dumps([ENGINE_KIND, [engine], "", {}])


def build_record(kind: str, /, *names: str, **attributes: object) -> str:
    """Return the record of an object in the schema, without its empty attributes."""
    return json.dumps([kind, [SCHEMA, *names], "", {name: value for name, value in attributes.items() if value}])


def digest(text: str) -> str:
    """Return a short digest of text that may contain a secret."""
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def format_default(sql: str | None) -> str | None:
    """Return a column's default as a digest, unless it is an integer or a call without arguments."""
    if not sql or sql.upper() == "NULL":
        return None
    return sql if _PLAIN_DEFAULT_RE.fullmatch(sql) else f"digest:{digest(sql)}"
