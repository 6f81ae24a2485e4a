"""Reads the current readiness of environments for a viewer. One query, and no request to a provider."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from uuid import UUID

from django.db import models

from apps.accounts.permissions import Visibility, get_scope
from apps.core.clock import clock_timestamp, is_recent
from apps.deployments.models import Environment
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.ranking import rank_problem
from apps.readiness.results import TARGET_CHECKS, CheckName, CheckResult, ReadinessState, get_worst_state
from apps.readiness.stored_results import parse_results

MAX_RESULT_AGE = timedelta(hours=12)
MAX_UNMONITORED_TIME = timedelta(minutes=5)
MAX_RECHECK_DELAY = timedelta(minutes=10)
MAX_BULK_RECHECK_DELAY = timedelta(hours=1)
REDACTED_MESSAGE = "Details require access to the internal information of this environment."
TARGET_NOT_CHECKED = CheckResult(
    CheckName.TARGET,
    ReadinessState.UNKNOWN,
    "Not checked yet. The live release has changed since the last check.",
    cause="release_changed",
)


class UnknownReason(models.TextChoices):
    """Why an environment has no current result. The values are part of the API."""

    NOT_CHECKED = "not_checked", "Readiness has not been checked yet."
    ARCHIVED = "archived", "Archived environments are not checked."
    CHECK_FAILED = "check_failed", "The last check failed with an internal error. See the portal's log."
    NOT_MONITORED = "not_monitored", "No worker has confirmed this result recently. Check that a worker is running."
    RECHECK_OVERDUE = "recheck_overdue", "The environment has changed since the last check. Check it again."
    EXPIRED = "expired", "The last check is too old. Check the environment again."


@dataclass(frozen=True)
class Readiness:
    """An environment's readiness as a viewer may see it. With an `unknown_reason`, all its states are unknown."""

    state: ReadinessState
    checked_at: datetime | None = None
    checks: tuple[CheckResult, ...] = ()
    unknown_reason: UnknownReason | None = None
    is_recheck_pending: bool = False
    superseded_checks: tuple[CheckResult, ...] = ()  # about the target of a release that is no longer live

    @property
    def problems(self) -> list[CheckResult]:
        """The checks that are not ready, worst first. Empty if the result is stale."""
        if self.unknown_reason:
            return []
        problems = [check for check in self.checks if check.state != ReadinessState.READY]
        return sorted(
            problems, key=lambda check: (rank_problem(check.state, check.name, check.cause), check.is_expected)
        )

    @property
    def is_target_at_risk(self) -> bool:
        return any(check.name in TARGET_CHECKS and check.state == ReadinessState.AT_RISK for check in self.problems)

    @property
    def is_expected(self) -> bool:
        """Whether it is not ready only because a rollback has restored the last target."""
        blockers = [check for check in self.problems if check.state == ReadinessState.NOT_READY]
        return bool(blockers) and all(check.is_expected for check in blockers)


def get_readiness(environment: Environment, internal_visibility: Visibility) -> Readiness:
    return get_readiness_by_environment([environment], internal_visibility)[environment.pk]


def get_readiness_by_environment(
    environments: Iterable[Environment], internal_visibility: Visibility
) -> dict[UUID, Readiness]:
    """Return the readiness of each environment by its ID. Pass only environments that the viewer may see.

    `internal_visibility` comes from `get_internal_visibility`. Outside it, checks have only a name and a state.
    """
    environments_by_id = {environment.pk: environment for environment in environments}
    rows = EnvironmentReadiness.objects.filter(environment__in=environments_by_id).annotate(now=clock_timestamp())
    stored_by_id = {row.environment_id: _build_readiness(row, row.now) for row in rows}

    readiness_by_id = {}
    for environment_id, environment in environments_by_id.items():
        readiness = stored_by_id.get(environment_id, _build_unknown(UnknownReason.NOT_CHECKED))
        readiness = _exclude_missing_evidence(readiness, environment.live_since)
        readiness = _exclude_previous_target(readiness, environment.live_since)
        if environment.archived_at:
            readiness = _build_unknown(UnknownReason.ARCHIVED)
        elif not internal_visibility.includes(get_scope(environment)):
            readiness = replace(
                readiness, checks=_redact(readiness.checks), superseded_checks=_redact(readiness.superseded_checks)
            )
        readiness_by_id[environment_id] = readiness
    return readiness_by_id


