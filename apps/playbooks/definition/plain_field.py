"""Declarations for a playbook's simple fields, each made once in `Definition`.

Parsing, JSON Schema, serialization, change descriptions and the editor's form field are all derived from the
declaration. Fields with nested structure or special rules have dedicated code in each of those places.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from enum import StrEnum
from typing import Any, TypedDict, Unpack

METADATA_KEY = "plain field"


@dataclass(frozen=True)
class PlainField:
    """The declaration of one field.

    `kind` is line, text, texts, slug, slugs, whole (an integer from `minimum` to `maximum`), yes_no, or choice (a
    member of the enum of `default`).

    `label` and `hint` appear on the editor page named by `page`. If `page` is empty, the editor places the field
    explicitly because its position matters. `changed` starts the sentence that describes a change to it.
    """

    kind: str
    default: Any
    label: str
    hint: str = ""
    page: str = ""
    changed: str = ""
    minimum: int = 0
    maximum: int = 0

    @property
    def is_list(self) -> bool:
        """True if the field holds a list, whose entries are added and removed individually."""
        return self.kind in ("texts", "slugs")


class FieldOptions(TypedDict, total=False):
    page: str
    changed: str


def line_field(label: str, hint: str = "", **options: Unpack[FieldOptions]) -> Any:
    """Declare a single-line text field."""
    return _to_dataclass_field(PlainField("line", "", label, hint, **options))


def text_field(label: str, hint: str = "", **options: Unpack[FieldOptions]) -> Any:
    """Declare a text field of any length."""
    return _to_dataclass_field(PlainField("text", "", label, hint, **options))


def text_list_field(label: str, hint: str = "", **options: Unpack[FieldOptions]) -> Any:
    """Declare a list of strings."""
    return _to_dataclass_field(PlainField("texts", (), label, hint, **options))


def slug_field(label: str, hint: str = "", **options: Unpack[FieldOptions]) -> Any:
    """Declare a slug field."""
    return _to_dataclass_field(PlainField("slug", "", label, hint, **options))


def slug_list_field(label: str, hint: str = "", **options: Unpack[FieldOptions]) -> Any:
    """Declare a list of slugs."""
    return _to_dataclass_field(PlainField("slugs", (), label, hint, **options))


def integer_field(
    label: str, hint: str = "", *, maximum: int, minimum: int = 1, **options: Unpack[FieldOptions]
) -> Any:
    """Declare an optional integer field."""
    return _to_dataclass_field(PlainField("whole", None, label, hint, minimum=minimum, maximum=maximum, **options))


def boolean_field(label: str, hint: str = "", **options: Unpack[FieldOptions]) -> Any:
    """Declare a boolean field that defaults to False."""
    return _to_dataclass_field(PlainField("yes_no", False, label, hint, **options))


def choice_field(default: StrEnum, label: str, hint: str = "", **options: Unpack[FieldOptions]) -> Any:
    """Declare a choice from the enum that `default` belongs to."""
    return _to_dataclass_field(PlainField("choice", default, label, hint, **options))


def get_declared_fields(dataclass_type: type) -> Mapping[str, PlainField]:
    """Return a dataclass's declared fields by name, in declaration order."""
    return {
        dataclass_field.name: _with_change_label(dataclass_field.metadata[METADATA_KEY], dataclass_field.name)
        for dataclass_field in fields(dataclass_type)
        if METADATA_KEY in dataclass_field.metadata
    }


def _with_change_label(declaration: PlainField, name: str) -> PlainField:
    """Return the declaration with a `changed` derived from the field name, unless it has one."""
    readable_name = name.replace("_", " ")
    return replace(declaration, changed=declaration.changed or readable_name.capitalize())


def _to_dataclass_field(declaration: PlainField) -> Any:
    return field(default=declaration.default, metadata={METADATA_KEY: declaration})
