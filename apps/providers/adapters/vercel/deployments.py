"""List the deployments of a Vercel project: what could be served, and what carries a mark of ours."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.vercel.client import API, id_of, moment, scope
from rollback_portal.sdk.api_client import Query
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, HostedDeployments
from rollback_portal.sdk.contract import Access
from rollback_portal.sdk.outcomes import dig

LISTED = 100  # deployments are enough to choose from; Vercel tells at most as many at once, and sometimes fewer
MOST_PAGES = 10


def deployments(access: Access) -> HostedDeployments:
    """Return the newest production deployments that were built. Raises ProviderError."""
    query = {
        "projectId": access.settings.get("project_id"),
        "target": "production",
        "state": "READY",
        "limit": LISTED,
    }
    items: list[Any] = []
    until: Any = None
    for _ in range(MOST_PAGES):
        page, until = listed(access, {**query, "until": until})
        items += page
        if not until or len(items) >= LISTED:
            break
    found = [_deployment(item) for item in items if dig(item, "target") in ("production", None)]
    ready = sorted((one for one in found if one.ready), key=lambda one: one.created_at or _NEVER, reverse=True)
    return HostedDeployments(tuple(ready), whole=not until)


def listed(access: Access, query: Query) -> tuple[list[Any], Any]:
    """Return one page of deployments as Vercel lists them, and the `until` of the next. Raises ProviderError."""
    asked = {**query, **scope(access)}
    # Only the older one is known to search in the meta data: Vercel's own command line asks it for that.
    versions = ("v6", "v7") if any(name.startswith("meta-") for name in query) else ("v7", "v6")
    answer = API.read(access, f"/{versions[0]}/deployments", asked)
    if answer.status == 404:
        answer = API.read(access, f"/{versions[1]}/deployments", asked)
    body = answer.json() if answer.ok else None
    items = dig(body, "deployments")
    if not isinstance(items, list):
        raise API.unreadable(access, answer, "The list of deployments")
    return items, dig(body, "pagination", "next")


_NEVER = datetime.min.replace(tzinfo=UTC)


def _deployment(item: Any) -> HostedDeployment:
    meta = dig(item, "meta") or {}
    candidate = dig(item, "isRollbackCandidate")
    # Still listed, but cannot serve again, unless it was restored since: Vercel may go on telling when it was deleted.
    gone = dig(item, "softDeletedByRetention") or (dig(item, "deleted") or 0) > (dig(item, "undeleted") or 0)

    def of_commit(name: str) -> str:
        hosts = ("github", "gitlab", "bitbucket")
        return next((str(meta[f"{host}{name}"]) for host in hosts if isinstance(meta.get(f"{host}{name}"), str)), "")

    return HostedDeployment(
        reference=id_of(item),
        created_at=moment(dig(item, "createdAt") or dig(item, "created")),
        ready=(dig(item, "readyState") or dig(item, "state")) == "READY" and not gone,
        served_production=dig(item, "readySubstate") in ("PROMOTED", None),
        url=str(dig(item, "url") or ""),
        commit=of_commit("CommitSha"),
        branch=of_commit("CommitRef"),
        message=of_commit("CommitMessage"),
        author=str(dig(item, "creator", "username") or ""),
        page=str(dig(item, "inspectorUrl") or ""),
        is_candidate=candidate if isinstance(candidate, bool) else None,
        expires_at=moment(dig(item, "expiration")),
    )
