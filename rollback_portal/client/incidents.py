"""The `incidents`, `declare`, `page`, `affect`, `resolve`, `edit` and `merge` subcommands."""

from __future__ import annotations

from argparse import Namespace
from typing import TypedDict, final

from rollback_portal.client import lookup
from rollback_portal.client.api_client import PortalClient, RejectedError, UsageError
from rollback_portal.client.resources import AffectedEnvironment, Incident
from rollback_portal.client.terminal import (
    choose,
    format_age,
    format_table,
    format_time,
    is_interactive,
    print_message,
    prompt,
    sanitise,
)
from rollback_portal.distribution import format_command

IMPACTS = ("degraded", "partial_outage", "major_outage")
START_LABELS = {"measured": "Started", "stated": "Started", "declared": "Declared"}


@final
class MergePreview(TypedDict):
    survivor: Incident
    survivor_effects: list[str]
    duplicate: Incident
    duplicate_effects: list[str]


class PageRecipient(TypedDict):
    name: str


class SentPage(TypedDict):
    recipients: list[PageRecipient]


def list_incidents(portal: PortalClient, args: Namespace) -> list[Incident]:
    """Return the open incidents, newest first, or all incidents with --all."""
    return list(portal.paginate("/incidents", state=None if args.all else lookup.ACTIVE, service=args.service))


def format_incidents(incidents: list[Incident]) -> str:
    if not incidents:
        return "No open incidents."
    rows = [
        (
            incident["reference"],
            incident["severity"],
            incident["state"].replace("_", " "),
            _format_location(incident),
            format_age(incident["started_at"] or incident["declared_at"]),
            incident["title"],
        )
        for incident in incidents
    ]
    headings = ("", "", "STATE", "ENVIRONMENT", "AGE", "TITLE")  # the reference and severity have no heading
    return format_table(headings, rows)


def _format_location(incident: Incident) -> str:
    """Return the primary environment, followed by the number of other affected environments, if any."""
    primary = f"{incident['service']} {incident['environment']}"
    additional_count = len(incident["environments"]) - 1
    return f"{primary} +{additional_count}" if additional_count > 0 else primary


def declare(portal: PortalClient, args: Namespace) -> Incident:
    """Declare an incident, prompting for missing details. Raises UsageError if there is no terminal."""
    title = args.title
    if not title and is_interactive():
        title = prompt("Incident title:")
    if not title:
        raise UsageError(f"A title is required: {format_command('portal declare')} 'TITLE'.")
    severity = args.severity
    if not severity:
        severities = portal.get("/severities")["items"]
        hint = "Specify a severity, such as --severity P1."
        choice = choose("severity", severities, lambda option: f"{option['severity']}  {option['meaning']}", hint)
        severity = choice["severity"]
    service, environment = lookup.resolve_environment(portal, args.service, args.environment)
    body = {
        "title": title,
        "severity": severity,
        "service": service,
        "environment": environment,
        "impact": args.impact,
        "environments": [_parse_environment(text) for text in args.also],
        "summary": args.summary,
        "started_at": args.started_at,
        "resolved_at": args.ended_at,
    }
    incident: Incident = portal.post("/incidents", body)
    return incident


def format_declaration(incident: Incident) -> str:
    """Return a summary of the new incident and the suggested next commands."""
    if incident["resolved_at"]:
        return format_period(incident)
    reference = incident["reference"]
    headline = sanitise(lookup.format_incident(incident))
    propose_command = format_command(f"portal propose {reference}")
    watch_command = format_command(f"portal watch {reference}")
    return f"{headline}\n{incident['html_url']}\nNext: {propose_command}, or {watch_command}."


def send_page(portal: PortalClient, args: Namespace) -> SentPage:
    incident = _get_for_write(portal, args.incident)
    body = {"user": args.user, "role": args.role, "message": args.message}
    # An empty --user or --role must be rejected, because omitting it would page the on-call responder.
    page: SentPage = portal.post(f"/incidents/{incident['id']}/pages", body, keep_empty=("user", "role"))
    return page


def format_page(page: SentPage) -> str:
    names = ", ".join(recipient["name"] for recipient in page["recipients"])
    return f"Paging {sanitise(names)}. The incident shows whether they answer."


def resolve(portal: PortalClient, args: Namespace) -> Incident:
    """Resolve an incident, now or as of --ended-at."""
    incident = _get_for_write(portal, args.incident)
    body = {"note": args.note, "anyway": args.anyway, "resolved_at": args.ended_at}
    if args.keep_instructions:
        body["keep_instructions"] = True
    try:
        incident = portal.post(f"/incidents/{incident['id']}/resolution", body)
    except RejectedError as error:
        # "confirm" names the request field that overrides the rejection.
        if error.problem.get("confirm") != "anyway":
            raise
        raise RejectedError(error.problem, "Add --anyway to confirm.") from None
    return incident


def edit(portal: PortalClient, args: Namespace) -> Incident:
    """Correct the given details of an incident. Raises UsageError if there are none."""
    fields = {"title": args.title, "started_at": args.started_at, "resolved_at": args.ended_at}
    changes = {name: value for name, value in fields.items() if value is not None}
    if not changes:
        raise UsageError("Specify --title, --started-at or --ended-at.")
    incident = _get_for_write(portal, args.incident)
    corrected: Incident = portal.patch(f"/incidents/{incident['id']}", changes)
    return corrected


