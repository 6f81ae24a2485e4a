"""Records the smoke tests that pipelines report, and changes the verdict when a result arrives.

A failure is stored as a finished observation of its own, without a window. The open observation continues, because only
the portal's own measurements can start an automatic rollback.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from django.db import transaction

from apps.accounts.permissions import Actor
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.deployments import events, permissions
from apps.deployments.models import Deployment, Environment, LivePeriod, VerificationState
from apps.deployments.services import get_deployment_names, lock_environment, require_locked_active
from apps.health.edge_outages import find_edge_outage
from apps.health.models import IS_SMOKE_TEST_FAILURE, SMOKE_TEST_SOURCE, ReleaseObservation, SmokeTest, SmokeTestState
from apps.health.periods import PeriodKind, get_current_period, has_traffic_split
from apps.health.smoke_tests import describe_test, filter_smoke_tests, select_results
from apps.health.symptoms import Symptom, SymptomKind
from apps.health.window import Window
from apps.releases.targets.eligibility import find_marked_good_time
from apps.releases.tracking.reverification import verify_again
from apps.releases.verification import interference, observations, verdict_storage
from apps.releases.verification.baseline import is_faulty
from apps.releases.verification.conditions import record_release_conditions
from apps.releases.verification.decision import Verdict
from apps.releases.verification.smoke_history import list_release_tests, load_standing_results, select_standing_results
from apps.timeline.audit_log import SYSTEM, record_event

REPORTING_TIME = timedelta(seconds=30)  # for a test that uses all of its time
MAX_BASELINE_CANDIDATES = 10
MAX_BASELINE_NAME_LENGTH = 100
PASSED_SINCE_REASON = "The smoke test that failed has since passed."


@transaction.atomic
def start_smoke_test(
    deployment: Deployment, *, by: Actor, timeout: timedelta, name: str = "", link: str = ""
) -> SmokeTest:
    """Record the start of a test. Raises ApplicationError (`not_serving`) until only this release serves requests."""
    permissions.may_register(by, deployment).raise_if_denied()
    environment = lock_environment(deployment.environment)
    require_locked_active(environment)
    now = database_now()
    period = environment.live_periods.filter(deployment=deployment, ended_at=None).first()
    if period is None:
        message = f"{deployment.version} is not live in {environment}. Test it once it is live."
        raise ApplicationError(message, code="not_serving")
    if not _is_only_release(environment, period) or get_current_period(environment, now).kind in (
        PeriodKind.DEPLOYING,
        PeriodKind.MAINTENANCE,
    ):
        message = f"A rollout or start-up is in progress in {environment}. Test {deployment.version} once it has ended."
        raise ApplicationError(message, code="not_serving")
    record_event(events.SMOKE_TEST_STARTED, deployment, {"name": name}, by=by, **get_deployment_names(deployment))
    return SmokeTest.objects.create(
        organisation_id=environment.organisation_id,
        live_period=period,
        name=name,
        link=link,
        started_at=now,
        deadline=now + timeout + REPORTING_TIME,
        # These are not awaited, because a rollback or a maintenance may itself be waiting for this pipeline.
        other_cause=_describe_blocker(environment, now),
    )


@transaction.atomic
def finish_smoke_test(
    test: SmokeTest, *, by: Actor, exit_codes: Sequence[int | None], duration_seconds: float
) -> SmokeTest:
    """Record a test's result, even after its deadline, and apply it to the verdict."""
    permissions.may_register(by, test.live_period.deployment).raise_if_denied()
    environment = lock_environment(test.live_period.environment)
    test = SmokeTest.objects.select_related("live_period__deployment").get(pk=test.pk)
    if test.finished_at:
        raise ApplicationError("This smoke test already has a result. Start another one.", code="already_finished")
    now = database_now()
    period, deployment = test.live_period, test.live_period.deployment
    period.environment = environment
    previous = load_standing_results(deployment).get(test.name)

    test.finished_at, test.exit_codes, test.duration_seconds = now, list(exit_codes), duration_seconds
    if environment.archived_at or not _is_only_release(environment, period):
        test.state = SmokeTestState.DISCARDED
    elif exit_codes[-1] == 0:
        test.state = SmokeTestState.PASSED
    elif not any(exit_codes):
        test.state = SmokeTestState.NO_RESULT
    else:
        observations.start(deployment, now)  # if it is still queued, a failed verdict would take it off the queue
        deployment.refresh_from_db()
        test.state = SmokeTestState.FAILED
        if exit_codes[-1] is not None:  # an unfinished retry might have passed, so it only casts doubt
            test.baseline_version = _find_baseline_version(test)
        test.other_cause = test.other_cause or _find_other_cause(test, now)
    test.save()
    summary = describe_test(test, deployment.version, now)
    details = {"name": test.name, "state": test.state, "exit_codes": test.exit_codes, "summary": summary}
    record_event(events.SMOKE_TEST_FINISHED, deployment, details, by=by, **get_deployment_names(deployment))

    if test.is_regression:
        _fail_release(test, summary, now)
    elif test.counts_against_release:
        _doubt_release(period, summary, now)
    elif test.state == SmokeTestState.PASSED:
        _apply_pass(test, now, by=by, previous=previous)
    record_release_conditions(environment, now)
    return test


