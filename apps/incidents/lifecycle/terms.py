"""An organisation's incident settings: its severity definitions and its list of clients."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from uuid import UUID

from django.db import transaction

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Actor, may
from apps.approvals.rules import normalise_severity
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_multiline_text, clean_name, clean_text
from apps.core.parsing.whitespace import excerpt, normalise_whitespace
from apps.incidents import events
from apps.incidents.models import URGENT_SEVERITIES, Client, Incident, Severity, SeverityDefinition
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.durations import format_duration

MAX_CLIENTS = 1000
MAX_RESPONSE_MINUTES = 10_080  # one week
DEFAULT_MEANINGS = {  # used unless the organisation defines its own
    Severity.P0: "complete outage for all users",
    Severity.P1: "major functionality is down for many users",
    Severity.P2: "partial impact on some users",
    Severity.P3: "minor issue, not urgent",
}


def list_severity_definitions(organisation_id: UUID) -> list[SeverityDefinition]:
    """Return the definition of each severity, most severe first, using defaults where none is stored."""
    custom = {
        definition.severity: definition
        for definition in SeverityDefinition.objects.filter(organisation_id=organisation_id)
    }
    return [
        custom.get(severity) or SeverityDefinition(severity=severity, meaning=default_meaning)
        for severity, default_meaning in DEFAULT_MEANINGS.items()
    ]


def get_severity_choices(organisation_id: UUID) -> list[tuple[str, str]]:
    """Return form choices with labels like “P1 – High, respond within 15m: a major feature fails.”"""
    return [
        (definition.severity, format_severity(definition)) for definition in list_severity_definitions(organisation_id)
    ]


def format_severity(definition: SeverityDefinition) -> str:
    """Format a severity definition on one line. The response time comes early because narrow fields truncate it."""
    labels = [definition.name] if definition.name else []
    if definition.respond_minutes:
        response_time = format_duration(definition.respond_minutes * 60)
        labels.append(f"respond within {response_time}")
    prefix = ", ".join(labels)
    meaning = definition.meaning or DEFAULT_MEANINGS[Severity(definition.severity)]
    description = f"{prefix}: {meaning}" if prefix else meaning
    return f"{definition.severity} – {description}"


def parse_severity(organisation_id: UUID, text: str) -> str:
    """Return P0 to P3 for a severity code or the organisation's name for it. Raises `InvalidInputError` otherwise."""
    if code := normalise_severity(text):
        return code
    named_definitions = [definition for definition in list_severity_definitions(organisation_id) if definition.name]
    matches = [
        definition.severity
        for definition in named_definitions
        if _normalise_name(definition.name) == _normalise_name(text)
    ]
    if len(matches) == 1:
        return matches[0]
    if matches:
        ambiguous_codes = " and ".join(matches)
        raise InvalidInputError(
            f"“{excerpt(text)}” matches {ambiguous_codes}. Use the severity code instead.", field="severity"
        )
    names = ", ".join(f"{definition.severity} “{definition.name}”" for definition in named_definitions)
    hint = f" Custom names: {names}." if names else " To use other names, add them to the severity definitions."
    raise InvalidInputError(f"Severity must be P0, P1, P2 or P3.{hint}", field="severity")


def parse_severity_filter(organisation_id: UUID, text: str | None) -> str | None:
    """Return the severity code for a filter. An unknown value is returned unchanged and matches nothing."""
    try:
        return parse_severity(organisation_id, text) if text else text
    except InvalidInputError:
        return text


