"""The releases around an environment's present failure, and those that are known to be at fault."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from enum import IntEnum
from functools import cached_property
from itertools import takewhile

from apps.deployments.models import Deployment, Environment, VerificationState
from apps.incidents.causes.candidates import Candidate, Response, list_candidates, list_responses
from apps.incidents.causes.failures import (
    MAX_DETECTION_DELAY,
    PresentFailure,
    is_named_for_present_failure,
)
from apps.incidents.causes.suspects import (
    LIVE,
    MAX_SUSPECT_AGE,
    MAX_SUSPECTS,
    GoLive,
    Suspect,
    get_go_live,
)
from apps.incidents.models import Incident


class Rank(IntEnum):
    UNFINISHED_ROLLOUT = 1
    FAILED = 2  # it failed verification, or was rolled back to the release that it had replaced
    BEFORE_FAILURE = 3
    AFTER_FAILURE = 4  # so only if the start time is inaccurate


def list_causes(environment: Environment, failure: PresentFailure) -> list[Suspect]:
    """Return the release that a person identified as the cause, and those that failed during the failure."""
    return [suspect for suspect in rank_suspects(environment, failure) if suspect.reason]


def rank_suspects(environment: Environment, failure: PresentFailure) -> list[Suspect]:
    """Return the releases that cannot be ruled out, for safeguards. Show only `list_causes` as causes.

    The list is empty if a release that had been working began to fail without a change.
    """
    responses = list_responses(environment, failure)
    rolled_back_ids = {
        run.previous_id
        for run in responses
        if run.previous_id and run.rolls_back_release and run.approved_at >= failure.started_at
    }
    ranking = _Ranking(environment, failure, list_candidates(environment, failure, rolled_back_ids), responses)
    suspects = [ranking.build_suspect(candidate) for candidate in ranking.list_ranked()]
    if named := ranking.find_named(suspects):
        suspects = [named, *(suspect for suspect in suspects if suspect.deployment != named.deployment)]
    return suspects[:MAX_SUSPECTS]


@dataclass(frozen=True)
class _Ranking:
    """`candidates` are newest first."""

    environment: Environment
    failure: PresentFailure
    candidates: Sequence[Candidate]
    responses: Sequence[Response]

    @cached_property
    def earlier(self) -> list[Candidate]:
        """The releases that went live before the failure. The first was live when it started."""
        return [row for row in self.candidates if not row.is_unfinished and row.live_at <= self.failure.started_at]

    @cached_property
    def rollbacks(self) -> list[Response]:
        """The rollbacks of a release during the present failure."""
        return [run for run in self.responses if run.rolls_back_release and run.approved_at >= self.failure.started_at]

    def list_ranked(self) -> list[Candidate]:
        rows = self._list_for_first_failure() if self.failure.is_first else self._list_for_later_failure()
        rows += [row for row in self.candidates if row.is_unfinished and not self._is_superseded(row)]
        restored_ids = {run.target_id for run in self.rollbacks if run.has_helped or run.has_target_recovered}
        rows = [row for row in rows if row.deployment.pk not in restored_ids and not self._is_fix(row)]
        return _move_restarts_back(sorted(rows, key=self._get_sort_key))

    def find_named(self, suspects: Sequence[Suspect]) -> Suspect | None:
        """Return the release that a person named, unless that was for an earlier failure."""
        incident = self.failure.incident
        release = _find_named_release(incident, self.environment) if incident else None
        if incident is None or release is None:
            return None
        suspect = next((row for row in suspects if row.deployment == release), None)
        # A release that relapses without having been replaced is still the one that they meant.
        is_still_live = any(row.deployment == release and not self._was_restored(row) for row in self.earlier[:1])
        has_no_rival = all(row is suspect for row in suspects[:1])
        if not (is_still_live and has_no_rival) and not is_named_for_present_failure(incident, self.environment.pk):
            return None
        suspect = suspect or Suspect(release, get_go_live(release, self.failure.started_at))
        return replace(suspect, reason=f"{release.version} was identified as the cause.", is_named=True)

    def build_suspect(self, row: Candidate) -> Suspect:
        was_rolled_back = any(run.previous_id == row.deployment.pk and not run.is_ineffective for run in self.rollbacks)
        has_failed = row.is_unfinished or row.verdict == VerificationState.FAILED or was_rolled_back
        return Suspect(row.deployment, row.go_live, self._describe_failure(row), has_failed=has_failed)

    def _list_for_first_failure(self) -> list[Candidate]:
        started_at = self.failure.started_at
        recent = [row for row in self.earlier if started_at - row.live_at < MAX_SUSPECT_AGE]
        rows = recent or self.earlier[:1]  # the last release before the issue, however old
        later = [row for row in self.candidates if not row.is_unfinished and row.live_at > started_at]
        return [self._apply_redeployment(row) for row in rows] + later

    def _apply_redeployment(self, row: Candidate) -> Candidate:
        """Count a newer release that went live again just after the start. An older one was a rollback."""
        if row.returned_at is None or row.deployment.deployed_at <= self.earlier[0].deployment.deployed_at:
            return row
        return replace(row, go_live=GoLive(row.returned_at, LIVE), live_at=row.returned_at)

    def _list_for_later_failure(self) -> list[Candidate]:
        """Return the live release unless it had been working, and those that it replaced before they had a verdict."""
        if not self.earlier:
            return []
        live, *replaced = self.earlier
        has_worked = live.verdict == VerificationState.VERIFIED or self._was_restored(live)
        if has_worked and live.live_at < self.failure.started_at:
            return []
        return [live, *takewhile(self._is_untested_change, replaced)]

    def _is_untested_change(self, row: Candidate) -> bool:
        was_deployed_during_incident = row.is_first_time_live and row.live_at > self.failure.first_detected_at
        return was_deployed_during_incident and not row.verdict and not self._was_restored(row)

    def _was_restored(self, row: Candidate) -> bool:
        """Return whether a rollback before the present failure restored it. An undo restores a known fault instead."""
        deployment = row.deployment
        runs = [run for run in self.responses if run.rolls_back_release and run.approved_at < self.failure.started_at]
        if own_runs := [run for run in runs if deployment.pk in (run.target_id, run.previous_id)]:
            return own_runs[-1].target_id == deployment.pk
        if row.live_at <= self.failure.first_detected_at:
            return False
        if not row.is_first_time_live:  # by a rollback outside the portal
            return True
        # Some hosts roll back with a new deployment, which the run pins. A pin also follows new variables or flags.
        return (
            bool(runs)
            and not deployment.reconfigures_release()
            and self.environment.pins.filter(deployment=deployment).exists()
        )

    def _is_superseded(self, rollout: Candidate) -> bool:
        """Return whether another release was deployed after the rollout, and before the failure."""
        return any(row.deployment.deployed_at > rollout.deployment.deployed_at for row in self.earlier[:1])

    def _is_fix(self, row: Candidate) -> bool:
        """Return whether it first appeared after a run was approved in response, as the run's own revert does."""
        since = max(self.failure.started_at, self.failure.first_detected_at)
        return any(since <= run.approved_at < row.live_at for run in self.responses)

    def _get_sort_key(self, row: Candidate) -> tuple[Rank, timedelta]:
        """Within a rank the latest comes first, except after the failure, where the nearest does."""
        rank, delay = self._get_rank(row), row.live_at - self.failure.started_at
        return rank, delay if rank is Rank.AFTER_FAILURE else -delay

    def _get_rank(self, row: Candidate) -> Rank:
        if row.is_unfinished:
            return Rank.UNFINISHED_ROLLOUT
        live = self.earlier[0] if self.earlier else None
        was_live_when_declared = (live is None or row.live_at >= live.live_at) and row.live_at <= max(
            self.failure.first_detected_at, self.failure.started_at
        )
        was_reverted = live is not None and any(
            (run.previous_id, run.target_id) == (row.deployment.pk, live.deployment.pk) and not run.is_ineffective
            for run in self.rollbacks
        )
        if was_reverted or (was_live_when_declared and row.verdict == VerificationState.FAILED):
            return Rank.FAILED
        is_verified_fix = row.verdict == VerificationState.VERIFIED and row.live_at > self.failure.first_detected_at
        tolerance = timedelta() if is_verified_fix else MAX_DETECTION_DELAY
        return Rank.BEFORE_FAILURE if row.live_at <= self.failure.started_at + tolerance else Rank.AFTER_FAILURE

    def _describe_failure(self, row: Candidate) -> str:
        environment, version = self.environment, row.deployment.version
        if not row.is_unfinished:
            was_live = not self.earlier or row.live_at >= self.earlier[0].live_at
            return f"{version} failed verification." if was_live and row.verdict == VerificationState.FAILED else ""
        if self.failure.closed_at or environment.desired_id != row.deployment.pk:
            return f"The rollout of {version} did not finish."
        return environment.stuck_reason and f"The rollout of {version} is stuck. {environment.stuck_reason}"


def _find_named_release(incident: Incident, environment: Environment) -> Deployment | None:
    """A release that was named in another environment counts where it is live, however late it was promoted."""
    named, live = incident.visible_suspect, environment.live
    if named is None or environment.pk in (incident.environment_id, named.environment_id):
        return named
    return live if live and live.has_same_release(named) else None


def _move_restarts_back(ranked: Sequence[Candidate]) -> list[Candidate]:
    """Put a deployment that changed nothing behind the one that it repeats."""
    rows = list(ranked)
    for index in reversed(range(len(rows) - 1)):
        row, previous = rows[index], rows[index + 1]
        is_successor = row.is_first_time_live and not row.is_unfinished and row.live_at > previous.live_at
        if is_successor and _is_restart(row.deployment, previous.deployment):
            rows[index], rows[index + 1] = previous, row
    return rows


def _is_restart(deployment: Deployment, previous: Deployment) -> bool:
    configurations = {deployment.configuration, previous.configuration} - {""}
    has_changes = deployment.env_changes or len(configurations) > 1 or set(deployment.flags) - set(previous.flags)
    return deployment.has_same_release(previous) and not has_changes
