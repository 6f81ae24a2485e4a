"""Say how an issue stands, read or told by a webhook. Every status is in one of three categories, in any language.

Sources: “The Jira Cloud platform REST API” (StatusCategory), developer.atlassian.com “Webhooks”.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.providers.adapters.jira.client import ask, issue_key, site
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.declarations import moment
from rollback_portal.sdk.outcomes import dig, quoted
from rollback_portal.sdk.shared.trackers import Standing

FIELDS = "status,resolution,resolutiondate,statuscategorychangedate"
DONE = "done"
# Resolutions that say that nobody has done the work; one that a team has named itself says that it was done.
DROPPED = (
    "won't do",
    "won't fix",
    "declined",
    "duplicate",
    "cannot reproduce",
    "incomplete",
    "known error",
    "canceled",
)


def issue_at(access: Access, page: str) -> str:
    """Return the key in the address of an issue's page, empty for pages of anything else."""
    here = f"{site(access)}/browse/"
    return issue_key(page.removeprefix(here)) if page.startswith(here) else ""


def standing(access: Access, name: str) -> Standing:
    """Return how an issue stands. Raises ProviderError."""
    found = _read(ask(access, f"/issue/{name}", {"fields": FIELDS}, f"The issue {name}"))
    if found is None:
        raise ProviderError(f"Jira answered with something that is not the issue {name}.")
    return found


def told(delivery: Mapping[str, Any]) -> Sequence[Standing]:
    """Return how the issue of a delivery stands, if it is about one."""
    found = _read(delivery.get("issue"))
    return (found,) if found else ()


def _read(issue: Any) -> Standing | None:
    key, category = dig(issue, "key"), dig(issue, "fields", "status", "statusCategory", "key")
    if not isinstance(key, str) or not isinstance(category, str):
        return None
    resolution = str(dig(issue, "fields", "resolution", "name") or "").replace("’", "'").lower()
    at = dig(issue, "fields", "resolutiondate") or dig(issue, "fields", "statuscategorychangedate")
    closed_at = moment(at) if isinstance(at, str) else None
    status, closed = quoted(dig(issue, "fields", "status", "name")), category == DONE
    return Standing(key.upper(), status, closed, closed and resolution not in DROPPED, closed_at)
