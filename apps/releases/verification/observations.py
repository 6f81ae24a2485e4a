"""Starts, advances and finishes observations, and stores their verdicts on deployments.

Every function takes the time as an argument and makes no outside call. Changes happen under the environment's lock, so
the live release cannot change between a verdict and its storage. Marks (`good`, rolled back) are never written here.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, Environment, LivePeriod, VerificationState
from apps.deployments.services import lock_environment
from apps.health.assets import AssetCheck, record_check
from apps.health.edge_outages import find_standing_cause
from apps.health.learned_pages import PageCheck, learn_pages, record_page_check
from apps.health.metrics import has_metric_source
from apps.health.models import ReleaseObservation, SampleProblem, SmokeTestState, VerificationSample
from apps.health.page_changes import load_known_variants
from apps.health.window import MIN_SAMPLE_INTERVAL, MINUTE, Window
from apps.releases.tracking.live_history import find_previous_period
from apps.releases.tracking.live_release import request_verification
from apps.releases.verification import decision, interference, page_storage, replacement, sampling, verdict_storage
from apps.releases.verification.baseline import collect_baseline, is_faulty
from apps.releases.verification.decision import Verdict
from apps.releases.verification.page_assessment import list_page_checks
from apps.releases.verification.smoke_assessment import apply_smoke_tests, find_inherited_failure
from apps.releases.verification.smoke_history import list_release_tests, select_standing_results

BLOCKED_CHECK_INTERVAL = timedelta(seconds=10)
MAX_WAIT = timedelta(days=2)  # for a window to start
MAX_RETRIES = 10  # so that an unreliable source does not repeat the observation for ever
MAX_METRICS_DELAY = timedelta(minutes=20)  # beyond any source's own limit; applies if no worker reads the metrics
LATE_DATA_INTERVAL = timedelta(seconds=15)  # between readings while the verdict waits for late data
SCHEDULING_SLACK = timedelta(seconds=2)  # a check that is due just after a poll would wait for the next one

NO_SOURCE_ADVICE = "Give the environment a public URL, or a metrics or errors connection, to verify its releases."
NO_SOURCE_REASON = f"There is nothing to measure. {NO_SOURCE_ADVICE}"
RETRY_NOTE = "The release is observed again once its sources can be read."
NOT_OBSERVED_REASON = "Replaced before its observation started."


@transaction.atomic
def start(deployment: Deployment, now: datetime) -> bool:
    """Start verifying a deployment that is queued for it. Return False if another worker has already done so."""
    environment = lock_environment(deployment.environment)
    deployment = environment.deployments.get(pk=deployment.pk)
    is_observed = ReleaseObservation.objects.filter(live_period__deployment=deployment, finished_at=None).exists()
    if is_observed or deployment.verification_state != VerificationState.PENDING:
        return False
    period = environment.live_periods.filter(deployment=deployment, ended_at=None).first()
    if period is None:  # the deployment is not live, so there is nothing to observe
        verdict_storage.store(deployment, _build_inconclusive(NOT_OBSERVED_REASON), now)
        return True
    if (previous := replacement.find_late_verdict(period)) and previous.window:
        replacement.withdraw_if_misattributed(previous, _load_evidence(previous, previous.window), now)
    observation = ReleaseObservation.objects.create(
        organisation_id=environment.organisation_id,
        live_period=period,
        created_at=now,
        attempt=deployment.verification_attempt,
    )
    verdict = _evaluate(observation, now)
    _apply(observation, verdict, now)
    return True


@transaction.atomic
def advance(
    claimed: ReleaseObservation, samples: Sequence[VerificationSample], now: datetime, *, defer_failure: bool = False
) -> Verdict | None:
    """Store a release's new health samples and its verdict at `now`, and schedule the next check.

    Return None if the observation has finished or is no longer claimed by this worker.
    With `defer_failure`, a failed verdict is returned but not stored, so that the caller can confirm it and call again.
    """
    observation = _lock(claimed)
    if observation is None:
        return None
    # A worker claims an observation by setting `next_check_at` to the expiry of its lease.
    is_lease_lost = observation.next_check_at != claimed.next_check_at
    if is_lease_lost:
        return None
    _save_samples(observation, samples)
    verdict = _evaluate(observation, now)
    is_deferred = defer_failure and verdict.state == VerificationState.FAILED
    if not is_deferred:
        verdict = _wait_for_sighting(observation, verdict, now)
        _apply(observation, verdict, now)
    return verdict


@transaction.atomic
def add_metric_samples(claimed: ReleaseObservation, samples: Sequence[VerificationSample], now: datetime) -> None:
    """Store monitoring samples and schedule the next reading, unless the observation changed since it was claimed."""
    unchanged = ReleaseObservation.objects.filter(
        pk=claimed.pk, finished_at=None, started_at=claimed.started_at, next_metrics_at=claimed.next_metrics_at
    )
    observation = unchanged.select_for_update(no_key=True).first()
    if observation is None or (window := observation.window) is None:
        return
    observation.live_period = claimed.live_period
    sampling.add_probe_rates(observation.live_period.environment, samples)
    _save_samples(observation, samples)
    if now < window.end:
        observation.next_metrics_at = window.get_next_reading_at(now)
    elif samples and decision.is_awaiting_data(_load_evidence(observation, window), now):
        observation.next_metrics_at = now + LATE_DATA_INTERVAL
    else:
        observation.next_metrics_at = None
    observation.save(update_fields=["next_metrics_at"])


@transaction.atomic
def replay(period: LivePeriod, samples: Sequence[VerificationSample], *, now: datetime) -> Verdict:
    """Verify a release from previously recorded samples, and store the verdict that a live observation would reach.

    Nobody is notified of a failure. If there is no verdict by `now`, the workers continue the observation.
    """
    environment = lock_environment(period.environment)
    period = environment.live_periods.select_related("deployment").get(pk=period.pk)  # reload under the lock
    window = Window(period.started_at, period.started_at + environment.verification_minutes * MINUTE)
    previous = find_previous_period(period)
    observation = ReleaseObservation.objects.create(
        organisation_id=environment.organisation_id,
        live_period=period,
        created_at=window.start,
        attempt=period.deployment.verification_attempt,
        started_at=window.start,
        ends_at=window.end,
        public_url=environment.public_url,
        baseline_version=previous.deployment.version if previous else "",
        next_check_at=now,
    )

    observed_until = min(now, window.end, period.ended_at or now)
    _save_samples(observation, [sample for sample in samples if _is_replayed(sample, window, observed_until)])
    evidence = _load_evidence(observation, window)
    return _conclude_replay(observation, evidence, observed_until)


def _conclude_replay(observation: ReleaseObservation, evidence: decision.Evidence, observed_until: datetime) -> Verdict:
    """Store and return the verdict on recorded samples, dated when a live observation would have reached it."""
    period = observation.live_period
    decided_at = observed_until
    verdict = decision.decide(evidence, decided_at)
    # A live observation stops at its first failed verdict, even if the samples over the whole window would pass.
    has_failed_requests = any(sample.failures for sample in evidence.samples)
    may_have_failed_early = verdict.state == VerificationState.FAILED or has_failed_requests
    if may_have_failed_early:
        decided_at = _find_first_verdict_time(evidence) or decided_at
        verdict = decision.decide(evidence, decided_at)
    if verdict.state == VerificationState.PENDING and period.ended_at:  # replaced before the window ended
        verdict = decision.decide_after_replacement(evidence, decided_at)

    if verdict.state == VerificationState.PENDING:
        verdict_storage.store(period.deployment, verdict, decided_at)
    else:
        # A live observation would have stopped sampling at the verdict.
        observation.samples.filter(is_baseline=False, measured_at__gt=decided_at).delete()
        verdict_storage.finish(observation, verdict, decided_at)
    return verdict


@transaction.atomic
def restart_after_clock_jump(now: datetime) -> None:
    """Restart every open observation, because the times of its window and samples are no longer comparable."""
    unfinished = ReleaseObservation.objects.filter(finished_at=None)
    unfinished.update(started_at=None, ends_at=None, next_check_at=now, next_metrics_at=None)
    VerificationSample.objects.filter(observation__in=unfinished).delete()


def update_coverage(period: LivePeriod) -> None:
    """Add a smoke test that passed after the verdict to a verified release's coverage. The caller holds the lock."""
    observation = period.observations.filter(state=VerificationState.VERIFIED).order_by("finished_at").last()
    if observation is None or observation.window is None or observation.finished_at is None:
        return
    verdict = decision.decide(_load_evidence(observation, observation.window), observation.finished_at)
    if verdict.state == VerificationState.VERIFIED:  # otherwise its samples have expired, or the settings changed
        verdict_storage.store(period.deployment, verdict, observation.finished_at)


