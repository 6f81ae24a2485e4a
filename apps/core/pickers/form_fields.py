"""Form fields for selecting one or several choices from a picker."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any
from uuid import UUID

from django import forms
from django.core.exceptions import ValidationError
from django.db.models import Model

from apps.core.parsing.name_lists import parse_identifiers
from apps.core.parsing.whitespace import excerpt
from apps.core.pickers.picker import MAX_SUGGESTIONS, Choice, Picker
from apps.core.pickers.widgets import MultiplePickerWidget, PickerWidget

MAX_SELECTIONS = 100  # per field


class PickerField(forms.Field):
    """Selects one choice from a picker, by its value or by a typed name.

    `empty` is the label for no selection, or None if one is required. The cleaned value is the chosen object or, with
    `by_value`, the choice's form value.
    """

    widget = PickerWidget

    def __init__(self, *, empty: str | None = None, by_value: bool = False, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.widget.empty = empty
        self.by_value = by_value

    @property
    def picker(self) -> Picker:
        """The source of the choices."""
        return self.widget.picker

    @picker.setter
    def picker(self, picker: Picker) -> None:
        self.widget.picker = picker

    def prepare_value(self, value: object) -> object:
        """Accept a model instance as well as its primary key as the initial value."""
        return getattr(value, "pk", value)

    def clean(self, value: list[str] | None) -> object:
        """Return the selection. On ValidationError, the widget lists the possible matches."""
        submitted = [text for text in value or [] if text]
        if not submitted:
            self.validate(None)  # raises if the field is required
            return "" if self.by_value else None
        query, *checked_values = submitted  # the main input, followed by any suggestions that the user checked
        choice = self._resolve_choice(query, checked_values)
        return choice.value if self.by_value else choice.instance

    def _resolve_choice(self, query: str, checked_values: Iterable[str]) -> Choice:
        """Return the choice that `query` identifies or, if it is ambiguous, the suggestion that was checked."""
        resolved = self.picker.resolve(query)  # one Choice, or else a list of suggestions
        if isinstance(resolved, Choice):
            return resolved
        if checked_matches := [choice for choice in resolved if choice.value in checked_values]:
            return checked_matches[0]
        self.widget.ambiguous_matches = resolved[:MAX_SUGGESTIONS]
        raise ValidationError(format_lookup_error(self.picker, query, resolved))


class AssigneeField(PickerField):
    """Selects someone for a duty. Those in `assigned_ids` have it now, and may keep it even if ineligible."""

    def __init__(self, picker: Picker, assigned_ids: Collection[UUID] = (), **kwargs: Any) -> None:
        super().__init__(**kwargs)
        picker.preload(assigned_ids)
        self.picker = picker
        self.assigned_ids = assigned_ids
        if self.initial:
            self.help_text = " ".join(picker.explain_obstacles([self.initial]))

    def clean(self, value: list[str] | None) -> object:
        person = super().clean(value)
        new_ids = [person.pk] if isinstance(person, Model) and person.pk not in self.assigned_ids else []
        if reasons := self.picker.explain_obstacles(new_ids):
            raise ValidationError(reasons)
        return person


class MultiplePickerField(forms.Field):
    """Selects several choices from a picker, by checkboxes or by comma-separated names.

    The cleaned value is a list of what `PickerField` returns.
    """

    widget = MultiplePickerWidget

    def __init__(self, *, by_value: bool = False, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.by_value = by_value

    @property
    def picker(self) -> Picker:
        """The source of the choices."""
        return self.widget.picker

    @picker.setter
    def picker(self, picker: Picker) -> None:
        self.widget.picker = picker

    def prepare_value(self, value: Iterable[object] | None) -> list[object]:
        """Accept model instances as well as their primary keys as initial values."""
        return [getattr(instance, "pk", instance) for instance in value or []]

    def clean(self, value: list[str] | None) -> list[object]:
        """Return the selections without duplicates. Raises ValidationError for the first unknown or ambiguous name."""
        selected: dict[str, object] = {}
        names = [name for query in value or [] for name in parse_identifiers(query)]
        if len(names) > MAX_SELECTIONS:
            raise ValidationError(f"Select at most {MAX_SELECTIONS} at a time.")
        for name in names:
            resolved = self.picker.resolve(name)  # one Choice, or else a list of suggestions
            if isinstance(resolved, Choice):
                selected[resolved.value] = resolved.value if self.by_value else resolved.instance
                continue
            suggestions = resolved
            # An ambiguous name is ignored if the user has also checked one of its suggestions.
            has_checked_suggestion = any(choice.value in names for choice in suggestions)
            if not has_checked_suggestion:
                self.widget.ambiguous_matches = suggestions[:MAX_SUGGESTIONS]
                raise ValidationError(format_lookup_error(self.picker, name, suggestions))
        self.validate(selected)  # raises if the field is required and empty
        return list(selected.values())


def bind_pickers(form: forms.Form, **pickers: Picker) -> None:
    """Assign pickers to the form's fields by field name."""
    for name, picker in pickers.items():
        form.fields[name].picker = picker  # type: ignore[attr-defined]


def format_lookup_error(picker: Picker, query: str, matches: list[Choice]) -> str:
    """Return the error message for a name that matches no choice exactly, or several."""
    if not matches:
        return f"No available {picker.noun} matches “{excerpt(query)}”."
    if len(matches) == 1:
        return f"No {picker.noun} named “{excerpt(query)}” was found. Did you mean {matches[0].text}?"
    hint = " If it is not listed, type more of the name." if len(matches) > MAX_SUGGESTIONS else ""
    return f"“{excerpt(query)}” matches more than one {picker.noun}. Select one.{hint}"
