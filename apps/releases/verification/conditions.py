"""Writes the conditions of the kinds `verification` and `smoke_test`, which are about the live release.

They end when it passes, is marked as known good or is replaced, or when its verdict is withdrawn.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict, replace
from datetime import datetime
from uuid import UUID

from django.db.models import QuerySet

from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.deployments import events
from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, Environment
from apps.health.assets import ASSETS_SOURCE
from apps.health.conditions import Sighting, SmokeTestFigures, VerificationFigures, record_conditions
from apps.health.learned_pages import PAGES_SOURCE
from apps.health.models import (
    IS_SMOKE_TEST_FAILURE,
    SMOKE_TEST_SOURCE,
    ConditionKind,
    ReleaseObservation,
    SmokeTestState,
)
from apps.health.symptoms import Symptom, SymptomKind, list_symptoms
from apps.releases.targets.eligibility import find_marked_good_time
from apps.releases.verification.smoke_history import load_standing_results
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.clock_corrections import annotate_clock_errors, apply_clock_errors, corrected_time
from apps.timeline.event_kinds import EventKind
from apps.timeline.models import Event

SMOKE_TEST_DETAILS = {"source": SMOKE_TEST_SOURCE}  # in the event of a failure that the portal did not measure
CLEARING_EVENTS = (events.VERIFIED, events.MARKED_GOOD, events.VERDICT_WITHDRAWN)


def record_release_conditions(environment: Environment, at: datetime, *, is_pass: bool = False) -> None:
    """Store what stands against the live release. The caller holds the lock, and has written its audit events."""
    live = next(iter(_fetch_live(environment.pk)), None)
    failure = _find_failure(live) if live and live.has_failed_verification else None
    record_conditions(environment, ConditionKind.VERIFICATION, [failure] if failure else [], at, is_recovery=is_pass)
    record_conditions(
        environment, ConditionKind.SMOKE_TEST, _iter_failed_tests(live) if live else [], at, is_recovery=is_pass
    )


def list_deployment_events(deployment: Deployment, *kinds: EventKind) -> list[Event]:
    """Return the audit events of a deployment and its merged rows, oldest first and with corrected times."""
    subject_ids = [str(pk) for pk in (deployment.pk, *deployment.merged_ids)]
    names = tuple(kind.name for kind in kinds)
    return apply_clock_errors(_fetch_events(deployment.organisation_id, subject_ids, kinds=names))


def is_smoke_test_failure(event: Event) -> bool:
    return SMOKE_TEST_DETAILS.items() <= event.details.items()


def _find_failure(live: Deployment) -> Sighting | None:
    """Return the first failure since the release went live, passed or was marked as good.

    Verifying it again therefore does not replace the failure to which an automatic rollback responds. A failure that
    the portal measured takes precedence over a failed smoke test.
    """
    live_since = live.environment.live_since or live.deployed_at
    history = list_deployment_events(live, events.VERIFICATION_FAILED, *CLEARING_EVENTS)
    history = [event for event in history if event.occurred_at >= live_since]
    failures = [event for event in history if event.kind == events.VERIFICATION_FAILED.name]
    failed_at = failures[-1].occurred_at if failures else live_since
    if live.good and any(row.kind == events.MARKED_GOOD.name and row.occurred_at > failed_at for row in history):
        return None
    figures = VerificationFigures(live.version, is_configuration_change=live.is_configuration_change)
    if not failures:
        return Sighting(f"{live.pk}:{live_since.timestamp():.0f}", live_since, asdict(figures), seen_at=live_since)

    cleared_times = [row.occurred_at for row in history if row not in failures and row.occurred_at < failed_at]
    cleared_at = max(cleared_times, default=live_since)
    first = min((event for event in failures if event.occurred_at >= cleared_at), key=is_smoke_test_failure)
    regressions = ReleaseObservation.objects.filter(live_period__deployment=live, found_regression=True)
    observation = (
        regressions.exclude(IS_SMOKE_TEST_FAILURE).filter(finished_at__gte=cleared_at).order_by("finished_at").last()
    )
    symptoms = list_symptoms(observation) if observation else []
    figures = replace(
        figures,
        event_id=str(first.pk),
        error_percents={_name_series(row): row.error_percent for row in symptoms if row.kind is SymptomKind.ERRORS},
        slow=[_name_series(row) for row in symptoms if row.kind is SymptomKind.LATENCY],
        has_broken_assets=any(row.source == ASSETS_SOURCE for row in symptoms),
        failing_pages=[f"`{row.path}`" for row in symptoms if row.source == PAGES_SOURCE],
    )
    return Sighting(str(first.pk), first.occurred_at, asdict(figures), seen_at=failed_at)


def _name_series(symptom: Symptom) -> str:
    if symptom.source == PUBLIC_URL_SOURCE:
        return f"`{symptom.path}`" if symptom.path else "the public URL"
    return f"the {symptom.source} connection"


def _iter_failed_tests(live: Deployment) -> Iterator[Sighting]:
    failures = [test for test in load_standing_results(live).values() if test.state == SmokeTestState.FAILED]
    marked_good_at = find_marked_good_time(live) if failures else None
    for test in failures:
        failed_at = test.finished_at or test.started_at
        if marked_good_at is None or marked_good_at < failed_at:
            figures = SmokeTestFigures(live.version, test.name, test.is_regression)
            since = max(failed_at, live.environment.live_since or failed_at)
            yield Sighting(f"{live.pk}:{test.name}", since, asdict(figures), seen_at=failed_at)


@compiled_query
def _fetch_live(environment_id: UUID) -> QuerySet[Deployment]:
    live_id = Environment.objects.filter(pk=environment_id).values("live")
    return Deployment.objects.filter(pk__in=live_id).select_related("environment")


@compiled_query
def _fetch_events(organisation_id: UUID, subject_ids: list[str], *, kinds: tuple[str, ...]) -> QuerySet[Event]:
    rows = Event.objects.filter(organisation_id=organisation_id, subject_kind=get_subject_kind(Deployment))
    rows = rows.filter(EqualsAny("subject_id", subject_ids), kind__in=kinds)
    return annotate_clock_errors(rows).order_by(corrected_time())
