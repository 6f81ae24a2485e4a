"""Runs follow-up checks after a run, in the stages that its plan defines.

A failure is reported immediately. A check that is unreadable at the end of a stage counts as unknown, not as passed.
Any worker can run them: `run_due_checks` is a periodic task.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.core.exceptions import ObjectDoesNotExist
from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.leases import Lease, claim
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.health.periods import MAX_START_UP_DURATION, list_periods
from apps.health.status import get_recovery_health
from apps.playbooks.library import get_definition
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.rollbacks import checklists, events
from apps.rollbacks.models import FollowUpStage, Rollback, StoredCheckStatus
from apps.rollbacks.planning.approved_plan import PlannedStep, load_planned_steps
from apps.rollbacks.planning.plan_types import StageSpec, StepSpec
from apps.rollbacks.states import StageState
from apps.rollbacks.transitions import record_run_event, transition_stage
from apps.rollbacks.verification import error_baseline
from apps.rollbacks.verification.measured_window import get_last_change_at
from apps.rollbacks.verification.provider_checks import run_provider_check
from apps.timeline.audit_log import SYSTEM, DetailValue
from apps.timeline.event_kinds import EventKind

BATCH_SIZE = 20


CLAIM_DURATION = timedelta(minutes=3)  # then another worker can take over


EVENT_BY_STAGE_STATE = {
    StageState.PASSED: events.STAGE_PASSED,
    StageState.FAILED: events.STAGE_FAILED,
    StageState.UNKNOWN: events.STAGE_UNKNOWN,
    StageState.SUPERSEDED: events.STAGE_SUPERSEDED,
}


def create_stages(run: Rollback, stage_specs: Sequence[StageSpec]) -> None:
    """Schedule the periods of repeated checks (stages) that follow a successful run, and open their checklists."""
    now = database_now()
    for position, spec in enumerate(stage_specs, start=1):
        begins_at = now + timedelta(minutes=spec["from_minutes"])
        FollowUpStage.objects.create(
            organisation_id=run.organisation_id,
            rollback=run,
            position=position,
            title=spec["title"],
            checks=_number_repeated_names(spec["checks"]),
            begins_at=begins_at,
            ends_at=now + timedelta(minutes=spec["until_minutes"]),
            wake_at=begins_at,
        )

    # A stage can also have manual items. Those are not in `stage_specs`, so read them from the playbook.
    for index, playbook_stage in enumerate(get_definition(run.revision).verification):
        if playbook_stage.items:
            ends_at = now + timedelta(minutes=playbook_stage.until_minutes)
            items = checklists.build_items(run, playbook_stage.items, now)
            for checklist_item in items:
                checklist_item["due_at"] = checklist_item["due_at"] or ends_at
            checklists.open_checklist(run, playbook_stage.title, items, key=f"verification[{index}]")


def _number_repeated_names(checks: Sequence[StepSpec]) -> list[StepSpec]:
    """Results are stored by name, so a passing check would otherwise hide a failing one with the same name."""
    checks_by_name: dict[str, StepSpec] = {}
    for position, check in enumerate(checks, start=1):
        name = check["name"]
        while name in checks_by_name:
            name = f"{name} ({position})"
        checks_by_name[name] = {**check, "name": name}
    return list(checks_by_name.values())


def get_due_stages() -> QuerySet[FollowUpStage]:
    return FollowUpStage.objects.filter(state__in=[StageState.WAITING, StageState.ASKING], wake_at__lte=Now())


@periodic_task("run follow-up checks", interval_seconds=5, due=[get_due_stages])
def run_due_checks() -> int:
    """Run the checks of all due stages and return the number of stages. Safe to run concurrently."""
    stage_ids = get_due_stages().order_by("wake_at").values_list("pk", flat=True)
    return sum(process_each(stage_ids, _check_stage, limit=BATCH_SIZE, lease=CLAIM_DURATION))


def _check_stage(stage_id: UUID) -> bool:
    """Claim a stage, run its checks and save the results. Return False if another worker has claimed it."""
    lease = _claim_stage(stage_id)
    if lease is None:
        return False
    run = lease.row.rollback
    last_change_at = get_last_change_at(load_planned_steps(run), run.steps.all())
    # Skip the checks if the environment is archived or has changed again. Saving then ends the stage.
    is_obsolete = run.environment.archived_at or _describe_successor(run)
    samples: list[CheckSample] = []
    if not is_obsolete:
        samples = [_sample_check(run, PlannedStep(spec), last_change_at) for spec in lease.row.checks]
    _save_samples(lease, samples)
    return True


def _describe_successor(run: Rollback) -> str:
    """Name the run or release that has changed the environment since this run, or return "" if none has."""
    if run.has_successor:
        return "Another run changed the service."
    assert run.finished_at is not None
    environment = Environment.objects.get(pk=run.environment_id)  # it may have changed while the checks ran
    periods = list_periods(environment, run.finished_at, database_now())
    later_ids = {period.deployment_id for period in periods} | {environment.desired_id}
    live_at_end = environment.live_periods.filter(started_at__lte=run.finished_at).order_by("started_at").last()
    own_ids = {run.target_id, live_at_end.deployment_id if live_at_end else None}
    releases = environment.deployments.filter(pk__in=[pk for pk in later_ids - own_ids if pk])
    # The portal can see the run's own redeployment go live only after the run has ended.
    release = releases.exclude(deployed_at__range=(run.approved_at, run.finished_at)).order_by("deployed_at").first()
    if release is None:
        return ""
    return f"{release.version} {'started deploying' if release.pk == environment.desired_id else 'went live'}."


def _describe_doubt(run: Rollback) -> str:
    """Return what shows that the service is not healthy although its checks pass, or ""."""
    texts = get_recovery_health(run.environment).faults_beyond_error_rate
    return f"The checks passed, but the portal observed at that time: {'; '.join(texts)}." if texts else ""


@transaction.atomic
def _claim_stage(stage_id: UUID) -> Lease[FollowUpStage] | None:
    """Lease a due stage for one poll. Return None if it has ended or another worker has it."""
    due = get_due_stages().select_related(
        "rollback__environment", "rollback__incident", "rollback__service", "rollback__target", "rollback__plan"
    )
    if lease := claim(due.filter(pk=stage_id), "wake_at", CLAIM_DURATION):
        transition_stage(lease.row, StageState.ASKING, wake_at=lease.expires_at)
    return lease


def _sample_check(rollback: Rollback, planned_step: PlannedStep, since: datetime | None) -> CheckSample:
    """Run one check on the data after `since`, the time of the run's last change. Call outside a transaction."""
    spec = planned_step.spec
    name = spec["name"]
    # The stored timeout is the sum of how long the check may keep failing and how long it must then keep passing.
    timeout_seconds = spec["gives_up_seconds"]
    must_pass_for_seconds = spec.get("holds_seconds", 0)
    grace_period = timedelta(seconds=timeout_seconds - must_pass_for_seconds)
    if not planned_step.is_provider_check:
        url_result = error_baseline.run_url_check(rollback, spec["check"])
        return CheckSample(name, url_result.passed, url_result.message, grace_period, url_result.is_unavailable)
    try:
        access = planned_step.get_read_access(rollback)
        # Only row count checks use a baseline, and follow-up checks do not record one.
        provider_result = run_provider_check(planned_step, access, baseline={}, since=since)
    except ObjectDoesNotExist:
        message = "The connection for this check no longer exists."
        return CheckSample(name, passed=None, text=message, grace_period=grace_period)
    except (DecryptionError, EncryptionKeysError) as error:
        return CheckSample(name, passed=None, text=str(error), grace_period=grace_period)
    return CheckSample(name, provider_result.passed, provider_result.message, grace_period)


