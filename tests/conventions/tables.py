"""Generates tables in docs/ from the code. Run `python -m tests.conventions.tables` to update them."""

from __future__ import annotations

import os
import re
from importlib import import_module
from typing import Any

from tests.conventions.sources import DOCS, ROOT

TABLE_MARKERS = {"events.md": "events", "api.md": "operations"}


def build_events_table() -> str:
    """Return the table of event kinds, sorted by name."""
    for path in sorted((ROOT / "apps").glob("*/events.py")):
        import_module(f"apps.{path.parent.name}.events")
    from apps.timeline.event_kinds import EVENT_KINDS

    rows = [
        f"| `{kind.name}` | {kind.template} | {kind.visibility} |"
        for name, kind in sorted(EVENT_KINDS.items())
        if not name.startswith("test.")
    ]
    return "\n".join(["| kind | sentence | who may read |", "|---|---|---|", *rows])


def build_operations_table() -> str:
    """Return the table of every operation of the API."""
    from rollback_portal.api import api
    from tests.openapi import omit_deprecated

    document: dict[str, Any] = omit_deprecated(api.get_openapi_schema())
    rows = [
        f"| `{method.upper()} {path.removeprefix('/api/v1')}` | {operation['summary']} |"
        for path, methods in document["paths"].items()
        for method, operation in methods.items()
    ]
    return "\n".join(["| method and path | what it does |", "|---|---|", *rows])


def extract_table(text: str, mark: str) -> str:
    """Return the text between a table's markers."""
    match = re.search(rf"<!-- {mark} -->\n(.*?)<!-- end -->", text, re.DOTALL)
    assert match, f"There is no mark <!-- {mark} -->."
    return match[1].strip()


def write_tables() -> None:
    """Write each table into its document."""
    for name, mark in TABLE_MARKERS.items():
        path = DOCS / name
        text = path.read_text()
        head, rest = text.split(f"<!-- {mark} -->\n", 1)
        foot = rest[rest.index("<!-- end -->") :]
        table = {"events": build_events_table, "operations": build_operations_table}[mark]()
        path.write_text(f"{head}<!-- {mark} -->\n{table}\n{foot}")


if __name__ == "__main__":
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
    os.environ.setdefault("SECRET_KEY", "for-the-tables-only")
    os.environ.setdefault("DATABASE_URL", "postgresql://localhost/none")
    import django

    django.setup()
    write_tables()
