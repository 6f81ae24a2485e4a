"""The chat form that pages someone."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE, SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.chat.command_context import CommandContext, build_link_button, get_submitted_incident
from apps.core.exceptions import InvalidInputError
from apps.core.pickers.form_fields import format_lookup_error
from apps.core.pickers.picker import Choice
from apps.incidents.permissions import may_declare
from apps.paging import manual_paging, status
from apps.paging.models import ON_CALL_LABEL
from apps.paging.pickers import ON_CALL, build_target_picker
from rollback_portal.sdk.capabilities.chat import FormSubmission, Message
from rollback_portal.sdk.capabilities.chat_forms import MAX_OPTIONS, FieldKind, Form, FormField

PAGE_FORM = "page"


def build_page_form(context: CommandContext) -> Form:
    """Return the form, with the command's text as the message."""
    may_declare(context.person).raise_if_denied()
    may_in_any_scope(context.person, SEE_INTERNAL).raise_if_denied()
    incident, text = context.find_incident()
    if incident:
        manual_paging.require_may_page(context.person, incident)
    choices = build_target_picker(context.person, incident.environment if incident else None).choices
    if len(choices) > MAX_OPTIONS:
        target_field = FormField("target", "Recipient", initial=ON_CALL_LABEL, help="Or a name, an email or a role.")
    else:
        options = tuple((choice.value, choice.text) for choice in choices)
        target_field = FormField("target", "Recipient", FieldKind.SELECT, ON_CALL, options)
    fields = (
        target_field,
        context.build_incident_field(incident, DECLARE, active_only=True),
        FormField("message", "Message", FieldKind.MULTILINE, text, required=False),
    )
    return Form(PAGE_FORM, title="Page someone", submit_label="Send page", fields=fields)


def submit_page(person: Person, submission: FormSubmission) -> Message:
    values = submission.values
    incident = get_submitted_incident(person, values.get("incident", ""))
    manual_paging.require_may_page(person, incident)
    picker = build_target_picker(person, incident.environment)
    query = values.get("target", "")
    match = picker.resolve(query)
    if not isinstance(match, Choice):
        raise InvalidInputError(format_lookup_error(picker, query, match), field="target")
    page = manual_paging.send_page(incident, by=person, target=match.instance, message=values.get("message", ""))
    return Message(
        f"{status.describe_sending(page)} The incident shows whether they answer.",
        title="Page queued",
        buttons=(build_link_button("View incident", incident.get_absolute_url()),),
    )
