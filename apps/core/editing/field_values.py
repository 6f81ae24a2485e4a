"""Form field values as the strings that a browser submits, so that stored and submitted ones can be compared."""

from __future__ import annotations

from contextlib import suppress

from django import forms
from django.utils.choices import flatten_choices
from django.utils.text import normalize_newlines

from apps.core.pickers.form_fields import MultiplePickerField, PickerField
from apps.core.pickers.picker import Choice


def is_write_only(field: forms.Field) -> bool:
    """Return True for uploads and secrets, whose values a form never displays."""
    return isinstance(field, forms.FileField) or not getattr(field.widget, "render_value", True)


def is_omitted_when_empty(field: forms.Field) -> bool:
    return isinstance(field.widget, forms.CheckboxInput) or getattr(field.widget, "allow_multiple_selected", False)


def format_initial(field: forms.BoundField) -> list[str]:
    """Return what a browser submits for the field if the user leaves its initial value alone."""
    if isinstance(field.field.widget, forms.CheckboxInput):
        return ["on"] if field.initial else []
    value: object = field.field.widget.format_value(field.field.prepare_value(field.initial))
    return value if isinstance(value, list) else [str(value or "")]


def read_input(field: forms.BoundField) -> list[str]:
    """Return the submitted strings. A name in a picker's search box is replaced with the value that it identifies."""
    if isinstance(field.field.widget, forms.CheckboxInput):
        return ["on"] if field.data else []
    if isinstance(field.field, PickerField | MultiplePickerField):
        matches = {text: field.field.picker.resolve(text) for text in field.data}
        return [match.value if isinstance(match, Choice) else text for text, match in matches.items()]
    return field.data if isinstance(field.data, list) else [field.data or ""]


def normalise(field: forms.Field, values: list[str]) -> list[str]:
    """Remove differences in line endings, surrounding whitespace, the order of choices and the notation of numbers."""
    texts = sorted({normalize_newlines(value).strip() for value in values} - {""})
    if isinstance(field, forms.IntegerField):  # includes floats and durations
        with suppress(forms.ValidationError):  # validation reports it
            return [str(field.to_python(text)) for text in texts]
    return texts


def describe(field: forms.Field, values: list[str]) -> str:
    """Return normalised values as text for the user, with labels in place of IDs."""
    if isinstance(field.widget, forms.CheckboxInput):
        return "Yes" if values else "No"
    if isinstance(field, PickerField | MultiplePickerField):
        choices = [field.picker.get_by_value(value) for value in values]
        return "\n".join(choice.text if choice else f"Unknown {field.picker.noun}" for choice in choices)
    if isinstance(field, forms.DateTimeField):
        return "".join(values).replace("T", " ", 1)
    options: list[tuple[object, object]] = list(flatten_choices(getattr(field.widget, "choices", ())))
    labels = {str(value): str(label) for value, label in options}
    return "\n".join(labels.get(value, value) for value in values or [""])
