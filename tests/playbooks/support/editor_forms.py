"""Helpers to edit a playbook through the editor's forms without HTTP."""

from __future__ import annotations

from typing import Any

from django import forms
from django.http import QueryDict

from apps.core.pickers.widgets import MultiplePickerWidget
from apps.playbooks.editor import step_actions, step_order


def build_query_dict(form: forms.Form, **overrides: Any) -> QueryDict:
    """Return the data a browser would submit for the form, with overrides applied."""
    data = QueryDict(mutable=True)
    for name, value in ({field.name: _get_control_value(field) for field in form} | overrides).items():
        if isinstance(value, (list, tuple)):
            data.setlist(name, [str(choice) for choice in value])
        elif value is not None:
            data[name] = str(value)
    return data


def _get_control_value(field: forms.BoundField) -> Any:
    widget, value = field.field.widget, field.value()
    if isinstance(widget, forms.CheckboxInput):
        return "on" if value else None
    if isinstance(widget, MultiplePickerWidget):
        return [choice.value for choice in widget.resolve_value(value).selected]
    if isinstance(widget, forms.CheckboxSelectMultiple):
        return [option for option, _ in widget.choices if option in (value or ())]
    if getattr(widget, "allow_multiple_selected", False):
        return value or []
    text = "" if value is None else str(value)
    if isinstance(widget, forms.Select):
        options = [str(option) for option, _ in widget.choices]
        return text if text in options else options[0]
    return text.replace("\n", "" if isinstance(widget, forms.TextInput) else "\r\n")


def change_step(content: str, position: int, **fields: object) -> str:
    """Return the YAML with these fields of one step replaced."""
    return step_order.update(content, position, step_actions.get_step(content, position) | fields)
