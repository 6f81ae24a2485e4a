"""LaunchDarkly's own approvals for a flag: what stands there, and the request for one where none does.

The portal asks, so that a reviewer finds the change prepared. It never reviews or applies one.
"""

from __future__ import annotations

from typing import Any

from apps.providers.adapters.launchdarkly.client import API, LONGEST_KEY, environment_key, project_key
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.contract import Access, ProviderError, Sending
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import dig, quoted

CLOSED = ("completed", "failed")
NONE_OPEN = "No approval request for it is open in LaunchDarkly yet."


def wanted(answer: Answer, said: str) -> bool:
    """Say whether an answer means that the environment or the flag needs an approval.

    Documented is 405 for it; a refused right that speaks of approval is read the same way. 400 is a conflict with a
    pending request or a scheduled change, 409 one with somebody's change.
    """
    return answer.status == 405 or (answer.status in (401, 403, 422) and "approval" in said.lower())


def asked_for(access: Access, sending: Sending, flag: str, kind: str) -> str:
    """Ask for an approval of this instruction unless one stands there; return in words what waits there then."""
    told = standing(access, flag, kind)
    if told != NONE_OPEN:
        return told
    body = {"description": sending.reason, "instructions": [{"kind": kind}]}
    try:
        answer = API.change(access, sending, "POST", f"{_path(access, flag)}/approval-requests", body=body)
        if answer.status == 201:
            return f"The portal has asked for it there: {_words(answer.json())}"
    except ProviderError:
        pass  # the refusal itself is what counts; a look there shows whether the request has arrived
    return told


def standing(access: Access, flag: str, turn: str) -> str:
    """Return in words whether an approval request with this instruction stands there, or an empty text."""
    try:
        answer = API.read(access, f"{_path(access, flag)}/approval-requests")
        items = dig(answer.json(), "items") if answer.ok else None
    except ProviderError:
        return ""  # the refusal itself is what counts; this was only to help
    if not isinstance(items, list):
        return ""
    mine = [one for one in items if _asks(one, turn) and dig(one, "status") not in CLOSED]
    return _words(mine[0]) if mine else NONE_OPEN


def _path(access: Access, flag: str) -> str:
    key = segment(flag, "a flag key", LONGEST_KEY)
    return f"/api/v2/projects/{project_key(access)}/flags/{key}/environments/{environment_key(access)}"


def _asks(request: Any, turn: str) -> bool:
    kinds = [dig(one, "kind") for one in dig(request, "instructions") or []]
    return not turn or turn in kinds


def _words(request: Any) -> str:
    about = quoted(dig(request, "description")) or "without a description"
    review = dig(request, "reviewStatus")
    if review == "approved":
        return f"The approval request “{about}” is approved there and waits to be applied."
    if review == "declined":
        return f"The approval request “{about}” was declined there."
    return f"The approval request “{about}” waits there for a review."
