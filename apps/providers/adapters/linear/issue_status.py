"""Say how an issue stands, read or told by a webhook: its status has a type, whatever the team calls it.

Source: linear/linear packages/sdk/src/schema.graphql (WorkflowState.type, Issue.completedAt, Issue.canceledAt).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from apps.providers.adapters.linear.client import ask
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.declarations import moment
from rollback_portal.sdk.outcomes import dig, quoted
from rollback_portal.sdk.shared.trackers import Standing

ISSUE = (
    "query Issue($id: String!) { issue(id: $id) { id identifier url completedAt canceledAt state { id name type } } }"
)
DONE, DROPPED = "completed", ("canceled", "duplicate")
PAGE = re.compile(r"https?://[^/]+/[^/]+/issue/([A-Za-z0-9]{1,12}-[1-9][0-9]{0,8})(?=[/?#]|\Z)")


def issue_at(page: str) -> str:
    """Return the identifier in the address of an issue's page; the words behind it change with the title."""
    found = PAGE.match(page)
    return found[1].upper() if found else ""


def standing(access: Access, name: str) -> Standing:
    """Return how an issue stands. Raises ProviderError."""
    found = dig(ask(access, ISSUE, {"id": name}, f"The issue {name}"), "issue")
    if found is None:
        raise Denied(f"Linear has no issue {name}, or the token may not see it.")
    if (read := _read(found)) is None:
        raise ProviderError("Linear answered with something that is not an issue.")
    return read


def told(delivery: Mapping[str, Any]) -> Sequence[Standing]:
    """Return how the issue of a delivery stands, if it is about one."""
    read = _read(delivery.get("data")) if delivery.get("type") == "Issue" else None
    return (read,) if read else ()


def _read(issue: Any) -> Standing | None:
    name, kind = dig(issue, "identifier"), dig(issue, "state", "type")
    if not isinstance(name, str) or not isinstance(kind, str):
        return None
    at = dig(issue, "completedAt") or dig(issue, "canceledAt")
    closed_at = moment(at) if isinstance(at, str) else None
    status = quoted(dig(issue, "state", "name"))
    return Standing(name.upper(), status, kind == DONE or kind in DROPPED, kind == DONE, closed_at)