@transaction.atomic
def define_severity(
    organisation: Organisation,
    *,
    by: Actor,
    severity: str,
    name: str = "",
    meaning: str = "",
    respond_minutes: int | None = None,
) -> SeverityDefinition:
    """Store the organisation's definition of a severity. Idempotent.

    Raises `ForbiddenError` or `InvalidInputError`.
    """
    may(by, ADMINISTER).raise_if_denied()
    severity = parse_severity(organisation.pk, severity)
    if respond_minutes is not None and not 1 <= respond_minutes <= MAX_RESPONSE_MINUTES:
        raise InvalidInputError("Response time must be between 1 minute and 1 week.", field="respond_minutes")
    name = clean_text(name, "name", limit=40, required=False)
    meaning = clean_multiline_text(meaning, "meaning", limit=300, required=False)
    single_line_meaning = " ".join(meaning.split())
    values = {"name": name, "meaning": single_line_meaning, "respond_minutes": respond_minutes}

    definition, _ = SeverityDefinition.objects.select_for_update().get_or_create(
        organisation=organisation, severity=severity
    )
    if any(getattr(definition, field) != value for field, value in values.items()):
        for field, value in values.items():
            setattr(definition, field, value)
        definition.save()
        description = format_severity(definition).removeprefix(f"{severity} – ")
        record_event(events.SEVERITIES_DEFINED, definition, by=by, severity=severity, meaning=description)
    return definition


def list_clients(organisation_id: UUID) -> list[Client]:
    """Return the active clients, ordered by name."""
    return list(Client.objects.filter(organisation_id=organisation_id, retired=False))


@transaction.atomic
def set_clients(organisation: Organisation, *, by: Actor, names: Sequence[str]) -> list[Client]:
    """Replace the organisation's list of clients. Removed clients are retired and stay on past incidents.

    Names are case-insensitive, and the first spelling wins. Raises `ForbiddenError` or `InvalidInputError`.
    """
    may(by, ADMINISTER).raise_if_denied()
    if len(names) > MAX_CLIENTS:
        raise InvalidInputError(f"You can add at most {MAX_CLIENTS} clients.", field="names")
    clean_names = [normalise_whitespace(clean_name(name, "names", limit=120)) for name in names]
    # In reverse order, an earlier spelling overwrites a later one.
    spellings = {name.casefold(): name for name in reversed(clean_names)}
    unique_names = spellings.values()

    Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)  # serialises concurrent changes
    _update_capitalisation(organisation, unique_names)
    current_names = {client.name for client in list_clients(organisation.pk)}
    added = [name for name in unique_names if name not in current_names]
    removed = sorted(current_names - set(unique_names))
    Client.objects.filter(organisation=organisation, name__in=removed).update(retired=True)
    retired_clients = Client.objects.filter(organisation=organisation, name__in=added)
    retired_names = set(retired_clients.values_list("name", flat=True))
    retired_clients.update(retired=False)
    Client.objects.bulk_create(
        Client(organisation=organisation, name=name) for name in added if name not in retired_names
    )

    changes = []
    if added:
        changes.append(f"added {_summarise_names(added)}")
    if removed:
        changes.append(f"removed {_summarise_names(removed)}")
    if changes:
        record_event(events.CLIENTS_CHANGED, organisation, by=by, changes=" and ".join(changes))
    return list_clients(organisation.pk)


def _update_capitalisation(organisation: Organisation, names: Iterable[str]) -> None:
    """Rename existing clients to the new capitalisation, so that they keep their incidents and notifications."""
    existing_names = set(Client.objects.filter(organisation=organisation).values_list("name", flat=True))
    new_spellings = {name.casefold(): name for name in names if name not in existing_names}
    for client in list_clients(organisation.pk):
        if client.name.casefold() in new_spellings:
            client.name = new_spellings.pop(client.name.casefold())
            client.save(update_fields=["name"])


def _normalise_name(name: str) -> str:
    """Normalise a name for comparison, so that SEV-1, Sev 1 and sev1 are equal."""
    return normalise_whitespace(name).casefold().replace(" ", "").replace("-", "")


def _summarise_names(names: Sequence[str]) -> str:
    extra_count = len(names) - 5
    return ", ".join(names[:5]) + (f" and {extra_count} more" if extra_count > 0 else "")


def is_urgent(incident: Incident | None) -> bool:
    """Return True if the incident is severe enough to override quiet hours and to page."""
    return incident is not None and incident.severity in URGENT_SEVERITIES
