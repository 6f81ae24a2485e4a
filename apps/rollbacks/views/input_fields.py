"""Form fields for a playbook's inputs."""

from __future__ import annotations

from typing import Any

from django import forms

from apps.playbooks.definition import Input, InputKind, label_placeholders
from apps.rollbacks.advice.reproposal import format_input

INPUT_HELP_TEXTS = {InputKind.LIST: "Separate values with commas.", InputKind.TIME: "Example: 2026-01-31 14:05."}


def build_input_field(spec: Input) -> forms.Field:
    """Return the field for an input. It does not validate the value's type."""
    label = label_placeholders(spec.title).removesuffix(" (optional)")  # the field template adds this itself
    options: dict[str, Any] = {"label": label, "required": spec.required}
    if spec.choices:
        return forms.ChoiceField(choices=[("", ""), *((choice, choice) for choice in spec.choices)], **options)
    if spec.kind == InputKind.YES_NO:
        return forms.ChoiceField(choices=[("", ""), ("yes", "Yes"), ("no", "No")], **options)
    return forms.CharField(help_text=INPUT_HELP_TEXTS.get(spec.kind, ""), **options)


def format_default(spec: Input) -> str:
    text = format_input(list(spec.default) if isinstance(spec.default, tuple) else spec.default or "")
    return text.lower() if spec.kind == InputKind.YES_NO else text


def parse_input(spec: Input, text: str) -> str | list[str]:
    """Return the value that a field's text stands for."""
    return [part.strip() for part in text.split(",") if part.strip()] if spec.kind == InputKind.LIST else text
