"""The `smoke-test` subcommand: runs the team's own test against a live release, and reports its exit codes."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import time
from argparse import ArgumentParser, Namespace
from typing import NamedTuple, TypedDict

from rollback_portal.client import outage_policy, verification
from rollback_portal.client.api_client import ClientError, PortalClient, RejectedError, UnavailableError, UsageError
from rollback_portal.client.exit_codes import EXIT_INCONCLUSIVE, EXIT_OK, EXIT_VERIFICATION_FAILED
from rollback_portal.client.terminal import print_message, sanitise

PASSED, FAILED, NO_RESULT = "passed", "failed", "no_result"
DEFAULT_TIMEOUT_SECONDS = 600
MAX_CONNECTION_FAILURES = 3  # in a row
STOP_SECONDS = 3  # between SIGTERM and SIGKILL; a cancelled job has only a few seconds left to report
# How a shell or a container reports a command that could not start, or got SIGINT, SIGKILL or SIGTERM.
UNFINISHED_EXIT_CODES = (126, 127, 130, 137, 143)


class SmokeTestResult(TypedDict):
    """A run of the test. `id` is None if the portal did not confirm the result."""

    id: str | None
    state: str
    summary: str
    exit_codes: list[int | None]


class StartedTest(NamedTuple):
    id: str
    deployment_id: str | None


def add_arguments(parser: ArgumentParser) -> None:
    parser.usage = "%(prog)s [options] version -- COMMAND [ARGUMENT ...]"
    parser.add_argument("version", help="version of the release, followed by -- and the command to run")
    parser.add_argument("--commit", metavar="SHA", help="commit the version was built from")
    parser.add_argument("--name", help="name of the test, if a release has several")
    parser.add_argument("--link", metavar="URL", help="link to the job or its report")
    parser.add_argument("--no-retry", action="store_true", help="do not run the command again after a failure")
    for option, purpose in (("--timeout", "for all attempts"), ("--wait-timeout", "for the release to go live")):
        parser.add_argument(
            option,
            type=verification.parse_duration,
            default=DEFAULT_TIMEOUT_SECONDS,
            metavar="DURATION",
            help=f"time limit {purpose}, such as 90s or 20m (default: 10m)",
        )
    outage_policy.add_argument(parser, continuation="exit with the test's own result")


def run(portal: PortalClient, args: Namespace) -> SmokeTestResult:
    """Wait for the release, run the test and report it. No error in reporting hides a test that did not pass."""
    if not args.test_command:
        raise UsageError("Give the test's command after --, such as: smoke-test v2.4 -- npx playwright test")
    portal.timeout_seconds = verification.POLL_TIMEOUT_SECONDS
    try:
        test = _start_when_serving(portal, args)
    except UnavailableError as error:
        if not outage_policy.should_continue(args, error):
            raise
        print_message(str(error))
        outage_policy.warn(args)
        return _build_unreported_result(_run_attempts(args))
    if test is None:
        summary = f"The smoke test did not run, because {args.version} was not serving within --wait-timeout."
        return {"id": None, "state": NO_RESULT, "summary": summary, "exit_codes": []}

    started_at = time.monotonic()
    exit_codes = _run_attempts(args)
    body = {"smoke_test": test.id, "exit_codes": exit_codes, "duration_seconds": time.monotonic() - started_at}
    try:
        result: SmokeTestResult = portal.post(f"/deployments/{test.deployment_id}/smoke-test-results", body)
    except ClientError as error:
        if isinstance(error, UnavailableError) and outage_policy.should_continue(args, error):
            outage_policy.warn(args)
        elif exit_codes[-1] == 0:
            raise
        print_message(str(error))
        return _build_unreported_result(exit_codes)
    return result


def format_result(result: SmokeTestResult) -> str:
    return sanitise(result["summary"])


def get_exit_code(result: SmokeTestResult) -> int:
    return {PASSED: EXIT_OK, FAILED: EXIT_VERIFICATION_FAILED}.get(result["state"], EXIT_INCONCLUSIVE)


def _build_unreported_result(exit_codes: list[int | None]) -> SmokeTestResult:
    state = PASSED if exit_codes[-1] == 0 else FAILED if any(exit_codes) else NO_RESULT
    summary = (
        f"The smoke test {'gave no result' if state == NO_RESULT else state}. The portal did not confirm a report."
    )
    return {"id": None, "state": state, "summary": summary, "exit_codes": exit_codes}


def _start_when_serving(portal: PortalClient, args: Namespace) -> StartedTest | None:
    """Report the start as soon as the portal accepts it. Return None if the wait times out."""
    deadline = time.monotonic() + args.wait_timeout
    body = {"name": args.name, "link": args.link, "timeout_seconds": args.timeout}
    last_status, failure_count = "", 0
    while True:
        try:
            deployment_id = verification.fetch_deployment(portal, args)["id"]
            return StartedTest(portal.post(f"/deployments/{deployment_id}/smoke-tests", body)["id"], deployment_id)
        except RejectedError as rejection:
            is_rate_limited = rejection.problem.get("status") == verification.TOO_MANY_REQUESTS
            if rejection.code not in ("deployment_not_found", "not_serving") and not is_rate_limited:
                raise
            status, failure_count = f"Waiting: {rejection}", 0
        except UnavailableError as error:
            status, failure_count = f"Retrying: {error}", failure_count + 1
            if failure_count == MAX_CONNECTION_FAILURES or time.monotonic() >= deadline:
                raise
        if status != last_status:
            print_message(status)
            last_status = status
        remaining_seconds = deadline - time.monotonic()
        if remaining_seconds <= 0:
            return None
        time.sleep(min(verification.POLL_INTERVAL_SECONDS, remaining_seconds))


def _run_attempts(args: Namespace) -> list[int | None]:
    deadline = time.monotonic() + args.timeout
    exit_codes: list[int | None] = []
    previous_handler = signal.signal(signal.SIGTERM, signal.default_int_handler)  # how CI cancels a job
    try:
        exit_codes.append(_run_command(args, deadline))
        if exit_codes[0] and not args.no_retry:
            print_message(f"The command exited with {exit_codes[0]}. Running it once more.")
            exit_codes.append(_run_command(args, deadline))
    except KeyboardInterrupt:
        print_message("The smoke test was cancelled.")
        exit_codes.append(None)
    finally:
        signal.signal(signal.SIGTERM, previous_handler)
    return exit_codes


def _run_command(args: Namespace, deadline: float) -> int | None:
    """Return the command's exit code, or None if it did not start or finish."""
    program, *arguments = args.test_command
    try:
        process = subprocess.Popen(
            [shutil.which(program) or program, *arguments],  # Windows finds npx.cmd only this way
            env={name: value for name, value in os.environ.items() if name != "PORTAL_TOKEN"},
            stdin=subprocess.DEVNULL,
            stdout=sys.stderr if args.json else None,
            start_new_session=True,  # so that its browsers can be stopped with it
        )
    except OSError as error:
        print_message(f"Could not start {program}: {error.strerror}.")
        return None
    try:
        exit_code = process.wait(max(deadline - time.monotonic(), 0))
    except subprocess.TimeoutExpired:
        print_message(f"The smoke test did not end within {args.timeout}s. Raise --timeout if it needs longer.")
        return None
    finally:
        if process.returncode is None:
            _stop(process)
    if exit_code < 0 or exit_code in UNFINISHED_EXIT_CODES:
        print_message(f"The command could not start or was killed (exit code {exit_code}).")
        return None
    return exit_code


def _stop(process: subprocess.Popen[bytes]) -> None:
    if sys.platform == "win32":  # which has no process groups to signal
        process.kill()
    else:
        for signal_number in (signal.SIGTERM, signal.SIGKILL):
            # macOS raises PermissionError for a group whose processes have all exited.
            with contextlib.suppress(ProcessLookupError, PermissionError, subprocess.TimeoutExpired):
                os.killpg(process.pid, signal_number)
                process.wait(STOP_SECONDS)
