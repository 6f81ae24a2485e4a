"""Whether a deployment may be the default rollback target. Every page and proposal uses this one definition.

The status is derived in SQL and never stored, so correcting an incident or a mark takes effect at once. The first rule
that matches decides:

1. An unconfirmed registration is excluded. So is a release with a known-bad mark or a rollback; see `verdicts`.
2. So is an incident's cause, or a release that failed verification or looked faulty in an inconclusive one, unless a
   user marked it as good afterwards. `good` in a registration overrides none of these: it precedes the evidence.
3. A deployment that is verified, or marked as good, is known good. It stays so while it is verified again, but not
   if another deployment of its release fails or looks faulty in that environment afterwards.
4. One that was live for a whole verification window without an incident is eligible, but unverified.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Case, Exists, F, Func, OuterRef, Q, QuerySet, Subquery, Value, When
from django.db.models.functions import Cast, Coalesce, Greatest, JSONObject, Now
from django.db.models.lookups import Exact, GreaterThan, In, IsNull

from apps.accounts.permissions import Scope, Visibility
from apps.core.array_lookups import EqualsAny
from apps.core.database_functions import database_function
from apps.deployments import events
from apps.deployments.models import (
    HAS_FAILED_VERIFICATION,
    HAS_PASSED_VERIFICATION,
    SINGLE_PAGE_LABEL,
    UNFIT_KEY,
    Deployment,
    Environment,
    LivePeriod,
    add_coverage,
    non_production_filter,
)
from apps.health.learned_pages import SINGLE_PAGE_WARNING
from apps.health.models import ReleaseObservation
from apps.incidents.causes import get_causes, list_impacts
from apps.releases.targets.availability import IS_UNAVAILABLE
from apps.releases.verdicts import build_has_verdict_filter, format_skipped_label, was_skipped
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.event_kinds import EventKind
from apps.timeline.models import Event

MAX_TARGET_CANDIDATES = 10_000
NEVER = datetime(1970, 1, 1, tzinfo=UTC)
MAY_BE_KNOWN_GOOD = Q(good=True) | HAS_PASSED_VERIFICATION  # unless it is excluded
SKIPPED_PREVIEW_REVIEW = Q(preview_reviewed=False)  # NULL only means that no review was recorded


class TargetStatus(models.TextChoices):
    """Why a deployment may or may not be the default rollback target."""

    VERIFIED = "verified", "Verified"
    MARKED_GOOD = "marked_good", "Marked as good"
    UNVERIFIED = "unverified", "Unverified"
    NO_EVIDENCE = "no_evidence", "Unverified"
    POSSIBLY_FAULTY = "possibly_faulty", "Possibly faulty"
    VERIFICATION_FAILED = "verification_failed", "Failed"
    INCIDENT_CAUSE = "incident_cause", "Known bad"
    ROLLED_BACK = "rolled_back", "Rolled back"
    KNOWN_BAD = "known_bad", "Known bad"
    UNCONFIRMED = "unconfirmed", "Not seen live"


KNOWN_GOOD_STATUSES = (TargetStatus.VERIFIED, TargetStatus.MARKED_GOOD)
ELIGIBLE_STATUSES = (*KNOWN_GOOD_STATUSES, TargetStatus.UNVERIFIED)
VERDICT_STATUSES = (TargetStatus.ROLLED_BACK, TargetStatus.KNOWN_BAD)
FAULTY_STATUSES = (*VERDICT_STATUSES, TargetStatus.INCIDENT_CAUSE, TargetStatus.VERIFICATION_FAILED)
REASONS = {
    TargetStatus.VERIFIED: "Verified after it went live.",
    TargetStatus.MARKED_GOOD: "Marked as known good.",
    TargetStatus.UNVERIFIED: (
        "Unverified. It was live for a verification window with no recorded incident, but may not have been monitored."
    ),
    TargetStatus.NO_EVIDENCE: "Not verified or marked as known good, and not seen live for an incident-free window.",
    TargetStatus.POSSIBLY_FAULTY: "This release showed signs of a fault in a verification that was inconclusive.",
    TargetStatus.VERIFICATION_FAILED: "This release failed verification.",
    TargetStatus.INCIDENT_CAUSE: "This release was named as the cause of {incident}.",
    TargetStatus.ROLLED_BACK: "This release was rolled back.",
    TargetStatus.KNOWN_BAD: "This release is marked as known bad.",
    TargetStatus.UNCONFIRMED: "Registered, but the hosting provider does not list it.",
}


@dataclass(frozen=True)
class CausedIncident:
    """The incident that names a deployment as its cause. `scope` is its primary environment, which decides access."""

    number: int
    scope: Scope


@dataclass(frozen=True)
class Eligibility:
    """A deployment's status as a rollback target."""

    status: TargetStatus
    incident: CausedIncident | None = None
    coverage: str = ""  # what the verification covered, if the status is `VERIFIED` and that is known
    skipped_label: str = ""  # such as "Skipped by RB-4", if the status is `ROLLED_BACK` only for that reason
    is_single_page: bool = False  # the status is `VERIFIED`, and rests on one page

    @property
    def short_label(self) -> str:
        """The status for a badge, which has no room for the coverage."""
        return SINGLE_PAGE_LABEL if self.is_single_page else self.status.label

    @property
    def label(self) -> str:
        """The status for display, such as "Verified: home page only"."""
        return self.skipped_label or add_coverage(self.status.label, self.coverage)

    @property
    def reason(self) -> str:
        """The explanation for everyone who may see the release. It names no incident and no other environment."""
        if self.skipped_label:
            return f"{self.skipped_label}, which replaced a later release with an earlier one."
        if self.is_single_page:
            return f"Verified after it went live: {self.coverage}. {SINGLE_PAGE_WARNING}"
        if self.coverage:
            return f"Verified after it went live: {self.coverage}."
        return REASONS[self.status].format(incident="an incident")

    def describe(self, internal_visibility: Visibility) -> str:
        """Return the reason, with the incident's number if the viewer has internal access to that incident."""
        if self.incident and internal_visibility.includes(self.incident.scope):
            return REASONS[self.status].format(incident=f"INC-{self.incident.number}")
        return self.reason

    @property
    def is_eligible(self) -> bool:
        """Whether it may be the default target of a rollback that a user proposes."""
        return self.status in ELIGIBLE_STATUSES

    @property
    def is_known_good(self) -> bool:
        """Whether it is verified or marked as good, which an automatic rollback requires."""
        return self.status in KNOWN_GOOD_STATUSES

    @property
    def is_excluded(self) -> bool:
        """Whether there is evidence against it."""
        return not self.is_eligible and self.status != TargetStatus.NO_EVIDENCE


