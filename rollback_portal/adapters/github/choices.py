"""Lists branches and pull requests. Source: github/rest-api-description, `repos/list-branches` and `pulls/list`."""

from __future__ import annotations

from itertools import islice

from rollback_portal.adapters.github.client import paginate, require_text
from rollback_portal.adapters.github.refs import get_production_branch
from rollback_portal.sdk.capabilities.choices import MAX_CHOICES, Choice
from rollback_portal.sdk.contract import ConnectionConfig, ResourceKind
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp


def list_choices(access: ConnectionConfig, kind: ResourceKind) -> list[Choice]:
    if kind is ResourceKind.BRANCH:
        branches = paginate(access, "/branches", {}, subject="The branch list")
        return [Choice(require_text(branch, "name")) for branch in islice(branches, MAX_CHOICES)]
    if kind is ResourceKind.OPEN_PULL_REQUEST:
        return _list_pull_requests(access, "open", "updated_at")
    if kind is ResourceKind.MERGED_PULL_REQUEST:  # GitHub has no filter for merged pull requests
        return [choice for choice in _list_pull_requests(access, "closed", "merged_at") if choice.timestamp]
    return []


def _list_pull_requests(access: ConnectionConfig, state: str, time_field: str) -> list[Choice]:
    query = {"state": state, "base": get_production_branch(access), "sort": "updated", "direction": "desc"}
    return [
        Choice(
            value=str(dig(pull, "number")),
            label=f"#{dig(pull, 'number')} {dig(pull, 'title')}",
            detail=str(dig(pull, "user", "login") or ""),
            timestamp=parse_timestamp(dig(pull, time_field)),
        )
        for pull in islice(paginate(access, "/pulls", query, subject="The pull request list"), MAX_CHOICES)
    ]
