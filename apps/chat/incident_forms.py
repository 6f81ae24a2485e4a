"""Chat forms that declare and resolve an incident, post a status update and add a chat message to the timeline.

Each form has a builder and a submit function. Submit functions call the same lifecycle functions as the web views, and
raise ApplicationError.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime

from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import COMMUNICATE, DECLARE, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.approvals.models import ApprovalRequest
from apps.chat.command_context import CommandContext, build_link_button, get_submitted_incident
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.pickers.form_fields import format_lookup_error
from apps.core.pickers.picker import Choice
from apps.deployments.models import Environment
from apps.deployments.pickers import build_environment_picker
from apps.incidents import lifecycle
from apps.incidents.lifecycle import declare, resolve
from apps.incidents.models import Incident, Severity
from apps.incidents.permissions import may_declare, may_lead
from apps.incidents.timeline import add_note
from apps.notifications.people import get_active_accounts
from apps.status_pages.permissions import may_post_update
from apps.status_pages.status_labels import INSTRUCTIONS
from apps.status_pages.subscribers import describe_update_delivery
from apps.status_pages.updates import (
    AUDIENCE_LABELS,
    NOT_SCHEDULED,
    describe_cancelled_runs,
    describe_required_approvers,
    list_resolution_effects,
    post_update,
)
from apps.timeline.models import Visibility
from rollback_portal.sdk.capabilities.chat import FormSubmission, Message, SharedMessage
from rollback_portal.sdk.capabilities.chat_forms import (
    MAX_INPUT_LENGTH,
    MAX_OPTIONS,
    Dialog,
    FieldKind,
    Form,
    FormField,
)
from rollback_portal.sdk.timestamps import parse_timestamp

DECLARE_FORM = "declare"
UPDATE_FORM = "update"
NOTE_FORM = "note"
RESOLVE_FORM = "resolve"
MAX_SOURCE_LENGTH = 200
MAX_EXAMPLES = 5
NO_DEADLINE_OPTION = "none"
AUDIENCE_OPTIONS = (
    (Visibility.STAKEHOLDER.value, "Stakeholders"),
    (Visibility.PUBLIC.value, "Public (status page)"),
    (Visibility.INTERNAL.value, "Team (internal)"),
)
NEXT_UPDATE_OPTIONS = (
    *((str(minutes), f"In {minutes} minutes") for minutes in (5, 15, 30, 60)),
    (NO_DEADLINE_OPTION, "Not scheduled"),
)


def build_declare_form(context: CommandContext) -> Form:
    """Return the form that declares an incident, with the command's text as the title."""
    person = context.person
    may_declare(person).raise_if_denied()
    severities = tuple(lifecycle.get_severity_choices(person.organisation_id))
    fields = (
        FormField("title", "Title", initial=" ".join(context.text.split()), help="Visible to stakeholders."),
        FormField("severity", "Severity", FieldKind.SELECT, initial=Severity.P1.value, options=severities),
        _build_environment_field(person),
        FormField("summary", "Summary", FieldKind.MULTILINE, required=False, help="Never shown to stakeholders."),
        FormField("externally_visible", "Visible to customers", FieldKind.CHECKBOX, required=False),
        FormField("privacy_at_risk", "Personal data or compliance is at risk", FieldKind.CHECKBOX, required=False),
    )
    return Form(DECLARE_FORM, title="Declare incident", submit_label="Declare incident", fields=fields)


def submit_declaration(person: Person, submission: FormSubmission) -> Message:
    """Declare the incident, with the person as its commander."""
    values = submission.values
    may_declare(person).raise_if_denied()
    environment = _resolve_environment(person, values.get("environment", ""))
    incident = declare(
        person.organisation,
        by=person,
        title=values.get("title", ""),
        severity=values.get("severity", ""),
        service=environment.service,
        environment=environment,
        summary=values.get("summary", ""),
        externally_visible=bool(values.get("externally_visible")),
        privacy_at_risk=bool(values.get("privacy_at_risk")),
    )
    text = f"{incident.reference} {incident.severity}: {incident.title}\nYou are the incident commander."
    text += " No one was paged. To call for help, use the `page` command."
    return _build_confirmation("Incident declared", text, incident)