def _is_replayed(sample: VerificationSample, window: Window, until: datetime) -> bool:
    since = window.first_sample_at if sample.source == PUBLIC_URL_SOURCE else window.start
    return sample.is_baseline or since <= sample.measured_at <= until


def _find_first_verdict_time(evidence: decision.Evidence) -> datetime | None:
    """Return the time of the first sample after which the verdict was no longer pending, or None."""
    for sample in evidence.samples:
        if not sample.is_baseline and decision.decide(evidence, sample.measured_at).state != VerificationState.PENDING:
            return sample.measured_at
    return None


def _lock(claimed: ReleaseObservation) -> ReleaseObservation | None:
    """Lock the environment and then the observation. Return a fresh copy, or None if it has finished."""
    environment = lock_environment(claimed.live_period.environment)
    observation = next(iter(_lock_unfinished(claimed.pk)), None)
    if observation:
        observation.live_period.environment = environment
    return observation


@compiled_query
def _lock_unfinished(observation_id: UUID) -> QuerySet[ReleaseObservation]:
    unfinished = ReleaseObservation.objects.filter(pk=observation_id, finished_at=None)
    return unfinished.select_for_update(no_key=True, of=("self",)).select_related("live_period__deployment")


def _evaluate(observation: ReleaseObservation, now: datetime) -> Verdict:
    """Return the verdict at `now` on whether the observed release is healthy."""
    period = observation.live_period
    environment = period.environment
    if period.ended_at:
        if observation.window is None:
            return _build_inconclusive("Replaced before it was observed for a whole window.")
        return replacement.decide_replaced(period, _load_evidence(observation, observation.window), now)
    if environment.archived_at:
        return _build_inconclusive("The environment was archived before the observation ended.")
    if environment.live_id != period.deployment_id:
        # Earlier versions could replace a release without recording when its live period ended.
        return _build_inconclusive("Replaced before the observation ended.")
    return _evaluate_live(observation, environment, now)


