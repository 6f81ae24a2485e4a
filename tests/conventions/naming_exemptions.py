"""Banned names that must stay, by file, because they are stored or released. Do not add names for new code."""

EXEMPT_NAMES: dict[str, set[str]] = {
    # Enum members named after their stored or released value.
    "apps/drills/models.py": {"TROUBLE"},
    "apps/runbook_import/line_report.py": {"KEPT"},
    "apps/rollbacks/states.py": {"ASKED"},
    # Attributes named after their key in stored JSON.
    "apps/approvals/rules/evaluation.py": {"because"},
    "apps/rollbacks/planning/plan_types.py": {"because"},
    "apps/rollbacks/planning/schema_compatibility.py": {"because"},
    # API schemas and fields.
    "apps/approvals/api/schemas.py": {"given"},
    "rollback_portal/client/resources.py": {"given"},
    # Form fields.
    "apps/chat/views.py": {"mine"},
    "apps/postmortems/forms.py": {"chosen"},
    # The SDK's released interface.
    "rollback_portal/sdk/api_client.py": {"shown"},
}
