"""Runs the playbook's read-only checks against the healthy live release, to find one that cannot pass.

While the release is not known to be healthy, a failure would say nothing about the check, so stored results are used.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta

from apps.deployments import events as deployment_events
from apps.deployments.models import Environment, VerificationState
from apps.health.status import get_health
from apps.incidents.models import Incident
from apps.readiness.checks.check_records import RECORDS_ADAPTER, CheckOutcome, CheckRecord, build_record
from apps.readiness.checks.check_selection import LiveCheck, select_checks
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.links import get_step_url
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.results import CheckName, CheckResult, ReadinessState, classify_failure
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import ReadPolicy, get_playbook_name, run_checks
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.isolation.row_security import release_connection
from apps.timeline.models import Event
from rollback_portal.sdk.contract import ErrorCategory
from rollback_portal.text import format_count

TIMEOUT_SECONDS = 30.0  # for all checks together
FAILURE_INSTRUCTION = "Correct the check in the playbook, or fix what it tests. Then check again."
INSTRUCTION_BY_OUTCOME = {
    CheckOutcome.DENIED: "Give the connection access to what the check reads, or correct the check in the playbook.",
    CheckOutcome.UNKNOWN: "Check again. If it persists, let the portal's requests through, or check something else.",
}


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Yield each failing check, or one ready result. Yield nothing if no check has been run."""
    if context.definition is None:
        return
    checks, skipped_count = select_checks(context)
    records = _refresh_records(context, checks)
    refusal = context.plan.refusal if context.plan else None
    has_failed_precondition = refusal is not None and refusal.code == "precondition_failed"

    problems = []
    passed_count = 0
    for check in checks:
        record = records.get(check.fingerprint)
        if record is None or record.outcome == CheckOutcome.NO_DATA:
            skipped_count += 1
        elif record.outcome == CheckOutcome.PASSED:
            passed_count += 1
        elif not (check.is_precondition and has_failed_precondition):  # the playbook check reports that refusal
            problems.append(_build_problem(context, check, record))
    yield from problems
    if passed_count and not problems:
        latest = max(records.values(), key=lambda record: record.observed_at)
        message = f"{format_count(passed_count, 'check')} passed while {latest.version} was live."
        if skipped_count:
            message += f" {skipped_count} could not be tested in advance."
        value = f"{passed_count} of {passed_count + skipped_count} tested"
        yield CheckResult(CheckName.PLAYBOOK_CHECKS, ReadinessState.READY, message, value=value)


def _refresh_records(context: CheckContext, checks: Sequence[LiveCheck]) -> dict[str, CheckRecord]:
    """Run the checks that are due if the live release is healthy, and return the records of all that have been run."""
    environment = context.environment
    stored = RECORDS_ADAPTER.validate_python(context.stored.check_records)
    specs = {check.fingerprint: check.spec for check in checks}
    records = {fingerprint: record for fingerprint, record in stored.items() if fingerprint in specs}
    due_fingerprints = _list_due(context, list(specs), records)
    if not due_fingerprints or not _is_healthy_and_settled(context):
        return records

    assert environment.live is not None
    policy = ReadPolicy(environment, context.requester, frozenset(), is_dry_run=False, runs_custom_reads=False)
    with run_checks([specs[fingerprint] for fingerprint in due_fingerprints], policy, TIMEOUT_SECONDS) as results:
        release_connection()  # do not hold a database connection while waiting for the responses
    for fingerprint, result in zip(due_fingerprints, results, strict=True):
        spec = specs[fingerprint]
        attempt = build_record(spec, result, environment.live, context.now)
        records[fingerprint] = records[fingerprint].update(attempt) if fingerprint in records else attempt
        if "connection" in spec and result.cause and result.cause.category == ErrorCategory.RATE_LIMIT:
            context.rate_limited_ids.add(spec["connection"]["id"])
    rows = EnvironmentReadiness.objects.filter(environment=environment)
    rows.update(check_records=RECORDS_ADAPTER.dump_python(records, mode="json"))
    return records


def _list_due(context: CheckContext, fingerprints: list[str], records: Mapping[str, CheckRecord]) -> list[str]:
    """Return the checks that are new or due, or that last ran before the release or the environment changed."""
    if context.is_requested or not records:
        return fingerprints
    environment = context.environment
    changed_at = _get_last_change_at(environment)
    current_fingerprints = {
        fingerprint
        for fingerprint, record in records.items()
        if record.attempted_release_id == str(environment.live_id)
        and (changed_at is None or changed_at < record.attempted_at)
        and not record.is_due(context.now, is_continuous=environment.monitoring.is_continuous)
    }
    return [fingerprint for fingerprint in fingerprints if fingerprint not in current_fingerprints]


def _get_last_change_at(environment: Environment) -> datetime | None:
    changes = Event.objects.filter(
        organisation=environment.organisation_id,
        subject_kind=get_subject_kind(Environment),
        subject_id=str(environment.pk),
        kind=deployment_events.ENVIRONMENT_CHANGED.name,
    )
    return changes.order_by("-seq").values_list(corrected_time(), flat=True).first()


def _is_healthy_and_settled(context: CheckContext) -> bool:
    """Return whether the live release is healthy, with no rollout, warm-up, incident or rollback in progress."""
    environment = context.environment
    live = environment.live
    if live is None or live.good is False or live.has_failed_verification:
        return False
    if environment.desired_id or environment.stuck_reason or environment.live_problem or environment.live_transition:
        return False
    warm_up = timedelta(seconds=environment.monitoring.warm_up_seconds)
    if environment.live_since and context.now < environment.live_since + warm_up:
        return False
    if live.verification_state == VerificationState.PENDING and not context.is_requested:
        return False  # recent samples may be of the previous release, and the verdict causes another evaluation

    health = get_health(environment, context.now)
    # A pass stands in for a recent measurement, because checks can be paused.
    is_healthy = health.is_healthy or (live.has_passed_verification and not health.has_problem)
    return (
        is_healthy
        and not Incident.objects.active().affecting(environment).exists()
        and not Rollback.objects.active().filter(environment=environment).exists()
    )


def _build_problem(context: CheckContext, check: LiveCheck, record: CheckRecord) -> CheckResult:
    """Describe a check that did not pass. A failure counts only once it has been seen twice."""
    assert context.revision is not None
    is_failure = record.outcome not in INSTRUCTION_BY_OUTCOME
    if is_failure:
        message = f"{check.label} failed while {record.version} was live: {record.message}"
    else:
        message = f"{check.label} could not be evaluated: {record.message}"
    has_passed_on_target = context.target is not None and record.passed_release_id == str(context.target.pk)
    stops_run = record.outcome == CheckOutcome.FAILED and check.stops_run and not has_passed_on_target
    # One failed request may have met a deployment that was replacing the release.
    is_conclusive = record.is_confirmed if is_failure else record.outcome == CheckOutcome.DENIED
    state = classify_failure(is_conclusive=is_conclusive, stops_run=stops_run)
    instruction = INSTRUCTION_BY_OUTCOME.get(record.outcome, FAILURE_INSTRUCTION if is_conclusive else "Check again.")
    fix = Fix(instruction, get_step_url(context.revision, get_playbook_name(check.spec)), FixAction.EDIT_PLAYBOOK)
    cause = f"playbook_check:{context.environment.pk}:{check.fingerprint}"
    return CheckResult(CheckName.PLAYBOOK_CHECKS, state, message, cause, fix)
