"""Adds the open conditions, and what verification has found, to each environment's current health."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import F, JSONField, Max, OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import JSONObject

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.core.database_functions import database_function, should_inline
from apps.deployments import events
from apps.deployments.models import Deployment, Environment, LivePeriod, VerificationState
from apps.health.assets import AssetCheck, describe_broken
from apps.health.conditions import describe_condition, list_open_conditions
from apps.health.learned_pages import PageHealth, describe_errors, learns_pages, parse_pages
from apps.health.models import ConditionKind, LearnedSite, ReleaseObservation
from apps.health.regressions import measure_regressions
from apps.health.status import HealthFinding, HealthWarning
from apps.health.warning_kinds import WarningKind
from apps.incidents.impact import list_resolution_times
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event

MAX_FAILURE_AGE = timedelta(days=1)
UNVERIFIED_STATES = (VerificationState.PENDING, VerificationState.FAILED, VerificationState.INCONCLUSIVE)
WARNING_KINDS: Mapping[str, WarningKind] = {
    ConditionKind.VERIFICATION: WarningKind.VERIFICATION_FAILED,
    ConditionKind.SMOKE_TEST: WarningKind.SMOKE_TEST_FAILED,
    ConditionKind.ALERT: WarningKind.ALERT_FIRING,
}


def iter_findings(environments: Collection[Environment], now: datetime) -> Iterator[HealthFinding]:
    """Yield a warning for each failed verification, failed smoke test, firing alert, broken asset and failed page.

    Also yield a measurement of whatever regressed in the live release, or in one that it recently replaced, until a
    pass or a later known-good mark. Two queries if nothing has failed.
    """
    by_id = {environment.pk: environment for environment in environments}
    for pk, conditions in list_open_conditions(by_id, now).items():
        for condition in conditions:
            if kind := WARNING_KINDS.get(condition.kind):
                text = describe_condition(condition).replace("`", "").rstrip(".")
                yield pk, HealthWarning(kind, text, condition.last_seen_at)

    suspects = _fetch_suspects(list(by_id), inline=should_inline(len(by_id)))
    for live in suspects:
        if live.assets and (faults := AssetCheck.model_validate(live.assets).faults):
            yield live.environment_id, HealthWarning(WarningKind.BROKEN_ASSETS, describe_broken(faults))
        if live.learned_pages and learns_pages(by_id[live.environment_id]):
            errors = describe_errors(page for page in parse_pages(live.learned_pages) if page.is_unresolved)
            yield live.environment_id, HealthWarning(WarningKind.LEARNED_PAGE_FAILED, f"{errors} when last checked")
    regressions = _list_regressions(suspects, now)
    measurements = list(measure_regressions({row.observation_id: by_id[pk] for pk, row in regressions.items()}, now))
    yield from measurements
    unconfirmed = [(pk, row) for pk, row in measurements if row.stale and not row.is_within_threshold]
    resolution_times = list_resolution_times([pk for pk, _ in unconfirmed], now - MAX_FAILURE_AGE)
    for pk, measurement in unconfirmed:
        if regressions[pk].found_at > max([now - MAX_FAILURE_AGE, *resolution_times[pk]]):
            yield pk, HealthWarning(WarningKind.UNCONFIRMED, f"No new data since verification found {measurement.text}")


class Regression(NamedTuple):
    observation_id: UUID
    found_at: datetime


def _list_regressions(suspects: Sequence[Any], now: datetime) -> dict[UUID, Regression]:
    """Return, by environment, the latest verdict if it found a regression and no known-good mark has overruled it."""
    regressions = {}
    marked_times = _get_good_mark_times([live for live in suspects if live.good and live.verdict])
    for live in suspects:
        verdict = live.verdict
        if not (verdict and verdict["has_regression"] and live.verification_state in UNVERIFIED_STATES):
            continue
        found_at = datetime.fromisoformat(verdict["at"])
        replaced_at = datetime.fromisoformat(verdict["replaced_at"]) if verdict["replaced_at"] else now
        if now - replaced_at < MAX_FAILURE_AGE and marked_times.get(str(live.pk), found_at) <= found_at:
            regressions[live.environment_id] = Regression(UUID(verdict["id"]), found_at)
    return regressions


@database_function(Deployment, JSONField())
def _select_latest_verdict() -> Subquery:
    """Select the environment's latest observation that passed or found a regression."""
    observations = ReleaseObservation.objects.filter(
        Q(found_regression=True) | Q(state=VerificationState.VERIFIED), live_period__environment=OuterRef("environment")
    )
    verdict = JSONObject(
        id="pk", has_regression="found_regression", at="finished_at", replaced_at="live_period__ended_at"
    )
    return Subquery(observations.order_by("-live_period__started_at", "-finished_at").values_list(verdict)[:1])


@database_function(Deployment, JSONField())
def _select_broken_assets() -> Subquery:
    periods = LivePeriod.objects.filter(environment=OuterRef("environment"), ended_at=None)
    return Subquery(periods.filter(assets__broken__0__isnull=False).values("assets"))


@database_function(Deployment, JSONField())
def _select_failing_pages() -> Subquery:
    """Select the learned pages if one is unresolved. That outlasts the release, until the page is requested again."""
    is_unresolved = Q(pages__contains=[{"state": PageHealth.ERROR}])
    is_unresolved |= Q(pages__contains=[{"state": PageHealth.UNKNOWN, "had_error": True}])
    sites = LearnedSite.objects.filter(environment=OuterRef("environment"), public_url=F("environment__public_url"))
    return Subquery(sites.filter(is_unresolved).values("pages"))


@compiled_query
def _fetch_suspects(environment_ids: list[UUID], *, inline: bool) -> QuerySet[Any]:
    """Return the live deployments that may have a regression, a broken asset or a failing page, with each."""
    live = Deployment.objects.filter(pk__in=Environment.objects.filter(match_ids("pk", environment_ids)).values("live"))
    if inline:
        live = live.annotate(verdict=_select_latest_verdict.inline(), assets=_select_broken_assets.inline())
        live = live.annotate(learned_pages=_select_failing_pages.inline())
    else:
        live = live.annotate(verdict=_select_latest_verdict(), assets=_select_broken_assets())
        live = live.annotate(learned_pages=_select_failing_pages())
    has_regression = Q(verdict__has_regression=True, verification_state__in=UNVERIFIED_STATES)
    return live.filter(has_regression | Q(assets__isnull=False) | Q(learned_pages__isnull=False))


def _get_good_mark_times(deployments: Collection[Deployment]) -> dict[str, datetime]:
    if not deployments:
        return {}
    marks = Event.objects.filter(
        organisation__in={row.organisation_id for row in deployments},
        subject_kind__in={get_subject_kind(row) for row in deployments},
        subject_id__in=[str(row.pk) for row in deployments],
        kind=events.MARKED_GOOD.name,
    )
    return dict(marks.order_by().values_list("subject_id").annotate(time=Max(corrected_time())))
