"""Finds breaking changes between two JSON Schemas: valid input must stay valid, and output must keep its fields."""

from __future__ import annotations

import operator
import re
from collections.abc import Iterator
from typing import Any, Literal

Schema = dict[str, Any]
ANNOTATIONS = {"title", "description", "default", "deprecated", "examples", "example", "$schema", "$defs", "$id"}
PREFIX_PATTERN = re.compile(r"\^\(([a-z_|]+)\)(.*)")
UPPER_BOUNDS = ("maxLength", "maximum", "exclusiveMaximum", "maxItems", "maxProperties")
LOWER_BOUNDS = ("minLength", "minimum", "exclusiveMinimum", "minItems", "minProperties")
STRUCTURAL = {"type", "enum", "const", "required", "properties", "items", "additionalProperties", "dependentRequired"}


class SchemaComparison:
    """Compares schemas from two versions of a document. References are resolved in their own document."""

    def __init__(self, old_document: Schema, new_document: Schema) -> None:
        self._old_document, self._new_document = old_document, new_document
        self._in_progress: set[tuple[str, ...]] = set()  # ends the recursion for self-referencing schemas

    def input_changes(self, old: Schema, new: Schema, path: str = "") -> list[str]:
        """Return what `old` accepted and `new` rejects. For requests and playbooks."""
        return self._compare("input", old, new, path)

    def output_changes(self, old: Schema, new: Schema, path: str = "") -> list[str]:
        """Return what `old` guaranteed and `new` does not. For responses."""
        return self._compare("output", old, new, path)

    def _compare(self, direction: Literal["input", "output"], old: Schema, new: Schema, path: str) -> list[str]:
        """Return the breaking changes, comparing each union variant with its closest counterpart."""
        old_variants, new_variants = _variants(old, self._old_document), _variants(new, self._new_document)
        key = (direction, *(repr(sorted(map(repr, variants))) for variants in (old_variants, new_variants)))
        if key in self._in_progress:
            return []
        self._in_progress.add(key)
        try:
            # Each old input variant needs a compatible new one; each new output variant needs a compatible old one.
            if direction == "input":
                rows = [[list(self._compare_input(old, new, path)) for new in new_variants] for old in old_variants]
            else:
                rows = [[list(self._compare_output(old, new, path)) for old in old_variants] for new in new_variants]
            return [change for candidates in rows for change in min(candidates, key=len)]
        finally:
            self._in_progress.discard(key)

    def _compare_input(self, old: Schema, new: Schema, path: str) -> Iterator[str]:
        """Yield the ways in which one `new` variant rejects input that the `old` variant accepted."""
        if "type" in new and not _is_subtype(old.get("type"), new["type"]):
            yield f"{path} was {old.get('type', 'any type')} and is {new['type']}"
            return
        yield from _enum_changes(old, new, path)
        for bounds, is_tighter in ((UPPER_BOUNDS, operator.lt), (LOWER_BOUNDS, operator.gt)):
            for keyword in bounds:
                if keyword in new and (keyword not in old or is_tighter(new[keyword], old[keyword])):
                    yield f"{path} has {keyword} {new[keyword]}, was {old.get(keyword, 'none')}"
        for keyword in sorted(set(new) - ANNOTATIONS - STRUCTURAL - {*UPPER_BOUNDS, *LOWER_BOUNDS}):
            if keyword == "pattern" and _only_adds_prefixes(str(old.get(keyword)), new[keyword]):
                continue
            if _cannot_affect_old_input(keyword, old, new):
                continue
            # Whether a changed pattern, format or `not` is narrower cannot be decided here, so any change is reported.
            if new[keyword] != old.get(keyword):
                yield f"{path} has {keyword} {new[keyword]!r}, was {old.get(keyword, 'none')!r}"
        yield from self._compare_input_children(old, new, path)

    def _compare_input_children(self, old: Schema, new: Schema, path: str) -> Iterator[str]:
        """Yield the breaking input changes in properties, array items and additional properties."""
        for name, field in old.get("properties", {}).items():
            if name in new.get("properties", {}):
                yield from self.input_changes(field, new["properties"][name], f"{path}.{name}")
            else:
                yield f"{path}.{name} is no longer accepted"
        for name in sorted(set(new.get("required", [])) - set(old.get("required", []))):
            yield f"{path}.{name} is now required"
        for name, dependencies in new.get("dependentRequired", {}).items():
            if set(dependencies) - set(old.get("dependentRequired", {}).get(name, [])):
                yield f"{path}.{name} now requires {dependencies}"
        if "items" in new:
            yield from self.input_changes(old.get("items", {}), new["items"], f"{path}[]")
        old_extra, new_extra = old.get("additionalProperties", True), new.get("additionalProperties", True)
        if new_extra is False and old_extra is not False:
            yield f"{path} no longer accepts additional properties"
        if isinstance(new_extra, dict) and new_extra and old_extra is not False:
            yield from self.input_changes(old_extra if isinstance(old_extra, dict) else {}, new_extra, f"{path}.*")

    def _compare_output(self, old: Schema, new: Schema, path: str) -> Iterator[str]:
        """Yield the guarantees of the `old` output variant that `new` no longer makes."""
        if "type" in old and not _is_subtype(new.get("type"), old["type"]):
            yield f"{path} was {old['type']} and is {new.get('type', 'any type')}"
            return
        if "format" in old and new.get("format") != old["format"]:
            yield f"{path} has format {new.get('format', 'none')}, was {old['format']}"
        for name, field in old.get("properties", {}).items():
            if name in new.get("properties", {}):
                yield from self.output_changes(field, new["properties"][name], f"{path}.{name}")
            else:
                yield f"{path}.{name} is no longer returned"
        for name in sorted(set(old.get("required", [])) - set(new.get("required", []))):
            yield f"{path}.{name} is now optional"
        if "items" in old:
            yield from self.output_changes(old["items"], new.get("items", {}), f"{path}[]")
        old_extra, new_extra = old.get("additionalProperties"), new.get("additionalProperties")
        if isinstance(old_extra, dict) and old_extra:
            # A map may become an object with named fields, if they all have the type of the map's values.
            added_names = [name for name in new.get("properties", {}) if name not in old.get("properties", {})]
            for name in added_names:
                yield from self.output_changes(old_extra, new["properties"][name], f"{path}.{name}")
            if new_extra is not None or not added_names:
                yield from self.output_changes(old_extra, new_extra if isinstance(new_extra, dict) else {}, f"{path}.*")