def _evaluate_live(observation: ReleaseObservation, environment: Environment, now: datetime) -> Verdict:
    """Return the verdict on a live release, starting or restarting its window (the sampling period) as needed."""
    attempt = observation.live_period.deployment.verification_attempt
    if observation.attempt != attempt:  # it was deployed again, or someone asked to verify it again
        _discard_window(observation)
        observation.attempt, observation.created_at = attempt, now
    window = _resize_window(observation, environment, now)  # None if sampling has yet to start
    is_complete = window is not None and now >= window.end and not environment.is_waiting_to_start
    if window and is_complete and not _must_restart(observation, window, now):
        return _evaluate_complete(observation, window, now)

    # A rollout, rollback or maintenance would distort the samples, so start again once it has ended.
    if blocker := interference.find_blocker(environment, now) or interference.find_awaited_outage(observation, now):
        _discard_window(observation)
        if now - observation.created_at > MAX_WAIT:
            return _build_inconclusive(f"Not observed, because {blocker} did not end within {MAX_WAIT.days} days.")
        if stuck := environment.stuck_release:
            return Verdict(VerificationState.PENDING, f"The rollout of {stuck} is stuck. {environment.stuck_reason}")
        detail = f" {environment.waiting_reason}" if environment.is_waiting_to_start else ""
        return Verdict(VerificationState.PENDING, f"Waiting for {blocker} to end.{detail}")

    if window is None or _must_restart(observation, window, now):
        _discard_window(observation)
        if not can_verify(environment):
            return _build_inconclusive(NO_SOURCE_REASON)
        window = _start_window(observation, now)
    return decision.decide(_load_evidence(observation, window), now)


def _wait_for_sighting(observation: ReleaseObservation, verdict: Verdict, now: datetime) -> Verdict:
    """Return a pending verdict instead of a failure that may be the next release's."""
    period = observation.live_period
    if verdict.state != VerificationState.FAILED or period.ended_at or observation.window is None:
        return verdict
    if replacement.is_awaiting_sighting(period.environment, _load_evidence(observation, observation.window), now):
        return Verdict(VerificationState.PENDING, "Checks are failing. Confirming that this release is still live.")
    return verdict


