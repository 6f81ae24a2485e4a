"""Declarations for a playbook's simple fields, each made once in `Definition`.

Parsing, JSON Schema, serialization, change descriptions and the editor's form field are all derived from the
declaration. Fields with nested structure or special rules have dedicated code in each of those places.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from enum import StrEnum
from typing import Any

METADATA_KEY = "plain field"


@dataclass(frozen=True)
class PlainField:
    """The declaration of one field.

    `kind` is line, text, texts, slug, slugs, whole (an integer from `minimum` to `maximum`), yes_no, or choice (a
    member of the enum of `default`).

    `label` and `hint` appear on the editor page named by `page`. If `page` is empty, the editor places the field
    explicitly because its position matters. `label` also names it in descriptions of changes.
    """

    kind: str
    default: Any
    label: str
    hint: str = ""
    page: str = ""
    minimum: int = 0
    maximum: int = 0


def line_field(label: str, hint: str = "", *, page: str = "") -> Any:
    return _to_dataclass_field(PlainField("line", "", label, hint, page))


def text_field(label: str, hint: str = "", *, page: str = "") -> Any:
    return _to_dataclass_field(PlainField("text", "", label, hint, page))


def text_list_field(label: str, hint: str = "", *, page: str = "") -> Any:
    return _to_dataclass_field(PlainField("texts", (), label, hint, page))


def slug_field(label: str, hint: str = "", *, page: str = "") -> Any:
    return _to_dataclass_field(PlainField("slug", "", label, hint, page))


def slug_list_field(label: str, hint: str = "", *, page: str = "") -> Any:
    return _to_dataclass_field(PlainField("slugs", (), label, hint, page))


def integer_field(label: str, hint: str = "", *, maximum: int, minimum: int = 1, page: str = "") -> Any:
    return _to_dataclass_field(PlainField("whole", None, label, hint, page, minimum, maximum))


def boolean_field(label: str, hint: str = "", *, page: str = "") -> Any:
    return _to_dataclass_field(PlainField("yes_no", False, label, hint, page))


def choice_field(default: StrEnum, label: str, hint: str = "", *, page: str = "") -> Any:
    return _to_dataclass_field(PlainField("choice", default, label, hint, page))


def get_declared_fields(dataclass_type: type) -> Mapping[str, PlainField]:
    """Return the `PlainField` of each attribute defined with a helper such as `text_field()`, by name and in order."""
    return {
        dataclass_field.name: dataclass_field.metadata[METADATA_KEY]
        for dataclass_field in fields(dataclass_type)
        if METADATA_KEY in dataclass_field.metadata
    }


def _to_dataclass_field(declaration: PlainField) -> Any:
    return field(default=declaration.default, metadata={METADATA_KEY: declaration})
