"""Maps a monitor's JSON to alerts.

An alert without a usable ID or state is rejected with an error. Any other unreadable field gives a warning, and the
alert is accepted without it.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Any

from rollback_portal.adapters.webhook.paths import (
    MissingFieldError,
    Path,
    PathSyntaxError,
    describe_type,
    parse_path,
    parse_paths,
)
from rollback_portal.sdk.alert_webhooks import build_alert_key
from rollback_portal.sdk.alerts import MAX_LABELS, Alert, build_alert, clean_text
from rollback_portal.sdk.capabilities.field_mapping import MappingResult

DEFAULT_RESOLVED_VALUES = "resolved, recovered, closed, ok, up"
# Used for a setting that is empty. Except for the ID, these fields may be absent.
DEFAULT_PATHS = {
    "id_path": "id",
    "title_path": "title",
    "state_path": "status",
    "severity_path": "severity",
    "url_path": "url",
    "labels": "labels",
}
MAX_MESSAGES = 10
MAX_QUOTED_LENGTH = 60


class FieldError(Exception):
    """A field is missing or ambiguous. The message is a sentence for the user."""


def map_alerts(body: object, settings: Mapping[str, Any]) -> MappingResult:
    """Return the alerts in a parsed body. `settings` must have passed their fields' validators."""
    try:
        nodes = _list_alert_nodes(body, settings.get("alerts_path", ""))
    except FieldError as error:
        return MappingResult(errors=[str(error)])

    reader = _AlertReader(body, settings)
    alerts: dict[str, Alert] = {}
    errors = []
    for number, node in enumerate(nodes, start=1):
        prefix = f"Alert {number} of {len(nodes)}: " if len(nodes) > 1 else ""
        try:
            alert = reader.read(node)
        except FieldError as error:
            errors.append(f"{prefix}{error}")
            continue
        earlier = alerts.get(alert.key)
        if earlier is None:
            alerts[alert.key] = alert
            continue
        errors.append(
            f"{prefix}Ambiguous ID: “{clean_text(alert.key, MAX_QUOTED_LENGTH)}” occurs more than once, and only "
            "one of these alerts was accepted. Add a field to the ID that distinguishes them."
        )
        if alert.fires and not earlier.fires:  # of two duplicates, keep the firing one
            alerts[alert.key] = alert
    return MappingResult(list(alerts.values()), _truncate(errors), _truncate(list(reader.warnings)))


def parse_label_lines(text: str) -> list[tuple[str, Path]]:
    """Parse lines of `name = path`, or of a path alone, which gets an empty name. Raises PathSyntaxError."""
    labels = []
    for number, line in enumerate(text.splitlines(), start=1):
        if not line.strip():
            continue
        name, separator, path_text = line.partition("=")
        if not separator or "[" in name:  # an equals sign in brackets is part of a key
            name = ""
            path_text = line
        elif not name.strip():
            raise PathSyntaxError(f"Line {number}: Enter a label name before the equals sign.")
        try:
            labels.append((name.strip(), parse_path(path_text.strip())))
        except PathSyntaxError as error:
            raise PathSyntaxError(f"Line {number}: {error}") from None
    if len(labels) > MAX_LABELS:
        raise PathSyntaxError(f"Enter at most {MAX_LABELS} lines.")
    return labels


def parse_resolved_values(text: str) -> frozenset[str]:
    """Parse comma-separated values into their case-folded forms. Raises ValueError if there are none."""
    values = frozenset(value.strip().casefold() for value in text.split(",") if value.strip())
    if not values:
        raise ValueError("Enter at least one value, such as resolved.")
    return values


def format_value(value: object) -> str:
    """Return a scalar as text. Booleans and null keep their JSON spelling."""
    return value if isinstance(value, str) else json.dumps(value)


