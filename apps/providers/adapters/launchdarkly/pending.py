"""What else decides about a flag soon, for those who approve its switch: scheduled changes and prerequisites."""

from __future__ import annotations

from typing import Any

from apps.providers.adapters.launchdarkly.client import (
    API,
    LONGEST_KEY,
    environment_key,
    project_key,
    read_flag,
    time_of,
)
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.outcomes import dig

TURNS = {"turnFlagOn": True, "turnFlagOff": False}


def warnings(access: Access, flag: str, wanted: bool) -> list[str]:
    """Return a sentence for each thing that takes the switch back or keeps it from counting. Raises nothing.

    Where LaunchDarkly does not tell, as on plans without scheduled changes, there is nothing to say.
    """
    try:
        return [*_scheduled(access, flag, wanted), *(_prerequisites(access, flag) if wanted else [])]
    except ProviderError:
        return []


def _scheduled(access: Access, flag: str, wanted: bool) -> list[str]:
    key = segment(flag, "a flag key", LONGEST_KEY)
    path = f"/api/v2/projects/{project_key(access)}/flags/{key}/environments/{environment_key(access)}"
    answer = API.read(access, f"{path}/scheduled-changes")
    found = []
    for change in (dig(answer.json(), "items") or []) if answer.ok else []:
        kinds = [dig(one, "kind") for one in dig(change, "instructions") or []]
        turned = [TURNS[kind] for kind in kinds if kind in TURNS]
        what = f"turns it {'on' if turned[-1] else 'off'}" if turned else "changes it"
        if not turned or turned[-1] is not wanted:
            found.append(
                f"A change of {flag} is scheduled at LaunchDarkly: it {what}{time_of(dig(change, 'executionDate'))}. "
                "This step does not cancel it."
            )
    return found


def _prerequisites(access: Access, flag: str) -> list[str]:
    where = environment_key(access)
    needed: list[Any] = dig(read_flag(access, flag), "environments", where, "prerequisites") or []
    keys = [str(dig(one, "key")) for one in needed]
    off = [key for key in keys if dig(read_flag(access, key), "environments", where, "on") is False]
    return [f"{flag} serves its off variation as long as its prerequisite {key} is off." for key in off]