def _build_unknown(reason: UnknownReason) -> Readiness:
    return Readiness(ReadinessState.UNKNOWN, unknown_reason=reason)


def _build_readiness(row: EnvironmentReadiness, now: datetime) -> Readiness:
    """Convert a stored result. If it is missing or out of date, it and all its checks are reported as unknown."""
    checks = tuple(entry.result for entry in parse_results(row.results))
    readiness = Readiness(
        state=ReadinessState(row.state),
        checked_at=row.checked_at,
        checks=checks,
        is_recheck_pending=row.first_requested_at is not None,
    )
    reason = _find_unknown_reason(row, now)
    if reason is None:
        return readiness
    stale_checks = tuple(
        replace(
            check, state=ReadinessState.UNKNOWN, message=f"Out of date: {check.message}", notes=(), is_expected=False
        )
        for check in checks
    )
    return replace(readiness, state=ReadinessState.UNKNOWN, checks=stale_checks, unknown_reason=reason)


def _exclude_missing_evidence(readiness: Readiness, live_since: datetime | None) -> Readiness:
    """Omit a result such as "never proven" after a change, which may have been the run that proves it."""
    predates_release = readiness.checked_at and live_since and readiness.checked_at < live_since
    if not (predates_release or readiness.is_recheck_pending):
        return readiness
    return replace(readiness, checks=tuple(check for check in readiness.checks if not check.lacks_evidence))


def _exclude_previous_target(readiness: Readiness, live_since: datetime | None) -> Readiness:
    """Report the target as unknown between a change of the live release and its recheck. Other results still hold."""
    predates_release = readiness.checked_at and live_since and readiness.checked_at < live_since
    had_target = any(check.name == CheckName.TARGET for check in readiness.checks)
    if readiness.unknown_reason or not (predates_release and had_target and readiness.is_recheck_pending):
        return readiness
    superseded = tuple(check for check in readiness.checks if check.name in TARGET_CHECKS)
    checks = (TARGET_NOT_CHECKED, *(check for check in readiness.checks if check.name not in TARGET_CHECKS))
    return replace(readiness, state=get_worst_state(checks), checks=checks, superseded_checks=superseded)


def _find_unknown_reason(row: EnvironmentReadiness, now: datetime) -> UnknownReason | None:
    """Return why the stored result is missing or stale, or None if it is current.

    This is derived when reading, so that it also applies while no worker runs.
    """
    if row.checked_at is None or row.inputs_checked_at is None:
        return UnknownReason.NOT_CHECKED
    if not row.results:
        return UnknownReason.CHECK_FAILED
    # Workers renew `inputs_checked_at` while they are running. `first_requested_at` is a pending recheck.
    was_confirmed_recently = is_recent(row.inputs_checked_at, now, MAX_UNMONITORED_TIME)
    if not was_confirmed_recently:
        return UnknownReason.RECHECK_OVERDUE if row.first_requested_at else UnknownReason.NOT_MONITORED
    max_delay = MAX_RECHECK_DELAY if row.is_urgent else MAX_BULK_RECHECK_DELAY
    if row.first_requested_at and not is_recent(row.first_requested_at, now, max_delay):
        return UnknownReason.RECHECK_OVERDUE
    if not is_recent(row.checked_at, now, MAX_RESULT_AGE):
        return UnknownReason.EXPIRED
    return None


def _redact(checks: Sequence[CheckResult]) -> tuple[CheckResult, ...]:
    """Keep the worst state of each check, so that not even the number of connections or images is disclosed."""
    results_by_name: dict[CheckName, list[CheckResult]] = {}
    for check in checks:
        results_by_name.setdefault(check.name, []).append(check)
    return tuple(
        CheckResult(
            name,
            get_worst_state(results),
            REDACTED_MESSAGE,
            is_expected=any(result.is_expected for result in results),
            lacks_evidence=any(result.lacks_evidence for result in results),
        )
        for name, results in results_by_name.items()
    )
