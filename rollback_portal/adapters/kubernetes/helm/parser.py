"""Parse a Helm manifest into the JSON objects that Helm sends to the API server.

Helm reads YAML with go-yaml 2, a port of libyaml, so libyaml provides the syntax here too. No Python loader builds the
same values from it: go-yaml allows repeated keys and anchors, and its scalars follow neither YAML 1.1 nor 1.2 exactly.
"""

from __future__ import annotations

import base64
import math
import re
from collections.abc import Iterator
from copy import deepcopy
from decimal import Decimal
from typing import Any, NamedTuple

import yaml
from yaml import MarkedYAMLError, YAMLError, events
from yaml.scanner import ScannerError

from rollback_portal.sdk.contract import ProviderError

Resource = dict[str, Any]

# PyYAML's wheels include libyaml. A build from source may not, and its own scanner rejects most tabs.
LOADER = yaml.CBaseLoader if yaml.__with_libyaml__ else yaml.BaseLoader
MAX_DOCUMENT_VALUES = 2_000_000  # with aliases expanded; more than fit into an object that the API server accepts
MAX_DOCUMENT_REWRITES = 500  # each one parses the document again
DOCUMENT_SEPARATOR_RE = re.compile(r"^---[ \t]*", re.MULTILINE)
INTEGER_RE = re.compile(r"[-+]?(?:0[xX][0-9a-fA-F]+|0[bB][01]+|0[oO][0-7]+|(?P<octal>0[0-7]*)|[1-9][0-9]{0,19})")
FLOAT_RE = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")
TAG_PREFIX = "tag:yaml.org,2002:"
RESOLVED_TAGS = {f"{TAG_PREFIX}{name}" for name in ("bool", "float", "int", "null")}
KEYWORDS: dict[str, bool | None] = {
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "on", "On", "ON", "true", "True", "TRUE"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "off", "Off", "OFF", "false", "False", "FALSE"), False),
    **dict.fromkeys(("", "~", "null", "Null", "NULL"), None),
}


class ManifestError(ProviderError):
    """A manifest cannot be parsed. The message never quotes it, because it can contain Secrets."""


class _Anchor(NamedTuple):
    value: object
    value_count: int


def parse_objects(manifest: str) -> list[Resource]:
    """Return a manifest's objects in order, which is also their creation order. Raises ManifestError."""
    resources: list[Resource] = []
    first_line = 1
    for text in DOCUMENT_SEPARATOR_RE.split(manifest):
        try:
            resources += _flatten_lists(_read_document(text))
        except MarkedYAMLError as error:
            line = first_line + (error.problem_mark.line if error.problem_mark else 0)
            raise ManifestError(f"Line {line} of the manifest is not valid YAML.") from None
        except YAMLError, ValueError, RecursionError:
            raise ManifestError(
                f"The document at line {first_line} of the manifest is not a Kubernetes object."
            ) from None
        first_line += text.count("\n")
    return resources


def _read_document(text: str) -> object:
    """Return the value of one YAML document. Raises YAMLError or ValueError."""
    if not text.endswith("\n"):
        text += "\n"  # Helm reads line by line, so a block scalar on the last line ends with a line break too
    for _ in range(MAX_DOCUMENT_REWRITES):
        try:
            return _DocumentReader(text).read()
        except ScannerError as error:
            text = _rewrite_go_syntax(text, error)
    return _DocumentReader(text).read()


def _rewrite_go_syntax(text: str, error: ScannerError) -> str:
    """Rewrite the token that libyaml rejected if go-yaml accepts it. Otherwise raise `error`.

    Only the scanner knows where these characters are syntax, so they cannot be replaced in advance.
    """
    if error.context_mark and error.problem_mark:
        start, index = error.context_mark.index, error.problem_mark.index
        if text.startswith("\\'", index):  # an escaped apostrophe between double quotes
            return text[:index] + text[index + 1 :]
        if text.startswith((":,", ":]", ":}"), index):  # a scalar that ends with a colon, as in [echo, Date:]
            scalar = text[start : index + 1].replace("'", "''")
            return f"{text[:start]}'{scalar}'{text[index + 1 :]}"
    raise error