def format_period(incident: Incident) -> str:
    """Return the incident with its start and end in local time."""
    end = f", ended {format_time(incident['resolved_at'])}" if incident["resolved_at"] else ""
    label = START_LABELS.get(incident["start_source"], "Since")
    period = f"{label} {format_time(incident['started_at'])}{end}."
    headline = sanitise(lookup.format_incident(incident))
    return f"{headline}\n{period}\n{incident['html_url']}"


def merge(portal: PortalClient, args: Namespace) -> Incident | MergePreview:
    """Merge a duplicate after confirmation and return the survivor. With --dry-run, return the preview."""
    duplicate = _get_for_write(portal, args.duplicate)
    path = f"/incidents/{duplicate['id']}/merge"
    if args.dry_run or not args.yes:
        preview: MergePreview = portal.get(path, into=args.into)
        if args.dry_run:
            return preview
        print_message(_format_preview(preview))
        if not is_interactive():
            raise UsageError("A merge cannot be undone. Nothing was changed. Add --yes to confirm.")
        answer = prompt("Merge? This cannot be undone. [y/N]")
        if answer.lower() not in ("y", "yes"):
            raise UsageError("Cancelled. Nothing was changed.")
    survivor: Incident = portal.post(path, {"into": args.into, "reason": args.reason})
    return survivor


def format_merge(result: Incident | MergePreview) -> str:
    """Format the surviving incident, or the preview of a dry run."""
    if "survivor" in result:  # only a preview has this key
        return f"{_format_preview(result)}\nNothing was changed."
    return f"Merged into {sanitise(lookup.format_incident(result))}\n{result['html_url']}"


def _format_preview(preview: MergePreview) -> str:
    lines = [
        f"Continues: {lookup.format_incident(preview['survivor'])}",
        *(f"  {effect}" for effect in preview["survivor_effects"]),
        f"Closes as a duplicate: {lookup.format_incident(preview['duplicate'])}",
        *(f"  {effect}" for effect in preview["duplicate_effects"]),
    ]
    return sanitise("\n".join(lines))


def _get_for_write(portal: PortalClient, reference: str | None) -> Incident:
    """Return the named incident. Reject a merged one, rather than change the incident that it was merged into."""
    incident = lookup.resolve_incident(portal, reference)
    # The lookup follows merges, so it returns a different incident if the named one was merged.
    identifiers = (incident["reference"].casefold(), incident["id"])
    if reference and reference.casefold() not in identifiers:
        detail = f"{reference} was merged into {incident['reference']}. Nothing was changed."
        raise RejectedError({"status": 409, "code": "incident_merged", "detail": detail, "merged_into": incident["id"]})
    return incident


def affect(portal: PortalClient, args: Namespace) -> Incident:
    """Add, remove or mark as recovered an affected environment, or change the primary one. Return the incident."""
    incident = lookup.resolve_incident(portal, args.incident)
    path = f"/incidents/{incident['id']}"
    if args.add:
        incident = portal.post(f"{path}/environments", {**_parse_environment(args.add), "recovered": False})
    elif args.move_to:
        incident = portal.patch(path, _parse_environment(args.move_to))
    elif args.recovered:
        entry = _find_affected(incident, args.recovered)
        body = {"service": entry["service"], "environment": entry["environment"], "recovered": True}
        incident = portal.post(f"{path}/environments", body)
    elif args.remove:
        entry = _find_affected(incident, args.remove)
        incident = portal.delete(f"{path}/environments/{entry['id']}")
    return incident


def format_environments(incident: Incident) -> str:
    rows = []
    for entry in incident["environments"]:
        location = f"{entry['service']}/{entry['environment']}"
        impact = "recovered" if entry["recovered_at"] else entry["impact"].replace("_", " ")
        primary_label = "primary" if entry["primary"] else ""
        rows.append((location, impact, primary_label))
    headline = sanitise(lookup.format_incident(incident))
    table = format_table(("ENVIRONMENT", "IMPACT", ""), rows)
    return f"{headline}\n{table}"


def _parse_environment(text: str) -> dict[str, str]:
    """Parse SERVICE/ENVIRONMENT[=IMPACT]. Raises UsageError."""
    location, _, impact = text.partition("=")
    service, _, environment = location.partition("/")
    is_incomplete = not service or not environment
    has_unknown_impact = "=" in text and impact not in IMPACTS
    if is_incomplete or has_unknown_impact:
        raise UsageError(
            f"Cannot read “{sanitise(text)}”. Write SERVICE/ENVIRONMENT, optionally with =IMPACT: {', '.join(IMPACTS)}."
        )
    fields = {"service": service, "environment": environment}
    if impact:
        fields["impact"] = impact
    return fields


def _find_affected(incident: Incident, location: str) -> AffectedEnvironment:
    for entry in incident["environments"]:
        if f"{entry['service']}/{entry['environment']}" == location:
            return entry
    raise UsageError(f"{incident['reference']} does not affect {sanitise(location)}. Nothing was changed.")
