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

    services = []
    for candidate in portal.paginate("/services"):
        slugs = [candidate["slug"], *candidate.get("former_slugs", ())]
        if service is None or service in slugs:
            services.append(candidate)
    chosen_service = choose(
        "service",
        services,
        lambda candidate: f"{candidate['slug']}  {candidate['name']}",
        "Specify a service with --service SLUG.",
    )

    environments = []
    for candidate in chosen_service["environments"]:
        names = [candidate["name"], *candidate.get("former_names", ())]
        if environment is None or environment in names:
            environments.append(candidate)
    # Prefer production, the most likely target during an incident.
    production_environments = [candidate for candidate in environments if candidate["kind"] == "production"]
    chosen_environment = choose(
        "environment",
        production_environments or environments,
        lambda candidate: candidate["name"],
        "Specify an environment with --environment NAME.",
    )
    return EnvironmentName(chosen_service["slug"], chosen_environment["name"])


def resolve_incident(portal: PortalClient, reference: str | None) -> Incident:
    """Return the incident with this reference or id, or choose among the open ones if there is no reference."""
    if reference is None:
        return choose(
            "incident",
            list(portal.paginate("/incidents", state=ACTIVE)),
            format_incident,
            "Specify an incident, such as INC-12.",
        )
    if INCIDENT_REFERENCE_RE.fullmatch(reference):
        # Searching avoids paging through all incidents, and resolves a duplicate to the incident it was merged into.
        matches: list[Incident] = portal.get("/incidents", q=reference)["items"]
        if matches:
            return matches[0]
    incident: Incident = _get_by_reference(portal, "/incidents", reference)
    return incident


def resolve_rollback(portal: PortalClient, reference: str) -> Rollback | RollbackGroup:
    """Return the full rollback for an ID or a reference such as RB-7, or the rollback group for one such as CR-7."""
    path = "/rollback-groups" if reference.upper().startswith("CR-") else "/rollbacks"
    summary = _get_by_reference(portal, path, reference)
    rollback: Rollback | RollbackGroup = portal.get(f"{path}/{summary['id']}")
    return rollback


def format_incident(incident: Incident) -> str:
    """Format an incident as one line."""
    return f"{incident['reference']}  {incident['severity']}  {incident['title']}"


def _get_by_reference(portal: PortalClient, path: str, reference: str) -> Any:
    """Fetch a resource by its reference (such as INC-12 or RB-7) or by its ID."""
    _, separator, suffix = reference.rpartition("-")
    ends_with_number = bool(separator) and suffix.isdecimal()
    # The length limit rules out a UUID whose last group happens to be all digits.
    is_short_reference = ends_with_number and len(reference) < 20
    if is_short_reference:
        number = None if path == "/incidents" else int(suffix)  # only the lists of rollbacks have this filter
        for candidate in portal.paginate(path, number=number):
            if candidate["reference"].casefold() == reference.casefold():
                return candidate
        raise UsageError(
            f"{reference} not found, or you do not have access to it. Run "
            f"`{format_command('portal incidents --all')}` to list incidents."
        )
    return portal.get(f"{path}/{quote(reference, safe='')}")
