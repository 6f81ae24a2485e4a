"""Substitutes placeholders such as `{release.version}`. The names are a fixed list, and nothing is evaluated.

`release` is the release being rolled back, `previous` the deployment that is live before the run, and `target` the one
that the run switches to. `{{release.version}}` escapes to the literal `{release.version}`; other braces are left
unchanged.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any

TEXT, LIST = "text", "list"
PLACEHOLDER_DESCRIPTIONS: Mapping[str, str] = {
    "release.version": "Version of the release that is being rolled back",
    "release.reference": "Its deployment ID at the hosting provider",
    "release.commit": "Its commit",
    "release.flags": "The feature flags that it changed",
    "target.version": "Version that the run switches to",
    "target.reference": "Its deployment ID at the hosting provider",
    "target.commit": "Its commit",
    "previous.version": "Version that is live before the run",
    "previous.reference": "Its deployment ID at the hosting provider",
    "previous.commit": "Its commit",
    "incident.title": "Incident title",
    "incident.severity": "Incident severity",
    "incident.number": "Incident number",
    "incident.url": "URL of the incident",
    "incident.summary": "Incident summary",
    "incident.affected": "Affected components, or the service name",
    "service.slug": "Service slug",
    "service.name": "Service name",
    "environment.name": "Environment name",
    "environment.url": "Public URL of the environment",
    "organisation.name": "Organisation name",
    "rollback.url": "URL of the rollback",
    "rollback.requester": "Who proposed the rollback",
    "playbook.name": "Playbook name",
    "playbook.update_cadence_minutes": "Minutes between status updates",
    "time.now": "Time of sending (messages only)",
    "now.error_rate": "Current error rate (message templates only)",
}
PLACEHOLDER_TYPES: Mapping[str, str] = {**dict.fromkeys(PLACEHOLDER_DESCRIPTIONS, TEXT), "release.flags": LIST}
MEASURED_PLACEHOLDERS = frozenset({"now.error_rate"})  # read while a message is composed; not for steps
SEND_TIME_PLACEHOLDERS = frozenset({"time.now", *MEASURED_PLACEHOLDERS})  # known only at send time; never in a plan
_PLACEHOLDER_RE = re.compile(r"\{\{([ \w.\[\]!:-]{1,80})\}\}|\{([ ]{0,8}[\w.\[\]!:-]{1,80}[ ]{0,8})\}")


class MissingPlaceholderError(Exception):
    """Placeholders have no value in this context. `names` lists them in order of appearance."""

    def __init__(self, names: Collection[str]) -> None:
        self.names = tuple(names)
        joined_names = ", ".join(f"{{{name}}}" for name in self.names)
        super().__init__(f"No value is available for {joined_names}.")


def iter_names(template: str) -> Iterator[str]:
    """Yield every placeholder name in a string as written, whether or not it is known."""
    return (match[2] for match in _PLACEHOLDER_RE.finditer(template) if match[2] is not None)


def iter_nested_names(value: Any) -> Iterator[str]:
    """Yield every placeholder name in the strings of a nested structure of mappings, lists and scalars."""
    if isinstance(value, str):
        yield from iter_names(value)
    elif isinstance(value, Mapping):
        for child in value.values():
            yield from iter_nested_names(child)
    elif isinstance(value, (list, tuple)):
        for child in value:
            yield from iter_nested_names(child)


def get_name_error(name: str, inputs: Collection[str]) -> str:
    """Return an error message if the placeholder cannot be used, or "" if it can."""
    if name in PLACEHOLDER_TYPES or (name.startswith("inputs.") and name.removeprefix("inputs.") in inputs):
        return ""
    if name != name.strip():
        return f"Remove the spaces inside the braces: {{{name.strip()}}}."
    if name.startswith("inputs."):
        return f"{{{name}}} is not declared under inputs."
    return f"Unknown placeholder {{{name}}}. Use double braces for literal text."


def substitute(template: Any, values: Mapping[str, Any]) -> Any:
    """Return the template with its placeholders replaced from `values`, keyed by full name (`release.flags`).

    A string that consists of a single placeholder becomes the value itself, so a list stays a list and is spliced into
    a surrounding list. Within a longer string, lists are joined with ", ". Mappings and lists are processed
    recursively. Raises `MissingPlaceholderError` for a value that is missing or None.
    """
    missing = [name for name in iter_nested_names(template) if values.get(name) is None]
    if missing:
        raise MissingPlaceholderError(tuple(dict.fromkeys(missing)))
    return _fill(template, values)


def _fill(template: Any, values: Mapping[str, Any]) -> Any:
    if isinstance(template, str):
        full_match = _PLACEHOLDER_RE.fullmatch(template)
        if full_match and full_match[2] is not None:
            value = values[full_match[2]]
            return list(value) if isinstance(value, (list, tuple)) else value
        return _PLACEHOLDER_RE.sub(lambda match: _render_match(match, values), template)
    if isinstance(template, Mapping):
        return {key: _fill(child, values) for key, child in template.items()}
    if isinstance(template, (list, tuple)):
        return list(_fill_and_splice(template, values))
    return template


def _fill_and_splice(elements: Collection[Any], values: Mapping[str, Any]) -> Iterator[Any]:
    for element in elements:
        filled = _fill(element, values)
        if isinstance(element, str) and isinstance(filled, list):
            yield from filled
        else:
            yield filled


def _render_match(match: re.Match[str], values: Mapping[str, Any]) -> str:
    if match[2] is None:
        return f"{{{match[1]}}}"
    value = values[match[2]]
    return ", ".join(str(part) for part in value) if isinstance(value, (list, tuple)) else str(value)
