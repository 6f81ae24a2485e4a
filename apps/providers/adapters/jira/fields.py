"""Find out what a project wants of a new issue, and what its priorities, people and fields are called there.

Source: “The Jira Cloud platform REST API” (issue/createmeta/{projectIdOrKey}/issuetypes).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from apps.providers.adapters.jira.client import ask, is_cloud, listed
from rollback_portal.sdk.api_client import Denied, Query
from rollback_portal.sdk.check_support import finite
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.outcomes import dig, quoted

USUAL = ("task", "bug")  # what an issue is where the connection does not say
OURS = frozenset({"project", "issuetype", "summary", "description", "priority", "labels", "assignee", "reporter"})
NAMES = {
    "urgent": ("highest", "blocker", "critical", "urgent", "p1"),
    "high": ("high", "major", "p2"),
    "medium": ("medium", "normal", "p3"),
    "low": ("low", "minor", "p4"),
}


@dataclass(frozen=True)
class Kind:
    """A kind of issue in a project, with what can be entered for it: by the id of the field."""

    id: str
    name: str
    fields: Mapping[str, Any]

    def missing(self, given: Mapping[str, Any]) -> list[str]:
        """Return the names of the fields that the project insists on and nobody has given."""
        return [
            f"{quoted(dig(one, 'name'))} ({name})"
            for name, one in self.fields.items()
            if dig(one, "required") and not dig(one, "hasDefaultValue") and name not in {*OURS, *given}
        ]


def project_key(access: Access) -> str:
    """Return the connection's project. Raises Denied for a text that can be none."""
    key = access.settings.get("project", "")
    if not key.replace("_", "").isalnum() or not key[0].isalpha():
        raise Denied(f"“{quoted(key)}” cannot be a Jira project: write its key, such as PP.")
    return key


def kind_of_issue(access: Access) -> Kind:
    """Return the kind of issue that is made, with its fields. Raises Denied where the project has no such one."""
    key, wanted = project_key(access), access.settings.get("issue_type", "").strip()
    what = f"The kinds of issues of {key}"
    every = [one for one in listed(access, _meta(key), "issueTypes", "values", what=what) if not dig(one, "subtask")]
    names = {str(dig(one, "name")).casefold(): one for one in every}
    found = names.get(wanted.casefold()) if wanted else next((names[one] for one in USUAL if one in names), None)
    found = found or (every[0] if every and not wanted else None)
    if found is None:
        known = ", ".join(quoted(dig(one, "name")) for one in every) or "none that the token may make"
        raise Denied(f"{key} has no kind of issue called “{quoted(wanted)}”. It has: {known}.")
    number, name = str(dig(found, "id")), quoted(dig(found, "name"))
    fields = listed(access, f"{_meta(key)}/{number}", "fields", "values", "results", what=f"The fields of a {name}")
    return Kind(number, name, {str(dig(one, "fieldId") or dig(one, "key")): one for one in fields})


def _meta(key: str) -> str:
    return f"/issue/createmeta/{key}/issuetypes"


def own(access: Access, kind: Kind) -> dict[str, Any]:
    """Return what the connection gives to each issue, by the ids of the fields. Raises Denied for an unknown field."""
    given: Any = access.settings.get("fields") or {}
    ids = {str(dig(one, "name")).casefold(): name for name, one in kind.fields.items()}
    found = {}
    for name, value in given.items():
        id_ = name if name in kind.fields else ids.get(name.casefold())
        if id_ is None:
            raise Denied(f"A {kind.name} has no field “{quoted(name)}”. Correct “fields” in the connection.")
        found[id_] = _shaped(value, dig(kind.fields[id_], "schema"))
    return found


def _shaped(value: str, schema: Any) -> Any:
    """Return a text as Jira wants it for a field of this kind."""
    kind, items = dig(schema, "type"), dig(schema, "items")
    if kind == "array":
        return [_shaped(value, {"type": items})]
    if kind == "option":
        return {"value": value}
    if kind == "number":
        return finite(value)
    return {"name": value} if kind in ("component", "version", "priority", "group") else value


def priority(kind: Kind, wanted: str) -> dict[str, str] | None:
    """Return the project's priority for one of ours, by its name or its place in the order; None without any."""
    every = dig(kind.fields.get("priority"), "allowedValues") or []
    if wanted not in NAMES or not every:
        return None
    named = next((one for one in every if str(dig(one, "name")).casefold() in NAMES[wanted]), None)
    place = round(list(NAMES).index(wanted) * (len(every) - 1) / (len(NAMES) - 1))
    return {"id": str(dig(named or every[place], "id"))}


def assignee(access: Access, wanted: str) -> dict[str, str]:
    """Return a person to whom issues of the project can be given, by e-mail address or name. Raises Denied."""
    by = "query" if is_cloud(access) else "username"
    asked: Query = {"project": project_key(access), by: wanted, "maxResults": 10}
    every = ask(access, "/user/assignable/search", asked, "The people of the project")
    if not isinstance(every, list):
        raise ProviderError("Jira answered with something that is not a list of people.")
    names = ("emailAddress", "displayName", "name")
    exact = [one for one in every if wanted.casefold() in {str(dig(one, name)).casefold() for name in names}]
    found = exact or every  # the cloud hides addresses, but finds people by them
    if len(found) != 1:
        problem = "Several people" if found else "Nobody"
        raise Denied(f"{problem} in the project can be meant by “{quoted(wanted)}”.")
    name = "accountId" if is_cloud(access) else "name"
    return {name: str(dig(found, 0, name))}
