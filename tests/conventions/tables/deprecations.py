"""The tables of deprecated names."""

import re
from collections import defaultdict

from apps.playbooks.definition.field_names import STANDARD_NAMES
from apps.portal.api.root import api
from apps.portal.database.retention import DEPRECATED_RULE_NAMES
from apps.portal.http.deprecated_urls import API_PATHS, PAGE_PATHS
from apps.providers.registry import list_providers
from apps.status_pages.status_page.banner import Banner
from rollback_portal.environment import DEPRECATED_NAMES
from rollback_portal.sdk import aliases
from tests.conventions.sources import ROOT
from tests.conventions.tables.markdown import GeneratedTable, format_table
from tests.openapi import list_renamed_fields

DEPRECATED_COMMAND_RE = re.compile(r'help = "Deprecated\. Use `(\w+)`')
DEPRECATED_ARGUMENT_RE = re.compile(r'\("([\w-]+)",.*"deprecated; use ([\w-]+)"')


def build_deprecated_api_paths_table() -> str:
    """Return the table of deprecated API paths and their operation IDs."""
    rows = [
        (f"`{path.old}`", f"`{path.new}`", ", ".join(f"`{old}` → `{new}`" for new, old in path.operation_ids.items()))
        for path in API_PATHS
    ]
    return format_table(("Deprecated", "Replacement", "Operation IDs"), rows)


def build_deprecated_api_fields_table() -> str:
    """Return the table of deprecated API fields, with the schemas that have them."""
    schemas = api.get_openapi_schema()["components"]["schemas"] | Banner.model_json_schema()["$defs"]
    schemas_by_names = defaultdict(list)
    for field in sorted(list_renamed_fields(schemas)):
        schemas_by_names[field.deprecated_name, field.name].append(field.schema)
    rows = [(f"`{old}`", f"`{new}`", ", ".join(names)) for (old, new), names in schemas_by_names.items()]
    return format_table(("Deprecated", "Replacement", "Schemas"), rows)


def build_deprecated_page_urls_table() -> str:
    """Return the table of deprecated page URLs."""
    return format_table(("Deprecated", "Replacement"), [(f"`{path.old}`", f"`{path.new}`") for path in PAGE_PATHS])


def build_deprecated_commands_table() -> str:
    """Return the table of the commands, subcommands and options whose help text marks them as deprecated."""
    sources = {path.stem: path.read_text() for path in ROOT.glob("apps/*/management/commands/*.py")}
    sources["faults"] = (ROOT / "tests/faults/command.py").read_text()
    rows = []
    for command, source in sorted(sources.items()):
        rows += [(f"`{command}`", f"`{new}`") for new in DEPRECATED_COMMAND_RE.findall(source)]
        rows += [(f"`{command} {old}`", f"`{command} {new}`") for old, new in DEPRECATED_ARGUMENT_RE.findall(source)]
    return format_table(("Deprecated", "Replacement"), rows)


def build_deprecated_settings_table() -> str:
    """Return the table of deprecated environment variables and retention rule names."""
    rows = [(f"`{old}`", f"`{new}`", "Environment variable") for new, old in DEPRECATED_NAMES.items()]
    rows += [(f"`{old}`", f"`{new}`", "Name in `RETENTION_DAYS`") for old, new in DEPRECATED_RULE_NAMES.items()]
    return format_table(("Deprecated", "Replacement", "Type"), rows)


def build_deprecated_playbook_fields_table() -> str:
    """Return the table of deprecated playbook fields."""
    rows = [(f"`{old}`", f"`{new}`", scope) for scope, names in STANDARD_NAMES.items() for old, new in names.items()]
    return format_table(("Deprecated", "Replacement", "Field of"), rows)


def build_deprecated_provider_names_table() -> str:
    """Return the table of deprecated actions, checks, parameters and connection settings."""
    names_by_kind = {
        "Action": aliases.RENAMED_ACTIONS,
        "Check": aliases.RENAMED_CHECKS,
        "Parameter": aliases.RENAMED_PARAMETERS,
    }
    for provider in list_providers():
        renamed_settings = {field.name: field.alias for field in provider.settings if field.alias}
        names_by_kind[f"Setting of `{provider.slug}`"] = renamed_settings
    rows = [(f"`{old}`", f"`{new}`", kind) for kind, names in names_by_kind.items() for old, new in names.items()]
    return format_table(("Deprecated", "Replacement", "Type"), rows)


TABLES = (
    GeneratedTable("docs/reference/deprecations.md", "deprecated-api-paths", build_deprecated_api_paths_table),
    GeneratedTable("docs/reference/deprecations.md", "deprecated-api-fields", build_deprecated_api_fields_table),
    GeneratedTable("docs/reference/deprecations.md", "deprecated-page-urls", build_deprecated_page_urls_table),
    GeneratedTable("docs/reference/deprecations.md", "deprecated-commands", build_deprecated_commands_table),
    GeneratedTable("docs/reference/deprecations.md", "deprecated-settings", build_deprecated_settings_table),
    GeneratedTable(
        "docs/reference/deprecations.md", "deprecated-playbook-fields", build_deprecated_playbook_fields_table
    ),
    GeneratedTable(
        "docs/reference/deprecations.md", "deprecated-provider-names", build_deprecated_provider_names_table
    ),
)
