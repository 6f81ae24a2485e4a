"""Discover the projects that a token can access across its owner's teams, with their production URLs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from rollback_portal.adapters.vercel.client import API
from rollback_portal.adapters.vercel.production_state import get_production_domains
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.pagination import Page, iter_items

PAGE_SIZE, MAX_PAGES = 100, 10
VERCEL_DOMAINS = (".vercel.app", ".now.sh")  # a custom domain is preferred over these


def discover_projects(access: ConnectionConfig) -> Sequence[DiscoveredResource]:
    """Return the projects sorted by name. Raises ProviderError.

    This combines the personal account's projects with those of each team. The personal list is unavailable (403 or 404)
    for newer accounts and team-scoped tokens, which is an error only if there are no teams either.
    """
    personal_response = API.read(access, "/v10/projects", {"limit": PAGE_SIZE})
    if personal_response.status not in (200, 403, 404):
        raise API.build_read_error(access, personal_response, "The project list")
    personal_projects = list(_parse_projects(personal_response.json(), team_id="", team_name=""))
    if cursor := dig(personal_response.json(), "pagination", "next"):
        personal_projects += _iter_team_projects(access, team_id="", team_name="", start=cursor)
    projects_by_id = {resource.settings["project_id"]: resource for resource in personal_projects}

    teams = _list_teams(access)
    if not teams and personal_response.status != 200:
        raise API.build_read_error(access, personal_response, "The project list")
    for team in teams:
        team_name = str(dig(team, "name") or dig(team, "slug") or "")
        for resource in _iter_team_projects(access, str(dig(team, "id")), team_name):
            projects_by_id[resource.settings["project_id"]] = resource
        if len(projects_by_id) >= MAX_DISCOVERED_RESOURCES:
            break

    resources = sorted(projects_by_id.values(), key=lambda resource: resource.name.casefold())
    return resources[:MAX_DISCOVERED_RESOURCES]


def _list_teams(access: ConnectionConfig) -> list[object]:
    response = API.read(access, "/v2/teams", {"limit": PAGE_SIZE})
    if response.status == 403:  # a project-scoped token cannot list teams
        return []
    teams = dig(response.json(), "teams") if response.ok else None
    if not isinstance(teams, list):
        raise API.build_read_error(access, response, "The team list")
    return [team for team in teams if isinstance(dig(team, "id"), str)]


def _iter_team_projects(
    access: ConnectionConfig, team_id: str, team_name: str, start: str | None = None
) -> Iterator[DiscoveredResource]:
    def fetch_page(cursor: str | None) -> Page[DiscoveredResource, str | None]:
        body = API.read_json(
            access,
            "/v10/projects",
            f"The project list for {team_name or 'the account'}",
            {"teamId": team_id, "limit": PAGE_SIZE, "from": cursor},
        )
        return Page(_parse_projects(body, team_id, team_name), dig(body, "pagination", "next"))

    return islice(iter_items(fetch_page, start=start, max_pages=MAX_PAGES), MAX_DISCOVERED_RESOURCES)


def _parse_projects(body: object, team_id: str, team_name: str) -> Iterator[DiscoveredResource]:
    projects = body if isinstance(body, list) else dig(body, "projects")
    for project in projects or []:
        if resource := _parse_project(project, team_id, team_name):
            yield resource


def _parse_project(project: object, team_id: str, team_name: str) -> DiscoveredResource | None:
    project_id = dig(project, "id")
    if not isinstance(project_id, str):
        return None
    settings = {"project_id": project_id}
    if team_id:
        settings["team_id"] = team_id
    name = str(dig(project, "name") or project_id)
    return DiscoveredResource(name, settings, url=_get_production_url(project), qualifier=team_name)


def _get_production_url(project: object) -> str:
    """Return the public production URL, preferring a custom domain to a Vercel or `api.` domain."""
    # The production target can be an unfinished build, which does not have the production domains yet.
    aliases = get_production_domains(project) or dig(project, "targets", "production", "alias") or []
    domains = [alias for alias in aliases if isinstance(alias, str)]
    if not domains:
        return ""
    # Custom domains come first, then non-API ones, then the shortest.
    domains.sort(key=lambda name: (name.endswith(VERCEL_DOMAINS), name.startswith("api."), len(name), name))
    return f"https://{domains[0]}"