class _FirstEligible(Subquery):
    """The first `candidate_id` of an ordered, sliced queryset whose `is_eligible` is true.

    Because of the slice, Postgres computes `is_eligible` after sorting, and only up to the first match. As a filter,
    it would be computed for every row whenever the planner prefers a sort to the index.
    """

    template = "(SELECT candidate_id FROM (%(subquery)s) AS candidates WHERE is_eligible LIMIT 1)"


def annotate_eligibility(deployments: QuerySet[Deployment], *, expected_count: int = 1) -> QuerySet[Deployment]:
    """Annotate the deployments so that `get_eligibility` needs no query."""
    return deployments.annotate(
        target_status=_build_status.for_rows(expected_count),
        caused_incident=_build_caused_incident.for_rows(expected_count),
        skipped_by=_build_skipped_by.for_rows(expected_count),
    )


def get_eligibility(deployment: Deployment) -> Eligibility:
    """Return the deployment's status. One query, unless it was loaded with `annotate_eligibility`."""
    row: Any = deployment
    if not hasattr(row, "target_status"):
        rows = Deployment.objects.only("verification_coverage", "is_single_page_pass")
        row = annotate_eligibility(rows).get(pk=deployment.pk)
    status = TargetStatus(row.target_status)
    coverage = row.verification_coverage if status == TargetStatus.VERIFIED else ""
    is_single_page = status == TargetStatus.VERIFIED and row.is_single_page_pass
    if status == TargetStatus.ROLLED_BACK and row.skipped_by is not None:
        return Eligibility(status, skipped_label=format_skipped_label(row.skipped_by))
    if row.caused_incident is None:
        return Eligibility(status, coverage=coverage, is_single_page=is_single_page)
    scope = Scope(UUID(row.caused_incident["service"]), UUID(row.caused_incident["environment"]))
    return Eligibility(
        status, CausedIncident(row.caused_incident["number"], scope), coverage, is_single_page=is_single_page
    )


def find_marked_good_time(deployment: Deployment) -> datetime | None:
    """Return when a user last marked the deployment's release as good in its environment. One query."""
    row = Deployment.objects.filter(pk=deployment.pk)
    marked_good_at: datetime | None = row.values_list(_select_release_event_time(events.MARKED_GOOD), flat=True).get()
    return marked_good_at


