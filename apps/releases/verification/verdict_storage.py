"""Ends an observation, and keeps what is known about its deployment. The caller holds the environment's lock."""

from __future__ import annotations

from dataclasses import asdict
from datetime import datetime, timedelta

from django.db.models import QuerySet

from apps.deployments import events
from apps.deployments.models import Deployment, VerificationState
from apps.deployments.services import get_deployment_names
from apps.health.models import ReleaseObservation
from apps.health.symptoms import SymptomKind, list_symptoms
from apps.releases.verification.conditions import SMOKE_TEST_DETAILS, record_release_conditions
from apps.releases.verification.decision import Verdict
from apps.timeline.audit_log import SYSTEM, record_event

MIN_CONTRADICTION_DURATION = timedelta(minutes=2)
EVENT_BY_STATE = {
    VerificationState.VERIFIED: events.VERIFIED,
    VerificationState.FAILED: events.VERIFICATION_FAILED,
    VerificationState.INCONCLUSIVE: events.VERIFICATION_INCONCLUSIVE,
}
STORED_FIELDS = (
    "verification_state",
    "verification_reason",
    "verification_coverage",
    "is_single_page_pass",
    "passed_verification",
    "failed_previous_attempt",
    "adverse_evidence_at",
)


def finish(observation: ReleaseObservation, verdict: Verdict, now: datetime, *, is_smoke_test: bool = False) -> None:
    """End the observation, store its verdict on the deployment and write the audit event."""
    if verdict.state == VerificationState.VERIFIED and not _covers_earlier_symptoms(observation, verdict):
        verdict = Verdict(VerificationState.INCONCLUSIVE, "The source that showed the problem had too little data.")
    if _can_be_contradicted(verdict) and not observation.live_period.ended_at:
        observation.review_at = now + MIN_CONTRADICTION_DURATION
    observation.symptoms = [asdict(symptom) for symptom in verdict.symptoms]
    observation.state = verdict.state
    observation.reason = verdict.reason
    observation.found_regression = verdict.found_regression
    observation.had_failing_dependency = verdict.had_failing_dependency
    observation.finished_at = now
    observation.next_check_at = None
    observation.next_metrics_at = None
    observation.save()

    period = observation.live_period
    deployment = period.deployment
    deployment.environment = period.environment  # reuse the loaded row
    is_live_again = period.ended_at is not None and period.environment.live_id == deployment.pk
    is_queued_again = is_live_again and deployment.verification_state == VerificationState.PENDING
    _save(deployment, verdict, now, keep_state=is_queued_again)
    details = {"reason": verdict.reason, **(SMOKE_TEST_DETAILS if is_smoke_test else {})}
    names = get_deployment_names(deployment)
    record_event(EVENT_BY_STATE[verdict.state], deployment, details, by=SYSTEM, occurred_at=now, **names)
    record_release_conditions(period.environment, now, is_pass=verdict.state == VerificationState.VERIFIED)


def withdraw(observation: ReleaseObservation, reason: str) -> None:
    """Make a finished observation inconclusive, because later measurements contradict it. Its symptoms are kept."""
    observation.state, observation.found_regression = VerificationState.INCONCLUSIVE, False
    observation.reason = f"{reason} {observation.reason}"
    observation.was_contradicted, observation.review_at = True, None
    observation.save(update_fields=["state", "found_regression", "reason", "was_contradicted", "review_at"])


def _covers_earlier_symptoms(observation: ReleaseObservation, verdict: Verdict) -> bool:
    """Return False if the portal repeated an observation by itself, and a series that was at fault did not pass."""
    earlier = observation.live_period.observations.filter(was_contradicted=True, attempt=observation.attempt - 1)
    return all(symptom.key in verdict.passed_series for row in earlier for symptom in list_symptoms(row))


def _can_be_contradicted(verdict: Verdict) -> bool:
    kinds = {symptom.kind for symptom in verdict.symptoms}
    return verdict.state == VerificationState.VERIFIED or (bool(kinds) and SymptomKind.OTHER not in kinds)


def store(deployment: Deployment, verdict: Verdict, now: datetime, *, keep_state: bool = False) -> None:
    """Store the verdict's evidence on the deployment and, unless `keep_state`, its state and reason."""
    _save(deployment, verdict, now, keep_state=keep_state)
    if verdict.state != VerificationState.PENDING:
        record_release_conditions(deployment.environment, now)


def _save(deployment: Deployment, verdict: Verdict, now: datetime, *, keep_state: bool) -> None:
    old_values = [getattr(deployment, name) for name in STORED_FIELDS]
    if verdict.state == VerificationState.VERIFIED:
        deployment.passed_verification, deployment.adverse_evidence_at = True, None
        deployment.verification_coverage, deployment.failed_previous_attempt = verdict.coverage, False
        deployment.is_single_page_pass = verdict.is_single_page
    elif verdict.state == VerificationState.FAILED:
        deployment.passed_verification = False
        deployment.failed_previous_attempt = keep_state
    elif verdict.looks_faulty and not verdict.may_have_other_cause:
        deployment.passed_verification, deployment.adverse_evidence_at = False, now
    if not keep_state:
        if verdict.state == VerificationState.INCONCLUSIVE:
            verdict = _find_standing_verdict(deployment, verdict) or verdict
        deployment.verification_state, deployment.verification_reason = verdict.state, verdict.reason
    if old_values != [getattr(deployment, name) for name in STORED_FIELDS]:
        deployment.save(update_fields=STORED_FIELDS)


def filter_conclusive(deployment: Deployment) -> QuerySet[ReleaseObservation]:
    return ReleaseObservation.objects.filter(
        live_period__deployment=deployment, state__in=[VerificationState.VERIFIED, VerificationState.FAILED]
    )


def _find_standing_verdict(deployment: Deployment, inconclusive: Verdict) -> Verdict | None:
    """Return the last conclusive verdict, unless it is a pass and the release has looked faulty since."""
    latest = filter_conclusive(deployment).order_by("-finished_at").first()
    if latest and latest.state == VerificationState.FAILED:
        return Verdict(VerificationState.FAILED, latest.reason)
    if not deployment.passed_verification or inconclusive.looks_faulty:
        return None
    earlier_reason = latest.reason if latest else "It passed an earlier observation."
    return Verdict(
        VerificationState.VERIFIED, f"{earlier_reason} A later attempt gave no verdict: {inconclusive.reason}"
    )
