"""Builds the editor's message previews from form input, which may be invalid or unsaved."""

from __future__ import annotations

from dataclasses import replace

from apps.accounts.models import Organisation
from apps.playbooks.definition.guidance import Message
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.playbooks.definition.vocabulary import Audience
from apps.playbooks.editor.message_preview import MessagePreview, list_placeholders, preview_step
from apps.playbooks.editor.section_form import LayoutNode, SectionForm
from apps.playbooks.editor.step_form import PARAMETER_PREFIX, StepForm

STEP_TEXT_PARAMETERS = ("text", "body", "message", "content", "summary", "resolution")
STEP_SUBJECT_PARAMETERS = ("subject", "title", "name")


def add_row_messages(form: SectionForm, definition: Definition) -> list[LayoutNode]:
    """Attach the entered message and the placeholders to each message row of the form, and return those rows."""
    rows: list[LayoutNode] = []
    for node in form.layout:
        if node.name == "messages":
            rows.extend(node.rows)
    for row in rows:
        row.message = _read_message(row)
        row.placeholders = list_placeholders(definition)
    return rows


def apply_entered_cadence(form: SectionForm, definition: Definition) -> Definition:
    """Return the definition with the form's update cadence, if that is valid. Templates can refer to it."""
    if not form.is_bound or "update_cadence_minutes" in form.errors:
        return definition
    return replace(definition, update_cadence_minutes=form.cleaned_data["update_cadence_minutes"])


def _read_message(row: LayoutNode) -> Message:
    values = {child.spec.name: str(child.control.value() or "") for child in row.children if child.control is not None}
    audience = Audience(values["audience"]) if values["audience"] in tuple(Audience) else Audience.INTERNAL
    return Message(values["name"], audience, values["text"], values["channel"].strip(), values["subject"].strip())


def list_step_previews(
    form: StepForm, organisation: Organisation, definition: Definition
) -> list[tuple[str, MessagePreview]]:
    """Return the name and preview of the step being edited if it sends a message, otherwise nothing."""
    step = form.step
    if not isinstance(step, ActionStep) or not step.is_message:
        return []
    text = _read_parameter(form, STEP_TEXT_PARAMETERS)
    if not text:
        return []
    subject = _read_parameter(form, STEP_SUBJECT_PARAMETERS)
    return [(step.name, preview_step(organisation, definition, role=step.role, text=text, subject=subject))]


def _read_parameter(form: StepForm, names: tuple[str, ...]) -> str:
    """Return the current input for the first of these parameters that the step has."""
    field_names = [PARAMETER_PREFIX + name for name in names if PARAMETER_PREFIX + name in form.fields]
    return str(form[field_names[0]].value() or "") if field_names else ""
