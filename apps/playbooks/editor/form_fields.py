"""Build the Django form field for each non-nested `FieldSpec`."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, cast

from django import forms

from apps.core.parsing.form_fields import DurationField
from apps.core.parsing.name_lists import parse_identifiers
from apps.core.pickers.form_fields import MultiplePickerField
from apps.people.roles import RoleCheckboxes, RoleSelect
from apps.playbooks.definition.labels import get_choice_label
from apps.playbooks.definition.playbook import Input
from apps.playbooks.editor.condition_field import ConditionsField
from apps.playbooks.editor.field_specs import FieldSpec
from apps.playbooks.editor.reference_names import ReferenceNames
from apps.playbooks.file_format.fields import SLUG_RE
from apps.providers.views import LinesField, NumberField

Choices = list[tuple[str, str]]


@dataclass(frozen=True)
class AvailableChoices:
    """The `(value, label)` choices available in the editor: roles, playbooks, checks, steps and states."""

    roles: Choices = field(default_factory=list)
    playbooks: Choices = field(default_factory=list)
    checks: Choices = field(default_factory=list)
    steps: Choices = field(default_factory=list)
    states: Choices = field(default_factory=list)
    inputs: Sequence[Input] = ()
    unused_roles: frozenset[str] = frozenset()


class HiddenJSONField(forms.CharField):
    """Round-trips a value that has no form control as JSON in a hidden input."""

    widget = forms.HiddenInput

    def prepare_value(self, value: object) -> object:
        return value if value is None or isinstance(value, str) else json.dumps(value, ensure_ascii=False)

    def clean(self, value: object) -> object:
        """Parse the JSON. Raises `ValidationError` if it is malformed."""
        text = super().clean(value)
        try:
            return json.loads(text) if text else None
        except ValueError, RecursionError:
            raise forms.ValidationError("Invalid value. Edit this field in the YAML editor.") from None


class ScopeField(MultiplePickerField):
    """The services or organisations that a playbook applies to. Those that stay selected keep their slug and order."""

    def __init__(self, spec: FieldSpec, value: Any, names: ReferenceNames, posted: Sequence[str]) -> None:
        listed = [str(slug) for slug in value or ()]
        super().__init__(by_value=True, required=False, label=spec.title, help_text=spec.hint, initial=listed)
        self.picker = names.build_picker(spec.name, listed)
        # A checkbox stays on the page after an autosave has removed its slug from the base, and can be checked again.
        # What is typed into a search box must match a choice.
        if posted and self.picker.plain_choices is not None:
            posted_slugs = filter(SLUG_RE.fullmatch, parse_identifiers("\n".join(posted)))
            self.picker = names.build_picker(spec.name, [*listed, *posted_slugs])

    def clean(self, value: list[str] | None) -> list[object]:
        submitted = parse_identifiers("\n".join(value or ()))
        retained_slugs = [slug for slug in self.initial if slug in submitted]
        added = super().clean([name for name in submitted if name not in retained_slugs])
        return retained_slugs + [slug for slug in added if slug not in retained_slugs]


def build_field(spec: FieldSpec, value: Any, available: AvailableChoices, posted: Sequence[str] = ()) -> forms.Field:
    """Return the form field for `spec`. Its choices include the `posted` ones, which may no longer be available."""
    initial = _to_initial_value(spec, value)
    values = initial if isinstance(initial, list) else [initial]
    selected = [entry for entry in posted or values if entry]
    form_field = _build_choice_field(spec, selected, available) or _build_input_field(spec)
    form_field.label = form_field.label or spec.title
    form_field.help_text = spec.hint
    form_field.initial = initial
    return form_field


def _to_initial_value(spec: FieldSpec, value: object) -> object:
    """Convert a value from the playbook to the form that its widget displays."""
    if spec.kind == "text" and isinstance(value, list):  # the default of a list input
        return "\n".join(map(str, value))
    if spec.kind == "lines":  # each entry must fit on one line
        entries = cast(Iterable[object], value or ())
        return [" ".join(str(entry).split()) for entry in entries]
    if spec.kind == "choice":
        return value or spec.default
    if spec.kind == "conditions":
        if isinstance(value, str):  # a single condition
            return [value]
        return value or []
    return value


def _build_input_field(spec: FieldSpec) -> forms.Field:
    match spec.kind:
        case "line":
            max_length = int(spec.maximum) if spec.maximum else None
            return forms.CharField(required=False, max_length=max_length)
        case "text":
            return forms.CharField(required=False, widget=forms.Textarea(attrs={"rows": 2}), strip=False)
        case "lines":
            return LinesField(required=False, widget=forms.Textarea(attrs={"rows": 3}))
        case "whole":
            return _build_integer_field(spec)
        case "number":
            return NumberField(required=False, min_value=spec.minimum, max_value=spec.maximum)
        case "hidden":
            return forms.CharField(required=False, widget=forms.HiddenInput)
        case "yes_no":
            return forms.BooleanField(required=False)
    return HiddenJSONField(required=False)  # no control exists for this kind, so carry its value through unchanged


def _build_integer_field(spec: FieldSpec) -> forms.Field:
    minimum = None if spec.minimum is None else int(spec.minimum)
    maximum = None if spec.maximum is None else int(spec.maximum)
    _, _, unit = spec.name.rpartition("_")  # such as "minutes" in "due_minutes"
    if unit in ("minutes", "seconds"):
        return DurationField(required=False, unit=unit, min_value=minimum, max_value=maximum)
    return forms.IntegerField(required=False, min_value=minimum, max_value=maximum)


def _build_choice_field(spec: FieldSpec, selected: Iterable[object], available: AvailableChoices) -> forms.Field | None:
    """Return a select or a group of checkboxes, or None if the value is entered rather than selected."""
    options = [(option, get_choice_label(option)) for option in spec.options]
    match spec.kind:
        case "choice":
            if not spec.default:
                options.insert(0, ("", "Not set"))
            return forms.ChoiceField(required=False, choices=options)
        case "role" | "playbook" | "check" | "step" | "state":
            choices = with_current_values(getattr(available, f"{spec.kind}s"), selected)
            widget = RoleSelect(available.unused_roles) if spec.kind == "role" else forms.Select()
            return forms.ChoiceField(required=False, choices=[("", "None"), *choices], widget=widget)
        case "choices":
            return forms.MultipleChoiceField(required=False, choices=options, widget=forms.CheckboxSelectMultiple)
        case "roles":
            choices = with_current_values(available.roles, selected)
            checkboxes = RoleCheckboxes(available.unused_roles)
            return forms.MultipleChoiceField(required=False, choices=choices, widget=checkboxes)
        case "conditions":
            return ConditionsField(available.inputs)
    return None


def with_current_values(choices: Choices, current_values: Iterable[object]) -> Choices:
    """Return `choices`, followed by any current values that are not among them."""
    valid_values = {value for value, _ in choices}
    unknown_values = [value for value in dict.fromkeys(map(str, current_values)) if value not in valid_values]
    return choices + [(value, f"{value} (unknown)") for value in unknown_values]


class ListField(forms.CharField):
    """A list of strings, one per line. A lone placeholder stays a string, because it expands to a list."""

    widget = forms.Textarea

    def prepare_value(self, value: object) -> object:
        return "\n".join(value) if isinstance(value, (list, tuple)) else value

    def clean(self, value: object) -> object:
        """Return the non-blank lines as a list. A lone placeholder such as `{release.flags}` stays a string."""
        lines = [line.strip() for line in super().clean(value).splitlines() if line.strip()]
        is_placeholder = len(lines) == 1 and lines[0].startswith("{") and lines[0].endswith("}")
        return lines[0] if is_placeholder else lines
