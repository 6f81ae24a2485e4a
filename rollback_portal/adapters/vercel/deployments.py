"""List a Vercel project's deployments, to find servable ones or those that carry our marker."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime

from rollback_portal.adapters.vercel.client import (
    API,
    fetch_optional,
    get_deployment_id,
    get_project_segment,
    get_team_query,
)
from rollback_portal.sdk.api_client import Query
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, HostedDeployments
from rollback_portal.sdk.contract import Build, ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_url
from rollback_portal.sdk.pagination import Page
from rollback_portal.sdk.timestamps import parse_timestamp

MAX_DEPLOYMENTS = 100  # enough to choose from; also Vercel's page size limit, and pages may be shorter
MAX_PAGES = 10
MIN_KEPT_DEPLOYMENTS = 3  # on every plan, whatever their age


def list_ready_deployments(access: ConnectionConfig) -> HostedDeployments:
    """Return the latest successfully built production deployments. Raises ProviderError."""
    query = {
        "projectId": access.settings.get("project_id"),
        "target": "production",
        "state": "READY",
        "limit": MAX_DEPLOYMENTS,
    }
    rows: list[object] = []
    cursor: int | None = None
    for _ in range(MAX_PAGES):
        page = fetch_deployment_page(access, {**query, "until": cursor})
        rows += page.items
        cursor = page.next_cursor
        if not cursor or len(rows) >= MAX_DEPLOYMENTS:
            break

    parsed_deployments = [_parse_deployment(row) for row in rows if dig(row, "target") in ("production", None)]
    ready_deployments = [deployment for deployment in parsed_deployments if deployment.ready]
    ready_deployments.sort(key=lambda deployment: deployment.created_at or _MIN_DATETIME, reverse=True)
    kept_count = _count_kept(access, ready_deployments)
    # Vercel can list a deletion date for these too, but retention does not apply to them.
    latest = [replace(deployment, expires_at=None) for deployment in ready_deployments[:kept_count]]
    return HostedDeployments((*latest, *ready_deployments[kept_count:]), is_complete=not cursor)


def _count_kept(access: ConnectionConfig, deployments: Sequence[HostedDeployment]) -> int:
    """Return how many of the latest deployments Vercel keeps. The project is read only if that changes a date."""
    if not any(deployment.expires_at for deployment in deployments[MIN_KEPT_DEPLOYMENTS:]):
        return MIN_KEPT_DEPLOYMENTS
    project = fetch_optional(access, f"/v9/projects/{get_project_segment(access)}", get_team_query(access))
    count = dig(project, "deploymentExpiration", "deploymentsToKeep")
    return max(count, MIN_KEPT_DEPLOYMENTS) if isinstance(count, int) else MIN_KEPT_DEPLOYMENTS


def fetch_deployment_page(access: ConnectionConfig, query: Query) -> Page[object, int]:
    """Return one page of raw deployments and the `until` cursor of the next page. Raises ProviderError."""
    params = {**query, **get_team_query(access)}
    # Only v6 is known to filter by metadata; the Vercel CLI uses it for that.
    filters_by_metadata = any(name.startswith("meta-") for name in query)
    preferred_version, fallback_version = ("v6", "v7") if filters_by_metadata else ("v7", "v6")
    response = API.read(access, f"/{preferred_version}/deployments", params)
    if response.status == 404:
        response = API.read(access, f"/{fallback_version}/deployments", params)
    body = response.json() if response.ok else None
    rows = dig(body, "deployments")
    if not isinstance(rows, list):
        raise API.build_read_error(access, response, "The deployment list")
    return Page(rows, dig(body, "pagination", "next"))


_MIN_DATETIME = datetime.min.replace(tzinfo=UTC)


def _parse_deployment(row: object) -> HostedDeployment:
    meta = dig(row, "meta") or {}
    is_candidate = dig(row, "isRollbackCandidate")
    # A deleted deployment is still listed but cannot serve unless restored. A restored one may keep its deletion time.
    deleted_at = dig(row, "deleted") or 0
    restored_at = dig(row, "undeleted") or 0
    is_deleted = dig(row, "softDeletedByRetention") or deleted_at > restored_at
    state = dig(row, "readyState") or dig(row, "state")
    url = str(dig(row, "url") or "")  # its unique host name, without a scheme

    return HostedDeployment(
        reference=get_deployment_id(row),
        created_at=parse_timestamp(dig(row, "createdAt") or dig(row, "created"), allow_epoch=True),
        ready=state == "READY" and not is_deleted,
        served_production=dig(row, "readySubstate") in ("PROMOTED", None),  # assumed if Vercel omits the substate
        url=url,
        immutable_url=sanitise_url(url if "://" in url else f"https://{url}"),
        commit=_get_commit_field(meta, "CommitSha"),
        branch=_get_commit_field(meta, "CommitRef"),
        message=_get_commit_field(meta, "CommitMessage"),
        author=str(dig(row, "creator", "username") or ""),
        page=str(dig(row, "inspectorUrl") or ""),
        is_candidate=is_candidate if isinstance(is_candidate, bool) else None,
        expires_at=parse_timestamp(dig(row, "expiration"), allow_epoch=True),
    )


def parse_build(row: object, *, is_live: bool) -> Build:
    hosted = _parse_deployment(row)
    return Build(hosted.reference, hosted.commit, hosted.message, hosted.author, hosted.page, is_live)


def _get_commit_field(meta: dict[str, object], name: str) -> str:
    """Return a commit field from deployment metadata, whose keys start with the Git host, as in `githubCommitSha`."""
    for host in ("github", "gitlab", "bitbucket", "git"):  # the CLI uses "git" without a known host
        value = meta.get(f"{host}{name}")
        if isinstance(value, str) and value:
            return value
    return ""
