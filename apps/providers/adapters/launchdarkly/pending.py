"""Warn approvers about scheduled changes and prerequisites that affect a flag toggle."""

from __future__ import annotations

from apps.providers.adapters.launchdarkly.client import (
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

STATE_BY_INSTRUCTION = {"turnFlagOn": True, "turnFlagOff": False}


def get_warnings(access: ConnectionConfig, flag: str, turn_on: bool) -> list[str]:
    """Return a warning for each scheduled change or prerequisite that could undo or override the toggle.

    Read errors produce no warnings; some LaunchDarkly plans have no scheduled changes.
    """
    try:
        return [
            *_get_schedule_warnings(access, flag, turn_on),
            *(_get_prerequisite_warnings(access, flag) if turn_on else []),
        ]
    except ProviderError:
        return []


def _get_schedule_warnings(access: ConnectionConfig, flag: str, turn_on: bool) -> list[str]:
    key = quote_path_segment(flag, "a flag key", MAX_KEY_LENGTH)
    path = f"/api/v2/projects/{get_project_key(access)}/flags/{key}/environments/{get_environment_key(access)}"
    response = API.read(access, f"{path}/scheduled-changes")
    if not response.ok:
        return []
    warnings = []
    for change in dig(response.json(), "items") or []:
        scheduled_state = None
        for instruction in dig(change, "instructions") or []:
            scheduled_state = STATE_BY_INSTRUCTION.get(dig(instruction, "kind"), scheduled_state)
        if scheduled_state is not turn_on:
            effect = {True: "turn on", False: "turn off", None: "update"}[scheduled_state]
            warnings.append(
                f"A scheduled change in LaunchDarkly will {effect} "
                f"{flag}{format_time_suffix(dig(change, 'executionDate'))}. This step does not cancel the "
                "scheduled change."
            )
    return warnings


def _get_prerequisite_warnings(access: ConnectionConfig, flag: str) -> list[str]:
    environment = get_environment_key(access)
    prerequisites: list[object] = dig(fetch_flag(access, flag), "environments", environment, "prerequisites") or []
    keys = [str(dig(prerequisite, "key")) for prerequisite in prerequisites]
    disabled_keys = [key for key in keys if dig(fetch_flag(access, key), "environments", environment, "on") is False]
    return [f"{flag} serves its off variation while its prerequisite {key} is off." for key in disabled_keys]
