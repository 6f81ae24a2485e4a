"""Warn approvers about scheduled changes and prerequisites that affect a flag toggle."""

from __future__ import annotations

from rollback_portal.adapters.launchdarkly.client import (
    API,
    MAX_KEY_LENGTH,
    fetch_flag,
    format_time_suffix,
    get_environment_key,
    get_project_key,
)
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig

EFFECT_BY_INSTRUCTION = {"turnFlagOn": "turn on", "turnFlagOff": "turn off"}


def get_warnings(access: ConnectionConfig, flag: str, turn_on: bool) -> list[str]:
    """Return a warning for each scheduled change or prerequisite that could undo or override the toggle.

    Read errors produce no warnings; some LaunchDarkly plans have no scheduled changes.
    """
    try:
        warnings = _get_schedule_warnings(access, flag, turn_on)
        if turn_on:
            warnings += _get_prerequisite_warnings(access, flag)
    except ProviderError:
        return []
    return warnings


def _get_schedule_warnings(access: ConnectionConfig, flag: str, turn_on: bool) -> list[str]:
    """Warn about each scheduled change of the flag, except those that toggle it as this step does."""
    key = quote_path_segment(flag, "a flag key", MAX_KEY_LENGTH)
    path = f"/api/v2/projects/{get_project_key(access)}/flags/{key}/environments/{get_environment_key(access)}"
    response = API.read(access, f"{path}/scheduled-changes")
    if not response.ok:
        return []  # some LaunchDarkly plans do not support scheduled changes

    own_effect = "turn on" if turn_on else "turn off"
    warnings = []
    for change in dig(response.json(), "items") or []:
        effect = "update"
        for instruction in dig(change, "instructions") or []:  # the last toggle wins
            effect = EFFECT_BY_INSTRUCTION.get(dig(instruction, "kind"), effect)
        if effect != own_effect:
            time_suffix = format_time_suffix(dig(change, "executionDate"))
            warnings.append(
                f"A scheduled change in LaunchDarkly will {effect} {flag}{time_suffix}. This step does not cancel the "
                "scheduled change."
            )
    return warnings


def _get_prerequisite_warnings(access: ConnectionConfig, flag: str) -> list[str]:
    environment = get_environment_key(access)
    prerequisites: list[object] = dig(fetch_flag(access, flag), "environments", environment, "prerequisites") or []
    warnings = []
    for prerequisite in prerequisites:
        key = str(dig(prerequisite, "key"))
        prerequisite_flag = fetch_flag(access, key)
        if dig(prerequisite_flag, "environments", environment, "on") is False:
            warnings.append(f"{flag} serves its off variation while its prerequisite {key} is off.")
    return warnings
