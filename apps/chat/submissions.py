"""Applies submitted chat forms, once per dialog, and plans the rollbacks that they propose.

Planning follows the usual pattern: claim (transaction) → query providers (no transaction) → save (only while the lease
is held).
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import asdict, replace
from datetime import timedelta
from typing import Any
from uuid import uuid4

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now
from django.urls import reverse
from django.utils import timezone

from apps.accounts.authentication import may_proceed_under_mfa_policy
from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import require_confirmation
from apps.chat import proposal_form
from apps.chat.buttons import affects_production
from apps.chat.command_context import build_link_button, get_submitted_incident
from apps.chat.models import ChatSubmission
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.leases import Lease, process_due
from apps.core.periodic_tasks import periodic_task
from apps.notifications.formats import get_chat_provider
from apps.notifications.outbox import enqueue
from apps.notifications.people import get_person_timezone
from apps.providers.connections import CredentialsWithheldError, load_config
from apps.providers.models import Connection
from apps.rollbacks import proposals
from apps.rollbacks.planning import PlanDraft, ProposalInput
from apps.timeline.clock_state import is_clock_in_doubt
from rollback_portal.sdk.capabilities.chat import Button, ChatInteraction, FormSubmission, Message
from rollback_portal.sdk.capabilities.chat_forms import Dialog, Form, SupportsDialogs
from rollback_portal.sdk.contract import AttemptContext, Outcome, OutcomeKind
from rollback_portal.stored_json import parse_stored

logger = logging.getLogger(__name__)

PLANNING_DELAY = timedelta(seconds=1)  # lets the response to the submission reach the chat before the result does
LEASE_DURATION = timedelta(seconds=90)
MAX_PLANNING_AGE = timedelta(minutes=5)  # after this, the user no longer expects a proposal to appear
RETENTION = timedelta(days=7)
TIMEOUT_SECONDS = 10.0
MAX_ID_LENGTH = 80  # of a chat account or dialog
CONFIRMATION_MESSAGE = "Confirm your request in the portal. It cannot be granted until you do."
SubmitFunction = Callable[[Person, FormSubmission], Dialog]


@transaction.atomic
def submit(
    connection: Connection, interaction: ChatInteraction, submit_functions: Mapping[str, SubmitFunction], *, by: Person
) -> Dialog:
    """Apply a form submitted from chat and return the dialog to show next. Raises ApplicationError.

    The result is stored in a `ChatSubmission`, so that a repeated submission returns it without applying the form
    again. A concurrent one waits on that row's unique constraint.
    """
    submission = interaction.submission
    assert submission is not None
    may_proceed_under_mfa_policy(by).raise_if_denied()
    if submission.form not in submit_functions:
        raise InvalidInputError("This form is no longer supported. Run the command again.")
    stored, is_new = ChatSubmission.objects.get_or_create(
        organisation_id=connection.organisation_id,
        connection=connection,
        account=interaction.user[:MAX_ID_LENGTH],
        dialog_id=submission.dialog_id[:MAX_ID_LENGTH],
        defaults={"person": by},
    )
    if not is_new:
        return _deserialize_result(stored.result)

    submitted_at = database_now()
    submit_form = submit_functions[submission.form]
    with timezone.override(get_person_timezone(by)):
        dialog = submit_form(by, submission)
    if not isinstance(dialog, Message):
        # Another form follows under the same dialog ID, and must not be mistaken for a repeat of this one.
        stored.delete()
        return dialog

    # The user must confirm any approval request that the form just created, if it affects production.
    created_requests = ApprovalRequest.objects.filter(
        requester=by, state=ApprovalState.OPEN, requested_at__gte=submitted_at
    )
    for approval_request in created_requests:
        dialog = _ask_for_confirmation(approval_request, dialog)
    stored.result = _serialize_result(dialog)
    if submission.form == proposal_form.PROPOSAL_FORM:  # a worker plans the rollback, then updates the dialog
        _schedule_planning(stored, submission)
    stored.save()
    return dialog


def _schedule_planning(record: ChatSubmission, submission: FormSubmission) -> None:
    """Queue a rollback proposal for a background worker, because planning is slow. The caller saves `record`."""
    record.pending = {"values": dict(submission.values), "context": dict(submission.context)}
    record.next_attempt_at = database_now() + PLANNING_DELAY


def get_due_submissions() -> QuerySet[ChatSubmission]:
    return ChatSubmission.objects.filter(next_attempt_at__lte=Now())


@periodic_task("plan proposals from chat", interval_seconds=2, due=[get_due_submissions])
def plan_due_proposals() -> int:
    """Plan and propose the submitted rollbacks, and report each result to its user. Return how many. Idempotent."""
    due = get_due_submissions().select_related("connection", "person__user", "person__organisation")
    return sum(process_due(due.order_by("created_at"), "next_attempt_at", LEASE_DURATION, _plan_and_report))


def _plan_and_report(lease: Lease[ChatSubmission]) -> bool:
    """Plan a rollback submitted from chat and show the result there. Return False if another worker took over."""
    stored = lease.row
    with timezone.override(get_person_timezone(stored.person)):
        dialog = _plan_proposal(lease)
    if dialog is None:
        return False
    _update_dialog(stored, dialog)
    return True


@periodic_task("delete old chat submissions", interval_seconds=3600)
def delete_expired() -> int:
    """Delete the submissions whose dialogs can no longer be open. Return how many."""
    if is_clock_in_doubt():
        return 0
    deleted_count, _ = ChatSubmission.objects.filter(created_at__lt=database_now() - RETENTION).delete()
    return deleted_count


def _plan_proposal(lease: Lease[ChatSubmission]) -> Dialog | None:
    """Create the proposal, and return the dialog that reports the result, or None if another worker took over."""
    stored = lease.row
    submission = parse_stored(
        FormSubmission, stored.pending, dialog_id=stored.dialog_id, form=proposal_form.PROPOSAL_FORM
    )
    try:
        if database_now() - stored.created_at > MAX_PLANNING_AGE:
            raise ApplicationError("Planning timed out. Try again, or propose the rollback in the portal.")
        proposal_input, draft = proposal_form.prepare_proposal(stored.person, submission)
        return _save_proposal(lease, proposal_input, draft)
    except ApplicationError as error:
        return _report_planning_error(lease, submission, error)


@transaction.atomic
def _save_proposal(lease: Lease[ChatSubmission], proposal_input: ProposalInput, draft: PlanDraft) -> Message | None:
    """Propose the planned rollback and notify the user. Return the confirmation, or None if the lease was lost."""
    if not lease.held.update(next_attempt_at=None, pending={}):
        return None
    rollback = proposals.propose_deduplicated(proposal_input, draft)

    button = build_link_button("Review plan", reverse("rollbacks:detail", args=[rollback.pk]))
    text = f"{rollback.reference} was proposed: {rollback.approval_request.title}"
    result = Message(text, title="Rollback proposed", buttons=(button,))
    result = _ask_for_confirmation(rollback.approval_request, result)
    ChatSubmission.objects.filter(pk=lease.row.pk).update(result=_serialize_result(result))
    _send_direct_message(lease.row, f"{result.text}\n{button.url}")
    return result


def _report_planning_error(
    lease: Lease[ChatSubmission], submission: FormSubmission, error: ApplicationError
) -> Dialog | None:
    """Tell the user that planning failed and return the form to show again, or None if another worker took over."""
    notice = f"The rollback was not proposed. {error.message}"
    dialog = _rebuild_form(lease.row.person, submission, notice)
    with transaction.atomic():
        deleted_count, _ = lease.held.delete()  # lets the user submit the dialog again
        if not deleted_count:
            return None
        _send_direct_message(lease.row, "\n".join([notice, *_list_entered_values(dialog)]))
    return dialog


def _ask_for_confirmation(approval_request: ApprovalRequest, message: Message) -> Message:
    """If the request affects production, block it until its requester confirms, and add a button to `message`."""
    if not affects_production(approval_request):
        return message
    require_confirmation(approval_request)
    button = build_link_button("Review and confirm", reverse("approvals:detail", args=[approval_request.pk]))
    return replace(message, text=f"{message.text}\n{CONFIRMATION_MESSAGE}", buttons=(button,))


def _rebuild_form(person: Person, submission: FormSubmission, notice: str) -> Dialog:
    """Return the form with the user's values and the error, or only the error if no proposal is possible."""
    try:
        incident = get_submitted_incident(person, submission.context.get("incident", ""))
        return proposal_form.build_proposal_form(person, incident, submission.values, notice)
    except ApplicationError:
        return Message(notice, title=proposal_form.TITLE)