class _AlertReader:
    """Reads the alerts of one body, and collects each distinct warning once."""

    def __init__(self, body: object, settings: Mapping[str, Any]) -> None:
        self.body = body
        self.settings = settings
        texts = {name: settings.get(name) or default for name, default in DEFAULT_PATHS.items()}
        label_lines = texts.pop("labels")  # the remaining settings are plain paths
        self.label_paths = parse_label_lines(label_lines)
        self.paths = {name: parse_paths(text) for name, text in texts.items()}
        self.resolved_values = parse_resolved_values(settings.get("resolved_values") or DEFAULT_RESOLVED_VALUES)
        self.warnings: dict[str, None] = {}  # used as an ordered set

    def read(self, node: object) -> Alert:
        """Build the alert for one JSON node. Raises FieldError if it has no usable ID or state."""
        id_parts = [self._read_scalar(node, path, "ID") for path in self.paths["id_path"]]
        alert_id = id_parts[0] if len(id_parts) == 1 else json.dumps(id_parts, ensure_ascii=False)
        key = build_alert_key(alert_id)
        is_firing = self._read_is_firing(node)
        title_parts = self._read_optional(node, "title_path", "title")
        title = ": ".join(title_parts) or key
        url = "".join(self._read_optional(node, "url_path", "URL"))  # there is at most one
        labels = self._read_labels(node)
        (alert,) = build_alert(key, title, fires=is_firing, labels=labels, url=url)

        is_url_rejected = bool(url) and not alert.url
        if is_url_rejected and self.settings.get("url_path"):  # warn only about a path that the user configured
            url_path = self.paths["url_path"][0]
            self._warn(f"No URL: “{url_path}” does not start with https:// or http://.")
        return alert

    def _read_is_firing(self, node: object) -> bool:
        """Return whether the alert is firing. An unreadable state is an error only if its path was configured."""
        try:
            state = self._read_scalar(node, self.paths["state_path"][0], "state")
        except FieldError as error:
            if self.settings.get("state_path"):
                raise
            self._warn(f"{error} The alert counts as firing. Set the state path so that it can resolve.")
            return True
        return state.casefold() not in self.resolved_values

    def _read_optional(self, node: object, setting: str, field_name: str) -> list[str]:
        """Return the values at the JSON paths in `setting`, skipping unreadable ones. Warnings use `field_name`."""
        values = []
        for path in self.paths[setting]:
            try:
                values.append(self._read_scalar(node, path, field_name))
            except FieldError as error:
                is_configured = bool(self.settings.get(setting))  # otherwise the path is only a default
                is_value_expected = is_configured or setting == "title_path"
                if is_value_expected:
                    self._warn(str(error))
        return values

    def _read_labels(self, node: object) -> list[tuple[str, str]]:
        """Return the alert's labels. A path configured with a name gives one label; one without gives all under it.

        If names collide, the severity wins, then the explicitly named labels.
        """
        severities = self._read_optional(node, "severity_path", "severity")
        labels = {"severity": severities[0]} if severities else {}
        bulk_labels: dict[str, str] = {}
        for name, path in self.label_paths:
            try:
                if name:
                    labels.setdefault(name, self._read_label(node, path, name))
                else:
                    bulk_labels |= self._read_label_set(node, path)
            except FieldError as error:
                if self.settings.get("labels"):  # the default path may be absent without a warning
                    self._warn(str(error))

        for name, value in bulk_labels.items():
            labels.setdefault(name, value)
        if len(labels) > MAX_LABELS:
            self._warn(f"An alert has more than {MAX_LABELS} labels. Only the first {MAX_LABELS} are used.")
        return list(islice(labels.items(), MAX_LABELS))

    def _read_label(self, node: object, path: Path, name: str) -> str:
        """Return a label's value. A non-empty list of scalars is joined with commas."""
        field_name = f"label “{name}”"
        value = self._resolve(node, path, field_name)
        if isinstance(value, list) and value and all(map(_is_scalar, value)):
            return ", ".join(map(format_value, value))
        return self._read_scalar(node, path, field_name)

    def _read_label_set(self, node: object, path: Path) -> dict[str, str]:
        """Read the labels at a path, which holds an object or a list of `{name, value}` objects.

        Any other value becomes a single label, named after the last segment of the path.
        """
        value = self._resolve(node, path, "labels")
        pairs: Iterable[tuple[object, object]]
        if isinstance(value, dict):
            pairs = value.items()
        elif isinstance(value, list) and all(isinstance(tag, dict) and "name" in tag for tag in value):
            # A tag without a value gets the value "true".
            pairs = [(tag["name"], tag.get("value") or True) for tag in value]
        else:
            name = str(path.steps[-1]) if path.steps else "value"
            return {name: self._read_label(node, path, name)}
        return {clean_text(name): format_value(label) for name, label in pairs if _is_scalar(label)}

    def _read_scalar(self, node: object, path: Path, field_name: str) -> str:
        """Return the single value at the path as text, unwrapping a one-item list. Raises FieldError."""
        value = self._resolve(node, path, field_name)
        if isinstance(value, list) and len(value) == 1:
            value = value[0]
        is_blank_text = isinstance(value, str) and not value.strip()
        if value in (None, []) or is_blank_text:
            raise FieldError(f"No {field_name}: “{path}” is empty.")
        if not _is_scalar(value):
            raise FieldError(f"Ambiguous {field_name}: “{path}” is {describe_type(value)}, not a single value.")
        return format_value(value).strip()

    def _resolve(self, node: object, path: Path, field_name: str) -> object:
        try:
            return path.resolve(node, self.body)
        except MissingFieldError as error:
            raise FieldError(f"No {field_name}: {error}.") from None

    def _warn(self, message: str) -> None:
        self.warnings[message] = None


def _list_alert_nodes(body: object, alerts_path: str) -> list[object]:
    """Return the JSON node of each alert at `alerts_path`, or in the body if there is no path. Raises FieldError."""
    try:
        container = parse_path(alerts_path).resolve(body, root=body) if alerts_path else body
    except MissingFieldError as error:
        raise FieldError(f"No list of alerts: {error}.") from None
    if isinstance(container, list):
        return container
    if isinstance(container, dict):
        return [container]
    location = f"“{alerts_path}”" if alerts_path else "the body"
    raise FieldError(f"No alerts: {location} is {describe_type(container)}, not an object or a list.")


def _is_scalar(value: object) -> bool:
    return isinstance(value, str | int | float)


def _truncate(messages: list[str]) -> list[str]:
    omitted_count = len(messages) - MAX_MESSAGES
    return messages if omitted_count <= 0 else [*messages[:MAX_MESSAGES], f"And {omitted_count:,} more."]
