"""Picker widgets: a plain list for few choices, and a search box for many."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from django import forms
from django.forms.renderers import BaseRenderer
from django.template.loader import render_to_string
from django.utils.safestring import SafeString

from apps.core.pickers.normalisation import sanitise_input
from apps.core.pickers.picker import Choice, Picker


class ResolvedValue(NamedTuple):
    selected: list[Choice]
    unmatched_text: str


class _PickerWidgetMixin:
    """Shared by both widgets. Choices come from the picker and are loaded at render time."""

    picker: Picker
    ambiguous_matches: Iterable[Choice] = ()
    empty: str | None = None

    def get_plain_options(self) -> list[tuple[str, str]]:
        """Return the (value, label) pairs for a plain list."""
        empty_option = [] if self.empty is None else [("", self.empty)]
        options = [(choice.value, choice.text) for choice in self.picker.plain_choices or ()]
        return empty_option + options

    def value_from_datadict(self, data: Mapping[str, object], files: object, name: str) -> list[str]:
        """Return all submitted values: the value or typed name, and any checked suggestions."""
        raw_values = data.getlist(name) if hasattr(data, "getlist") else [data.get(name)]
        texts = [sanitise_input(str(raw_value)) for raw_value in raw_values if raw_value]
        return [text for text in texts if text]

    def value_omitted_from_data(self, data: Mapping[str, object], files: object, name: str) -> bool:
        return name not in data

    def resolve_value(self, value: object) -> ResolvedValue:
        """Split a field value into the choices it identifies and the remaining unmatched text."""
        entries = value if isinstance(value, list | tuple) else [value]
        selected = []
        unmatched = []
        for entry in entries:
            if entry in (None, ""):
                continue
            if choice := self.picker.get_by_value(str(entry)):
                selected.append(choice)
            else:
                unmatched.append(str(entry))
        return ResolvedValue(selected, ", ".join(unmatched))

    def render_search_box(
        self, name: str, attrs: dict[str, object] | None, selected: list[Choice], unmatched_text: str, multiple: bool
    ) -> SafeString:
        context = {
            "name": name,
            "attrs": attrs or {},
            "selected": selected,
            "unmatched_text": unmatched_text,
            "picker": self.picker,
            "ambiguous_matches": self.ambiguous_matches,
            "empty_label": self.empty,
            "multiple": multiple,
        }
        return render_to_string("parts/_picker.html", context)


class PickerWidget(_PickerWidgetMixin, forms.Select):
    """Single selection: a select element for few choices, a search box for many."""

    def use_required_attribute(self, initial: object) -> bool:
        """Always mark a search box as required; mark a select element only if it can be empty."""
        self.choices = self.get_plain_options()  # Django's check reads the first choice
        is_search_box = self.picker.plain_choices is None
        return is_search_box or super().use_required_attribute(initial)

    def render(
        self, name: str, value: object, attrs: dict[str, object] | None = None, renderer: BaseRenderer | None = None
    ) -> SafeString:
        selected, unmatched_text = self.resolve_value(value)
        selected = selected[:1]  # this widget holds at most one choice
        if self.picker.plain_choices is None:  # too many choices to list
            search_text = "" if selected else unmatched_text
            return self.render_search_box(name, attrs, selected, search_text, multiple=False)
        # The selection may no longer be offered. Without its option, saving the form would silently replace it.
        options = dict(self.get_plain_options()) | {choice.value: choice.text for choice in selected}
        self.choices = list(options.items())
        return super().render(name, [choice.value for choice in selected], attrs, renderer)


class MultiplePickerWidget(_PickerWidgetMixin, forms.CheckboxSelectMultiple):
    """Multiple selection: checkboxes for few choices, a search box for many."""

    @property
    def input_type(self) -> str:  # type: ignore[override]
        """The `field` tag reads this before rendering, to choose between a fieldset and one label."""
        return "text" if self.picker.plain_choices is None else "checkbox"

    def render(
        self, name: str, value: object, attrs: dict[str, object] | None = None, renderer: BaseRenderer | None = None
    ) -> SafeString:
        selected, unmatched_text = self.resolve_value(value)
        if self.picker.plain_choices is None:  # too many choices to list
            return self.render_search_box(name, attrs, selected, unmatched_text, multiple=True)
        return super().render(name, [choice.value for choice in selected], attrs, renderer)

    def optgroups(self, name: str, value: list[str], attrs: dict[str, object] | None = None) -> Any:
        """Load the choices first, since a template may render the checkboxes individually."""
        self.choices = self.get_plain_options()
        return super().optgroups(name, value, attrs)

    def id_for_label(self, id_: str, index: str | None = None) -> str:
        """Return the search box's ID. A checkbox group has none."""
        is_search_box_label = index is None and self.picker.plain_choices is None
        return id_ if is_search_box_label else super().id_for_label(id_, index)