def _list_entered_values(dialog: Dialog) -> list[str]:
    """Return a "label: value" line per prefilled field, so that a user who closed the form can recover their input."""
    if not isinstance(dialog, Form):
        return []
    lines = []
    for field in dialog.fields:
        if field.initial:
            option_labels = dict(field.options)
            display_value = option_labels.get(field.initial, field.initial)
            lines.append(f"{field.label}: {display_value}")
    return lines


def _send_direct_message(stored: ChatSubmission, text: str) -> None:
    enqueue(stored.connection, text, deduplication_key=f"submission:{stored.pk}", scopes=(), channel=stored.account)


def _update_dialog(stored: ChatSubmission, dialog: Dialog) -> None:
    """Show the result in the chat dialog.

    A failure is only logged, because the user may have closed the dialog and also gets the result by direct message.
    """
    provider = get_chat_provider(stored.connection)
    if not isinstance(provider, SupportsDialogs):
        return
    attempt = AttemptContext(
        idempotency_key=str(stored.pk),
        attempt_id=str(uuid4()),
        marker=str(stored.pk),
        reason="Submission result",
        deadline_seconds=TIMEOUT_SECONDS,
    )
    try:
        outcome = provider.update_dialog(load_config(stored.connection), stored.dialog_id, dialog, attempt)
    except CredentialsWithheldError as error:
        outcome = Outcome(OutcomeKind.NOT_SENT, str(error))
    if outcome.kind is not OutcomeKind.SUCCEEDED:
        logger.info("Could not update dialog %s: %s", stored.dialog_id, outcome.message)


def _serialize_result(message: Message) -> dict[str, object]:
    return {"title": message.title, "text": message.text, "buttons": [asdict(button) for button in message.buttons]}


def _deserialize_result(result: Mapping[str, Any]) -> Message:
    buttons = tuple(parse_stored(Button, button) for button in result["buttons"])
    return Message(result["text"], result["title"], buttons=buttons)
