"""Validate and evaluate the response conditions declared in a plan: `{status, json, contains}`."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import sanitise_text

CONDITION_KEYS = ("status", "json", "contains")
NOT_FOUND_STATUSES = frozenset({404, 410})  # a missing resource is a valid observed state
Reading = tuple[str, str]


def validate_condition(
    condition: object, name: str, *, extra_keys: tuple[str, ...] = (), require_any: bool = False
) -> str:
    """Return an error message if the condition is malformed, or "". `extra_keys` are also allowed."""
    allowed_keys = (*extra_keys, *CONDITION_KEYS)
    hint = f"Allowed keys: {', '.join(allowed_keys)}."
    if not isinstance(condition, Mapping):
        return f"“{name}” must be an object. {hint}"
    for key in condition:
        if key not in allowed_keys:
            return f"Unknown key “{sanitise_text(str(key))}” in “{name}”. {hint}"

    criteria = {key: condition[key] for key in CONDITION_KEYS if condition.get(key) is not None}
    if require_any and not criteria:
        return f"“{name}” must include at least one of: {', '.join(CONDITION_KEYS)}."
    if not all(_is_valid_status(status) for status in get_expected_statuses(criteria)):
        return f"“{name}.status” must be a status code from 200 to 499, or a list of status codes."
    if "contains" in criteria:
        substring = criteria["contains"]
        if not isinstance(substring, str) or not substring:
            return f"“{name}.contains” must be a non-empty string."
    expected_json = criteria.get("json")
    if isinstance(expected_json, Mapping | list) and not expected_json:
        return f"“{name}.json” must not be empty."
    return ""


def get_expected_statuses(condition: Mapping[str, object]) -> list[object]:
    """Return the declared status codes. An empty list means any 2xx."""
    expected = condition.get("status")
    if expected is None:
        return []
    return list(expected) if isinstance(expected, list | tuple) else [expected]


def evaluate(response: Response, condition: Mapping[str, Any]) -> list[Reading]:
    """Return a ("done" or "failed", text) reading for the status and for each other declared criterion."""
    expected = get_expected_statuses(condition)
    expected_text = ", ".join(map(str, expected)) or "2xx"
    status_matches = response.status in expected if expected else response.ok
    status_text = f"returned {response.status}"
    readings = [_build_reading(status_matches, status_text, f"{status_text} (expected {expected_text})")]

    if substring := condition.get("contains"):
        quoted_text = f"“{sanitise_text(substring)}”"
        is_present = _body_contains(response, substring)
        readings.append(_build_reading(is_present, f"contains {quoted_text}", f"does not contain {quoted_text}"))
    if condition.get("json") is not None:
        readings.append(_evaluate_json(response, condition["json"]))
    return readings


def is_met(response: Response, condition: Mapping[str, object]) -> bool:
    """Return True if the response meets the condition."""
    return all(state == "done" for state, _ in evaluate(response, condition))


def describe_failures(response: Response, condition: Mapping[str, object]) -> str:
    return "; ".join(text for state, text in evaluate(response, condition) if state == "failed")


def extract_facts(response: Response, condition: Mapping[str, Any]) -> dict[str, object]:
    """Return the parts of the response that the condition tests: its status, a substring match and JSON fields.

    These are compared later to detect drift. Raises ProviderError if an expected JSON body or field is missing.
    """
    facts: dict[str, object] = {}
    # A resource that does not exist has no JSON fields to compare, so record its status instead.
    is_not_found = response.status in NOT_FOUND_STATUSES
    if get_expected_statuses(condition) or is_not_found:
        facts["status"] = response.status
    if condition.get("contains"):
        facts["contains"] = _body_contains(response, condition["contains"])
    if condition.get("json") is not None and not is_not_found:
        facts.update(_extract_leaves(response.json(), expected=condition["json"], path=""))
    return facts


def json_contains(actual: object, expected: object) -> bool:
    """Return True if `actual` matches `expected`: objects by recursive subset, other values by equality."""
    if isinstance(expected, Mapping):
        if not isinstance(actual, Mapping):
            return False
        # A missing member counts as null.
        return all(json_contains(actual.get(name), expected_value) for name, expected_value in expected.items())
    if isinstance(actual, bool) != isinstance(expected, bool):  # True equals 1 in Python, but not in JSON
        return False
    return bool(actual == expected)


def _extract_leaves(actual: object, expected: object, path: str) -> dict[str, object]:
    """Return the values of `actual` at each leaf of `expected`, keyed by a path such as "/db/status".

    Raises ProviderError for a missing field, unless it is expected to be null.
    """
    if not isinstance(expected, Mapping):
        return {path or "/": _compact_value(actual)}
    if not isinstance(actual, Mapping):
        raise ProviderError(
            f"Could not determine the state: the response has no object at “{sanitise_text(path or '/')}”."
        )
    leaves: dict[str, object] = {}
    for name, expected_value in expected.items():
        child_path = f"{path}/{name}"
        if name not in actual and expected_value is not None:
            raise ProviderError(
                f"Could not determine the state: the response has no “{sanitise_text(child_path)}” field."
            )
        leaves.update(_extract_leaves(actual.get(name), expected_value, child_path))
    return leaves


def _compact_value(value: object) -> object:
    """Return a storable value: short scalars unchanged, anything else as its SHA-256 digest."""
    if value is None or isinstance(value, bool | int | float):
        return value
    if isinstance(value, str) and len(value) <= 100:
        return value
    text = value if isinstance(value, str) else json.dumps(value, sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()


def _evaluate_json(response: Response, expected: object) -> Reading:
    expected_text = sanitise_text(json.dumps(expected, ensure_ascii=False))
    try:
        actual = response.json()
    except ProviderError:
        return "failed", "did not return JSON"
    return _build_reading(
        json_contains(actual, expected), f"matches {expected_text}", f"does not match {expected_text}"
    )


def _body_contains(response: Response, text: str) -> bool:
    return text in response.body.decode("utf-8", "replace")


def _is_valid_status(value: object) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and 200 <= value <= 499


def _build_reading(passed: bool, pass_text: str, fail_text: str) -> Reading:
    return ("done", pass_text) if passed else ("failed", fail_text)
