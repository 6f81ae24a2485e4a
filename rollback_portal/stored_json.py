"""Reads stored JSON into typed records. The runner and the client use it too, so it needs only the standard library."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from typing import Any, TypeVar

Record = TypeVar("Record")


def parse_stored(record_class: type[Record], stored: Mapping[str, Any], /, **converted: object) -> Record:
    """Build a dataclass or a named tuple from a JSON object. `converted` has the fields that are not plain JSON.

    Keys without a field are ignored, because a newer version or another writer may have added them.
    Raises TypeError if `stored` is not an object, or lacks a field that has no default.
    """
    names = _get_field_names(record_class)
    known = {name: value for name, value in {**stored}.items() if name in names}
    return record_class(**(known | converted))


def _get_field_names(record_class: Any) -> set[str]:
    if is_dataclass(record_class):
        return {field.name for field in fields(record_class)}
    return set(record_class._fields)
