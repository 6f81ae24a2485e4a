"""Base types for the response schemas of this app."""

from __future__ import annotations

from typing import Annotated, TypeVar

from pydantic import ConfigDict, PlainSerializer, WrapValidator

from apps.web.rest_api import ResponseSchema

T = TypeVar("T")

# Documented and type-checked as `T`, but returned without validation or coercion. For stored JSON, which must stay
# readable whichever version wrote it.
Verbatim = Annotated[T, WrapValidator(lambda value, _validate: value), PlainSerializer(lambda value: value)]


class AliasedSchema(ResponseSchema):
    """A schema with fields whose JSON name is their `serialization_alias`. Its router must set `by_alias=True`."""

    model_config = ConfigDict(serialize_by_alias=True)