def build_update_form(context: CommandContext) -> Form:
    """Return the form that posts a status update, with the command's text as the message."""
    may_in_any_scope(context.person, COMMUNICATE).raise_if_denied()
    incident, text = context.find_incident()
    if incident:
        _require_may_post(context.person, incident)
    default_minutes = NO_DEADLINE_OPTION if incident and incident.resolved_at else "15"
    fields = (
        context.build_incident_field(incident, COMMUNICATE, active_only=False),
        FormField(
            "audience",
            "Audience",
            FieldKind.SELECT,
            initial=Visibility.STAKEHOLDER.value,
            options=AUDIENCE_OPTIONS,
            help=_describe_required_approvals(incident, context.person) if incident else "",
        ),
        FormField("text", "Message", FieldKind.MULTILINE, initial=text),
        FormField(
            "next_update_minutes", "Next update", FieldKind.SELECT, initial=default_minutes, options=NEXT_UPDATE_OPTIONS
        ),
    )
    return Form(UPDATE_FORM, title="Post update", submit_label="Post update", fields=fields)


def submit_update(person: Person, submission: FormSubmission) -> Message:
    """Post the update or, if a rule requires it, request its approval."""
    values = submission.values
    incident = get_submitted_incident(person, values.get("incident", ""))
    _require_may_post(person, incident)
    result = post_update(
        incident,
        by=person,
        audience=values.get("audience", ""),
        text=values.get("text", ""),
        next_update_minutes=_parse_next_update(values),
    )
    audience_label = AUDIENCE_LABELS[Visibility(values["audience"])]
    subject = f"Your {incident.reference} update for {audience_label}"
    if isinstance(result, ApprovalRequest):
        return Message(
            f"{subject} has not been posted yet. It will be posted once it is approved.",
            title="Approval requested",
            buttons=(build_link_button("View request", reverse("status_pages:pending_updates", args=[incident.pk])),),
        )
    return _build_confirmation(
        "Update posted", f"{subject} was posted. {describe_update_delivery(result)}".strip(), incident
    )


def build_resolve_form(context: CommandContext) -> Form:
    """Return the form that resolves an incident, with the command's text as the note."""
    may_declare(context.person).raise_if_denied()
    incident, text = context.find_incident()
    if incident:
        may_lead(context.person, incident).raise_if_denied()
        if incident.resolved_at:
            raise ApplicationError(f"{incident.reference} is already resolved. Nothing was changed.")
    fields = (context.build_incident_field(incident, DECLARE, active_only=True), *_build_resolution_fields(text))
    warning = describe_cancelled_runs(incident, context.person) if incident else ""
    return Form(RESOLVE_FORM, title="Resolve incident", submit_label="Resolve incident", fields=fields, text=warning)


def submit_resolution(person: Person, submission: FormSubmission) -> Dialog:
    """Resolve the incident, or ask for confirmation if an alert is firing or a threshold is exceeded."""
    confirmed_id = submission.context.get("confirmed_incident", "")  # set by the “Resolve anyway?” form below
    note = submission.values.get("note", "")
    keep_instructions = bool(submission.values.get("keep_instructions"))
    incident = get_submitted_incident(person, confirmed_id or submission.values.get("incident", ""))
    may(person, SEE_INTERNAL, incident).raise_if_denied()
    cancellation_notice = describe_cancelled_runs(incident, person)
    try:
        resolve(incident, by=person, note=note, anyway=bool(confirmed_id), keep_instructions=keep_instructions)
    except ApplicationError as error:
        can_be_overridden = error.code in ("limit_broken", "alert_firing")
        if not can_be_overridden:
            raise
        fields = _build_resolution_fields(note, keep_instructions=keep_instructions)
        context = {"confirmed_incident": str(incident.pk)}
        return Form(
            RESOLVE_FORM,
            title="Resolve anyway?",
            submit_label="Resolve anyway",
            fields=fields,
            text=f"{error.message} {cancellation_notice}".strip(),
            context=context,
        )
    incident.refresh_from_db()
    sentences = [f"{incident.reference} was resolved.", *list_resolution_effects(incident, person), cancellation_notice]
    return _build_confirmation("Incident resolved", " ".join(sentences).strip(), incident)


def _build_resolution_fields(note: str, *, keep_instructions: bool = False) -> tuple[FormField, ...]:
    return (
        FormField("note", "Note", FieldKind.MULTILINE, note, required=False, help="Never shown to stakeholders."),
        FormField(
            "keep_instructions",
            "Keep instructions",
            FieldKind.CHECKBOX,
            initial="yes" if keep_instructions else "",
            required=False,
            help=f"Otherwise “{INSTRUCTIONS}” is withdrawn. A data loss notice always stays.",
        ),
    )


