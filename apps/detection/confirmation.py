"""Holds back a monitor's response until fresh requests confirm the failure. Each poll tries again."""

from __future__ import annotations

from datetime import datetime

from django.db import transaction
from django.urls import reverse

from apps.accounts.permissions import get_internal_visibility, get_scope
from apps.deployments.models import PUBLIC_URL_SOURCE, VerificationState
from apps.detection.failed_verifications import VerificationFailure
from apps.detection.measurement import ERROR_RATE_SIGNAL, reads_synthetic_checks
from apps.detection.models import Watch
from apps.health.confirmation import Confirmation, confirm_errors, confirm_symptoms
from apps.health.definition import list_paths
from apps.health.models import ReleaseObservation
from apps.health.symptoms import Symptom, SymptomKind, list_symptoms
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.people.on_call import list_on_call
from apps.playbooks.definition import Trigger

EXPLANATIONS = {
    Confirmation.NOT_REPRODUCED: "Fresh requests do not show the failure. The portal keeps checking.",
    Confirmation.UNKNOWN: (
        "The portal could not confirm the failure, because its own network or load may be the cause. It keeps checking."
    ),
}


def confirm_failed_verification(watch: Watch, failure: VerificationFailure) -> Confirmation:
    """Measure again what the release's last failed observation found."""
    failed = ReleaseObservation.objects.filter(
        live_period__deployment=failure.deployment, state=VerificationState.FAILED
    )
    observation = failed.order_by("finished_at").last()
    if observation is None:  # the verdict is not based on the portal's measurements
        return Confirmation.CONFIRMED
    symptoms = list_symptoms(observation) or [Symptom(PUBLIC_URL_SOURCE, "", SymptomKind.ERRORS)]
    return confirm_symptoms(watch.environment, symptoms, observation.finished_at or failure.failed_at)


def confirm_trigger(watch: Watch, trigger: Trigger, since: datetime) -> Confirmation:
    """Confirm a trigger on synthetic checks. Any other has just been read from its provider, or counts user reports."""
    environment = watch.environment
    if not reads_synthetic_checks(environment, trigger):
        return Confirmation.CONFIRMED
    threshold_percent = trigger.above if trigger.signal == ERROR_RATE_SIGNAL else 0
    return confirm_errors(environment, list_paths(environment), threshold_percent or 0, since)


@transaction.atomic
def record_unconfirmed(watch: Watch, confirmation: Confirmation, description: str, since: datetime) -> None:
    """Show why the monitor waits. If the portal cannot tell, notify its owner and those on call once per failure."""
    environment = watch.environment
    explanation = EXPLANATIONS[confirmation]
    latest = environment.probe_rounds.filter(at__gte=since).order_by("at").last()
    if confirmation is Confirmation.UNKNOWN and latest and latest.edge_failure:
        explanation = f"The portal could not confirm the failure, and keeps checking. {latest.detail}"
    Watch.objects.filter(pk=watch.pk).update(problem=explanation)
    if confirmation is not Confirmation.UNKNOWN:
        return
    candidates = dict.fromkeys([*(shift.person for shift in list_on_call(watch.organisation_id)), watch.person])
    scope = get_scope(environment)
    people = [person for person in candidates if person.active and get_internal_visibility(person).includes(scope)]
    notify_people(
        RecipientChannels(people, environment, watch.organisation_id),
        f"{description}\n{explanation}\nNothing was changed. Check the site, and roll back if needed.",
        deduplication_key=f"unconfirmed:{environment.pk}:{since.timestamp():.0f}",
        scopes=[scope],
        subject=fit_subject("{}: a failure could not be confirmed", environment),
        link_url=reverse("releases:service", args=[environment.service.slug]),
        urgent_ids=[person.pk for person in people[:1] if environment.is_production],
    )