def _flatten_lists(document: object) -> list[Resource]:
    """Return the document, or its items if it is a list such as `List` or `ConfigMapList`. Raises ValueError."""
    if not document:
        return []
    if not isinstance(document, dict) or not isinstance(document.get("items") or [], list):
        raise ValueError("Expected an object or a list of objects.")
    if "items" not in document:
        return [document]
    item_type = {"apiVersion": document.get("apiVersion"), "kind": str(document.get("kind")).removesuffix("List")}
    return [{**item_type, **resource} for item in document["items"] or [] for resource in _flatten_lists(item)]


class _DocumentReader:
    """Builds the value of one YAML document from libyaml's events."""

    def __init__(self, text: str) -> None:
        self._events: Iterator[events.Event] = yaml.parse(text, LOADER)
        self._anchors: dict[str, _Anchor] = {}
        self._value_count = 0

    def read(self) -> object:
        """Return the root value. Like Helm, ignore what follows it. Raises YAMLError or ValueError."""
        root = next((event for event in self._events if isinstance(event, events.NodeEvent)), None)
        return self._read_value(root) if root else None

    def _read_value(self, event: Any) -> Any:
        if isinstance(event, events.AliasEvent):
            if event.anchor not in self._anchors:
                raise ValueError("An alias has no anchor.")
            anchor = self._anchors[event.anchor]
            self._value_count += anchor.value_count
            if self._value_count > MAX_DOCUMENT_VALUES:
                raise ValueError("Aliases expand to too many values.")
            return deepcopy(anchor.value)

        earlier_count = self._value_count
        self._value_count += 1
        value: object
        if isinstance(event, events.MappingStartEvent):
            value = self._read_mapping()
        elif isinstance(event, events.SequenceStartEvent):
            value = [_normalise_number(self._read_value(item)) for item in self._iterate_collection()]
        else:
            value = _resolve_scalar(event)
        if event.anchor:
            self._anchors[event.anchor] = _Anchor(value, self._value_count - earlier_count)
        return value

    def _read_mapping(self) -> Resource:
        """Read a mapping. The last value of a key wins, even if it comes from a merge key (`<<`)."""
        mapping: Resource = {}
        for key_event in self._iterate_collection():
            key, value = self._read_value(key_event), self._read_value(next(self._events))
            if key == "<<" and isinstance(key_event, events.ScalarEvent) and not key_event.style:
                for source in reversed(value) if isinstance(value, list) else [value]:
                    if not isinstance(source, dict):
                        raise ValueError("A merge key needs mappings.")
                    mapping.update(source)
            else:
                mapping[_format_key(key)] = _normalise_number(value)
        return mapping

    def _iterate_collection(self) -> Iterator[events.Event]:
        while not isinstance(event := next(self._events), events.CollectionEndEvent):
            yield event


def _resolve_scalar(event: events.ScalarEvent) -> object:
    """Return a scalar's value. Dates, times such as 12:30 and a bare `=` are strings. Raises ValueError."""
    text: str = event.value
    if event.tag == f"{TAG_PREFIX}binary":
        return base64.b64decode(text).decode(errors="replace")
    is_plain = not event.tag and not event.style
    if not is_plain and event.tag not in RESOLVED_TAGS:
        return text
    if text in KEYWORDS:
        return KEYWORDS[text]
    if text.startswith(("_", "._")):
        return text
    digits = text.replace("_", "")
    if match := INTEGER_RE.fullmatch(digits):
        integer = int(digits, 8 if match["octal"] else 0)
        if -(2**63) <= integer < 2 ** (63 if text.startswith("+") else 64):
            return integer
    if FLOAT_RE.fullmatch(digits) and math.isfinite(float(digits)):
        return float(digits)
    return text


def _normalise_number(value: object) -> object:
    """Return a whole float as an integer, as Go writes it in JSON. Templates render a million as 1e+06."""
    if isinstance(value, float) and value.is_integer() and abs(value) < 1e21:
        return int(Decimal(repr(value)))
    return value


def _format_key(key: object) -> str:
    """Return a key as the string that Helm makes of it, such as "true" for `on`. Raises ValueError."""
    if isinstance(key, bool):
        return str(key).lower()
    if isinstance(key, str | int):
        return str(key)
    if isinstance(key, float):
        return f"{key:g}"  # Helm keeps up to two more digits, but keys such as 1.10 are version numbers
    raise ValueError("A key must be a string, a number or a boolean.")
