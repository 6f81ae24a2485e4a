"""The `verify` subcommand: reports a release's verification result, and can wait for it."""

from __future__ import annotations

import re
import time
from argparse import ArgumentTypeError, Namespace
from typing import NotRequired, TypedDict

from rollback_portal.client import lookup
from rollback_portal.client.api_client import PortalClient, RejectedError, UnavailableError
from rollback_portal.client.exit_codes import EXIT_INCONCLUSIVE, EXIT_OK, EXIT_PENDING, EXIT_VERIFICATION_FAILED
from rollback_portal.client.terminal import print_message, sanitise

PENDING, VERIFIED = "pending", "verified"
OVERRIDING_TARGET_STATES = ("incident_cause", "rolled_back", "known_bad")
DEFAULT_TIMEOUT_SECONDS = 3600
POLL_INTERVAL_SECONDS = 5.0
POLL_TIMEOUT_SECONDS = 20.0
TOO_MANY_REQUESTS = 429
DURATION_RE = re.compile(r"([0-9]{1,6})([smh]?)")
SECONDS_BY_UNIT = {"": 1, "s": 1, "m": 60, "h": 3600}
EXIT_CODE_BY_STATE = {
    VERIFIED: EXIT_OK,
    "failed": EXIT_VERIFICATION_FAILED,
    "inconclusive": EXIT_INCONCLUSIVE,
    PENDING: EXIT_PENDING,
}


class Assessment(TypedDict):
    state: str
    reason: str
    coverage: NotRequired[str]  # of a pass


class VerificationResult(TypedDict):
    """A deployment. One that the portal has not seen yet has no `id` or `target_status`."""

    id: str | None
    service: str
    environment: str
    version: str
    verification: Assessment
    target_status: NotRequired[Assessment]
    configuration_change: NotRequired[bool]
    changed_variables: NotRequired[list[str]]


def parse_duration(text: str) -> int:
    """Return the number of seconds in `90`, `90s`, `45m` or `2h`."""
    match = DURATION_RE.fullmatch(text)
    if match is None:
        raise ArgumentTypeError(f"expected a duration such as 90s, 45m or 2h, not {text!r}")
    amount, unit = match.groups()
    return int(amount) * SECONDS_BY_UNIT[unit]


def verify(portal: PortalClient, args: Namespace) -> VerificationResult:
    """Return the newest deployment of the version, once it has a verdict if the user asked to wait."""
    if args.again:
        deployment_id = fetch_deployment(portal, args)["id"]
        portal.post(f"/deployments/{deployment_id}/verification", {})
    if args.timeout is not None:
        return _wait_for_verdict(portal, args, args.timeout)
    if args.wait:
        return _wait_for_verdict(portal, args, DEFAULT_TIMEOUT_SECONDS)
    return fetch_deployment(portal, args)


def get_exit_code(deployment: VerificationResult) -> int:
    """Return the exit code for the verification state. A state that this client does not know is never a pass."""
    if _find_override(deployment):  # it passed, but was later found to be bad
        return EXIT_VERIFICATION_FAILED
    return EXIT_CODE_BY_STATE.get(deployment["verification"]["state"], EXIT_INCONCLUSIVE)


def format_result(deployment: VerificationResult) -> str:
    verification = deployment["verification"]
    subject = f"{deployment['version']} of {deployment['service']} in {deployment['environment']}"
    if deployment.get("configuration_change"):
        subject += " after a configuration change"
    override = _find_override(deployment)
    state = "passed earlier" if override else verification["state"]
    if coverage := verification.get("coverage"):
        state = f"{state} ({coverage})"
    lines = [f"Verification of {subject}: {state}.", verification["reason"]]
    if variables := deployment.get("changed_variables"):
        lines.append(f"Changed variables: {', '.join(variables)}.")
    if override:
        lines.append(f"The result no longer counts as a pass. {override}")
    return sanitise("\n".join(filter(None, lines)))


def _find_override(deployment: VerificationResult) -> str:
    """Return why a release that passed verification now counts as bad, such as a later rollback, or "" if none."""
    if deployment["verification"]["state"] != VERIFIED:
        return ""
    target_status = deployment["target_status"]
    return target_status["reason"] if target_status["state"] in OVERRIDING_TARGET_STATES else ""


def fetch_deployment(portal: PortalClient, args: Namespace) -> VerificationResult:
    # Save the resolved names in `args`, so that repeated polls do not prompt the user again.
    args.service, args.environment = lookup.resolve_environment(portal, args.service, args.environment)
    deployment: VerificationResult = portal.get(
        "/verification", service=args.service, environment=args.environment, version=args.version, commit=args.commit
    )
    return deployment


def _wait_for_verdict(portal: PortalClient, args: Namespace, timeout_seconds: int) -> VerificationResult:
    """Poll until there is a verdict or the timeout passes. Raises UnavailableError if the last poll failed."""
    portal.timeout_seconds = POLL_TIMEOUT_SECONDS
    deadline = time.monotonic() + timeout_seconds
    last_status = ""
    while True:
        is_last_poll = time.monotonic() >= deadline
        try:
            deployment = _poll(portal, args)
        except UnavailableError as error:
            if is_last_poll:
                raise
            status = f"Retrying: {error}"
        else:
            if deployment["verification"]["state"] != PENDING:
                return deployment
            if is_last_poll:
                print_message(f"Timed out after {timeout_seconds}s. Run the command again, or raise --timeout.")
                return deployment
            status = f"Waiting: {deployment['verification']['reason']}"
        if status != last_status:
            print_message(status)
            last_status = status
        remaining_seconds = max(deadline - time.monotonic(), 0)
        time.sleep(min(POLL_INTERVAL_SECONDS, remaining_seconds))


def _poll(portal: PortalClient, args: Namespace) -> VerificationResult:
    """Fetch the deployment. One that the portal has not seen yet is pending, and a rate limit counts as an outage."""
    try:
        return fetch_deployment(portal, args)
    except RejectedError as rejection:
        if rejection.problem.get("status") == TOO_MANY_REQUESTS:
            raise UnavailableError(str(rejection)) from None
        if rejection.code != "deployment_not_found":
            raise
        return {
            "id": None,
            "service": args.service,
            "environment": args.environment,
            "version": args.version,
            "verification": {"state": PENDING, "reason": str(rejection)},
        }
