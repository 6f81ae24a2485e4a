"""Strict parsing of JSON request bodies. Errors name the unknown field, wrong type or invalid value."""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Annotated, NamedTuple, NoReturn

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    ValidatorFunctionWrapHandler,
    WrapValidator,
)
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema, PydanticCustomError, core_schema

from apps.core.exceptions import InvalidInputError
from apps.core.parsing import ParseError, datetimes, durations
from rollback_portal.sdk.timestamps import parse_timestamp
from rollback_portal.text import join_names

MAX_DEPTH = 32
MAX_NODES = 10_000


class Body(BaseModel):
    """Base class of request bodies. Unknown fields are rejected by name and strings are trimmed."""

    model_config = ConfigDict(extra="forbid", str_strip_whitespace=True)


class Listing(Body):
    """Query parameters of every list. Subclass it to add filters; undeclared parameters are rejected with 422."""

    after: str | None = Field(None, description="Pagination cursor: the `next` value from the previous page.")
    limit: int = Field(50, ge=1, le=200, description="Number of items per page, from 1 to 200.")


def _validate_timestamp(value: datetime) -> datetime:
    if value.tzinfo is None:
        raise PydanticCustomError(
            "zone_missing", "Timestamp must include a time zone, for example 2026-08-18T14:02:00Z."
        )
    timestamp = parse_timestamp(value)
    if timestamp is None:  # outside the supported range
        raise PydanticCustomError("far_away", "Timestamp must be in the years 2000 to 2099.")
    return timestamp


def _parse_timestamp(value: object, handler: ValidatorFunctionWrapHandler) -> object:
    """Parse with Pydantic first, then fall back to the lenient parser for human-written text."""
    try:
        return handler(value)
    except ValueError:
        if not isinstance(value, str) or value.strip().isdecimal():
            raise  # the fallback is only for text that is not a plain number
    try:
        return datetimes.parse_timestamp(value)
    except ParseError as error:
        raise PydanticCustomError("no_moment", "{why}", {"why": str(error)}) from None  # code for an invalid timestamp


def _parse_minutes(value: object) -> object:
    """Convert a duration given as text to minutes. Other values pass through to Pydantic."""
    if not isinstance(value, str):
        return value
    try:
        return durations.parse_duration("minutes", value)
    except ParseError as error:
        raise PydanticCustomError("no_length", "{why}", {"why": str(error)}) from None  # code for an invalid duration


Timestamp = Annotated[  # the type of every datetime in a body
    datetime, WrapValidator(_parse_timestamp), AfterValidator(_validate_timestamp)
]
AS_MINUTES = BeforeValidator(_parse_minutes)  # place after numeric limits, or the schema omits them
Minutes = Annotated[int, AS_MINUTES]  # accepts 90 and "1h30"


class OneOf:
    """Restricts a string to fixed choices: `kind: Annotated[str, OneOf(KINDS)]`.

    The page's form offers the same list.

    The choices appear in the OpenAPI schema and in the error message. With `any_case`, “Production” matches production.
    With `filter`, any value is accepted and an unknown one matches nothing. With `custom_names`, any value is
    accepted too, because the receiving function resolves the organisation's custom names.
    """

    def __init__(
        self, choices: Iterable[str], *, any_case: bool = False, filter: bool = False, custom_names: bool = False
    ) -> None:
        self.choices = tuple(str(choice) for choice in choices)
        self._any_case = any_case
        # Accept other values in a list filter, where they match nothing, and where organisations define their own.
        self._allow_unknown = filter or custom_names

    def __get_pydantic_core_schema__(self, source: type[str], handler: GetCoreSchemaHandler) -> CoreSchema:
        """Validate after the string has been trimmed."""
        return core_schema.no_info_after_validator_function(self._validate, handler(source))

    def __get_pydantic_json_schema__(self, schema: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        """List the choices as an enum, or as examples if other values are accepted too."""
        keyword = "examples" if self._allow_unknown else "enum"
        return {**handler(schema), keyword: list(self.choices)}

    def _validate(self, text: str) -> str:
        choice = text
        if self._any_case:
            choice = next((candidate for candidate in self.choices if candidate.lower() == text.lower()), text)
        if choice not in self.choices and not self._allow_unknown:
            raise PydanticCustomError("unknown_word", "Must be {known}.", {"known": join_names(self.choices, "or")})
        return choice


def parse_json(raw: bytes) -> object:
    """Parse a JSON body. Raises InvalidInputError if it is malformed, too large or cannot be stored."""
    try:
        payload = json.loads(
            raw.decode("utf-8"), parse_constant=_reject_constant, object_pairs_hook=_reject_duplicate_keys
        )
    except (ValueError, RecursionError) as error:
        raise InvalidInputError(
            f"Invalid JSON in the request body: {_describe_parse_error(error)}.", code="malformed"
        ) from error
    for count, node in enumerate(_walk_json(payload)):
        if node.depth > MAX_DEPTH or count > MAX_NODES:
            raise InvalidInputError("The request body is nested too deeply or has too many elements.", code="malformed")
        _reject_unstorable(node.path, node.value)
    return payload


def exceeds_json_limits(payload: object, max_nodes: int | None = None) -> bool:
    """Return whether the payload exceeds MAX_DEPTH or MAX_NODES."""
    limit = max_nodes or MAX_NODES
    return any(node.depth > MAX_DEPTH or count > limit for count, node in enumerate(_walk_json(payload)))


def _describe_parse_error(error: Exception) -> str:
    if isinstance(error, RecursionError):
        return "nesting is too deep"
    return "expected UTF-8 encoding" if isinstance(error, UnicodeDecodeError) else str(error).rstrip(".")


def _reject_constant(constant: str) -> NoReturn:
    raise ValueError(f"{constant} is not a valid JSON number")


def _reject_duplicate_keys(pairs: list[tuple[str, object]]) -> dict[str, object]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        names = [name for name, _ in pairs]
        duplicate = next(name for name in names if names.count(name) > 1)
        raise ValueError(f"duplicate field {duplicate!r}")
    return fields


class JsonNode(NamedTuple):
    """A value or an object key, with its dotted path."""

    path: str
    depth: int
    value: object


def _walk_json(payload: object) -> Iterator[JsonNode]:
    """Yield every value and every object key in the payload, without recursion."""
    stack = [JsonNode("", 0, payload)]
    while stack:
        node = stack.pop()
        yield node
        children: Iterable[tuple[object, object]] = ()
        if isinstance(node.value, dict):
            # Keys become nodes of their own, so that they are validated like values.
            stack.extend(JsonNode(path=key, depth=node.depth + 1, value=key) for key in node.value)
            children = node.value.items()
        elif isinstance(node.value, list):
            children = enumerate(node.value)
        for key, child in children:
            child_path = f"{node.path}.{key}".lstrip(".")
            stack.append(JsonNode(path=child_path, depth=node.depth + 1, value=child))


def _reject_unstorable(path: str, value: object) -> None:
    if isinstance(value, float) and not math.isfinite(value):
        raise InvalidInputError(f"{path}: the number is too large.", field=path)
    if isinstance(value, str) and not _is_storable(value):
        # The path can contain the same invalid characters, so replace them before echoing it.
        safe_path = path.replace("\x00", "␀").encode("utf-8", "replace").decode()
        raise InvalidInputError(f"{safe_path}: contains null characters or invalid Unicode.", field=safe_path)


def _is_storable(text: str) -> bool:
    """Return False if the text contains a null character or a surrogate, which Postgres cannot store."""
    return "\x00" not in text and not any("\ud800" <= character <= "\udfff" for character in text)
