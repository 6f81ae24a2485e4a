"""Look up a Jira project's issue types, required fields, priorities and assignees.

Source: “The Jira Cloud platform REST API” (issue/createmeta/{projectIdOrKey}/issuetypes).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from rollback_portal.adapters.jira.client import get_json, is_cloud, paginate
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
        """Return the labels of required fields with no default and no entry in `values`, ignoring STANDARD_FIELDS."""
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
    key = get_project_key(access)
    issue_type = _select_issue_type(access, key)
    type_id = str(dig(issue_type, "id"))
    name = sanitise_text(dig(issue_type, "name"))

    path = f"{_get_createmeta_path(key)}/{type_id}"
    list_keys = ("fields", "values", "results")  # Jira may return the list under any of these
    fields_by_id = {}
    for field in paginate(access, path, *list_keys, subject=f"The fields of issue type {name}"):
        field_id = str(dig(field, "fieldId") or dig(field, "key"))
        fields_by_id[field_id] = field
    return IssueType(type_id, name, fields_by_id)


def _select_issue_type(access: ConnectionConfig, key: str) -> object:
    """Return the configured issue type of project `key`. If none is configured, return a default or the first type.

    If there is no such type, raises AccessDeniedError, which marks any failure that a retry cannot fix.
    """
    configured_name = access.settings.get("issue_type", "").strip()
    subject = f"The issue types in {key}"
    list_keys = ("issueTypes", "values")  # Jira may return the list under either of these
    all_types = paginate(access, _get_createmeta_path(key), *list_keys, subject=subject)
    issue_types = [candidate for candidate in all_types if not dig(candidate, "subtask")]
    types_by_name = {str(dig(candidate, "name")).casefold(): candidate for candidate in issue_types}
    preferred_names = [configured_name.casefold()] if configured_name else DEFAULT_ISSUE_TYPES
    for name in preferred_names:
        if types_by_name.get(name) is not None:
            return types_by_name[name]
    first_type = issue_types[0] if issue_types else None
    if not configured_name and first_type is not None:
        return first_type

    names = [sanitise_text(dig(candidate, "name")) for candidate in issue_types]
    available = ", ".join(names) or "none that this token can create"
    raise AccessDeniedError(
        f"Issue type “{sanitise_text(configured_name)}” not found in {key}. Available types: {available}."
    )


def _get_createmeta_path(key: str) -> str:
    return f"/issue/createmeta/{key}/issuetypes"


def map_priority(issue_type: IssueType, level: str) -> dict[str, str] | None:
    """Map a portal priority to the project's, by name or else by rank. Return None if there is no mapping."""
    priorities = dig(issue_type.fields.get("priority"), "allowedValues") or []
    if level not in PRIORITY_ALIASES or not priorities:
        return None
    for priority in priorities:
        if str(dig(priority, "name")).casefold() in PRIORITY_ALIASES[level]:
            return {"id": str(dig(priority, "id"))}

    # No name matches, so pick the priority at the same relative position in the project's list.
    rank = list(PRIORITY_ALIASES).index(level)
    last_rank = len(PRIORITY_ALIASES) - 1
    last_index = len(priorities) - 1
    index = round(rank * last_index / last_rank)
    return {"id": str(dig(priorities[index], "id"))}


def resolve_assignee(access: ConnectionConfig, search_term: str) -> dict[str, str]:
    """Return Jira's `assignee` field for the one user who matches an email address or a name.

    No match, or several, raises AccessDeniedError, which marks any failure that a retry cannot fix.
    """
    search_param = "query" if is_cloud(access) else "username"
    query: Query = {"project": get_project_key(access), search_param: search_term, "maxResults": 10}
    users = get_json(access, "/user/assignable/search", query, "The project's assignable users")
    if not isinstance(users, list):
        raise ProviderError("Jira returned an invalid user list.")

    exact_matches = []
    for user in users:
        names = {str(dig(user, field)).casefold() for field in ("emailAddress", "displayName", "name")}
        if search_term.casefold() in names:
            exact_matches.append(user)
    # Jira Cloud searches emails but omits them from the results, so a valid email may have no exact match.
    matches = exact_matches or users
    if len(matches) != 1:
        problem = "Multiple users in the project match" if matches else "No user in the project matches"
        raise AccessDeniedError(f"{problem} “{sanitise_text(search_term)}”.")
    key = "accountId" if is_cloud(access) else "name"
    (assignee,) = matches
    return {key: str(dig(assignee, key))}
