"""Lists branches and merge requests. Source: gitlabhq/gitlabhq doc/api/branches.md and merge_requests.md."""

from __future__ import annotations

from itertools import islice

from rollback_portal.adapters.gitlab.client import paginate, require_text
from rollback_portal.adapters.gitlab.refs import get_production_branch
from rollback_portal.sdk.capabilities.choices import MAX_CHOICES, Choice
from rollback_portal.sdk.contract import ConnectionConfig, ResourceKind
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp


def list_choices(access: ConnectionConfig, kind: ResourceKind) -> list[Choice]:
    if kind is ResourceKind.BRANCH:
        branches = paginate(access, "/repository/branches", {}, "The branch list")
        return [Choice(require_text(branch, "name")) for branch in islice(branches, MAX_CHOICES)]
    if kind is ResourceKind.OPEN_PULL_REQUEST:
        return _list_merge_requests(access, "opened", "updated_at")
    if kind is ResourceKind.MERGED_PULL_REQUEST:
        return _list_merge_requests(access, "merged", "merged_at")
    return []


def _list_merge_requests(access: ConnectionConfig, state: str, time_field: str) -> list[Choice]:
    query = {"state": state, "target_branch": get_production_branch(access), "order_by": "updated_at"}
    return [
        Choice(
            value=str(dig(request, "iid")),
            label=f"!{dig(request, 'iid')} {dig(request, 'title')}",
            detail=str(dig(request, "author", "name") or ""),
            timestamp=parse_timestamp(dig(request, time_field)),
        )
        for request in islice(paginate(access, "/merge_requests", query, "The merge request list"), MAX_CHOICES)
    ]
