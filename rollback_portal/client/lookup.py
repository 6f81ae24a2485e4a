"""Resolves the service, environment, incident or rollback that a command names, or the only one there is."""

from __future__ import annotations

import re
from typing import Any, NamedTuple
from urllib.parse import quote

from rollback_portal.client.api_client import PortalClient, UsageError
from rollback_portal.client.resources import Incident, Rollback, RollbackGroup
from rollback_portal.client.terminal import choose
from rollback_portal.distribution import format_command

ACTIVE = "active"
INCIDENT_REFERENCE_RE = re.compile(r"INC-[0-9]{1,9}", re.IGNORECASE)


class EnvironmentName(NamedTuple):
    """A service's slug and the name of one of its environments."""

    service: str
    environment: str


def resolve_environment(portal: PortalClient, service: str | None, environment: str | None) -> EnvironmentName:
    """Fill in whichever name is missing. Raises UsageError if the choice is ambiguous."""
    if service and environment:
        return EnvironmentName(service, environment)
    services = [
        candidate
        for candidate in portal.paginate("/services")
        if service in (None, candidate["slug"], *candidate.get("former_slugs", ()))
    ]
    chosen_service = choose(
        "service",
        services,
        lambda candidate: f"{candidate['slug']}  {candidate['name']}",
        "Specify a service with --service SLUG.",
    )
    environments = [
        candidate
        for candidate in chosen_service["environments"]
        if environment in (None, candidate["name"], *candidate.get("former_names", ()))
    ]
    # Prefer production, the most likely target during an incident.
    environments = [candidate for candidate in environments if candidate["kind"] == "production"] or environments
    chosen_environment = choose(
        "environment",
        environments,
        lambda candidate: candidate["name"],
        "Specify an environment with --environment NAME.",
    )
    return EnvironmentName(chosen_service["slug"], chosen_environment["name"])


def resolve_incident(portal: PortalClient, reference: str | None) -> Incident:
    """Return the incident with this reference or id, or the only open one. A merged incident yields its survivor."""
    if reference is None:
        return choose(
            "incident",
            list(portal.paginate("/incidents", state=ACTIVE)),
            format_incident,
            "Specify an incident, such as INC-12.",
        )
    if INCIDENT_REFERENCE_RE.fullmatch(reference):
        matches: list[Incident] = portal.get("/incidents", q=reference)["items"]
        if matches:
            return matches[0]
    incident: Incident = _get_by_reference(portal, "/incidents", reference)
    return incident


def resolve_rollback(portal: PortalClient, reference: str) -> Rollback | RollbackGroup:
    """Return the run with this reference or id, including its steps, or the coordinated rollback that CR-7 names."""
    path = "/rollback-groups" if reference.upper().startswith("CR-") else "/rollbacks"
    summary = _get_by_reference(portal, path, reference)
    rollback: Rollback | RollbackGroup = portal.get(f"{path}/{summary['id']}")
    return rollback


def format_incident(incident: Incident) -> str:
    """Format an incident as one line."""
    return f"{incident['reference']}  {incident['severity']}  {incident['title']}"


def _get_by_reference(portal: PortalClient, path: str, reference: str) -> Any:
    """Fetch a resource by its reference (such as INC-12 or RB-7) or by its ID."""
    # The length limit rules out a UUID whose last group happens to be all digits.
    is_short_reference = "-" in reference and reference.rpartition("-")[2].isdecimal() and len(reference) < 20
    if is_short_reference:
        for candidate in portal.paginate(path):
            if candidate["reference"].casefold() == reference.casefold():
                return candidate
        raise UsageError(
            f"{reference} not found, or you do not have access to it. Run "
            f"`{format_command('portal incidents --all')}` to list incidents."
        )
    return portal.get(f"{path}/{quote(reference, safe='')}")
