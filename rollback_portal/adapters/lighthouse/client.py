"""Lighthouse CI server client. Source: the routes, storage and client code of GoogleChrome/lighthouse-ci."""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from typing import Any

from rollback_portal.sdk.api_client import ApiClient, Query, quote_path_segment
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

DEFAULT_USER = "lhci"  # Lighthouse CI's default
MAX_BUILDS = 50
_UUID_RE = re.compile(r"[a-f0-9]{8}(-[a-f0-9]{4}){3}-[a-f0-9]{12}\Z")


def _build_auth_headers(access: ConnectionConfig) -> Mapping[str, str]:
    """Return the basic authentication header if a password is set. Reads need no other token."""
    password = str(access.credentials.get("password") or "")
    if not password:
        return {}
    user = str(access.credentials.get("username") or DEFAULT_USER)
    encoded = base64.b64encode(f"{user}:{password}".encode()).decode()
    return {"Authorization": f"Basic {encoded}"}


API = ApiClient("Lighthouse CI", "", _build_auth_headers)  # always self-hosted


def get_json(
    access: ConnectionConfig, path: str, query: Query | None = None, subject: str = "", *, allow_missing: bool = False
) -> Any:
    """GET a path under `/v1/projects`. With `allow_missing`, a 404 returns None. Raises ProviderError."""
    response = API.read(access, f"/v1/projects{path}", query)
    if response.status == 404 and allow_missing:
        return None
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    return response.json()


def fetch_project(access: ConnectionConfig) -> dict[str, Any]:
    """Fetch the connection's project by slug or ID. Raises ProviderError."""
    slug_or_id = access.settings.get("project") or ""
    path_segment = quote_path_segment(slug_or_id, "a Lighthouse CI project", max_length=128)
    path = f"/{path_segment}" if _UUID_RE.match(slug_or_id) else f"/slug:{path_segment}"
    project = get_json(access, path, subject="The project", allow_missing=True)
    if project is None:
        raise ProviderError(f"Lighthouse CI project “{sanitise_text(slug_or_id)}” not found. Check the slug or ID.")
    if not _UUID_RE.match(str(dig(project, "id"))):
        raise ProviderError("Lighthouse CI returned an invalid project.")
    return dict(project)


def list_builds(access: ConnectionConfig, project_id: str, **filters: str) -> list[dict[str, Any]]:
    """List the project's latest completed ("sealed") builds, most recently run first. Raises ProviderError."""
    query: dict[str, str | int | None] = {"lifecycle": "sealed", "limit": MAX_BUILDS, **filters}
    builds = get_json(access, f"/{project_id}/builds", query, "The build list")
    if not isinstance(builds, list):
        raise ProviderError("Lighthouse CI returned an invalid build list.")
    valid_builds = [
        build for build in builds if _UUID_RE.match(str(dig(build, "id"))) and isinstance(dig(build, "runAt"), str)
    ]
    return sorted(valid_builds, key=lambda build: str(build["runAt"]), reverse=True)


def fetch_ancestor(access: ConnectionConfig, project_id: str, build: Mapping[str, object]) -> dict[str, object] | None:
    """Fetch the base branch build that the server compares `build` with, or None. Raises ProviderError."""
    path = f"/{project_id}/builds/{build['id']}/ancestor"
    ancestor = get_json(access, path, subject="The baseline build", allow_missing=True)
    return dict(ancestor) if _UUID_RE.match(str(dig(ancestor, "id"))) else None


def fetch_scores(
    access: ConnectionConfig, project_id: str, build: Mapping[str, object], category: str
) -> dict[str, float]:
    """Return a build's scores (0 to 100) in one category, by URL. Raises ProviderError."""
    statistics = get_json(access, f"/{project_id}/builds/{build['id']}/statistics", subject="The build's scores")
    if not isinstance(statistics, list):
        raise ProviderError("Lighthouse CI returned an invalid score list.")
    # Servers before 0.4 report averages instead of the median run.
    medians = _extract_scores(statistics, f"category_{category}_median")
    return medians or _extract_scores(statistics, f"category_{category}_average")


def _extract_scores(statistics: list[object], name: str) -> dict[str, float]:
    """Return the values of the named statistic by URL, scaled from 0-1 to 0-100."""
    scores = {}
    for statistic in statistics:
        url = dig(statistic, "url")
        if dig(statistic, "name") != name or not isinstance(url, str):
            continue
        value = dig(statistic, "value")
        is_number = isinstance(value, int | float) and not isinstance(value, bool)
        if is_number and 0 <= value <= 1:  # -1 means “not measured”
            scores[url] = float(value) * 100
    return scores
