"""The tables of event kinds, one for each default visibility."""

from collections import defaultdict
from importlib import import_module

from apps.timeline.event_kinds import EVENT_KINDS
from tests.conventions.sources import ROOT
from tests.conventions.tables.markdown import GeneratedTable, format_table


def import_event_kinds() -> None:
    for path in sorted((ROOT / "apps").glob("*/events.py")):
        import_module(f"apps.{path.parent.name}.events")


def build_events_tables() -> str:
    import_event_kinds()
    rows_by_visibility: dict[str, list[tuple[str, str]]] = defaultdict(list)
    for name, kind in sorted(EVENT_KINDS.items()):
        if not name.startswith("test."):
            rows_by_visibility[kind.visibility].append((f"`{name}`", kind.template))
    return "\n\n".join(
        f"## {visibility.capitalize()} events\n\n{format_table(('Kind', 'Message'), rows)}"
        for visibility, rows in sorted(rows_by_visibility.items(), reverse=True)  # the long internal table comes last
    )


TABLES = (GeneratedTable("docs/reference/events.md", "events", build_events_tables),)
