"""Base types for API responses, from which the OpenAPI document is generated."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Generic, Self, TypeVar

from pydantic import BaseModel, ConfigDict, Field, PlainSerializer, WithJsonSchema

from apps.core.clock import format_timestamp

ItemT = TypeVar("ItemT")


# RFC 3339 in UTC with microseconds. Django's JSON encoder truncates a plain `datetime` field to milliseconds.
PreciseTimestamp = Annotated[
    datetime,
    PlainSerializer(format_timestamp, return_type=str),
    WithJsonSchema({"type": "string", "format": "date-time"}),
]


class ResponseSchema(BaseModel):
    """A response body, or a part of one. `model_validate(row)` reads the fields from an object's attributes."""

    model_config = ConfigDict(from_attributes=True, defer_build=True)

    @classmethod
    def from_row(cls, row: object, /, **computed: object) -> Self:
        """Read each required field that is not in `computed` from the row's attribute of the same name."""
        required = (name for name, field in cls.model_fields.items() if field.is_required())
        return cls(**{name: getattr(row, name) for name in required if name not in computed}, **computed)


class Page(ResponseSchema, Generic[ItemT]):
    """One page of a list."""

    items: list[ItemT]
    next: str | None = Field(description="Pass it as `after` to get the next page. Null on the last page.")