def select_fault(deployment_field: str) -> Subquery:
    """Select the status of the outer query's deployment if it is one of `FAULTY_STATUSES`, otherwise NULL."""
    deployment = Deployment.objects.filter(pk=OuterRef(deployment_field)).annotate(status=_build_status())
    return Subquery(deployment.filter(status__in=FAULTY_STATUSES).values("status"))


def filter_only_skipped(deployments: QuerySet[Deployment]) -> QuerySet[Deployment]:
    """Filter to the deployments that a rollback passed over, and that have no evidence of their own against them."""
    cleared_at = _build_cleared_time()
    has_evidence = Case(
        When(Exists(Deployment.objects.filter(_match_same_release(), good=False)), then=True),
        When(match_incident_cause(), then=True),
        When(GreaterThan(_select_failure_time(), cleared_at), then=True),
        When(GreaterThan(_select_adverse_evidence_time(), cleared_at), then=True),
        default=False,
    )
    return deployments.alias(skipped=was_skipped(), has_evidence=has_evidence).filter(skipped=True, has_evidence=False)


def filter_eligible(deployments: QuerySet[Deployment], *, allow_unverified: bool = True) -> QuerySet[Deployment]:
    """Filter to the deployments that are fit to be a default target, without comparing them to the live one."""
    statuses = ELIGIBLE_STATUSES if allow_unverified else KNOWN_GOOD_STATUSES
    if not allow_unverified:  # a cheap prefilter, so that Postgres need not compute every deployment's status
        deployments = deployments.filter(MAY_BE_KNOWN_GOOD)
    deployments = deployments.exclude(SKIPPED_PREVIEW_REVIEW).alias(eligible_status=_build_status.inline())
    return deployments.filter(eligible_status__in=statuses)


def filter_default_targets(deployments: QuerySet[Deployment], *, allow_unverified: bool = True) -> QuerySet[Deployment]:
    """Filter to the eligible deployments that precede the live one and differ from it, newest first."""
    # These conditions are on the deployment's own environment, whose `live` is the deployment that it now serves.
    is_newer = Q(live__deployed_at__lt=OuterRef("deployed_at"))
    is_other_configuration = Q(live__configuration="") | ~Q(live__configuration=OuterRef("configuration"))
    restores_configuration = Q(live__is_configuration_change=True) & is_other_configuration
    is_live_code = Q(live=OuterRef("pk")) | (Q(live__release=OuterRef("release")) & ~restores_configuration)
    is_newer_or_live = Exists(Environment.objects.filter(is_newer | is_live_code, pk=OuterRef("environment")))
    eligible = filter_eligible(deployments.filter(~is_newer_or_live), allow_unverified=allow_unverified)
    return eligible.order_by("-deployed_at", "-pk")


def select_default_target() -> Subquery:
    """Return a subquery of the ID of an environment's default rollback target, preferring one that is available."""
    candidates = _filter_earlier_deployments()
    availability_rank = Case(When(IS_UNAVAILABLE, then=2), When(image_missing_until__isnull=False, then=1), default=0)
    available_first = candidates.order_by(availability_rank, "-deployed_at", "-pk")

    # The status is expensive, so compute it only for deployments that can qualify.
    was_seen_live = Q(Exists(LivePeriod.objects.filter(deployment=OuterRef("pk"))))
    may_qualify = MAY_BE_KNOWN_GOOD | was_seen_live
    has_eligible_status = In(_build_status.inline(), [status.value for status in ELIGIBLE_STATUSES])
    is_eligible = Case(When(may_qualify, then=has_eligible_status), default=False)
    rows = available_first.values(candidate_id=F("pk"), is_eligible=is_eligible)
    return _FirstEligible(rows[:MAX_TARGET_CANDIDATES], output_field=models.UUIDField())


