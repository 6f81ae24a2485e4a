"""Prove that flags of the environment are on or off. Reads only."""

from __future__ import annotations

from apps.providers.adapters.launchdarkly import outcomes
from apps.providers.adapters.launchdarkly.client import read_flag
from rollback_portal.sdk.contract import Access, Call, CheckResult, ProviderError
from rollback_portal.sdk.outcomes import dig


def flag_state(access: Access, call: Call) -> CheckResult:
    """Say for each flag whether it is as wanted. Raises ProviderError where LaunchDarkly cannot be read."""
    environment = access.settings.get("environment_key", "")
    wanted, readings = call.parameters["state"] == "on", []
    for flag in dict.fromkeys(call.parameters["flags"]):
        body = read_flag(access, flag)
        state = dig(body, "environments", environment, "on")
        if not isinstance(state, bool):
            raise ProviderError(f"LaunchDarkly does not tell the state of {flag} in the environment {environment}.")
        readings.append(("done" if state is wanted else "failed", f"{flag} is {outcomes.words(body, environment)}"))
    wrong = [text for mark, text in readings if mark == "failed"]
    if wrong:
        return CheckResult(False, f"In {environment}: {'; '.join(wrong)}.", tuple(readings))
    return CheckResult(True, f"In {environment} every flag is {call.parameters['state']}.", tuple(readings))
