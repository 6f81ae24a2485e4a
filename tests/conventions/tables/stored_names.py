"""The tables of the names that stored playbooks and plans may contain."""

from apps.playbooks.definition.field_names import STANDARD_NAMES
from rollback_portal.sdk import aliases
from tests.conventions.tables.markdown import GeneratedTable, format_table

DOCUMENT = "docs/reference/stored-names.md"


def build_playbook_fields_table() -> str:
    rows = [(f"`{old}`", f"`{new}`", scope) for scope, names in STANDARD_NAMES.items() for old, new in names.items()]
    return format_table(("Stored name", "Standard name", "Field of"), rows)


def build_provider_names_table() -> str:
    names_by_kind = {
        "Action": aliases.RENAMED_ACTIONS,
        "Check": aliases.RENAMED_CHECKS,
        "Parameter": aliases.RENAMED_PARAMETERS,
    }
    rows = [(f"`{old}`", f"`{new}`", kind) for kind, names in names_by_kind.items() for old, new in names.items()]
    return format_table(("Stored name", "Standard name", "Type"), rows)


TABLES = (
    GeneratedTable(DOCUMENT, "playbook-fields", build_playbook_fields_table),
    GeneratedTable(DOCUMENT, "provider-names", build_provider_names_table),
)
