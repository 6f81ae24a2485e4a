"""Withdraws the verdicts against a restored release that has stopped failing. The caller holds the environment's lock.

A rollback can leave a proxy or a volume behind, so a failure that ends while the release stays live is no evidence
against it. The release is then observed again. This happens once while it is live, so one that flaps stays failed.
"""

from __future__ import annotations

from datetime import datetime

from django.db.models import Q

from apps.deployments import events
from apps.deployments.models import PUBLIC_URL_SOURCE, Environment, VerificationState
from apps.deployments.services import get_deployment_names
from apps.health.models import HOST_SOURCE, ReleaseObservation
from apps.health.paths import has_stopped_failing
from apps.health.symptoms import SymptomKind, list_symptoms
from apps.releases.tracking.live_release import request_verification
from apps.releases.verification import verdict_storage
from apps.releases.verification.decision import Verdict
from apps.timeline.audit_log import SYSTEM, record_event

WITHDRAWAL_REASON = "The failure ended while the release stayed live."


def list_adverse_observations(environment: Environment) -> list[ReleaseObservation]:
    """Return those that have counted against the live release since it went live or last passed."""
    observations = ReleaseObservation.objects.filter(live_period__environment=environment, live_period__ended_at=None)
    if last_pass := observations.filter(state=VerificationState.VERIFIED).order_by("finished_at").last():
        observations = observations.filter(finished_at__gt=last_pass.finished_at)
    is_adverse = Q(found_regression=True)
    if environment.live and environment.live.adverse_evidence_at:
        is_adverse |= Q(finished_at=environment.live.adverse_evidence_at)
    return list(observations.filter(is_adverse))


def withdraw_ended_failures(environment: Environment, now: datetime) -> bool:
    """Withdraw the adverse observations of a live release whose health is good. Return False if they stand."""
    adverse, live = list_adverse_observations(environment), environment.live
    if not adverse or live is None:
        return True
    adverse_ids = [observation.pk for observation in adverse]
    others = adverse[0].live_period.observations.exclude(pk__in=adverse_ids)
    has_relapsed = others.filter(was_contradicted=True).exclude(state=VerificationState.VERIFIED).exists()
    earlier = verdict_storage.filter_conclusive(live).exclude(pk__in=adverse_ids).order_by("finished_at").last()
    has_failed_before = earlier is not None and earlier.state == VerificationState.FAILED
    if has_relapsed or has_failed_before or not all(_has_ended(row, environment, now) for row in adverse):
        return False

    for observation in adverse:
        verdict_storage.withdraw(observation, WITHDRAWAL_REASON)
    live.passed_verification, live.failed_previous_attempt = earlier is not None, False
    if live.adverse_evidence_at in [observation.finished_at for observation in adverse]:
        live.adverse_evidence_at = None
    live.save(update_fields=["passed_verification", "failed_previous_attempt", "adverse_evidence_at"])
    verdict_storage.store(live, Verdict(VerificationState.INCONCLUSIVE, WITHDRAWAL_REASON), now)
    names = get_deployment_names(live)
    record_event(events.VERDICT_WITHDRAWN, live, by=SYSTEM, occurred_at=now, reason=WITHDRAWAL_REASON, **names)
    request_verification(live)
    return True


def _has_ended(observation: ReleaseObservation, environment: Environment, now: datetime) -> bool:
    """Good health rules out a crash loop or a high latency. It does not rule out a rare error, or lost traffic."""
    symptoms = list_symptoms(observation)
    for symptom in symptoms:
        if symptom.source == PUBLIC_URL_SOURCE and symptom.kind is SymptomKind.ERRORS:
            if not has_stopped_failing(environment, symptom.path, symptom.error_percent, now):
                return False
        elif symptom.source != HOST_SOURCE and not (
            symptom.kind is SymptomKind.LATENCY and observation.found_regression
        ):
            return False
    return bool(symptoms)
