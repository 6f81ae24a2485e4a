"""Reads a release's failed verification."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import QuerySet
from django.utils.text import Truncator

from apps.deployments import events
from apps.deployments.models import Deployment, Environment
from apps.health.conditions import VerificationFigures
from apps.health.models import ConditionKind, ReleaseObservation
from apps.releases.verification import is_smoke_test_failure, list_deployment_events
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.event_kinds import EventKind, ReasonDetails
from apps.timeline.models import Event

NOTICE_PREFIX = "verification-failed:"  # of a notification's deduplication key, followed by the failure's `event_id`
MAX_TITLE_LENGTH = 200
MAX_SUMMARY_LENGTH = 2000


@dataclass(frozen=True)
class VerificationFailure:
    """A failed verdict. `event_id` distinguishes repeated failures of one deployment."""

    deployment: Deployment
    event_id: UUID
    failed_at: datetime
    reason: str
    had_failing_dependency: bool = False  # so the verdict was inconclusive, and `event_id` is the observation's ID
    is_smoke_test: bool = False  # a pipeline reported it, so the portal cannot confirm it

    @classmethod
    def from_event(cls, deployment: Deployment, event: Event) -> VerificationFailure:
        reason = ReasonDetails.parse(event.details).reason
        return cls(deployment, event.pk, event.occurred_at, reason, is_smoke_test=is_smoke_test_failure(event))

    @property
    def title(self) -> str:
        """The headline for notifications and for the incident. Stakeholders see it, so it names no variable."""
        deployment = self.deployment
        title = f"{deployment.version} failed verification in {deployment.environment}"
        if self.had_failing_dependency:
            title = f"{deployment.version} was unhealthy in {deployment.environment} while a dependency was failing"
        elif deployment.is_configuration_change:
            title += " after a configuration change"
        return Truncator(title).chars(MAX_TITLE_LENGTH)

    @property
    def summary(self) -> str:
        """The figures behind the verdict."""
        return Truncator(self.reason).chars(MAX_SUMMARY_LENGTH)


def find_regression_during_outage(deployment: Deployment) -> VerificationFailure | None:
    """Return the live deployment's first regression that a failing dependency made inconclusive, or None."""
    observations = ReleaseObservation.objects.filter(live_period__deployment=deployment, live_period__ended_at=None)
    first = observations.filter(found_regression=True, had_failing_dependency=True).order_by("finished_at").first()
    if first is None or first.finished_at is None:
        return None
    return VerificationFailure(deployment, first.pk, first.finished_at, first.reason, had_failing_dependency=True)


def find_live_failure(environment: Environment) -> VerificationFailure | None:
    """Return the failure of the live deployment, unless someone has marked it as known good since."""
    live = environment.live
    if live is None or not live.has_failed_verification:
        return None
    failures = list_deployment_events(live, events.VERIFICATION_FAILED)
    if not failures:
        return None
    failure = VerificationFailure.from_event(live, failures[-1])
    good_marks = list_deployment_events(live, events.MARKED_GOOD) if live.good else []
    is_overruled = any(mark.occurred_at > failure.failed_at for mark in good_marks)
    return None if is_overruled else failure


def find_first_live_failure(environment: Environment) -> VerificationFailure | None:
    """Return the failure that opened the live release's condition, even if that has aged or was dismissed."""
    live = environment.live
    if live is None or not live.has_failed_verification:
        return None
    condition = environment.conditions.filter(kind=ConditionKind.VERIFICATION, until=None).first()
    event_id = VerificationFigures.from_condition(condition).event_id if condition else ""
    failures = list_deployment_events(live, events.VERIFICATION_FAILED) if event_id else []
    event = next((event for event in failures if str(event.pk) == event_id), None)
    if event is None or (environment.live_since and event.occurred_at < environment.live_since):
        return None
    return VerificationFailure.from_event(live, event)


def filter_events(deployment: Deployment, kind: EventKind) -> QuerySet[Any]:
    """Return the deployment's audit events of one kind, with their corrected `time`. Includes merged rows."""
    return Event.objects.alias(time=corrected_time()).filter(
        organisation_id=deployment.organisation_id,
        subject_kind=get_subject_kind(deployment),
        subject_id__in=[str(pk) for pk in (deployment.pk, *deployment.merged_ids)],
        kind=kind.name,
    )
