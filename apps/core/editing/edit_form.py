"""The base class of forms that edit a stored object. It keeps the changes that were made while the form was open."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Collection, Mapping
from datetime import datetime
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, urlencode

from django import forms
from django.http import QueryDict

from apps.core.editing.field_values import (
    describe,
    format_initial,
    is_omitted_when_empty,
    is_write_only,
    normalise,
    read_input,
)

BASE_INPUT = "edit_base"

FieldValues = dict[str, list[str]]  # normalised values by field name, without empty fields


class FieldConflict(NamedTuple):
    """A field, or a group of fields, that two saves changed to different values."""

    field_name: str
    label: str
    submitted: str
    stored: str


class EditForm(forms.Form):
    """A form whose initial values are the stored ones, also when it is bound.

    The page posts back `edit_base`, which has a hash of each value that it displayed. Before validation, the fields
    that the user left alone take their stored values. A field that changed on both sides is an error.

    The base needs no signature: it only selects between submitted and stored values, and the result is validated and
    authorised like any input. Check permissions before showing a conflict, because it reveals the stored value.
    """

    # Fields that only make sense together, by label. Each group is compared as one value.
    field_groups: Mapping[str, Collection[str]] = {}
    # Input in the key's field applies to the displayed value of the other field, so a newer value there is a conflict.
    field_dependencies: Mapping[str, str] = {}
    # The fields that a request without a base can omit to keep their values. With a base, that holds for all.
    keep_if_omitted: Collection[str] = ()

    _conflicts: tuple[FieldConflict, ...] = ()

    def __getitem__(self, name: str) -> forms.BoundField:
        """Return the field, and keep the browser from restoring a selection.

        After Back, Chromium loads a new base but restores even untouched selections, which would then count as edits.
        """
        field = super().__getitem__(name)
        if isinstance(field.field.widget, forms.CheckboxInput | forms.Select | forms.RadioSelect):
            field.field.widget.attrs["autocomplete"] = "off"
        return field

    @property
    def conflicts(self) -> tuple[FieldConflict, ...]:
        """The conflicting fields. Reading this validates the form."""
        return self._conflicts if self.errors else ()

    @property
    def edit_base(self) -> str:
        """The base of the next submission. A bound form displays merged values, so it is always the stored version."""
        base = {key: _hash(self._collect(names, format_initial)) for key, names in self._group_fields().items()}
        return urlencode(base)

    def full_clean(self) -> None:
        """Merge the stored values into the data, and validate the result."""
        base: dict[str, str] = {}
        if isinstance(self.data, QueryDict):
            data = self.data.copy()
            if BASE_INPUT in data:
                base = dict(parse_qsl(str(data[BASE_INPUT])))
                self._merge_into(data, base)
            else:
                self._copy_stored(data, (self.fields.keys() & self.keep_if_omitted) - data.keys())
            self.data = data
        super().full_clean()
        for conflict in self._conflicts:
            message = "Changed while you were editing. Compare the values above."
            self.add_error(conflict.field_name, forms.ValidationError(message, code="changed_meanwhile"))
        if any(self._is_removed_field_changed(name, base[name]) for name in base.keys() - self.fields.keys()):
            message = (
                "A field that you changed is no longer available. Nothing was saved. Check the form and save again."
            )
            self.add_error(None, forms.ValidationError(message, code="field_removed"))

    def clean(self) -> dict[str, Any] | None:
        """Keep unchanged times exact. Their inputs have no seconds, and are ambiguous when DST ends."""
        for name in self.cleaned_data:
            stored = self.initial.get(name)
            if isinstance(stored, datetime) and not self.fields[name].has_changed(stored, self[name].data):
                self.cleaned_data[name] = stored
        return super().clean()

    def _merge_into(self, data: QueryDict, base: Mapping[str, str]) -> None:
        pinned = {target for source, target in self.field_dependencies.items() if any(data.getlist(source))}

        for key, names in self._group_fields().items():
            has_checkboxes = key in base and any(is_omitted_when_empty(self.fields[name]) for name in names)
            if not has_checkboxes and not any(self.add_prefix(name) in data for name in names):
                self._copy_stored(data, names)  # the page did not have the field
                continue
            stored = self._collect(names, format_initial)
            if _hash(stored) == base.get(key):
                continue
            submitted = self._collect(names, read_input)
            if submitted == stored or (_hash(submitted) == base.get(key) and key not in pinned):
                self._copy_stored(data, names)
            else:
                label = key if key in self.field_groups else self.get_conflict_label(key)
                texts = self._describe(names, submitted), self._describe(names, stored)
                self._conflicts += (FieldConflict(names[0], label, *texts),)

    def _is_removed_field_changed(self, name: str, base_hash: str) -> bool:
        """Return True if the user changed a field that has since left the form, for example with its last choice."""
        if not isinstance(self.data, QueryDict) or self.add_prefix(name) not in self.data:
            return False
        values = normalise(forms.Field(), self.data.getlist(self.add_prefix(name)))
        return _hash({name: values} if values else {}) != base_hash

    def get_conflict_label(self, name: str) -> str:
        return str(self[name].label)

    def _group_fields(self) -> dict[str, list[str]]:
        """Return the names of the fields that are compared together, by their key in the base."""
        labels = {name: label for label, names in self.field_groups.items() for name in names}
        groups: dict[str, list[str]] = {}
        for name, field in self.fields.items():
            if not is_write_only(field) and not field.widget.is_hidden:
                groups.setdefault(labels.get(name, name), []).append(name)
        return groups

    def _collect(self, names: list[str], read: Callable[[forms.BoundField], list[str]]) -> FieldValues:
        return {name: values for name in names if (values := normalise(self.fields[name], read(self[name])))}

    def _copy_stored(self, data: QueryDict, names: Collection[str]) -> None:
        for name in names:
            data.setlist(self.add_prefix(name), format_initial(self[name]))

    def _describe(self, names: list[str], values: FieldValues) -> str:
        if len(names) == 1:
            return describe(self.fields[names[0]], values.get(names[0], []))
        return "\n".join(f"{self[name].label}: {describe(self.fields[name], values[name])}" for name in values)


def _hash(values: FieldValues) -> str:
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()[:16]