def select_fallback_target(limit: int) -> Subquery:
    """Return a subquery of the ID of the rollback target to offer an environment when none is eligible.

    Of the `limit` deployments before the live one, that is the newest that is known to be neither good nor bad.
    """
    # The hosting provider's last report lists the references that never served, or never did so healthily.
    unfit_references = Func(
        OuterRef("host_report"), Value(UNFIT_KEY), function="jsonb_extract_path", output_field=models.JSONField()
    )
    is_unfit = Func(unfit_references, F("reference"), function="jsonb_exists", output_field=models.BooleanField())
    is_neither_good_nor_bad = In(_build_status(), [TargetStatus.NO_EVIDENCE.value])
    is_fallback = Case(When(is_unfit, then=False), When(IS_UNAVAILABLE, then=False), default=is_neither_good_nor_bad)
    newest_first = _filter_earlier_deployments().filter(confirmed=True).order_by("-deployed_at", "-pk")
    rows = newest_first.values(candidate_id=F("pk"), is_eligible=is_fallback)
    return _FirstEligible(rows[:limit], output_field=models.UUIDField())


def _filter_earlier_deployments() -> QuerySet[Deployment]:
    """Return a subquery of the outer environment's deployments that precede the live one and differ from it."""
    is_newer = Q(deployed_at__gt=OuterRef("live__deployed_at"))
    is_other_configuration = Q(configuration="") | ~Q(configuration=OuterRef("live__configuration"))
    restores_configuration = Q(Exact(Value(True), OuterRef("live__is_configuration_change"))) & is_other_configuration
    is_live_code = Q(pk=OuterRef("live")) | (Q(release=OuterRef("live__release")) & ~restores_configuration)
    # CASE treats a comparison with NULL as false, whereas negating it would drop the row.
    is_candidate = Case(When(is_newer | is_live_code | SKIPPED_PREVIEW_REVIEW, then=False), default=True)
    return Deployment.objects.filter(is_candidate, environment=OuterRef("pk"))


@database_function(Deployment, models.CharField())
def _build_status() -> Case:
    """Return the SQL expression for a deployment's `TargetStatus`. The first matching rule wins."""
    # A user who marks a deployment as good overrides its earlier incidents and failed verifications.
    has_failed = GreaterThan(_select_failure_time(), _build_cleared_time())
    has_adverse_evidence = GreaterThan(_select_adverse_evidence_time(), _build_cleared_time())
    was_rolled_back_or_marked_bad = build_has_verdict_filter()
    return Case(
        When(confirmed=False, then=Value(TargetStatus.UNCONFIRMED.value)),  # the hosting provider does not list it
        When(was_rolled_back_or_marked_bad, then=_build_verdict_status()),
        When(match_incident_cause(), then=Value(TargetStatus.INCIDENT_CAUSE.value)),
        When(HAS_PASSED_VERIFICATION & ~Q(Exists(_filter_suspects())), then=Value(TargetStatus.VERIFIED.value)),
        When(has_failed, then=Value(TargetStatus.VERIFICATION_FAILED.value)),
        When(has_adverse_evidence, then=Value(TargetStatus.POSSIBLY_FAULTY.value)),
        When(HAS_PASSED_VERIFICATION, then=Value(TargetStatus.VERIFIED.value)),  # the suspects' evidence is older
        When(good=True, then=Value(TargetStatus.MARKED_GOOD.value)),
        # It was never verified, but was live for a whole verification window without an incident.
        When(Exists(_filter_clean_periods()), then=Value(TargetStatus.UNVERIFIED.value)),
        default=Value(TargetStatus.NO_EVIDENCE.value),
    )


def _build_verdict_status() -> Case:
    is_known_bad = Exists(Deployment.objects.filter(_match_same_release(), good=False))
    return Case(
        When(is_known_bad, then=Value(TargetStatus.KNOWN_BAD.value)), default=Value(TargetStatus.ROLLED_BACK.value)
    )


@database_function(Deployment, models.CharField())
def _build_skipped_by() -> Case:
    """Select the deployment's own `rolled_back_by` if rollbacks only skipped its release, otherwise NULL.

    It is empty if the mark is on another deployment of the release, which the viewer may not be allowed to see.
    """
    marked = Deployment.objects.filter(release=OuterRef("release")).exclude(rolled_back_by="")
    is_marked = ~Q(rolled_back_by="")
    was_only_skipped = Q(Exists(marked)) & ~Q(Exists(marked.alias(skipped=was_skipped()).filter(skipped=False)))
    return Case(When((is_marked & Q(was_skipped())) | (~is_marked & was_only_skipped), then="rolled_back_by"))


@database_function(Deployment, models.JSONField())
def _build_caused_incident() -> Subquery:
    """Select the latest incident that names this very deployment."""
    causes = get_causes().filter(suspect=OuterRef("pk"))
    fields = JSONObject(number="cause_number", service="cause_service", environment="cause_environment")
    return Subquery(causes.order_by("-cause_number").values(fields=fields)[:1])


