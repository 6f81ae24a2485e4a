"""Keeps the switch to the next release out of a release's verdict."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from apps.deployments import events
from apps.deployments.models import (
    PUBLIC_URL_SOURCE,
    SOURCE_HOST,
    SOURCE_PUBLIC_URL,
    Environment,
    LivePeriod,
    VerificationState,
)
from apps.deployments.services import get_deployment_names
from apps.health.models import ReleaseObservation
from apps.health.period_boundaries import MAX_REGISTRATION_DELAY
from apps.health.periods import MAX_ROLLOUT_DURATION, get_serving_interval
from apps.releases.tracking.live_history import find_previous_period
from apps.releases.verification import decision, verdict_storage
from apps.releases.verification.decision import Evidence, Verdict
from apps.releases.verification.interruptions import MAX_INTERRUPTION
from apps.timeline.audit_log import SYSTEM, record_event

MAX_SIGHTING_WAIT = timedelta(minutes=1)


def decide_replaced(period: LivePeriod, evidence: Evidence, now: datetime) -> Verdict:
    """Return the verdict on a release that is no longer live, from the samples that were taken while it served."""
    evidence, served_until = limit_to_serving(period, evidence, now)
    if served_until < evidence.window.end:
        return decision.decide_after_replacement(evidence, served_until)
    return decision.decide(evidence, served_until)


def limit_to_serving(period: LivePeriod, evidence: Evidence, now: datetime) -> tuple[Evidence, datetime]:
    """Return the evidence from while a replaced release served, and until when it did."""
    serving = get_serving_interval(period, period.ended_at or now)
    served_until = serving.end if serving else period.started_at
    evidence = _truncate(evidence, served_until)
    if served_until < evidence.window.end:
        return evidence, served_until
    # Sampling goes on while the verdict waits for metrics, and a host still lists a release that is shutting down.
    shutdown_start = max(evidence.window.end, served_until - MAX_INTERRUPTION)
    samples = [sample for sample in evidence.samples if not sample.unavailable or sample.measured_at <= shutdown_start]
    return replace(evidence, samples=samples), served_until


def is_awaiting_sighting(environment: Environment, evidence: Evidence, now: datetime) -> bool:
    """Return True if the live release has looked faulty only since it was last seen, and may have been replaced."""
    seen_at = environment.live_seen_at
    is_polled = environment.live_source in (SOURCE_HOST, SOURCE_PUBLIC_URL)
    if not (is_polled and seen_at and seen_at < now < seen_at + MAX_SIGHTING_WAIT):
        return False
    return not decision.decide_after_replacement(_truncate(evidence, seen_at), seen_at).looks_faulty


def find_late_verdict(successor: LivePeriod) -> ReleaseObservation | None:
    """Return the observation that found the previous release's only fault, if it ended after its last sighting."""
    period = find_previous_period(successor)
    if period is None or period.last_seen_at is None or period.deployment.rolled_back_by:
        return None
    observations = ReleaseObservation.objects.filter(live_period__deployment=period.deployment)
    not_passed = list(observations.exclude(state=VerificationState.VERIFIED)[:2])
    if len(not_passed) != 1:
        return None
    observation = not_passed[0]
    finished_at = observation.finished_at
    if observation.live_period_id != period.pk or finished_at is None or finished_at <= period.last_seen_at:
        return None
    is_adverse = period.deployment.has_failed_verification or period.deployment.adverse_evidence_at == finished_at
    return observation if is_adverse else None


def withdraw_if_misattributed(observation: ReleaseObservation, evidence: Evidence, now: datetime) -> None:
    """Withdraw a verdict from `find_late_verdict` if the release was healthy while it served. Needs the lock."""
    period = observation.live_period
    verdict = decide_replaced(period, evidence, now)
    if verdict.looks_faulty or verdict.state == VerificationState.FAILED or not _is_switch_plausible(period, evidence):
        return
    reason = f"The fault appeared only during the switch to the next release. {verdict.reason}"
    observation.state, observation.reason, observation.found_regression = VerificationState.INCONCLUSIVE, reason, False
    observation.save(update_fields=["state", "reason", "found_regression"])
    deployment = period.deployment
    passes = ReleaseObservation.objects.filter(live_period__deployment=deployment, state=VerificationState.VERIFIED)
    deployment.passed_verification, deployment.adverse_evidence_at = passes.exists(), None
    deployment.save(update_fields=["passed_verification", "adverse_evidence_at"])
    verdict_storage.store(deployment, Verdict(VerificationState.INCONCLUSIVE, reason), now)
    names, reason = get_deployment_names(deployment), "It was already being replaced."
    record_event(events.VERDICT_WITHDRAWN, deployment, by=SYSTEM, occurred_at=now, reason=reason, **names)


def _is_switch_plausible(period: LivePeriod, evidence: Evidence) -> bool:
    """Return True if the release was seen working, and what followed looks like a deployment."""
    assert period.last_seen_at is not None
    assert period.ended_at is not None
    samples = [sample for sample in evidence.samples if sample.requests and not sample.is_baseline]
    if not any(sample.measured_at <= period.last_seen_at and not sample.failures for sample in samples):
        return False
    gap = period.ended_at - period.last_seen_at
    was_only_down = all(
        sample.unavailable == sample.failures
        for sample in samples
        if sample.source == PUBLIC_URL_SOURCE and period.last_seen_at < sample.measured_at < period.ended_at
    )
    return gap <= (MAX_ROLLOUT_DURATION if was_only_down else MAX_REGISTRATION_DELAY)


def _truncate(evidence: Evidence, seen_at: datetime) -> Evidence:
    """Return the evidence up to a sighting of the release."""
    samples = [sample for sample in evidence.samples if sample.is_baseline or sample.measured_at <= seen_at]
    # A URL sample is dated before its requests, so the last one may have ended after the sighting.
    url_samples = [sample for sample in samples if sample.source == PUBLIC_URL_SOURCE and not sample.is_baseline]
    straddling = [
        sample for sample in url_samples if sample.failures and sample.measured_at == url_samples[-1].measured_at
    ]
    return replace(evidence, samples=[sample for sample in samples if sample not in straddling])
