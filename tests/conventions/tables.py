"""Generates tables in docs/ from the code. Run `python -m tests.conventions.tables` to update them."""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Callable, Iterable
from importlib import import_module
from typing import Any

from tests.conventions.sources import DOCS, ROOT

DEPRECATED_COMMAND_RE = re.compile(r'help = "Deprecated\. Use `(\w+)`')
DEPRECATED_ARGUMENT_RE = re.compile(r'\("([\w-]+)",.*"deprecated; use ([\w-]+)"')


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
    return "\n".join(["| Kind | Message | Visibility |", "|---|---|---|", *rows])


def build_operations_table() -> str:
    """Return the table of every operation of the API."""
    from apps.portal.api.root import api
    from tests.openapi import omit_deprecated

    document: dict[str, Any] = omit_deprecated(api.get_openapi_schema())
    rows = [
        f"| `{method.upper()} {path.removeprefix('/api/v1')}` | {operation['summary']} |"
        for path, methods in document["paths"].items()
        for method, operation in methods.items()
    ]
    return "\n".join(["| Operation | Summary |", "|---|---|", *rows])


def build_deprecated_api_paths_table() -> str:
    """Return the table of deprecated API paths and their operation IDs."""
    from apps.portal.http.deprecated_urls import API_PATHS

    rows = [
        (f"`{path.old}`", f"`{path.new}`", ", ".join(f"`{old}` → `{new}`" for new, old in path.operation_ids.items()))
        for path in API_PATHS
    ]
    return _format_table(("Deprecated", "Replacement", "Operation IDs"), rows)


def build_deprecated_api_fields_table() -> str:
    """Return the table of deprecated API fields, with the schemas that have them."""
    from apps.portal.api.root import api
    from apps.status_pages.status_page.banner import Banner
    from tests.openapi import list_renamed_fields

    schemas = api.get_openapi_schema()["components"]["schemas"] | Banner.model_json_schema()["$defs"]
    schemas_by_names = defaultdict(list)
    for field in sorted(list_renamed_fields(schemas)):
        schemas_by_names[field.deprecated_name, field.name].append(field.schema)
    rows = [(f"`{old}`", f"`{new}`", ", ".join(names)) for (old, new), names in schemas_by_names.items()]
    return _format_table(("Deprecated", "Replacement", "Schemas"), rows)


def build_deprecated_page_urls_table() -> str:
    """Return the table of deprecated page URLs."""
    from apps.portal.http.deprecated_urls import PAGE_PATHS

    return _format_table(("Deprecated", "Replacement"), [(f"`{path.old}`", f"`{path.new}`") for path in PAGE_PATHS])


def build_deprecated_commands_table() -> str:
    """Return the table of the commands, subcommands and options whose help text marks them as deprecated."""
    paths = [*ROOT.glob("apps/*/management/commands/*.py"), *ROOT.glob("apps/portal/management/commands/*.py")]
    sources = {path.stem: path.read_text() for path in paths}
    sources["faults"] = (ROOT / "tests/faults/command.py").read_text()
    rows = []
    for command, source in sorted(sources.items()):
        rows += [(f"`{command}`", f"`{new}`") for new in DEPRECATED_COMMAND_RE.findall(source)]
        rows += [(f"`{command} {old}`", f"`{command} {new}`") for old, new in DEPRECATED_ARGUMENT_RE.findall(source)]
    return _format_table(("Deprecated", "Replacement"), rows)


def build_deprecated_settings_table() -> str:
    """Return the table of deprecated environment variables and retention rule names."""
    from apps.portal.database.retention import DEPRECATED_RULE_NAMES
    from rollback_portal.environment import DEPRECATED_NAMES

    rows = [(f"`{old}`", f"`{new}`", "Environment variable") for new, old in DEPRECATED_NAMES.items()]
    rows += [(f"`{old}`", f"`{new}`", "Name in `RETENTION_DAYS`") for old, new in DEPRECATED_RULE_NAMES.items()]
    return _format_table(("Deprecated", "Replacement", "Type"), rows)


def build_deprecated_playbook_fields_table() -> str:
    """Return the table of deprecated playbook fields."""
    from apps.playbooks.file_format.field_names import STANDARD_NAMES

    rows = [(f"`{old}`", f"`{new}`", scope) for scope, names in STANDARD_NAMES.items() for old, new in names.items()]
    return _format_table(("Deprecated", "Replacement", "Field of"), rows)


def build_deprecated_provider_names_table() -> str:
    """Return the table of deprecated actions, checks, parameters and connection settings."""
    from apps.providers.registry import list_providers
    from rollback_portal.sdk import aliases

    names_by_kind = {
        "Action": aliases.RENAMED_ACTIONS,
        "Check": aliases.RENAMED_CHECKS,
        "Parameter": aliases.RENAMED_PARAMETERS,
    }
    for provider in list_providers():
        renamed_settings = {field.name: field.alias for field in provider.settings if field.alias}
        names_by_kind[f"Setting of `{provider.slug}`"] = renamed_settings
    rows = [(f"`{old}`", f"`{new}`", kind) for kind, names in names_by_kind.items() for old, new in names.items()]
    return _format_table(("Deprecated", "Replacement", "Type"), rows)


def _format_table(headers: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    header, *body = (f"| {' | '.join(cells)} |" for cells in (headers, *rows))
    return "\n".join([header, "|---" * len(headers) + "|", *body])


# Each table's document, marker and builder.
GENERATED_TABLES: tuple[tuple[str, str, Callable[[], str]], ...] = (
    ("reference/events.md", "events", build_events_table),
    ("reference/api-operations.md", "operations", build_operations_table),
    ("reference/deprecated-api.md", "deprecated-api-paths", build_deprecated_api_paths_table),
    ("reference/deprecated-api.md", "deprecated-api-fields", build_deprecated_api_fields_table),
    ("reference/deprecated-urls.md", "deprecated-page-urls", build_deprecated_page_urls_table),
    ("reference/deprecations.md", "deprecated-commands", build_deprecated_commands_table),
    ("reference/deprecations.md", "deprecated-settings", build_deprecated_settings_table),
    ("reference/deprecations.md", "deprecated-playbook-fields", build_deprecated_playbook_fields_table),
    ("reference/deprecations.md", "deprecated-provider-names", build_deprecated_provider_names_table),
)


def extract_table(text: str, mark: str) -> str:
    """Return the text between a table's markers."""
    match = re.search(rf"<!-- {mark} -->\n(.*?)<!-- end -->", text, re.DOTALL)
    assert match, f"There is no mark <!-- {mark} -->."
    return match[1].strip()


def write_tables() -> None:
    """Write each table into its document. Blank lines separate it from the markers, as MkDocs requires."""
    for name, mark, build_table in GENERATED_TABLES:
        path = DOCS / name
        head, rest = path.read_text().split(f"<!-- {mark} -->\n", 1)
        foot = rest[rest.index("<!-- end -->") :]
        path.write_text(f"{head}<!-- {mark} -->\n\n{build_table()}\n\n{foot}")


if __name__ == "__main__":
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
    os.environ.setdefault("SECRET_KEY", "for-the-tables-only")
    os.environ.setdefault("DATABASE_URL", "postgresql://localhost/none")
    import django

    django.setup()
    write_tables()