def _evaluate_complete(observation: ReleaseObservation, window: Window, now: datetime) -> Verdict:
    """Return the verdict on a window that has ended, once its data is in. Extend it if more data may give one."""
    if observation.next_metrics_at is not None and now < window.end + MAX_METRICS_DELAY:
        return Verdict(VerificationState.PENDING, "Waiting for the last metrics.")
    environment = observation.live_period.environment
    # A transition is awaited only while the host reports, because nothing else shows its end.
    is_settling = bool(environment.live_transition) and environment.host_state.is_current(now)
    host_problem = "" if is_settling else environment.live_problem or environment.live_transition
    evidence = replace(_load_evidence(observation, window), host_problem=host_problem)
    verdict = decision.decide(evidence, now)
    if is_settling and verdict.state == VerificationState.VERIFIED:
        return Verdict(VerificationState.PENDING, f"Waiting for the host. {environment.live_transition}")
    if verdict.may_resolve and (extended := window.extend(now)):
        _set_window(observation, extended, now)
        return decision.decide(replace(evidence, window=extended), now)
    if verdict.state == VerificationState.INCONCLUSIVE and not _measures_requests(environment):
        return replace(verdict, reason=f"{verdict.reason} {NO_SOURCE_ADVICE}")
    if _should_retry(observation, evidence, verdict):
        observation.retry_at = now
        return replace(verdict, reason=f"{verdict.reason} {RETRY_NOTE}")
    return verdict


def _should_retry(observation: ReleaseObservation, evidence: decision.Evidence, verdict: Verdict) -> bool:
    """Return True if the window may be inconclusive only because the portal could not read a source."""
    return (
        verdict.state == VerificationState.INCONCLUSIVE
        and not verdict.had_failing_dependency  # that is repeated anyway
        and any(sample.problem == SampleProblem.SOURCE_ERROR for sample in evidence.samples)
        and observation.live_period.observations.filter(state=VerificationState.INCONCLUSIVE).count() < MAX_RETRIES
    )


def can_verify(environment: Environment) -> bool:
    """Return True if the environment has a source by which a release can fail verification."""
    return _measures_requests(environment) or sampling.reports_processes(environment)


def _measures_requests(environment: Environment) -> bool:
    return bool(environment.public_url) or has_metric_source(environment)


def _must_restart(observation: ReleaseObservation, window: Window, now: datetime) -> bool:
    has_new_sources = interference.has_new_sources(observation, window, now)
    return has_new_sources or interference.has_ended_incident(observation, window, now)


def _start_window(observation: ReleaseObservation, now: datetime) -> Window:
    environment = observation.live_period.environment
    start = now + timedelta(seconds=environment.monitoring.warm_up_seconds)
    window = Window(start, start + environment.verification_minutes * MINUTE)
    baseline = collect_baseline(observation.live_period, now)
    _save_samples(observation, baseline.samples)
    page_storage.record_baseline(environment, baseline, now)
    observation.baseline_version = baseline.version
    observation.previous_was_failing = baseline.previous_was_failing
    observation.public_url = environment.public_url
    _set_window(observation, window, now)
    if observation.next_metrics_at:
        observation.next_metrics_at = now  # to read the traffic from before the release
    return window


def _resize_window(observation: ReleaseObservation, environment: Environment, now: datetime) -> Window | None:
    """Apply a changed `verification_minutes` to the running observation window. Return None if it must restart."""
    window = observation.window
    length = environment.verification_minutes * MINUTE
    if window is None or now >= window.end or window.extension or window.length == length:
        return window
    resized = Window(window.start, max(window.start + length, now))  # it never ends in the past
    is_much_shorter = resized.length < window.length / 2
    if is_much_shorter and not _is_conclusive(observation, resized, now):
        # The samples so far were spaced for the longer window, and are too few for a verdict.
        _discard_window(observation)
    else:
        _set_window(observation, resized, now)
    return observation.window


def _is_conclusive(observation: ReleaseObservation, window: Window, now: datetime) -> bool:
    verdict = decision.decide(_load_evidence(observation, window), now)
    return verdict.state in {VerificationState.VERIFIED, VerificationState.FAILED}


def _set_window(observation: ReleaseObservation, window: Window, now: datetime) -> None:
    observation.started_at = window.start
    observation.ends_at = window.end
    observation.extension_seconds = round(window.extension.total_seconds())
    has_metrics = has_metric_source(observation.live_period.environment)
    observation.next_metrics_at = window.get_next_reading_at(now) if has_metrics else None


def _discard_window(observation: ReleaseObservation) -> None:
    if observation.window:
        observation.samples.all().delete()
        observation.started_at = observation.ends_at = observation.next_metrics_at = None


def _load_evidence(observation: ReleaseObservation, window: Window) -> decision.Evidence:
    period = observation.live_period
    samples = list(observation.samples.order_by("measured_at"))
    was_blocked = any(sample.edge_failure for sample in samples)
    return decision.Evidence(
        window=window,
        samples=samples,
        standing_cause=find_standing_cause(period.environment, period.started_at, window.end) if was_blocked else "",
        threshold_percent=observation.live_period.environment.error_threshold_percent,
        baseline_version=observation.baseline_version,
        incidents=interference.load_incident_context(observation, window),
        dependencies=interference.load_dependency_context(observation, window, database_now()),
        has_passed_smoke_test=period.smoke_tests.filter(state=SmokeTestState.PASSED).exists(),
        has_workers=period.environment.has_workers,
        known_pages=load_known_variants(observation.live_period.environment, observation.live_period.deployment),
    )


