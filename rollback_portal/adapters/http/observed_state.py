"""Observe the state declared in a plan, with one GET request evaluated against the declared condition."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from rollback_portal.adapters.http import conditions
from rollback_portal.adapters.http.client import API, validate_path
from rollback_portal.sdk.contract import ConnectionConfig, Observation, ObservedState
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.redaction import extract_secrets, redact


def validate_declaration(condition: object) -> str:
    """Return an error message if the `observed` parameter is malformed, or ""."""
    error = conditions.validate_condition(condition, "observed", extra_keys=("path",), require_any=True)
    if error:
        return error
    path_error = validate_path(dig(condition, "path"))
    return f"“observed.path”: {path_error}" if path_error else ""


def read_state(access: ConnectionConfig, condition: Mapping[str, Any]) -> Observation:
    """GET `condition["path"]` and report whether the response meets the condition.

    A 404 or 410 is a valid answer. Raises ProviderError for any other error status that the condition does not list,
    or if the body lacks a JSON field that the condition names.
    """
    response = API.read(access, condition["path"])
    expected_statuses = conditions.get_expected_statuses(condition)
    is_readable = (
        response.ok or response.status in conditions.NOT_FOUND_STATUSES or response.status in expected_statuses
    )
    if not is_readable:
        raise API.build_read_error(access, response, f"The state at {condition['path']}")
    secrets = extract_secrets(access.credentials)
    facts = {
        redact(name, secrets): redact(value, secrets) if isinstance(value, str) else value
        for name, value in conditions.extract_facts(response, condition).items()
    }
    if conditions.is_met(response, condition):
        summary = f"{condition['path']} matches the expected state."
        state = ObservedState.DESIRED
    else:
        failures = redact(conditions.describe_failures(response, condition), secrets)
        summary = f"{condition['path']} {failures}."
        state = ObservedState.OTHER
    # The same values are compared to detect drift (`identity`) and shown to the user (`readings`).
    return Observation(state, summary, identity=facts, readings=facts)
