"""Convert a connection's “Additional fields” to the JSON that each Jira field requires.

A string is converted according to the field's schema. Objects and numbers are sent as they are.

Sources: “The Jira Cloud platform REST API” (Create issue), developer.atlassian.com “Team field in Jira REST API”.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import date
from typing import Any

from rollback_portal.adapters.jira.client import is_cloud, parse_issue_key
from rollback_portal.adapters.jira.documents import render_markdown
from rollback_portal.adapters.jira.fields import IssueType, resolve_assignee
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.check_support import parse_finite
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text

Converter = Callable[[ConnectionConfig, Any, str], Any]  # (access, field metadata, text)
MAX_LISTED_CHOICES = 20
TEAM_ID_RE = re.compile(r"[0-9a-f]{8}-[0-9a-f-]{27,48}\Z|[0-9]{1,18}\Z", re.IGNORECASE)
# Fields that `schema.type` does not identify, by `schema.system` or the last part of `schema.custom`.
TYPE_OVERRIDES = {
    **dict.fromkeys(("description", "environment", "textarea"), "rich-text"),
    **dict.fromkeys(("atlassian-team", "rm-teams-custom-field-team"), "team"),
    "labels": "label",
    "parent": "issue",
    "gh-sprint": "sprint",
    "gh-epic-link": "string",
}


def get_configured_fields(access: ConnectionConfig, issue_type: IssueType) -> dict[str, object]:
    """Return the connection's field values by field ID. Raises AccessDeniedError for an invalid field or value."""
    values = {}
    for field_id, value in _get_values_by_id(access, issue_type).items():
        field = issue_type.fields[field_id]
        try:
            values[field_id] = _convert(access, field, value)
        except AccessDeniedError as error:
            message = f"Invalid value for {issue_type.get_label(field_id)} in “Additional fields”. {error}"
            raise AccessDeniedError(message, cause=error.cause) from error
    return values


def list_unconverted_fields(access: ConnectionConfig, issue_type: IssueType) -> list[str]:
    """Return the labels of the fields whose text is sent unchanged because their type is unknown."""
    return [
        issue_type.get_label(field_id)
        for field_id, value in _get_values_by_id(access, issue_type).items()
        if isinstance(value, str) and _get_value_type(issue_type.fields[field_id]) not in CONVERTERS
    ]


def format_label(label: str) -> str:
    """Return a label without spaces, which Jira rejects."""
    return "-".join(label.split())


def _get_values_by_id(access: ConnectionConfig, issue_type: IssueType) -> dict[str, object]:
    """Return the connection's non-empty field values by field ID. The setting may identify a field by ID or name."""
    configured: Any = access.settings.get("fields") or {}
    ids_by_name = {str(dig(field, "name")).casefold(): field_id for field_id, field in issue_type.fields.items()}
    values = {}
    for name, value in configured.items():
        field_id = name if name in issue_type.fields else ids_by_name.get(name.casefold())
        if field_id is None:
            raise AccessDeniedError(
                f"Field “{sanitise_text(name)}” not found on issue type {issue_type.name}. Check “Additional "
                "fields” in the connection."
            )
        if value not in (None, "", []):
            values[field_id] = value
    return values


def _get_value_type(field: object) -> str:
    """Return the type of the Jira field's value, or of its items if it is a list."""
    schema = dig(field, "schema")
    # A built-in field has a kind such as "labels", and a custom field one such as "<plugin>:gh-sprint".
    qualified_kind = str(dig(schema, "system") or dig(schema, "custom"))
    field_kind = qualified_kind.split(":")[-1]
    if field_kind in TYPE_OVERRIDES:  # the schema's own type is too general for these
        return TYPE_OVERRIDES[field_kind]
    return str(dig(schema, "items") or dig(schema, "type"))


def _convert(access: ConnectionConfig, field: object, value: object) -> object:
    """Convert a configured value to the JSON that the Jira field expects. Only strings are converted."""
    value_type = _get_value_type(field)

    def convert_item(item: object) -> object:
        converter = CONVERTERS.get(value_type)
        return converter(access, field, item) if converter and isinstance(item, str) else item

    # The sprint is read as a list but written as one ID.
    if dig(field, "schema", "type") == "array" and value_type != "sprint":
        items = value if isinstance(value, list) else [value]
        return [convert_item(item) for item in items]
    return convert_item(value)


def _convert_choice(access: ConnectionConfig, field: object, text: str) -> dict[str, str]:
    """Match one of the field's allowed values by name or ID. If Jira lists none, send the name."""
    # Jira puts the name of a select list's option in "value", and that of anything else, such as a priority, in "name".
    name_key = "value" if _get_value_type(field).startswith("option") else "name"
    choices = dig(field, "allowedValues")
    if not choices:
        return {name_key: text}
    for key in (name_key, "id"):
        for choice in choices:
            if str(dig(choice, key)).casefold() == text.casefold():
                return {"id": str(dig(choice, "id"))}

    names = ", ".join(sanitise_text(dig(choice, name_key)) for choice in choices[:MAX_LISTED_CHOICES])
    ending = ", …" if len(choices) > MAX_LISTED_CHOICES else "."
    raise AccessDeniedError(f"“{sanitise_text(text)}” is not one of: {names}{ending}")


def _convert_number(access: ConnectionConfig, field: object, text: str) -> float:
    if (number := parse_finite(text)) is None:
        raise AccessDeniedError("Enter a number.")
    return number


def _convert_sprint(access: ConnectionConfig, field: object, text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,18}", text):
        raise AccessDeniedError("Enter the sprint's numeric ID.")
    return int(text)


def _convert_date(access: ConnectionConfig, field: object, text: str) -> str:
    try:
        return date.fromisoformat(text).isoformat()
    except ValueError:
        raise AccessDeniedError("Enter a date, such as 2027-01-31.") from None


def _convert_issue(access: ConnectionConfig, field: object, text: str) -> dict[str, str]:
    if not (key := parse_issue_key(text)):
        raise AccessDeniedError("Enter an issue key, such as PP-12.")
    return {"key": key}


def _convert_team(access: ConnectionConfig, field: object, text: str) -> str:
    """Extract the team ID from a bare ID or from the URL of the team's profile page."""
    without_query, _, _ = text.partition("?")
    _, _, team_segment = without_query.rpartition("/team/")
    team_id = team_segment.strip("/")
    if not TEAM_ID_RE.match(team_id):
        raise AccessDeniedError("Enter the team's ID, which follows /team/ in the URL of its profile page.")
    return team_id


CONVERTERS: dict[str, Converter] = {
    **dict.fromkeys(("string", "datetime"), lambda access, field, text: text),
    **dict.fromkeys(
        ("option", "option-with-child", "component", "version", "priority", "resolution", "securitylevel"),
        _convert_choice,
    ),
    "rich-text": lambda access, field, text: render_markdown(access, text) if is_cloud(access) else text,
    "label": lambda access, field, text: format_label(text),
    "user": lambda access, field, text: resolve_assignee(access, text),
    "group": lambda access, field, text: {"name": text},
    "project": lambda access, field, text: {"key": text},
    "number": _convert_number,
    "sprint": _convert_sprint,
    "date": _convert_date,
    "issue": _convert_issue,
    "team": _convert_team,
}