def _save_samples(observation: ReleaseObservation, samples: Sequence[VerificationSample]) -> None:
    for sample in samples:
        sample.organisation_id = observation.organisation_id
        sample.observation = observation
        if sample.assets:
            check = record_check(observation.live_period, AssetCheck.model_validate(sample.assets))
            sample.assets = check.model_dump(mode="json")
        if sample.pages:
            page_check = record_page_check(observation.live_period, PageCheck.model_validate(sample.pages))
            sample.pages = page_check.model_dump(mode="json")
    VerificationSample.objects.bulk_create(samples)


def _apply(observation: ReleaseObservation, verdict: Verdict, now: datetime) -> None:
    """Schedule the next check, or finish the observation."""
    period = observation.live_period
    if verdict.state != VerificationState.PENDING:
        verdict = _add_smoke_tests(period.deployment, verdict, now)
    if verdict.state == VerificationState.PENDING:
        observation.next_check_at = _get_next_check_at(observation, now)
        if verdict.has_only_errors:
            observation.next_check_at = min(observation.next_check_at, now + MIN_SAMPLE_INTERVAL - SCHEDULING_SLACK)
        observation.save()
        has_failed_smoke_test = period.deployment.verification_state == VerificationState.FAILED
        verdict_storage.store(period.deployment, verdict, now, keep_state=has_failed_smoke_test)
        return
    verdict_storage.finish(observation, verdict, now)
    page_storage.record_observation(observation, now)
    if verdict.state != VerificationState.FAILED and not verdict.looks_faulty and not verdict.found_regression:
        _learn_pages(observation)
    if verdict.had_failing_dependency and not period.ended_at:
        request_verification(period.deployment)


def _learn_pages(observation: ReleaseObservation) -> None:
    """Learn from a release that showed no fault, even if it was replaced early, unless it was rolled back."""
    period = observation.live_period
    checks = list_page_checks(observation.samples.filter(pages__isnull=False).order_by("measured_at"))
    if checks and not (period.ended_at and is_faulty(period.deployment)):
        learn_pages(period.environment, checks[-1])


def _add_smoke_tests(deployment: Deployment, verdict: Verdict, now: datetime) -> Verdict:
    """Return the verdict given the release's smoke tests, and store another deployment's failure as a doubt."""
    tests = list_release_tests(deployment)
    results = select_standing_results(deployment, tests).values()
    if failure := find_inherited_failure(deployment, results):
        # Only a doubt, because the failure has been notified already. It has the failure's time, so a pass clears it.
        doubt = Verdict(VerificationState.INCONCLUSIVE, "", looks_faulty=True)
        doubted_at = deployment.adverse_evidence_at or failure.finished_at or now
        verdict_storage.store(deployment, doubt, doubted_at, keep_state=True)
    own_tests = [test for test in tests if test.live_period.deployment_id == deployment.pk]
    is_running = any(test.get_state(now) == SmokeTestState.RUNNING for test in own_tests)
    return apply_smoke_tests(verdict, deployment, results, now, is_running=is_running)


def _get_next_check_at(observation: ReleaseObservation, now: datetime) -> datetime:
    """Return when to check next. Checks are due slightly early, so that they do not just miss a worker's poll."""
    window = observation.window
    if window is None:  # observation has not started, for example because a rollout is still in progress
        return now + BLOCKED_CHECK_INTERVAL - SCHEDULING_SLACK
    if now < window.start:  # during a long warm-up, the release may be replaced
        return min(window.first_sample_at, now + MINUTE) - SCHEDULING_SLACK
    if now < window.first_sample_at - SCHEDULING_SLACK:
        return window.first_sample_at - SCHEDULING_SLACK
    if now >= window.end:  # only the last metrics or a smoke test are outstanding
        return now + min(window.sample_interval, LATE_DATA_INTERVAL) - SCHEDULING_SLACK
    next_sample_at = now + window.sample_interval - SCHEDULING_SLACK
    return min(next_sample_at, window.end)


def _build_inconclusive(reason: str) -> Verdict:
    return Verdict(VerificationState.INCONCLUSIVE, reason)
