"""List the projects that a token reaches, in every team of its owner, each with its production address."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from apps.providers.adapters.vercel.client import API
from rollback_portal.sdk.capabilities.discovery import MOST_PLACES, Place
from rollback_portal.sdk.contract import Access
from rollback_portal.sdk.outcomes import dig

PAGE = 100
OWN_DOMAINS = (".vercel.app", ".now.sh")  # Vercel's own: people know a service by another one, where it has one


def places(access: Access) -> Sequence[Place]:
    """Return the projects by name. Raises ProviderError.

    Without a team Vercel lists the personal account's; newer accounts have none, and a token of one team has no other.
    """
    own = API.read(access, "/v10/projects", {"limit": PAGE})
    if own.status not in (200, 403, 404):
        raise API.unreadable(access, own, "The list of projects")
    found = {place.settings["project_id"]: place for place in _listed(own.json(), "", "")}
    teams = _teams(access)
    if not teams and own.status != 200:
        raise API.unreadable(access, own, "The list of projects")
    for team in teams:
        name = str(dig(team, "name") or dig(team, "slug") or "")
        found |= {place.settings["project_id"]: place for place in _of_team(access, str(dig(team, "id")), name)}
        if len(found) >= MOST_PLACES:
            break
    return sorted(found.values(), key=lambda place: place.name.casefold())[:MOST_PLACES]


def _teams(access: Access) -> list[Any]:
    answer = API.read(access, "/v2/teams", {"limit": PAGE})
    if answer.status == 403:  # a token of one project may not ask for teams
        return []
    teams = dig(answer.json(), "teams") if answer.ok else None
    if not isinstance(teams, list):
        raise API.unreadable(access, answer, "The list of teams")
    return [team for team in teams if isinstance(dig(team, "id"), str)]


def _of_team(access: Access, team: str, name: str) -> Iterator[Place]:
    following: Any = None
    for _ in range(MOST_PLACES // PAGE):
        answer = API.read(access, "/v10/projects", {"teamId": team, "limit": PAGE, "from": following})
        if not answer.ok:
            raise API.unreadable(access, answer, f"The list of projects of {name}")
        yield from _listed(answer.json(), team, name)
        following = dig(answer.json(), "pagination", "next")
        if not following:
            return


def _listed(body: Any, team: str, name: str) -> Iterator[Place]:
    projects = body if isinstance(body, list) else dig(body, "projects") or []
    return (place for place in (_place(project, team, name) for project in projects) if place)


def _place(project: Any, team: str, name: str) -> Place | None:
    key = dig(project, "id")
    if not isinstance(key, str):
        return None
    settings = {"project_id": key, **({"team_id": team} if team else {})}
    return Place(str(dig(project, "name") or key), settings, _address(project), name)


def _address(project: Any) -> str:
    """Return the address by which people know production: a domain of their own before one of Vercel's or an API's."""
    names = [name for name in dig(project, "targets", "production", "alias") or [] if isinstance(name, str)]
    ordered = sorted(names, key=lambda name: (name.endswith(OWN_DOMAINS), name.startswith("api."), len(name), name))
    return f"https://{ordered[0]}" if ordered else ""
