"""The `incidents` and `declare` subcommands."""

from __future__ import annotations

from argparse import Namespace
from typing import Any

from rollback_portal.client import lookup
from rollback_portal.client.api_client import PortalClient, UsageError
from rollback_portal.client.terminal import choose, format_age, format_table, is_interactive, prompt, sanitise
from rollback_portal.distribution import format_command


def list_incidents(portal: PortalClient, args: Namespace) -> list[dict[str, Any]]:
    """Return the open incidents, newest first, or all incidents with --all."""
    return list(portal.paginate("/incidents", state=None if args.all else lookup.ACTIVE, service=args.service))


def format_incidents(incidents: list[dict[str, Any]]) -> str:
    if not incidents:
        return "No open incidents."
    rows = [
        (
            incident["reference"],
            incident["severity"],
            incident["state"].replace("_", " "),
            f"{incident['service']} {incident['environment']}",
            format_age(incident["started_at"] or incident["declared_at"]),
            incident["title"],
        )
        for incident in incidents
    ]
    return format_table(("", "", "STATE", "ENVIRONMENT", "AGE", "TITLE"), rows)


def declare(portal: PortalClient, args: Namespace) -> dict[str, Any]:
    """Declare an incident, prompting for missing details. Raises UsageError if there is no terminal."""
    title = args.title or (prompt("Incident title:") if is_interactive() else "")
    if not title:
        raise UsageError(f"A title is required: {format_command('portal declare')} 'TITLE'.")
    severity = args.severity
    if not severity:
        severities = portal.get("/severities")["items"]
        hint = "Specify a severity, such as --severity P1."
        choice = choose("severity", severities, lambda option: f"{option['severity']}  {option['meaning']}", hint)
        severity = choice["severity"]
    service, environment = lookup.resolve_environment(portal, args.service, args.environment)
    body = {"title": title, "severity": severity, "service": service, "environment": environment}
    incident: dict[str, Any] = portal.post("/incidents", {**body, "summary": args.summary})
    return incident


def format_declaration(incident: dict[str, Any]) -> str:
    """Return a summary of the new incident and the suggested next commands."""
    reference = incident["reference"]
    return (
        f"{sanitise(lookup.format_incident(incident))}\n{incident['html_url']}\n"
        f"Next: {format_command(f'portal propose {reference}')}, or {format_command(f'portal watch {reference}')}."
    )