def _match_same_release() -> Q:
    """Match the outer deployment and the others of its release, except where only a configuration can be at fault."""
    return Q(pk=OuterRef("pk")) | Q(release=OuterRef("release"), has_proven_build=False)


def _match_same_configuration() -> Q:
    """Match the deployments that are known to have the outer one's configuration."""
    return Q(configuration=OuterRef("configuration"), configuration__gt="")


def _filter_release_here() -> QuerySet[Deployment]:
    """Return a subquery of the deployments whose verification in this environment counts against the outer one."""
    is_restart = Q(release=OuterRef("release")) & _match_same_configuration()
    return Deployment.objects.filter(_match_same_release() | is_restart, environment=OuterRef("environment"))


def _filter_suspects() -> QuerySet[Deployment]:
    """Return a subquery of the deployments that may overrule the outer one's pass.

    They failed or looked faulty, and nothing shows that they had another configuration.
    """
    # Queries nest as: deployment > suspects > the configuration changes between the two.
    changes = Deployment.objects.filter(
        environment=OuterRef("environment"),
        release=OuterRef("release"),
        has_proven_build=True,
        deployed_at__gt=OuterRef(OuterRef("deployed_at")),
        deployed_at__lt=OuterRef("deployed_at"),
    )
    is_configuration_unknown = Q(configuration="") | Q(Exact(Value(""), OuterRef("configuration")))
    return _filter_release_here().filter(
        HAS_FAILED_VERIFICATION | Q(adverse_evidence_at__isnull=False),
        _match_same_configuration() | (is_configuration_unknown & ~Q(Exists(changes))),
        ~Q(pk=OuterRef("pk")),
    )


def _build_cleared_time() -> Coalesce:
    """Return the time up to which failed and doubtful verifications of the deployment's release are overruled."""
    # Marking another deployment as good, such as a rollback's target, does not excuse this one's own fault.
    has_own_fault = HAS_FAILED_VERIFICATION | Q(has_proven_build=True, adverse_evidence_at__isnull=False)
    marked_good_at = Case(
        When(has_own_fault, then=_select_latest_event_time(events.MARKED_GOOD)),
        default=_select_release_event_time(events.MARKED_GOOD),
    )
    passed_at = Case(
        When(HAS_PASSED_VERIFICATION, then=Coalesce(_select_release_event_time(events.VERIFIED), "created_at"))
    )
    return Coalesce(Greatest(marked_good_at, passed_at), Value(NEVER))  # Postgres ignores a NULL in GREATEST


def _select_release_event_time(kind: EventKind) -> Subquery:
    """Select when a mark or a pass last occurred for the outer deployment's release in its environment.

    A later change of configuration is left out, because it may be what fixed the outer deployment.
    """
    is_later_change = Q(is_configuration_change=True, deployed_at__gt=OuterRef("deployed_at"))
    is_comparable = Q(release=OuterRef("release")) & (~is_later_change | _match_same_configuration())
    rows = Deployment.objects.filter(Q(pk=OuterRef("pk")) | is_comparable, environment=OuterRef("environment"))
    latest_first = rows.annotate(at=_select_latest_event_time(kind)).order_by(F("at").desc(nulls_last=True))
    return Subquery(latest_first.values("at")[:1])


def match_incident_cause() -> IsNull:
    """Match a deployment whose release was blamed, here or in production, since it was last marked as good.

    Nested scalar subqueries make Postgres follow the indexes; with joins it scans all incidents for each deployment.
    """
    production = Environment.objects.filter(~non_production_filter(), pk=OuterRef("environment"))
    is_in_production = Q(IsNull(Subquery(production.order_by().values("pk")), False))
    is_here_or_in_production = Q(environment=OuterRef("environment")) | is_in_production
    # Ignore a deployment that was rolled back to the same release: its configuration was at fault, not the code.
    same_code_target = Deployment.objects.filter(pk=OuterRef("rolled_back_to"), release=OuterRef("release"))
    was_not_rolled_back = Q(rolled_back_by="")
    may_be_code_fault = was_not_rolled_back | ~Q(Exists(same_code_target))
    suspects = Deployment.objects.filter(_match_same_release(), is_here_or_in_production, may_be_code_fault)

    # Finding `named_at` reads all of an incident's events, and it matters only for the comparison with a mark.
    # Queries nest as: deployment > suspects > their incidents > the deployment's marks.
    marks = _filter_events(events.MARKED_GOOD, lambda name: OuterRef(OuterRef(OuterRef(name))))
    marked_good_at = Subquery(marks.order_by("-time").values("time")[:1])
    is_standing = Case(When(Exists(marks), then=GreaterThan(F("named_at"), marked_good_at)), default=True)
    incident_id = Subquery(get_causes().filter(is_standing, suspect=OuterRef("pk")).order_by().values("pk")[:1])
    return IsNull(Subquery(suspects.filter(IsNull(incident_id, False)).order_by().values("pk")[:1]), False)


