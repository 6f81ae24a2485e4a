"""Asks a connection's runner whether it has the access that a rollback needs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from rollback_portal.runner.targets.access import CHECK_OPERATION, CHECK_TIMEOUT_SECONDS, AccessKind
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, Finding, Provider, ProviderError
from rollback_portal.sdk.runners import Job, RunnerStatus
from rollback_portal.sdk.shared import runner_jobs
from rollback_portal.sdk.shared.runner_hosting import RunnerHostingProvider

ACCESS_CODE = "runner-access"
CODE_BY_KIND = {kind: f"{ACCESS_CODE}-{kind.replace('_', '-')}" for kind in AccessKind}
ACCESS_CODES = frozenset({ACCESS_CODE, *CODE_BY_KIND.values()})
# These stop every connection of the runner, so they are one problem.
RUNNER_WIDE_CODES = frozenset({CODE_BY_KIND[AccessKind.STATE_DIRECTORY], CODE_BY_KIND[AccessKind.DOCKER]})
MAX_PROBLEMS, MAX_MESSAGE_LENGTH = 10, 1000


def check_access(provider: Provider, config: ConnectionConfig, status: RunnerStatus) -> list[Finding]:
    """Ask an online runner to test its access to its state directory and to the connection's deployment target."""
    # `inventory` is the runner's report of its configured targets, grouped by the kind of job (`runner_kind`).
    if provider.runner_kind is None or not status.inventory:
        return []

    target = ""  # without a target, the runner tests only its state directory
    if isinstance(provider, RunnerHostingProvider):
        target = config.settings.get("target", "").strip()
    if target and target not in status.inventory.get(provider.runner_kind, {}):
        return []  # the provider's own check reports an unknown target

    job = Job(provider.runner_kind, target, CHECK_OPERATION, {}, read_only=True, timeout_seconds=CHECK_TIMEOUT_SECONDS)
    try:
        result = runner_jobs.read_from_runner(config, job)
        problems = result["problems"][:MAX_PROBLEMS]
        findings = [_parse_problem(problem) for problem in problems]
    except ProviderError as error:
        message = f"The runner's access could not be tested. {error}"
        return [Finding("error", message, ACCESS_CODE, category=ErrorCategory.NO_RESPONSE)]
    except KeyError, TypeError:
        message = "The runner returned an invalid test of its access."
        return [Finding("error", message, ACCESS_CODE, category=ErrorCategory.UNEXPECTED_RESPONSE)]
    subject = "has the access that a rollback needs" if target else "can write to its state directory"
    return findings or [Finding("ok", f"The runner {subject}.", ACCESS_CODE)]


def _parse_problem(problem: Mapping[str, Any]) -> Finding:
    code = CODE_BY_KIND.get(problem["kind"], ACCESS_CODE)
    return Finding("error", str(problem["message"])[:MAX_MESSAGE_LENGTH], code)
