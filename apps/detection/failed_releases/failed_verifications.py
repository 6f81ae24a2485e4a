"""Reads a release's failed verification."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import QuerySet
from django.urls import reverse
from django.utils.text import Truncator

from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.deployments import events
from apps.deployments.models import Deployment, Environment
from apps.health.models import ReleaseObservation
from apps.releases.verification import SMOKE_TEST_DETAILS
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.clock_corrections import annotate_clock_errors, apply_clock_errors, corrected_time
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
        is_smoke_test = SMOKE_TEST_DETAILS.items() <= event.details.items()
        return cls(deployment, event.pk, event.occurred_at, reason, is_smoke_test=is_smoke_test)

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

    @property
    def path(self) -> str:
        """The path of the page that offers the rollback."""
        return reverse("detection:failed_verification", args=[self.deployment.pk])


def find_failure(deployment: Deployment) -> VerificationFailure | None:
    """Return the deployment's latest verification failure, or None (without a query) if none stands."""
    if not deployment.has_failed_verification:
        return None
    failures = _list_events(deployment, events.VERIFICATION_FAILED)
    return VerificationFailure.from_event(deployment, failures[-1]) if failures else None


def find_regression_during_outage(deployment: Deployment) -> VerificationFailure | None:
    """Return the live deployment's first regression that a failing dependency made inconclusive, or None."""
    observations = ReleaseObservation.objects.filter(live_period__deployment=deployment, live_period__ended_at=None)
    first = observations.filter(found_regression=True, had_failing_dependency=True).order_by("finished_at").first()
    if first is None or first.finished_at is None:
        return None
    return VerificationFailure(deployment, first.pk, first.finished_at, first.reason, had_failing_dependency=True)


def find_live_failure(environment: Environment) -> VerificationFailure | None:
    """Return the failure of the live deployment, unless someone has marked it as known good since."""
    failure = find_failure(environment.live) if environment.live else None
    if failure is None:
        return None
    good_marks = _list_events(failure.deployment, events.MARKED_GOOD) if failure.deployment.good else []
    is_overruled = any(mark.occurred_at > failure.failed_at for mark in good_marks)
    return None if is_overruled else failure


def find_first_live_failure(environment: Environment) -> VerificationFailure | None:
    """Like `find_live_failure`, but return the first failure since it went live, passed or was marked as good.

    Verifying it again therefore neither renews nor replaces the failure to which an automatic rollback responds.
    A failure that the portal measured takes precedence over a failed smoke test.
    """
    latest = find_live_failure(environment)
    if latest is None:
        return None
    live = latest.deployment
    clearing_events = _list_events(live, events.VERIFIED, events.MARKED_GOOD, events.VERDICT_WITHDRAWN)
    cleared_times = [event.occurred_at for event in clearing_events if event.occurred_at < latest.failed_at]
    since = max(filter(None, (environment.live_since, *cleared_times)), default=None)
    candidates = [
        VerificationFailure.from_event(live, event)
        for event in _list_events(live, events.VERIFICATION_FAILED)
        if since is None or event.occurred_at >= since
    ]
    return min(candidates, key=lambda failure: failure.is_smoke_test, default=None)


def filter_events(deployment: Deployment, kind: EventKind) -> QuerySet[Any]:
    """Return the deployment's audit events of one kind, with their corrected `time`. Includes merged rows."""
    return Event.objects.alias(time=corrected_time()).filter(
        organisation_id=deployment.organisation_id,
        subject_kind=get_subject_kind(deployment),
        subject_id__in=_list_subject_ids(deployment),
        kind=kind.name,
    )


def _list_events(deployment: Deployment, *kinds: EventKind) -> list[Event]:
    """Like `filter_events`, for several kinds, oldest first. `occurred_at` allows for clock corrections."""
    names = tuple(kind.name for kind in kinds)
    return apply_clock_errors(_fetch_events(deployment.organisation_id, _list_subject_ids(deployment), kinds=names))


@compiled_query
def _fetch_events(organisation_id: UUID, subject_ids: list[str], *, kinds: tuple[str, ...]) -> QuerySet[Event]:
    rows = Event.objects.filter(organisation_id=organisation_id, subject_kind=get_subject_kind(Deployment))
    rows = rows.filter(EqualsAny("subject_id", subject_ids), kind__in=kinds)
    return annotate_clock_errors(rows).order_by(corrected_time())


def _list_subject_ids(deployment: Deployment) -> list[str]:
    return [str(pk) for pk in (deployment.pk, *deployment.merged_ids)]
