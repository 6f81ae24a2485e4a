"""Unauthenticated Convex checks: call a public query function, or probe the deployment's health."""

from __future__ import annotations

import json
from contextlib import suppress

from rollback_portal.adapters.convex import client, pause
from rollback_portal.adapters.convex.client import PUBLIC_API
from rollback_portal.sdk.api_client import require_credential
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text


def check_query(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Call the query function anonymously. A failing function fails the check. Raises ProviderError."""
    require_credential(access, "deploy_key", "Convex")  # not sent; only rejects an incomplete connection
    parameters = call.parameters
    function_name = parameters["function"]
    try:
        value = client.run_query(PUBLIC_API, access, function_name, parameters.get("args") or {})
    except client.FunctionFailedError as error:
        return CheckResult(False, str(error), (("failed", str(error)),))
    if isinstance(value, float) and value.is_integer():
        value = int(value)  # Convex numbers are floats, but users write 5, not 5.0
    value_json = json.dumps(value, ensure_ascii=False, sort_keys=True)

    passed = True
    if parameters.get("equals") is not None:
        passed = value == parameters["equals"]
    if parameters.get("contains"):
        passed = passed and parameters["contains"] in value_json
    mismatch_clause = "" if passed else ", which does not match the expected value"
    message = f"{function_name} returned {sanitise_text(value_json)}{mismatch_clause}."
    return CheckResult.from_message(passed, message)


def check_health(access: ConnectionConfig) -> CheckResult:
    """Request the latest data timestamp, which needs no user-defined function. Raises ProviderError.

    A stopped deployment also responds to this, so its state is checked separately.
    """
    require_credential(access, "deploy_key", "Convex")  # not sent; only rejects an incomplete connection
    response = PUBLIC_API.read(
        access, "/api/query_ts", method="POST", body={}, base_url=client.get_deployment_url(access)
    )
    if response.status >= 500:
        message = f"Convex returned {response.status} in {response.seconds * 1000:.0f} ms."
        return CheckResult.from_message(False, message)
    if not response.ok:
        raise PUBLIC_API.build_read_error(access, response, "The latest data timestamp")
    encoded_timestamp = {"$integer": dig(response.json(), "ts")}  # Convex's JSON form of a base64-encoded integer
    timestamp_ns = client.parse_int64(encoded_timestamp)
    if timestamp_ns is None:
        raise ProviderError("The Convex response has no data timestamp.")

    with suppress(client.FunctionFailedError):  # the oldest backends do not report a state
        state = pause.get_state(access)
        if not state.runs_functions:
            return CheckResult.from_message(False, f"Functions are not running. {state.describe()}")
    message = (
        f"Convex responded in {response.seconds * 1000:.0f} ms. Latest data timestamp: "
        f"{client.from_nanoseconds(timestamp_ns):%Y-%m-%d %H:%M:%S} UTC."
    )
    return CheckResult.from_message(True, message)