def _is_only_release(environment: Environment, period: LivePeriod) -> bool:
    is_replaced = period.ended_at is not None or environment.desired_id not in (None, period.deployment_id)
    return not is_replaced and not has_traffic_split(environment)


def _describe_blocker(environment: Environment, now: datetime) -> str:
    blocker = interference.find_blocker(environment, now)
    return f"It ran during {blocker}." if blocker else ""


def _find_other_cause(test: SmokeTest, now: datetime) -> str:
    period, window = test.live_period, Window(test.started_at, now)
    if blocker := _describe_blocker(period.environment, now):
        return blocker
    outage = find_edge_outage(period.environment, now, window.length)
    if outage and outage.is_certain_outage:
        return outage.detail
    observation = period.observations.exclude(started_at=None).order_by("created_at").first()
    observation = observation or ReleaseObservation(live_period=period)
    if interference.load_incident_context(observation, window).may_explain_failure:
        return "An incident began before this release."
    return interference.load_dependency_context(observation, window, now).description


def _find_baseline_version(test: SmokeTest) -> str:
    """Return the release on which the test last passed, or "" if it has since failed on one that the team accepts."""
    period = test.live_period
    if filter_smoke_tests(period.deployment_id).filter(name=test.name, state=SmokeTestState.PASSED).exists():
        return period.deployment.version
    earlier = period.environment.live_periods.filter(smoke_tests__name=test.name).exclude(deployment=period.deployment)
    for candidate in earlier.distinct().order_by("-started_at")[:MAX_BASELINE_CANDIDATES]:
        result = select_results(list(filter_smoke_tests(candidate.deployment_id))).get(test.name)
        if result and result.state == SmokeTestState.PASSED:
            return candidate.deployment.get_name_beside(period.deployment)[:MAX_BASELINE_NAME_LENGTH]
        if result and result.counts_against_release and _is_accepted(result, candidate.deployment):
            break
    return ""


def _is_accepted(failure: SmokeTest, deployment: Deployment) -> bool:
    marked_good_at = find_marked_good_time(deployment)  # perhaps on another deployment of its release
    is_marked_since = marked_good_at and failure.finished_at and marked_good_at >= failure.finished_at
    return bool(is_marked_since) or not is_faulty(deployment)


def _fail_release(test: SmokeTest, reason: str, now: datetime) -> None:
    period = test.live_period
    measured = _find_measured_failure(period.deployment)
    if measured and measured.live_period_id == period.pk and is_faulty(period.deployment):
        return  # a rollback is confirmed, and its outcome judged, by what the portal measured
    observation = ReleaseObservation(
        organisation_id=test.organisation_id,
        live_period=period,
        created_at=test.started_at,
        attempt=period.deployment.verification_attempt,
    )
    symptom = Symptom(SMOKE_TEST_SOURCE, test.name, SymptomKind.OTHER)
    verdict = Verdict(VerificationState.FAILED, reason, found_regression=True, symptoms=(symptom,))
    verdict_storage.finish(observation, verdict, now, is_smoke_test=True)


def _doubt_release(period: LivePeriod, reason: str, now: datetime) -> None:
    deployment = period.deployment
    # An earlier doubt keeps its time, so that a pass of this test does not clear it.
    doubted_at = deployment.adverse_evidence_at if is_faulty(deployment) else None
    was_verified = deployment.verification_state == VerificationState.VERIFIED
    verdict = Verdict(VerificationState.INCONCLUSIVE, reason, looks_faulty=True)
    verdict_storage.store(deployment, verdict, doubted_at or now, keep_state=_is_observed(period))
    if was_verified:
        names = get_deployment_names(deployment)
        record_event(events.VERIFICATION_INCONCLUSIVE, deployment, by=SYSTEM, occurred_at=now, reason=reason, **names)


