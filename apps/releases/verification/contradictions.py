"""Observes a live release again when later measurements contradict its verdict.

While a release stays live, this happens at most once after a pass and once after any other verdict, so it cannot flap.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import takewhile

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.leases import Lease, process_due
from apps.core.periodic_tasks import periodic_task
from apps.deployments.models import PUBLIC_URL_SOURCE, VerificationState
from apps.deployments.services import lock_environment
from apps.health.confirmation import Confirmation, confirm_metric
from apps.health.models import ReleaseObservation, VerificationSample
from apps.health.path_types import UNAVAILABLE_STATUSES
from apps.health.round_queries import list_measured_rounds
from apps.health.samples import group_by_series, to_samples
from apps.health.statistics import compute_known_median, get_latency_limit
from apps.health.symptoms import Symptom, SymptomKind, list_symptoms
from apps.releases import dependencies
from apps.releases.tracking.reverification import verify_again
from apps.releases.verification.baseline import is_known_good
from apps.releases.verification.interference import find_blocker
from apps.releases.verification.open_incidents import list_overlaps
from apps.releases.verification.verdict_storage import MIN_CONTRADICTION_DURATION
from apps.timeline.audit_log import SYSTEM

MIN_REVIEW_INTERVAL = timedelta(seconds=30)
REVIEW_LEASE = timedelta(minutes=3)
MAX_PASS_AGE = timedelta(minutes=10)  # a later failure is a new outage, for triggers and alerts to report
MAX_FAILURE_AGE = timedelta(days=1)
PROBE_HISTORY = timedelta(hours=1)
MIN_ROUNDS = 6
MIN_EXPECTED_FAILURES = 10  # at the earlier error rate, so that a rare fault is not taken for a recovery
BATCH_SIZE = 20


def get_due_reviews(now: datetime | None = None) -> QuerySet[ReleaseObservation]:
    return ReleaseObservation.objects.filter(review_at__lte=now or Now())


@periodic_task("review verification verdicts", interval_seconds=10, due=[get_due_reviews])
def review_verdicts() -> None:
    """Compare recent verdicts with what has been measured since."""
    due = get_due_reviews(database_now()).order_by("review_at")
    process_due(due, "review_at", REVIEW_LEASE, _review, limit=BATCH_SIZE)


def _review(lease: Lease[ReleaseObservation]) -> None:
    now = database_now()
    observation = lease.row
    assert observation.finished_at is not None
    age = now - observation.finished_at
    if not _may_repeat(observation, age):
        lease.held.update(review_at=None)
    elif reason := _find_contradiction(observation, observation.finished_at, now):
        with transaction.atomic():
            lock_environment(observation.live_period.environment)
            current = lease.held.first()
            if current and _may_repeat(current, age):
                verify_again(current.live_period.deployment, by=SYSTEM, reason=reason)
                lease.held.update(review_at=None, was_contradicted=True)
    else:
        lease.held.update(review_at=now + max(age / 20, MIN_REVIEW_INTERVAL))


def _may_repeat(observation: ReleaseObservation, age: timedelta) -> bool:
    """Return True if the verdict is recent and still stands, and neither a user nor a rollback has settled it."""
    period = observation.live_period
    deployment = period.deployment
    if period.ended_at or period.environment.archived_at or period.environment.live_id != deployment.pk:
        return False
    if deployment.verification_attempt != observation.attempt or deployment.good is False or deployment.rolled_back_by:
        return False
    if observation.state == VerificationState.VERIFIED:
        # A release that has passed twice, such as a restored one, is an unlikely cause of a new outage.
        passes = ReleaseObservation.objects.filter(live_period__deployment=deployment, state=observation.state)
        return age <= MAX_PASS_AGE and not deployment.good and passes.count() == 1
    repeated = period.observations.filter(was_contradicted=True).exclude(state=VerificationState.VERIFIED)
    return age <= MAX_FAILURE_AGE and not repeated.exists() and not is_known_good(deployment)


def _find_contradiction(observation: ReleaseObservation, since: datetime, now: datetime) -> str:
    """Return why the release should be observed again, or "". May read a connection."""
    environment = observation.live_period.environment
    if find_blocker(environment, now) or _is_left_to_responders(observation, now):
        return ""
    rounds = list_measured_rounds(environment, max(since, now - PROBE_HISTORY), now)
    series = group_by_series(to_samples(reversed(rounds)))
    if observation.state == VerificationState.VERIFIED:
        is_failing = any(_is_sustained(list(takewhile(_is_application_error, samples))) for samples in series.values())
        if is_failing and not dependencies.list_failures(environment, since, now):
            return "synthetic checks began to fail soon after it passed"
        return ""
    has_recovered = all(
        _has_recovered(symptom, series.get(symptom.key, []))
        if symptom.source == PUBLIC_URL_SOURCE
        else confirm_metric(environment, symptom) is Confirmation.NOT_REPRODUCED
        for symptom in list_symptoms(observation)
    )
    return "later measurements no longer show the problem" if has_recovered else ""


def _is_left_to_responders(observation: ReleaseObservation, now: datetime) -> bool:
    """Return True if an open incident may be about this verdict, in which case its responders decide on the cause."""
    period = observation.live_period
    overlaps = list_overlaps(period.environment_id, now, now)
    if observation.state == VerificationState.VERIFIED:  # it passed despite any incident that was already open
        return any(row.incident.declared_at > (observation.finished_at or now) for row in overlaps)
    return any(row.ended_at is None or row.incident.suspect_id == period.deployment_id for row in overlaps)


def _is_application_error(sample: VerificationSample) -> bool:
    """Exclude unavailability, which is also what a dead server or an unannounced deployment looks like."""
    return sample.failures > 0 and sample.status is not None and sample.status not in UNAVAILABLE_STATUSES


def _has_recovered(symptom: Symptom, newest_first: Sequence[VerificationSample]) -> bool:
    clean = list(takewhile(lambda sample: not sample.failures, newest_first))
    if not _is_sustained(clean):
        return False
    if symptom.kind is SymptomKind.ERRORS:
        return sum(sample.requests for sample in clean) * symptom.error_percent / 100 >= MIN_EXPECTED_FAILURES
    count = next(count for count in range(len(clean) + 1) if _is_sustained(clean[:count]))
    halves = clean[: count // 2], clean[count // 2 : count]
    medians = [compute_known_median(sample.latency_ms for sample in half) for half in halves]
    return all(median is not None and median <= get_latency_limit(symptom.baseline_latency_ms) for median in medians)


def _is_sustained(newest_first: Sequence[VerificationSample]) -> bool:
    return (
        len(newest_first) >= MIN_ROUNDS
        and newest_first[0].measured_at - newest_first[-1].measured_at >= MIN_CONTRADICTION_DURATION
    )
