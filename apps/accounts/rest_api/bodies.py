"""Reads the JSON that programs send, strictly: an unknown field, type or word is refused by name."""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Annotated, Any

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, WrapValidator
from pydantic_core import PydanticCustomError, core_schema

from apps.accounts.parsing import Unreadable, datetimes, durations
from apps.timeline.exceptions import Unacceptable

DEEPEST = 32
MOST_NODES = 10_000


class Body(BaseModel):
    """The base of every request body: an unknown field is refused by its name, texts are trimmed."""

    model_config = ConfigDict(extra="forbid", str_strip_whitespace=True)


class Listing(Body):
    """The query of every list. Subclass it to add filters; whatever is not declared is refused with 422."""

    after: str | None = Field(None, description="The cursor `next` of the page before.")
    limit: int = Field(50, ge=1, le=200, description="How many items, 1 to 200.")


def _refuse_no_moment(value: datetime) -> datetime:
    if value.tzinfo is None:
        raise PydanticCustomError("zone_missing", "Give the time with its zone, for example 2026-08-18T14:02:00Z.")
    if not 2000 <= value.year < 2100:  # the ends of the calendar cannot be shown in every zone
        raise PydanticCustomError("far_away", "Give a time between the years 2000 and 2100.")
    return value


def _as_typed(value: Any, read: Any) -> Any:
    """Take what programs write; a text that is none of it is read as people write it."""
    try:
        return read(value)
    except ValueError:
        if not isinstance(value, str) or value.strip().isdecimal():
            raise
    try:
        return datetimes.moment_of(value)
    except Unreadable as problem:
        raise PydanticCustomError("no_moment", "{why}", {"why": str(problem)}) from None


def _in_minutes(value: Any) -> Any:
    if not isinstance(value, str):
        return value
    try:
        return durations.length_in("minutes", value)
    except Unreadable as problem:
        raise PydanticCustomError("no_length", "{why}", {"why": str(problem)}) from None


Moment = Annotated[  # the type of every time in a body
    datetime, WrapValidator(_as_typed), AfterValidator(_refuse_no_moment)
]
AS_MINUTES = BeforeValidator(_in_minutes)  # behind the limits of the number, or its description hides them
Minutes = Annotated[int, AS_MINUTES]  # 90, and also "1h30"


class OneOf:
    """The words that a text may be: `kind: Annotated[str, OneOf(KINDS)]`. The form of the page offers the same list.

    The description of the API names them, and so does the refusal. With `any_case`, “Production” is production. A
    `filter` takes any word: one that is not there fits nothing. So does what is `named`: the function that it is
    given to knows the organisation's own names.
    """

    def __init__(
        self, words: Iterable[str], *, any_case: bool = False, filter: bool = False, named: bool = False
    ) -> None:
        self.words = tuple(str(word) for word in words)
        self._any_case, self._filter = any_case, filter or named

    def __get_pydantic_core_schema__(self, source: Any, handler: Any) -> Any:
        """Check the text after it was trimmed."""
        return core_schema.no_info_after_validator_function(self._known, handler(source))

    def __get_pydantic_json_schema__(self, schema: Any, handler: Any) -> dict[str, Any]:
        """Name the words in the description; they are examples where others are taken too."""
        return {**handler(schema), "examples" if self._filter else "enum": list(self.words)}

    def _known(self, given: str) -> str:
        word = next((one for one in self.words if one.lower() == given.lower()), given) if self._any_case else given
        if word not in self.words and not self._filter:
            known = f"{', '.join(self.words[:-1])} or {self.words[-1]}"
            raise PydanticCustomError("unknown_word", "Give {known}.", {"known": known})
        return word


def read_json(raw: bytes) -> Any:
    """Return the value in `raw`. Raises Unacceptable for what is not JSON, or cannot be stored."""
    try:
        value = json.loads(raw.decode("utf-8"), parse_constant=_refuse_constant, object_pairs_hook=_once_each)
    except (ValueError, RecursionError) as problem:
        raise Unacceptable(f"The body is not JSON that we can read: {_why(problem)}.", code="malformed") from problem
    for count, (path, depth, node) in enumerate(_walk(value)):
        if depth > DEEPEST or count > MOST_NODES:
            raise Unacceptable("The body is nested too deeply or has too many parts.", code="malformed")
        _refuse_unstorable(path, node)
    return value


def is_overgrown(value: Any, max_nodes: int | None = None) -> bool:
    """Say whether a value is nested more deeply, or has more parts, than anybody means."""
    limit = max_nodes or MOST_NODES
    return any(depth > DEEPEST or count > limit for count, (_, depth, _) in enumerate(_walk(value)))


def _why(problem: Exception) -> str:
    if isinstance(problem, RecursionError):
        return "it is nested too deeply"
    return "it is not UTF-8" if isinstance(problem, UnicodeDecodeError) else str(problem).rstrip(".")


def _refuse_constant(word: str) -> Any:
    raise ValueError(f"{word} is not a JSON number")


def _once_each(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        names = [name for name, _ in pairs]
        twice = next(name for name in names if names.count(name) > 1)
        raise ValueError(f"the field {twice!r} is given twice")
    return found


def _walk(value: Any) -> Iterator[tuple[str, int, Any]]:
    waiting: list[tuple[str, int, Any]] = [("", 0, value)]
    while waiting:
        path, depth, node = waiting.pop()
        yield path, depth, node
        if isinstance(node, dict):
            waiting.extend((name, depth + 1, name) for name in node)
            waiting.extend((f"{path}.{name}".lstrip("."), depth + 1, item) for name, item in node.items())
        elif isinstance(node, list):
            waiting.extend((f"{path}.{number}".lstrip("."), depth + 1, item) for number, item in enumerate(node))


def _refuse_unstorable(path: str, node: Any) -> None:
    if isinstance(node, float) and not math.isfinite(node):
        raise Unacceptable(f"{path}: the number is too large.", field=path)
    if isinstance(node, str) and not _storable(node):
        shown = path.replace("\x00", "␀").encode("utf-8", "replace").decode()
        raise Unacceptable(f"{shown}: the text has characters that cannot be stored.", field=shown)


def _storable(text: str) -> bool:
    return "\x00" not in text and not any("\ud800" <= character <= "\udfff" for character in text)