def _apply_pass(test: SmokeTest, now: datetime, *, by: Actor, previous: SmokeTest | None) -> None:
    """Withdraw what earlier runs held against the release, and observe it again if they kept it from passing.

    `previous` is the result that stood for the test's name until now.
    """
    period, deployment = test.live_period, test.live_period.deployment
    tests = list_release_tests(deployment)
    record_release_conditions(period.environment, now, is_pass=True)
    if any(run.counts_against_release for run in tests):
        for release_period in _list_release_periods(period):
            _clear_evidence(release_period, tests, now)
    results = select_standing_results(deployment, tests).values()
    if any(result.get_state(now) not in (SmokeTestState.PASSED, SmokeTestState.RUNNING) for result in results):
        return
    # A run on another deployment kept this one from passing only if its failure stood.
    has_other_run = any(run != test and run.name == test.name for run in filter_smoke_tests(deployment.pk))
    follows_failure = previous is not None and previous.counts_against_release
    is_repeat = now > test.deadline or has_other_run or follows_failure
    follows_pass = previous is not None and previous.state == SmokeTestState.PASSED
    if deployment.verification_state == VerificationState.VERIFIED:
        observations.update_coverage(period)
    elif is_repeat and not follows_pass and not _is_observed(period):
        verify_again(deployment, by=by, reason="its smoke test now passes")


def _list_release_periods(live: LivePeriod) -> list[LivePeriod]:
    """Return the latest period of each deployment of the live release, in the order in which `mark_good` locks them."""
    if live.deployment.release_id is None:
        return [live]
    periods = live.environment.live_periods.filter(deployment__release=live.deployment.release_id)
    latest = periods.select_related("deployment").order_by("deployment_id", "-started_at").distinct("deployment_id")
    return [live if period.deployment_id == live.deployment_id else period for period in latest]


def _clear_evidence(period: LivePeriod, tests: Sequence[SmokeTest], now: datetime) -> None:
    """Withdraw the failures and the doubt of the period's deployment, as far as its release's tests now pass."""
    deployment = period.deployment
    results = select_standing_results(deployment, tests).values()
    if not any(result.is_regression for result in results):
        _withdraw_failures(period, now)
    failure_times = {run.finished_at for run in tests if run.counts_against_release}
    if deployment.adverse_evidence_at in failure_times and not any(row.counts_against_release for row in results):
        deployment.adverse_evidence_at = None
        deployment.save(update_fields=["adverse_evidence_at"])
        if deployment.verification_state == VerificationState.INCONCLUSIVE:
            verdict_storage.store(deployment, Verdict(VerificationState.INCONCLUSIVE, PASSED_SINCE_REASON), now)


def _withdraw_failures(period: LivePeriod, now: datetime) -> None:
    deployment = period.deployment
    failures = ReleaseObservation.objects.filter(
        IS_SMOKE_TEST_FAILURE, live_period__deployment=deployment, state=VerificationState.FAILED
    )
    withdrawn_count = failures.update(state=VerificationState.INCONCLUSIVE, found_regression=False)
    if not withdrawn_count or _find_measured_failure(deployment):
        return
    deployment.failed_previous_attempt = False
    deployment.save(update_fields=["failed_previous_attempt"])
    state = VerificationState.PENDING if _is_observed(period) else VerificationState.INCONCLUSIVE
    verdict_storage.store(deployment, Verdict(state, PASSED_SINCE_REASON), now)
    names = get_deployment_names(deployment)
    record_event(events.VERDICT_WITHDRAWN, deployment, by=SYSTEM, occurred_at=now, reason=PASSED_SINCE_REASON, **names)


def _find_measured_failure(deployment: Deployment) -> ReleaseObservation | None:
    conclusive = verdict_storage.filter_conclusive(deployment).exclude(IS_SMOKE_TEST_FAILURE)
    latest = conclusive.order_by("finished_at").last()
    return latest if latest and latest.state == VerificationState.FAILED else None


def _is_observed(period: LivePeriod) -> bool:
    is_pending = period.deployment.verification_state == VerificationState.PENDING
    return is_pending or period.observations.filter(finished_at=None).exists()
