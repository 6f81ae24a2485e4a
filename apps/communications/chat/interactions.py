"""Routes chat interactions: commands, buttons, shared messages and form submissions.

Changes are made in the transaction that accepts the webhook delivery, so they happen exactly once. A dialog is opened
after the commit but before the response, because its trigger expires within seconds.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any
from uuid import uuid4

from django.db import DatabaseError

from apps.accounts.events import ACTION_DENIED
from apps.chat import accounts, incident_forms, proposal_form, submissions, votes
from apps.chat.command_context import RUN_COMMAND
from apps.communications.chat import commands
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.notifications.formats import get_chat_provider
from apps.notifications.outbox import MAX_KEY_LENGTH, enqueue
from apps.paging import chat_form
from apps.providers.connections import CredentialsWithheldError, DeferredReply, load_config
from apps.providers.models import Connection
from apps.timeline.audit_log import record_event
from apps.web.middleware import translate_write_conflict
from rollback_portal.sdk.capabilities.chat import ChatInteraction, FormSubmission, Message, SupportsChat
from rollback_portal.sdk.capabilities.chat_forms import Dialog, SupportsDialogs
from rollback_portal.sdk.contract import AttemptContext, Outcome, OutcomeKind

OPEN_DIALOG_TIMEOUT_SECONDS = 2.0  # leaves time to respond within the chat's three-second deadline
MAX_FORM_NAME_LENGTH = 40  # in the audit log
SUBMIT_FUNCTIONS: dict[str, submissions.SubmitFunction] = {
    incident_forms.DECLARE_FORM: incident_forms.submit_declaration,
    incident_forms.UPDATE_FORM: incident_forms.submit_update,
    incident_forms.NOTE_FORM: incident_forms.submit_note,
    incident_forms.RESOLVE_FORM: incident_forms.submit_resolution,
    proposal_form.INCIDENT_FORM: proposal_form.submit_incident,
    proposal_form.PROPOSAL_FORM: proposal_form.submit_proposal,
    chat_form.PAGE_FORM: chat_form.submit_page,
}


def handle_webhook(
    sender: object, *, connection: Connection, delivery: str, payload: Mapping[str, Any], **_: object
) -> str | DeferredReply | None:
    """Handle a form submission, a button click, a slash command or a message shared from chat.

    Return the response body, a callable that produces it after the commit, or None if there is nothing to reply.
    """
    provider = get_chat_provider(connection)
    if provider is None:
        return None
    interaction = provider.parse_interaction(payload)
    if interaction is None or not interaction.user:
        return None
    if interaction.submission and isinstance(provider, SupportsDialogs):
        return _handle_submission(provider, connection, interaction, interaction.submission)
    is_vote = interaction.action in votes.VOTE_CONFIRMATIONS
    if is_vote:
        votes.handle_vote(connection, interaction, delivery)
        return None

    action_prefix, _separator, _suffix = interaction.action.partition(":")
    is_command_button = action_prefix == RUN_COMMAND
    is_slash_command = bool(interaction.command)
    if is_command_button:  # its value is the command to run
        interaction = replace(interaction, arguments=interaction.value)
    elif not is_slash_command and not interaction.shared_message:
        return None  # any other button needs no handling

    reply = commands.run_command(connection, interaction)
    if is_slash_command and isinstance(reply, Message):  # only its HTTP response can carry a message
        return provider.render_command_response(reply)
    # Any other reply is shown in a dialog. Opening one calls the provider, so it is deferred until after the commit.
    return partial(_open_dialog, provider, connection, interaction, reply, delivery)


def _open_dialog(
    provider: SupportsChat, connection: Connection, interaction: ChatInteraction, dialog: Dialog, delivery: str
) -> str:
    """Open a dialog in the chat. If that fails, tell the user why and how to retry.

    `delivery` is the ID of the incoming webhook. Return the body of the response to it, or "" if it needs none.
    """
    if not isinstance(provider, SupportsDialogs):
        return provider.render_command_response(Message(f"{connection.name} does not support forms. Use the portal."))
    attempt = AttemptContext(
        idempotency_key=delivery,
        attempt_id=str(uuid4()),
        marker=delivery,
        reason="Chat command",
        deadline_seconds=OPEN_DIALOG_TIMEOUT_SECONDS,
    )
    try:
        outcome = provider.open_dialog(load_config(connection), interaction.trigger, dialog, attempt)
    except CredentialsWithheldError as error:
        outcome = Outcome(OutcomeKind.NOT_SENT, str(error))
    if outcome.kind is OutcomeKind.SUCCEEDED:
        return ""

    if outcome.kind is OutcomeKind.AMBIGUOUS:
        text = f"{connection.name} did not confirm that the form opened. Nothing was changed."
    else:
        text = f"The form could not be opened. Nothing was changed. {outcome.message}"
    if interaction.command:
        return provider.render_command_response(commands.build_retry_message(text, interaction))
    # Only the response to a slash command can carry a message, so send a direct message instead.
    deduplication_key = f"dialog:{delivery}"[:MAX_KEY_LENGTH]
    enqueue(connection, f"{text} Try again.", deduplication_key=deduplication_key, scopes=(), channel=interaction.user)
    return ""


def _handle_submission(
    provider: SupportsDialogs, connection: Connection, interaction: ChatInteraction, submission: FormSubmission
) -> str:
    """Apply a form. After any error, the form stays open with everything that the user entered."""
    person = accounts.find_linked_person(connection, interaction)
    if person is None:
        link_button = commands.build_account_link_button(connection, interaction)
        return provider.render_next_dialog(Message(commands.NOT_LINKED_MESSAGE, buttons=(link_button,)), keep_form=True)
    try:
        next_dialog = submissions.submit(connection, interaction, SUBMIT_FUNCTIONS, by=person)
        return provider.render_next_dialog(next_dialog)
    except ApplicationError as error:
        if isinstance(error, ForbiddenError):
            form_name = submission.form[:MAX_FORM_NAME_LENGTH]
            record_event(ACTION_DENIED, person, by=person, reason=error.message, path=f"chat:{form_name}")
        return _render_error(provider, submission, error)
    except DatabaseError as error:
        conflict = translate_write_conflict(error)
        if conflict is None:
            raise
        return _render_error(provider, submission, conflict)


def _render_error(provider: SupportsDialogs, submission: FormSubmission, error: ApplicationError) -> str:
    """Show the error below the field that it names, or else below the first one."""
    if not submission.values:  # the form has no field to show it under
        return provider.render_next_dialog(Message(error.message), keep_form=True)
    field_name = error.extra.get("field", "")
    if field_name not in submission.values:
        field_name = next(iter(submission.values))
    return provider.render_form_errors({field_name: error.message})
