"""Read-only check that an environment's flags are on or off."""

from __future__ import annotations

from rollback_portal.adapters.launchdarkly import outcomes
from rollback_portal.adapters.launchdarkly.client import fetch_flag
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig


def check_flag_state(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Check that each flag has the expected state. Raises ProviderError if a flag cannot be read."""
    environment = access.settings.get("environment_key", "")
    expected_on = call.parameters["state"] == "on"
    readings = []  # a (status, text) line per flag, for display
    for flag in dict.fromkeys(call.parameters["flags"]):
        flag_data = fetch_flag(access, flag)
        is_on = dig(flag_data, "environments", environment, "on")
        if not isinstance(is_on, bool):
            raise ProviderError(f"LaunchDarkly did not return the state of {flag} in {environment}.")
        status = "done" if is_on == expected_on else "failed"
        description = outcomes.describe_flag_state(flag_data, environment)
        readings.append((status, f"{flag} is {description}"))

    mismatches = [text for reading_status, text in readings if reading_status == "failed"]
    if mismatches:
        return CheckResult(False, f"In {environment}: {'; '.join(mismatches)}.", tuple(readings))
    return CheckResult(True, f"All specified flags are {call.parameters['state']} in {environment}.", tuple(readings))