def build_note_form(context: CommandContext, message: SharedMessage) -> Form:
    """Return the form that adds a chat message to a timeline as an internal note."""
    may_declare(context.person).raise_if_denied()
    author_accounts = get_active_accounts(context.connection).filter(account=message.author)
    author = author_accounts.values_list("person__name", flat=True).first() or message.author_name
    source = f"{context.connection.name} message"
    if author:
        source += f" from {author}"
    source_with_url = f"{source[:MAX_SOURCE_LENGTH]} {message.url}".strip()

    help_text = "Internal note. Never shown to stakeholders."
    text = message.text
    if len(text) > MAX_INPUT_LENGTH:
        text = text[: MAX_INPUT_LENGTH - 1] + "…"
        help_text += " The message was shortened to fit."

    fields = (
        context.build_incident_field(context.find_default_incident(), DECLARE, active_only=False),
        FormField("text", "Note", FieldKind.MULTILINE, initial=text, help=help_text),
    )
    posted_at = message.posted_at.isoformat() if message.posted_at else ""
    form_context = {"source": source_with_url, "posted_at": posted_at}
    return Form(NOTE_FORM, "Add to timeline", "Add note", fields, context=form_context)


def submit_note(person: Person, submission: FormSubmission) -> Message:
    """Add the note with its source, at the time the message was posted."""
    incident = get_submitted_incident(person, submission.values.get("incident", ""))
    may(person, SEE_INTERNAL, incident).raise_if_denied()
    text = submission.values.get("text", "").strip()
    source = submission.context.get("source")
    if text and source:
        text = f"{text}\nSource: {source}"
    posted_at = _parse_posted_at(submission.context.get("posted_at", ""))
    add_note(incident, by=person, text=text, occurred_at=posted_at)
    return _build_confirmation("Note added", f"The message was added to the {incident.reference} timeline.", incident)


def _build_environment_field(person: Person) -> FormField:
    """Return a select or, if there are too many environments for one, a text input."""
    environments = list(build_environment_picker(person, DECLARE).rows[: MAX_OPTIONS + 1])
    if not environments:
        raise ApplicationError("No environments found. Add a service in the portal first.")
    if len(environments) > MAX_OPTIONS:
        return FormField("environment", "Environment", help="The service and environment, such as “portal production”.")

    options = tuple(
        (str(environment.pk), f"{environment.service.name}, {environment.name}") for environment in environments
    )
    # Preselect the only production environment or, if there is none, the only environment.
    production_environments = [environment for environment in environments if environment.is_production]
    default_candidates = production_environments or environments
    initial = str(default_candidates[0].pk) if len(default_candidates) == 1 else ""
    return FormField("environment", "Environment", FieldKind.SELECT, initial, options)


def _resolve_environment(person: Person, query: str) -> Environment:
    if not query.strip():
        raise InvalidInputError("Select an environment.", field="environment")
    picker = build_environment_picker(person, DECLARE)
    match = picker.resolve(query)  # the exact choice, or else a list of candidates
    if isinstance(match, Choice):
        environment: Environment = match.instance
        return environment
    if len(match) > 1:
        examples = "; ".join(choice.text for choice in match[:MAX_EXAMPLES])
        raise InvalidInputError(f"Several environments match. Enter a full name: {examples}.", field="environment")
    raise InvalidInputError(format_lookup_error(picker, query, match), field="environment")


def _require_may_post(person: Person, incident: Incident) -> None:
    may_post_update(person, incident).raise_if_denied()
    may(person, SEE_INTERNAL, incident).raise_if_denied()


def _describe_required_approvals(incident: Incident, author: Person) -> str:
    return " ".join(
        f"{incident.reference} updates for {audience} require approval: {approvers}."
        for audience, approvers in describe_required_approvers(incident, author).items()
    )


def _parse_next_update(values: Mapping[str, str]) -> int | None:
    minutes = values.get("next_update_minutes")
    if not minutes:
        return None
    if minutes not in dict(NEXT_UPDATE_OPTIONS):
        raise InvalidInputError("Select when the next update is due.", field="next_update_minutes")
    return NOT_SCHEDULED if minutes == NO_DEADLINE_OPTION else int(minutes)


def _parse_posted_at(text: str) -> datetime | None:
    """Return the message's time, capped at now because the chat's clock may be ahead. None if it is invalid."""
    posted_at = parse_timestamp(text)
    return min(posted_at, timezone.now()) if posted_at else None


def _build_confirmation(title: str, text: str, incident: Incident) -> Message:
    return Message(text, title=title, buttons=(build_link_button("View incident", incident.get_absolute_url()),))
