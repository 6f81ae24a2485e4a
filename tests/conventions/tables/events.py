"""The table of event kinds."""

from importlib import import_module

from apps.timeline.event_kinds import EVENT_KINDS
from tests.conventions.sources import ROOT
from tests.conventions.tables.markdown import GeneratedTable, format_table


def build_events_table() -> str:
    for path in sorted((ROOT / "apps").glob("*/events.py")):
        import_module(f"apps.{path.parent.name}.events")
    rows = [
        (f"`{kind.name}`", kind.template, kind.visibility)
        for name, kind in sorted(EVENT_KINDS.items())
        if not name.startswith("test.")
    ]
    return format_table(("Kind", "Message", "Visibility"), rows)


TABLES = (GeneratedTable("docs/reference/events.md", "events", build_events_table),)