@transaction.atomic
def _save_samples(lease: Lease[FollowUpStage], samples: Sequence[CheckSample]) -> None:
    """Store a follow-up stage's check results, then finish the stage or schedule its next poll."""
    stage = lease.lock()
    if stage is None or stage.state != StageState.ASKING:
        return
    now = database_now()
    run = lease.row.rollback
    if run.environment.archived_at:
        _finish_stage(run, stage, StageState.UNKNOWN, "The environment was archived.")
        return
    if (successor := _describe_successor(run)) or not samples:
        _finish_stage(run, stage, StageState.SUPERSEDED, successor)
        return

    previous = {name: CheckStatus.from_row(row) for name, row in stage.results.items()}
    evaluation = evaluate_stage(samples, previous, now, stage.begins_at, stage.ends_at)
    stage.results = {name: status.as_row() for name, status in evaluation.statuses.items()}
    for name, status in evaluation.statuses.items():
        if name not in previous or previous[name].mark != status.mark:  # `mark` is "passed", "failed" or "unknown"
            _record_stage_event(events.STAGE_OBSERVED, run, stage, name=name, message=status.text, mark=status.mark)
    should_poll_again = evaluation.state == StageState.ASKING
    if should_poll_again:
        transition_stage(stage, StageState.ASKING, wake_at=evaluation.next_check_at)
    elif evaluation.state == StageState.PASSED and (doubt := _describe_doubt(run)):
        _finish_stage(run, stage, StageState.UNKNOWN, doubt)
    else:
        _finish_stage(run, stage, evaluation.state, evaluation.message)


def _finish_stage(run: Rollback, stage: FollowUpStage, state: str, message: str) -> None:
    transition_stage(stage, state, message=message)
    _record_stage_event(EVENT_BY_STAGE_STATE[StageState(state)], run, stage, message=message)


