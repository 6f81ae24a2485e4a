"""Authorisation matrix generated from the routes: route × boundary actor × own, foreign or missing object."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from tests.security.actors import Actor, ResponseSummary
from tests.security.path_parameters import has_tenant_object
from tests.security.routes import OPERATIONS, PAGES, ROUTES, Route
from tests.security.table import ACCESS_RULES, AccessRule, find_access_rule
from tests.security.world import Tenant

Actors = dict[str, Actor]
Tenants = tuple[Tenant, Tenant]
METHOD_NOT_ALLOWED = 405
REMOVED_PERSONA, SUPERUSER_PERSONA, STAKEHOLDER_PERSONA = "removed", "everything", "stakeholder"
AREA_RE = re.compile(r"(?:/api/v1)?/[\w-]*")
# Internal data in `world.Tenant`: release references, the playbook step and colleagues' emails.
INTERNAL_DATA_RE = re.compile(r"dpl_\d|Put the previous version back|\b(?!stakeholder@)[a-z]+@harbour\.example")
AREAS: dict[str, list[Route]] = {}  # routes grouped by path prefix
for area_route in [*PAGES, *OPERATIONS]:
    AREAS.setdefault(AREA_RE.match(area_route.path)[0], []).append(area_route)  # type: ignore[index]


def test_routes_and_access_rules_match_one_to_one() -> None:
    assert [str(route) for route in ROUTES if find_access_rule(route.method, route.name) is None] == [], (
        "Add an access rule to tests/security/table.py."
    )
    # Conversely, no rule may be left without a route. The gallery routes exist only in demo mode.
    route_keys = {str(route) for route in ROUTES} | {route.name for route in ROUTES} | {"gallery", "gallery_page"}
    assert sorted(set(ACCESS_RULES) - route_keys) == []


@pytest.mark.parametrize("area", AREAS)
def test_route_enforces_its_access_rule(
    db: None, tenants: Tenants, session_actors: Actors, token_actors: Actors, area: str
) -> None:
    violations = []
    for route in AREAS[area]:
        actors = token_actors if route.is_api else session_actors
        violations += [f"{route}: {violation}" for violation in _find_violations(route, actors, tenants)]
    assert not violations, "\n".join(violations)


def _find_violations(route: Route, actors: Actors, tenants: Tenants) -> Iterator[str]:
    """Request the route as each boundary actor and yield every violation of its access rule."""
    rule = find_access_rule(route.method, route.name)
    if rule is None:
        yield "Add an access rule to tests/security/table.py."
        return
    yield from _check_unauthenticated(route, rule, actors[REMOVED_PERSONA])
    active_actors = {name: actor for name, actor in actors.items() if name != REMOVED_PERSONA}
    # Authorised actors go first, because only they find out whether the route supports the method.
    for name in sorted(
        _select_boundary_actors(route, rule, active_actors),
        key=lambda actor_name: not active_actors[actor_name].may_use(route, rule),
    ):
        response = active_actors[name].request(
            route, rule, active_actors[name].resources, as_htmx=not _should_allow(route, rule, active_actors[name])
        )
        if response.status == METHOD_NOT_ALLOWED:
            return
        yield from (f"{name}: {violation}" for violation in _check_member(route, rule, active_actors[name], response))
    if has_tenant_object(route):
        # Check the all-permissions user and one denied actor, who represents the rest.
        denied_name = next(
            (name for name, actor in active_actors.items() if not actor.may_use(route, rule)), SUPERUSER_PERSONA
        )
        for name in {denied_name, SUPERUSER_PERSONA}:
            yield from (
                f"{name}: {violation}"
                for violation in _check_tenant_isolation(route, rule, active_actors[name], tenants)
            )


def _select_boundary_actors(route: Route, rule: AccessRule, actors: Actors) -> list[str]:
    """Return the least privileged actors who are allowed and the most privileged who are denied.

    Permissions are additive, so the outcome for other actors follows from these. Personas named in the rule are always
    included, as is the stakeholder for every GET they may make.
    """
    selected, seen_profiles = [], set()
    for name, actor in actors.items():
        is_allowed = actor.may_use(route, rule)
        peers = {peer_name: peer for peer_name, peer in actors.items() if peer.may_use(route, rule) == is_allowed}
        closer_peers = [
            peer_name
            for peer_name, peer in peers.items()
            if (actor.has_more_access_than(peer) if is_allowed else peer.has_more_access_than(actor))
        ]
        profile = (actor.permissions, actor.scopes, actor.is_service, is_allowed)
        is_stakeholder_read = name == STAKEHOLDER_PERSONA and route.method == "GET" and is_allowed
        if name in rule.personas or is_stakeholder_read or not (closer_peers or profile in seen_profiles):
            selected.append(name)
            seen_profiles.add(profile)
    return selected


def _check_unauthenticated(route: Route, rule: AccessRule, removed: Actor) -> Iterator[str]:
    """Check that anonymous and deactivated users learn nothing, not even whether an object exists."""
    anonymous = Actor("anonymous", resources=removed.resources)
    responses = [anonymous.request(route, rule, removed.resources)]
    if has_tenant_object(route):
        responses.append(anonymous.request(route, rule, None))
        if responses[0].fingerprint != responses[1].fingerprint:
            yield "anonymous: responses differ for existing and missing objects"
    for actor, response in [
        *((anonymous, anonymous_response) for anonymous_response in responses),
        (removed, removed.request(route, rule, removed.resources)),
    ]:
        yield from (f"{actor.name}: {violation}" for violation in _check_response_invariants(route, response))
        if not rule.public_reason and not response.requires_authentication:
            yield f"{actor.name} was allowed: {response.status} {response.text}"


def _should_allow(route: Route, rule: AccessRule, actor: Actor) -> bool:
    return bool(rule.public_reason) or actor.may_use(route, rule)


def _check_member(route: Route, rule: AccessRule, actor: Actor, response: ResponseSummary) -> Iterator[str]:
    """Check that a member gets access exactly as the rule states, and a stakeholder sees nothing internal."""
    yield from _check_response_invariants(route, response)
    was_allowed = not response.is_denied and not response.requires_authentication
    if not rule.public_reason and was_allowed != _should_allow(route, rule, actor):
        yield f"was {'allowed' if was_allowed else 'denied'}: {response.status} {response.text}"
    if actor.name == STAKEHOLDER_PERSONA and route.method == "GET":
        yield from (
            f"can read internal data “{leak}”" for leak in sorted(set(INTERNAL_DATA_RE.findall(response.full_text)))
        )


def _check_tenant_isolation(route: Route, rule: AccessRule, actor: Actor, tenants: Tenants) -> Iterator[str]:
    """Check that foreign objects look missing. The tenants are built alike, so one direction is enough."""
    foreign_response = actor.request(route, rule, tenants[1].get_object_ids(SUPERUSER_PERSONA), as_htmx=True)
    yield from _check_foreign_looks_missing(route, foreign_response, actor.request(route, rule, None, as_htmx=True))


def _check_foreign_looks_missing(route: Route, foreign: ResponseSummary, missing: ResponseSummary) -> Iterator[str]:
    """Check that another tenant's object is denied with exactly the same response as a nonexistent one."""
    yield from _check_response_invariants(route, foreign)
    if foreign.fingerprint != missing.fingerprint:
        yield f"foreign and missing differ: {foreign.status} {foreign.text} / {missing.status} {missing.text}"
    # The routing key is in a JSON body, so the form data of this test is rejected before authentication.
    unauthenticated_status = 400 if route.name == "pagerduty_enqueue" else 401
    if not foreign.is_denied and foreign.status not in {unauthenticated_status, METHOD_NOT_ALLOWED}:
        yield f"a foreign object returned {foreign.status} {foreign.text}"


def _check_response_invariants(route: Route, response: ResponseSummary) -> Iterator[str]:
    """Check that the request caused no server error and that a GET wrote nothing."""
    if response.status >= 500 and route.name != "readyz":
        yield f"server error: {response.status} {response.text}"
    if route.method == "GET" and response.written_tables:
        yield f"GET wrote to {', '.join(response.written_tables)}"
