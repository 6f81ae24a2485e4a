"""Look up a Jira project's issue types, required fields, priorities and assignees.

Source: “The Jira Cloud platform REST API” (issue/createmeta/{projectIdOrKey}/issuetypes).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from apps.providers.adapters.jira.client import get_json, is_cloud, paginate
from rollback_portal.sdk.api_client import AccessDeniedError, Query
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

DEFAULT_ISSUE_TYPES = ("task", "bug")  # used if the connection sets no issue type
# Fields that the adapter always sends or that Jira fills in, even if it lists them as required without a default.
STANDARD_FIELDS = frozenset({"project", "issuetype", "summary", "description", "priority", "assignee", "reporter"})
PRIORITY_ALIASES = {
    "urgent": ("highest", "blocker", "critical", "urgent", "p1"),
    "high": ("high", "major", "p2"),
    "medium": ("medium", "normal", "p3"),
    "low": ("low", "minor", "p4"),
}


@dataclass(frozen=True)
class IssueType:
    """An issue type of a project, with its field metadata keyed by field ID."""

    id: str
    name: str
    fields: Mapping[str, object]

    def get_label(self, field_id: str) -> str:
        """Return a field's name and ID for messages."""
        return f"{sanitise_text(dig(self.fields[field_id], 'name'))} ({field_id})"

    def list_missing_fields(self, values: Mapping[str, object]) -> list[str]:
        """Return the labels of required fields that have neither a default nor an entry in `values`."""
        return [
            self.get_label(field_id)
            for field_id, field in self.fields.items()
            if dig(field, "required")
            and not dig(field, "hasDefaultValue")
            and field_id not in {*STANDARD_FIELDS, *values}
        ]


def get_project_key(access: ConnectionConfig) -> str:
    """Return the connection's project key. Raises AccessDeniedError if it is invalid."""
    key = access.settings.get("project", "")
    if not key.replace("_", "").isalnum() or not key[0].isalpha():
        raise AccessDeniedError(f"Invalid Jira project “{sanitise_text(key)}”: expected a project key such as PP.")
    return key


def get_issue_type(access: ConnectionConfig) -> IssueType:
    """Return the issue type for new issues, with its fields. Raises AccessDeniedError if the project lacks it."""
    key, configured_name = get_project_key(access), access.settings.get("issue_type", "").strip()
    subject = f"The issue types in {key}"
    issue_types = [
        candidate
        for candidate in paginate(access, _get_createmeta_path(key), "issueTypes", "values", subject=subject)
        if not dig(candidate, "subtask")
    ]
    types_by_name = {str(dig(candidate, "name")).casefold(): candidate for candidate in issue_types}
    if configured_name:
        issue_type = types_by_name.get(configured_name.casefold())
    else:
        default_types = [types_by_name[name] for name in DEFAULT_ISSUE_TYPES if name in types_by_name]
        issue_type = next(iter(default_types or issue_types), None)
    if issue_type is None:
        available = (
            ", ".join(sanitise_text(dig(candidate, "name")) for candidate in issue_types)
            or "none that this token can create"
        )
        raise AccessDeniedError(
            f"Issue type “{sanitise_text(configured_name)}” not found in {key}. Available types: {available}."
        )
    type_id, name = str(dig(issue_type, "id")), sanitise_text(dig(issue_type, "name"))
    fields = paginate(
        access,
        f"{_get_createmeta_path(key)}/{type_id}",
        "fields",
        "values",
        "results",
        subject=f"The fields of issue type {name}",
    )
    return IssueType(type_id, name, {str(dig(field, "fieldId") or dig(field, "key")): field for field in fields})


def _get_createmeta_path(key: str) -> str:
    return f"/issue/createmeta/{key}/issuetypes"


def map_priority(issue_type: IssueType, level: str) -> dict[str, str] | None:
    """Map a portal priority to the project's, by name or else by rank. Return None if there is no mapping."""
    priorities = dig(issue_type.fields.get("priority"), "allowedValues") or []
    if level not in PRIORITY_ALIASES or not priorities:
        return None
    name_match = next(
        (priority for priority in priorities if str(dig(priority, "name")).casefold() in PRIORITY_ALIASES[level]), None
    )
    # Scale the level's rank to the length of the project's priority list.
    index = round(list(PRIORITY_ALIASES).index(level) * (len(priorities) - 1) / (len(PRIORITY_ALIASES) - 1))
    return {"id": str(dig(name_match or priorities[index], "id"))}


def resolve_assignee(access: ConnectionConfig, search_term: str) -> dict[str, str]:
    """Find exactly one assignable user by email or name. Raises AccessDeniedError otherwise."""
    search_param = "query" if is_cloud(access) else "username"
    query: Query = {"project": get_project_key(access), search_param: search_term, "maxResults": 10}
    users = get_json(access, "/user/assignable/search", query, "The project's assignable users")
    if not isinstance(users, list):
        raise ProviderError("Jira returned an invalid user list.")
    name_fields = ("emailAddress", "displayName", "name")
    exact_matches = [
        user for user in users if search_term.casefold() in {str(dig(user, key)).casefold() for key in name_fields}
    ]
    matches = exact_matches or users  # Cloud hides emails but searches them
    if len(matches) != 1:
        problem = "Multiple users in the project match" if matches else "No user in the project matches"
        raise AccessDeniedError(f"{problem} “{sanitise_text(search_term)}”.")
    key = "accountId" if is_cloud(access) else "name"
    return {key: str(dig(matches, 0, key))}