def _record_stage_event(event_kind: EventKind, run: Rollback, stage: FollowUpStage, **details: DetailValue) -> None:
    record_run_event(event_kind, run, by=SYSTEM, title=run.title, stage=stage.title, **details)


POLLS_PER_STAGE = 20  # evenly spaced


MIN_POLL_INTERVAL, MAX_POLL_INTERVAL = timedelta(seconds=15), timedelta(minutes=10)


RECHECK_INTERVAL = timedelta(seconds=10)  # while a check is failing or unreadable


CHECK_MARKS = {True: "passed", False: "failed", None: "unknown"}


@dataclass(frozen=True)
class CheckSample:
    """One result of a check. `passed` is None if its source was unreadable. It may fail for `grace_period`."""

    name: str
    passed: bool | None
    text: str
    grace_period: timedelta
    is_unavailable: bool = False


@dataclass(frozen=True)
class CheckStatus:
    """The latest result of a check, and since when it has been failing."""

    mark: str
    text: str
    checked_at: datetime
    failing_since: datetime | None = None

    @classmethod
    def from_row(cls, row: StoredCheckStatus) -> CheckStatus:
        """Deserialize an entry of `FollowUpStage.results`."""
        checked_at = datetime.fromisoformat(row["at"])
        failing_since = datetime.fromisoformat(row["not_since"]) if row["not_since"] else None
        return cls(row["mark"], row["text"], checked_at, failing_since)

    def as_row(self) -> StoredCheckStatus:
        """Serialize as an entry of `FollowUpStage.results`."""
        failing_since = self.failing_since.isoformat() if self.failing_since else None
        return {"mark": self.mark, "text": self.text, "at": self.checked_at.isoformat(), "not_since": failing_since}


@dataclass(frozen=True)
class StageEvaluation:
    """A stage's state after a round of checks. `next_check_at` is set while the stage continues."""

    state: str
    statuses: Mapping[str, CheckStatus]
    message: str = ""
    next_check_at: datetime | None = None


def evaluate_stage(
    samples: Sequence[CheckSample],
    previous: Mapping[str, CheckStatus],
    now: datetime,
    begins_at: datetime,
    ends_at: datetime,
) -> StageEvaluation:
    """Return the result of a period of repeated checks after a rollback, or the state ASKING to keep polling.

    A sample's `passed` is None if its source could not be read.
    """
    statuses = {sample.name: _update_status(sample, previous.get(sample.name), now) for sample in samples}
    failed_samples = []
    for sample in samples:
        failing_since = statuses[sample.name].failing_since
        if sample.passed is False and failing_since and now - failing_since >= sample.grace_period:
            failed_samples.append(sample)
    if failed_samples:
        return StageEvaluation(StageState.FAILED, statuses, _format_samples(failed_samples))

    is_within_grace_period = any(sample.passed is False for sample in samples)
    if is_within_grace_period:  # the failing check may still recover, so keep polling even beyond `ends_at`
        return StageEvaluation(StageState.ASKING, statuses, next_check_at=now + RECHECK_INTERVAL)
    if now < ends_at:
        interval = _get_poll_interval(samples, stage_duration=ends_at - begins_at)
        return StageEvaluation(StageState.ASKING, statuses, next_check_at=min(now + interval, ends_at))

    unreadable = [sample for sample in samples if sample.passed is None]
    if unreadable:
        return StageEvaluation(StageState.UNKNOWN, statuses, _format_samples(unreadable))
    return StageEvaluation(StageState.PASSED, statuses)


def _get_poll_interval(samples: Sequence[CheckSample], stage_duration: timedelta) -> timedelta:
    """Spread the polls evenly over the stage while all checks pass, and otherwise check again soon."""
    if not all(sample.passed for sample in samples):
        return RECHECK_INTERVAL
    even_interval = stage_duration / POLLS_PER_STAGE
    return min(max(even_interval, MIN_POLL_INTERVAL), MAX_POLL_INTERVAL)


def _update_status(sample: CheckSample, previous: CheckStatus | None, now: datetime) -> CheckStatus:
    """Return the check's status after a sample. An unreadable result neither starts nor ends a failing period."""
    failing_since = previous.failing_since if previous else None
    if sample.passed:
        failing_since = None
    elif sample.passed is False and failing_since is None:
        failing_since = now
    allowance = min(sample.grace_period, MAX_START_UP_DURATION)
    if sample.is_unavailable and failing_since and now - failing_since < allowance:
        return CheckStatus(CHECK_MARKS[None], "The service was unavailable.", now, failing_since)
    return CheckStatus(CHECK_MARKS[sample.passed], sample.text, now, failing_since)


def _format_samples(samples: Sequence[CheckSample]) -> str:
    return " ".join(f"{sample.name}: {sample.text}" for sample in samples)
