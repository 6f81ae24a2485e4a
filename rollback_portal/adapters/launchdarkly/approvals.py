"""Look up and create LaunchDarkly's own approval requests for a flag.

The portal creates the request so that a reviewer finds the change prepared. It never reviews or applies one.
"""

from __future__ import annotations

from rollback_portal.adapters.launchdarkly.client import API, MAX_KEY_LENGTH, get_environment_key, get_project_key
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text

CLOSED_STATUSES = ("completed", "failed")
NONE_OPEN_MESSAGE = "No matching approval request is open in LaunchDarkly."


def is_approval_required(response: Response, error_text: str) -> bool:
    """Return True if the response means that the environment or the flag requires an approval.

    The documented status is 405; a 401, 403 or 422 that mentions approval counts too. A 400 is a conflict with a
    pending request or a scheduled change, and a 409 is a concurrent edit.
    """
    return response.status == 405 or (response.status in (401, 403, 422) and "approval" in error_text.lower())


def request_approval(access: ConnectionConfig, attempt: AttemptContext, flag: str, kind: str) -> str:
    """Request approval for this `kind` of flag change, unless a request is open. Return a note for the user, or ""."""
    open_requests = _fetch_open_requests(access, flag, kind)
    if open_requests is None:  # the lookup failed, so a new request could be a duplicate
        return ""
    if open_requests:
        return _describe_request(open_requests[0])

    body = {"description": attempt.reason, "instructions": [{"kind": kind}]}
    try:
        response = API.mutate(
            access, attempt, "POST", f"{_get_flag_environment_path(access, flag)}/approval-requests", body=body
        )
        if response.status == 201:
            return f"The portal requested approval in LaunchDarkly. {_describe_request(response.json())}"
    except ProviderError:
        pass  # best effort: the caller still reports that the flag change needs approval
    return NONE_OPEN_MESSAGE


def describe_open_request(access: ConnectionConfig, flag: str, instruction_kind: str) -> str:
    """Return a note for the user on whether an approval request is open, or "" if the lookup fails."""
    open_requests = _fetch_open_requests(access, flag, instruction_kind)
    if open_requests is None:
        return ""
    return _describe_request(open_requests[0]) if open_requests else NONE_OPEN_MESSAGE


def _fetch_open_requests(access: ConnectionConfig, flag: str, instruction_kind: str) -> list[object] | None:
    """Return the flag's open approval requests for this kind of change, or None if they cannot be read."""
    try:
        response = API.read(access, f"{_get_flag_environment_path(access, flag)}/approval-requests")
        items = dig(response.json(), "items") if response.ok else None
    except ProviderError:
        return None  # best effort: the caller still reports that the flag change needs approval
    if not isinstance(items, list):
        return None
    return [
        request
        for request in items
        if _has_instruction(request, instruction_kind) and dig(request, "status") not in CLOSED_STATUSES
    ]


def _get_flag_environment_path(access: ConnectionConfig, flag: str) -> str:
    key = quote_path_segment(flag, "a flag key", MAX_KEY_LENGTH)
    return f"/api/v2/projects/{get_project_key(access)}/flags/{key}/environments/{get_environment_key(access)}"


def _has_instruction(request: object, instruction_kind: str) -> bool:
    kinds = [dig(instruction, "kind") for instruction in dig(request, "instructions") or []]
    return not instruction_kind or instruction_kind in kinds


def _describe_request(request: object) -> str:
    description = sanitise_text(dig(request, "description")) or "(no description)"
    review_status = dig(request, "reviewStatus")
    if review_status == "approved":
        return f"Approval request “{description}” is approved in LaunchDarkly but not yet applied."
    if review_status == "declined":
        return f"Approval request “{description}” was declined in LaunchDarkly."
    return f"Approval request “{description}” is pending review in LaunchDarkly."
