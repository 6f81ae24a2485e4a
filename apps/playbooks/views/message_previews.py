"""Builds the editor's message previews from form input, which may be invalid or unsaved."""

from __future__ import annotations

from apps.accounts.models import Organisation
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.playbooks.editor.message_preview import MessagePreview, preview_step
from apps.playbooks.editor.step_form import PARAMETER_PREFIX, StepForm

STEP_TEXT_PARAMETERS = ("text", "body", "message", "content", "summary", "resolution")
STEP_SUBJECT_PARAMETERS = ("subject", "title", "name")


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