def _select_failure_time() -> Subquery:
    """Select when the outer deployment's release last failed verification in its environment.

    The time comes from the audit event, because going live again resets `verification_state`. A failed deployment
    without such an event falls back to its creation time.
    """
    fallback_time = Case(When(HAS_FAILED_VERIFICATION, then="created_at"))
    withdrawals = Event.objects.alias(time=corrected_time()).filter(
        organisation=OuterRef("organisation"),
        subject_kind="deployment",
        subject_id=OuterRef("subject_id"),
        kind=events.VERDICT_WITHDRAWN.name,
        time__gte=OuterRef("time"),
    )
    failures = _filter_events(events.VERIFICATION_FAILED, OuterRef).filter(~Exists(withdrawals))
    failed_at = Coalesce(Subquery(failures.order_by("-time").values("time")[:1]), fallback_time)
    latest_first = _filter_release_here().annotate(failed_at=failed_at).order_by(F("failed_at").desc(nulls_last=True))
    return Subquery(latest_first.values("failed_at")[:1])


def _select_adverse_evidence_time() -> Subquery:
    """Select when the outer deployment's release last looked faulty in its environment, without failing."""
    suspects = _filter_release_here().filter(adverse_evidence_at__isnull=False)
    return Subquery(suspects.order_by("-adverse_evidence_at").values("adverse_evidence_at")[:1])


def _select_latest_event_time(kind: EventKind) -> Subquery:
    """Select when an event of this kind last occurred for the outer deployment."""
    return Subquery(_filter_events(kind, OuterRef).order_by("-time").values("time")[:1])


def _filter_events(kind: EventKind, deployment_ref: Callable[[str], OuterRef]) -> QuerySet[Any]:
    """Return a subquery of the events of an outer deployment and of the duplicates merged into it."""
    deployment_ids = Func(deployment_ref("merged_ids"), deployment_ref("pk"), function="array_append")
    return Event.objects.annotate(time=corrected_time()).filter(
        EqualsAny("subject_id", Cast(deployment_ids, ArrayField(models.TextField()))),
        organisation=deployment_ref("organisation"),
        subject_kind="deployment",
        kind=kind.name,
    )


def _filter_clean_periods() -> QuerySet[LivePeriod]:
    """Return a subquery of the periods in which the outer deployment was live for a whole window without an incident.

    A window lasts the `verification_minutes` that the environment had at the time.
    """
    minutes = Coalesce("verification_minutes", "environment__verification_minutes")
    window = models.ExpressionWrapper(minutes * timedelta(minutes=1), models.DurationField())
    serving_start = Coalesce("serving_since", "started_at")
    periods = LivePeriod.objects.filter(deployment=OuterRef("pk")).annotate(
        first_window_end=serving_start + window,
        last_window_start=Coalesce("ended_at", "environment__waiting_since", Now()) - window,
    )
    # An incident disqualifies the period if it began in the first window. One that began before the period, as for
    # a hotfix, does so only if the deployment was not live for a whole window after the incident ended.
    began_in_period = Q(impact_start__gte=OuterRef("started_at"))
    lasted_into_last_window = Q(impact_end__isnull=True) | Q(impact_end__gt=OuterRef("last_window_start"))
    began_by_first_window_end = Q(impact_start__lt=OuterRef("first_window_end"))
    disqualifies = began_by_first_window_end & (began_in_period | lasted_into_last_window)
    for impacts in list_impacts():
        disqualifying_impacts = impacts.filter(disqualifies, environment=OuterRef("environment"))
        periods = periods.filter(~Exists(disqualifying_impacts))
    # A regression during a dependency's outage is no fault of the release, but the period was not healthy.
    regressions = ReleaseObservation.objects.filter(found_regression=True, had_failing_dependency=True)
    periods = periods.filter(~Exists(regressions.filter(live_period=OuterRef("pk"))))
    return periods.filter(last_window_start__gte=serving_start)  # at least one window long