def _variants(schema: Schema, document: Schema) -> list[Schema]:
    """Resolve references and flatten unions into a list of alternatives."""
    if "$ref" in schema:
        target: Any = document
        for segment in schema["$ref"].removeprefix("#/").split("/"):
            target = target[segment]
        return _variants(target, document)
    for keyword in ("anyOf", "oneOf", "allOf"):
        if keyword in schema and (keyword != "allOf" or len(schema[keyword]) == 1):
            siblings = {name: value for name, value in schema.items() if name != keyword and name not in ANNOTATIONS}
            return [variant for option in schema[keyword] for variant in _variants({**option, **siblings}, document)]
    if isinstance(schema.get("type"), list):
        return [{**schema, "type": json_type} for json_type in schema["type"]]
    return [schema]


def _cannot_affect_old_input(keyword: str, old: Schema, new: Schema) -> bool:
    """Return True for the constraints of a renamed field, which apply only to input that `old` rejected."""
    if keyword == "dependentSchemas" and old.get("additionalProperties") is False:
        added_names = set(new["properties"]) - set(old["properties"])
        added_rules = [rule for name, rule in new[keyword].items() if rule != old.get(keyword, {}).get(name)]
        return all(rule in [{"not": {"required": [name]}} for name in added_names] for rule in added_rules)
    if keyword in ("if", "then"):
        return new.get("if") in [{"not": {"required": [name]}} for name in old.get("required", [])]
    return False


def _is_subtype(json_type: str | None, supertype: str) -> bool:
    return json_type == supertype or (json_type, supertype) == ("integer", "number")


def _only_adds_prefixes(old_pattern: str, new_pattern: str) -> bool:
    """Return True if the only difference is more leading alternatives, as from ^(chat|mail) to ^(chat|mail|phone)."""
    old, new = PREFIX_PATTERN.fullmatch(old_pattern), PREFIX_PATTERN.fullmatch(new_pattern)
    return bool(old and new and old[2] == new[2] and {*old[1].split("|")} <= {*new[1].split("|")})


def _enum_changes(old: Schema, new: Schema, path: str) -> list[str]:
    """Return the values that `old` accepted and the `enum` or `const` of `new` rejects."""
    old_values, new_values = ([schema["const"]] if "const" in schema else schema.get("enum") for schema in (old, new))
    if new_values is None:
        return []
    if old_values is None:
        return [f"{path} is now an enum"]
    return [f"{path} no longer accepts {value!r}" for value in old_values if value not in new_values]
