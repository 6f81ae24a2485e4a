"""Slack modals: builds views from dialogs, opens and updates them, and responds to submissions.

A field's name is both the `block_id` of its input block and the `action_id` of its element. Limits are from
slack_sdk.models.
"""

from __future__ import annotations

import json
import time
from collections.abc import Mapping
from dataclasses import replace

from slack_sdk.models.blocks import (
    Block,
    CheckboxesElement,
    InputBlock,
    InputInteractiveElement,
    Option,
    PlainTextInputElement,
    SectionBlock,
    StaticSelectElement,
)
from slack_sdk.models.blocks.basic_components import PlainTextObject
from slack_sdk.models.views import View

from rollback_portal.adapters.slack.blocks import MAX_SECTION_LENGTH, build_markdown
from rollback_portal.adapters.slack.conversation_blocks import escape_and_truncate, iter_blocks
from rollback_portal.adapters.slack.name_lookup import resolve_names
from rollback_portal.adapters.slack.outcomes import call_write_method
from rollback_portal.sdk.capabilities.chat import Message
from rollback_portal.sdk.capabilities.chat_forms import CHECKED, Dialog, FieldKind, Form, FormField
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome

DEFAULT_TITLE = "Rollback Portal"
MAX_OPTION_LABEL_LENGTH, MAX_LABEL_LENGTH = 75, 2000
NAME_LOOKUP_SHARE = 0.4  # of the time allowed for opening a modal


class SlackDialogMixin:
    """The adapter's implementation of `SupportsDialogs`."""

    def open_dialog(self, access: ConnectionConfig, trigger: str, dialog: Dialog, attempt: AttemptContext) -> Outcome:
        """Open a modal, first looking up the names of any mentions. A trigger expires after three seconds."""
        if isinstance(dialog, Form) and dialog.unresolved_mentions:
            deadline = time.monotonic() + attempt.deadline_seconds
            lookup_seconds = attempt.deadline_seconds * NAME_LOOKUP_SHARE  # leaves the rest for opening the modal
            dialog = resolve_names(access, dialog, lookup_seconds)
            attempt = replace(attempt, deadline_seconds=deadline - time.monotonic())
        body = {"trigger_id": trigger, "view": build_view(dialog)}
        return call_write_method(self, access, attempt, "views.open", body, "open the form")

    def update_dialog(
        self, access: ConnectionConfig, dialog_id: str, dialog: Dialog, attempt: AttemptContext
    ) -> Outcome:
        body = {"view_id": dialog_id, "view": build_view(dialog)}
        return call_write_method(self, access, attempt, "views.update", body, "update the form")

    def render_form_errors(self, errors: Mapping[str, str]) -> str:
        """Return the `view_submission` response that shows errors below their inputs."""
        return json.dumps({"response_action": "errors", "errors": dict(errors)})

    def render_next_dialog(self, dialog: Dialog, *, keep_form: bool = False) -> str:
        """Return the `view_submission` response that replaces the view, or pushes another on top of it."""
        return json.dumps({"response_action": "push" if keep_form else "update", "view": build_view(dialog)})


def build_view(dialog: Dialog) -> dict[str, object]:
    """Return the modal view for a dialog, validated by slack_sdk."""
    view = _build_form_view(dialog) if isinstance(dialog, Form) else _build_message_view(dialog)
    return view.to_dict()


def _build_message_view(message: Message) -> View:
    untitled_message = replace(message, title="")  # the modal shows the title itself
    blocks = list(iter_blocks(untitled_message)) or [_build_section(message.text)]  # plain text yields no blocks
    title = _truncate(message.title or DEFAULT_TITLE, View.title_max_length)
    return View(type="modal", title=title, close="Close", blocks=blocks)


def _build_form_view(form: Form) -> View:
    intro_blocks = [_build_section(form.text)] if form.text else []
    return View(
        type="modal",
        callback_id=form.name,
        title=_truncate(form.title, View.title_max_length),
        submit=_truncate(form.submit_label, View.submit_max_length),
        close="Cancel",
        private_metadata=json.dumps(dict(form.context)),
        blocks=[*intro_blocks, *map(_build_input, form.fields)],
    )


def _build_section(text: str) -> Block:
    return SectionBlock(text=build_markdown(escape_and_truncate(text, MAX_SECTION_LENGTH)))


def _build_input(field: FormField) -> Block:
    return InputBlock(
        block_id=field.name,
        label=_truncate(field.label, MAX_LABEL_LENGTH),
        element=_build_element(field),
        hint=_truncate(field.help, MAX_LABEL_LENGTH) or None,
        optional=not field.required,
    )


def _build_element(field: FormField) -> InputInteractiveElement:
    if field.kind is FieldKind.SELECT:
        options = {value: _build_option(value, label) for value, label in field.options}
        return StaticSelectElement(
            action_id=field.name, options=list(options.values()), initial_option=options.get(field.initial)
        )
    if field.kind is FieldKind.CHECKBOX:
        option = _build_option(CHECKED, "Yes")
        return CheckboxesElement(
            action_id=field.name, options=[option], initial_options=[option] if field.initial else None
        )
    return PlainTextInputElement(
        action_id=field.name, initial_value=field.initial or None, multiline=field.kind is FieldKind.MULTILINE
    )


def _build_option(value: str, label: str) -> Option:
    return Option(value=value, text=PlainTextObject(text=_truncate(label, MAX_OPTION_LABEL_LENGTH)))


def _truncate(text: str, limit: int) -> str:
    return text if len(text) <= limit else f"{text[: limit - 1]}…"
