"""Why a release must not be used: it was rolled back, or marked as known bad, in some environment of its service.

Verdicts are derived from the marks on the release's deployments and are stored nowhere else, so they stay correct when
releases are joined or split. Each applies to the whole service, with two exceptions:

- A configuration-only rollback, to another deployment of the same release, is no verdict on the release. Neither is
  a known-bad mark on a deployment that only changed the configuration of a build that had run well.
- A rollback outside production applies only in its own environment if it was a drill, was made outside the portal, or
  concerns a release that has served production.

Each build of a commit is a release. A verdict also applies to the commit's other builds if it is a rollback to other
code, or if a missing image digest leaves open whether they differ. `Deployment.exempt_builds` lists the exceptions.

A rollback also marks the releases between its target and the one that it replaced. Their verdict has the same effect,
but they are described as skipped, because nothing may have been wrong with them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.contrib.postgres.fields import ArrayField
from django.db.models import BooleanField, CharField, Exists, F, Func, OuterRef, Q, QuerySet, Subquery, UUIDField, Value
from django.db.models.functions import Coalesce
from django.db.models.lookups import Exact

from apps.accounts.permissions import Visibility, get_scope
from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.core.database_functions import database_function
from apps.deployments.models import Deployment, Environment, LivePeriod, Release, non_production_filter

VerdictKind = Literal["rolled_back", "known_bad"]
ROLLED_BACK: VerdictKind = "rolled_back"
KNOWN_BAD: VerdictKind = "known_bad"

IS_KNOWN_BAD_RELEASE = Q(good=False, has_proven_build=False)
RUN_LABEL_SEPARATOR = " because of "  # between the run and its incident in `Deployment.rolled_back_by`


@dataclass(frozen=True)
class Verdict:
    """One reason not to use a release. `deployment` carries the mark, and has its environment loaded."""

    kind: VerdictKind
    deployment: Deployment
    is_service_wide: bool
    other_build_ids: Sequence[UUID] = ()  # the other releases of its commit to which it applies
    is_redacted: bool = False  # the viewer may not see its environment
    is_skipped: bool = False  # the rollback passed over it, and replaced a later release

    @property
    def environment(self) -> Environment:
        return self.deployment.environment

    @property
    def label(self) -> str:
        """The text of its badge."""
        if self.is_skipped:
            return format_skipped_label("" if self.is_redacted else self.deployment.rolled_back_by)
        return "Known bad" if self.kind == KNOWN_BAD else "Rolled back"

    def applies_to(self, environment_id: UUID) -> bool:
        """Return True if the verdict is honoured in this environment of the service."""
        return self.is_service_wide or self.deployment.environment_id == environment_id

    def redact(self, visibility: Visibility) -> Verdict:
        """Return a copy whose description omits the environment and the run if they are outside `visibility`."""
        return replace(self, is_redacted=not visibility.includes(get_scope(self.environment)))

    def describe(self, environment_id: UUID | None = None) -> str:
        """Return a clause such as "rolled back in eu by RB-7 …". It omits the environment if it is the given one."""
        if self.is_redacted and self.is_skipped:
            return "skipped by a rollback in another environment"
        if self.is_redacted:
            action = "marked as known bad" if self.kind == KNOWN_BAD else "rolled back"
            return f"{action} in another environment"
        location = "" if self.deployment.environment_id == environment_id else f" in {self.environment.name}"
        if self.kind == KNOWN_BAD:
            return f"marked as known bad{location}"
        return f"{'skipped' if self.is_skipped else 'rolled back'}{location} by {self.deployment.rolled_back_by}"


def format_skipped_label(rolled_back_by: str) -> str:
    """Return a label such as "Skipped by RB-4". It names no run unless `rolled_back_by` is a run's label."""
    reference, separator, _cause = rolled_back_by.partition(RUN_LABEL_SEPARATOR)
    return f"Skipped by {reference if separator else 'a rollback'}"


def get_release_verdicts(release_ids: Iterable[UUID | None]) -> dict[UUID, list[Verdict]]:
    """Map release IDs to their verdicts (rolled back or known bad), latest rollback first. One query.

    Releases without any are omitted. Use `Verdict.applies_to` to select those that apply in an environment.
    """
    requested_ids = {release_id for release_id in release_ids if release_id}
    if not requested_ids:
        return {}

    verdicts = defaultdict(list)
    for verdict in _build_verdicts(_fetch_marked_builds(list(requested_ids))):
        assert verdict.deployment.release_id is not None
        for release_id in (verdict.deployment.release_id, *verdict.other_build_ids):
            if release_id in requested_ids:
                verdicts[release_id].append(verdict)
    return dict(verdicts)


@compiled_query
def _fetch_marked_builds(release_ids: list[UUID]) -> QuerySet[Any]:
    # A verdict on another build of the same commit can apply too.
    requested = Release.objects.filter(EqualsAny("pk", release_ids))
    with_commit = requested.exclude(commit="")
    builds = Release.objects.filter(service__in=with_commit.values("service"), commit__in=with_commit.values("commit"))
    return _filter_marked(Deployment.objects.filter(release__in=builds.values("pk").union(requested.values("pk"))))


def list_release_verdicts(deployment: Deployment) -> list[Verdict]:
    """Return the verdicts on the deployment's release, wherever they apply. One query."""
    release_id = deployment.release_id
    return get_release_verdicts([release_id]).get(release_id, []) if release_id else []


def get_deployment_verdicts(deployments: Sequence[Deployment]) -> dict[UUID, Verdict]:
    """Map the ID of each unusable deployment to its verdict: rolled back or known bad. One query.

    Its own rollback or known-bad mark comes first, then those on other deployments of its release. For its own
    rollback, `is_service_wide` is always False; use `get_release_verdicts` to find out where else that applies.
    """
    by_release = get_release_verdicts(deployment.release_id for deployment in deployments)
    verdicts = {}
    for deployment in deployments:
        release_verdicts = by_release.get(deployment.release_id, []) if deployment.release_id else []
        candidates = [verdict for verdict in release_verdicts if verdict.applies_to(deployment.environment_id)]
        if deployment.rolled_back_by:
            is_skipped = any(verdict.is_skipped for verdict in candidates if verdict.deployment == deployment)
            verdicts[deployment.pk] = Verdict(ROLLED_BACK, deployment, is_service_wide=False, is_skipped=is_skipped)
        elif deployment.good is False:  # marked as known bad; None means unmarked
            verdicts[deployment.pk] = Verdict(KNOWN_BAD, deployment, is_service_wide=not deployment.has_proven_build)
        elif candidates:
            verdicts[deployment.pk] = min(candidates, key=lambda verdict: verdict.is_skipped)
    return verdicts


def get_verdict(deployment: Deployment) -> Verdict | None:
    """Return why the deployment must not be used in its environment, or None."""
    return get_deployment_verdicts([deployment]).get(deployment.pk)


def list_verdicts(deployment_ids: Collection[UUID]) -> list[Verdict]:
    """Return a verdict for each rolled-back deployment, latest first, and then for each one marked as known bad.

    A configuration-only rollback, which kept the same release, gives no verdict.
    """
    if not deployment_ids:
        return []
    return _build_verdicts(_filter_marked(Deployment.objects.filter(pk__in=deployment_ids)))


def _filter_marked(deployments: QuerySet[Deployment]) -> QuerySet[Any]:
    return (
        deployments.filter(Q(good=False) | ~Q(rolled_back_by=""))
        .annotate(
            is_code_rollback=_is_code_rollback(),
            is_service_wide=_is_service_wide(),
            is_skipped=was_skipped(),
            rolled_back_build_ids=_build_rolled_back_build_ids(),
            known_bad_build_ids=_build_known_bad_build_ids(),
        )
        .select_related("environment", "release")
        .order_by(F("rolled_back_at").desc(nulls_last=True), "-deployed_at", "pk")
    )


def _build_verdicts(marked: Iterable[Any]) -> list[Verdict]:
    rollbacks = []
    known_bad = []
    for row in marked:
        if row.is_code_rollback:
            rollbacks.append(
                Verdict(ROLLED_BACK, row, row.is_service_wide, row.rolled_back_build_ids, is_skipped=row.is_skipped)
            )
        if row.good is False and not row.has_proven_build:
            known_bad.append(Verdict(KNOWN_BAD, row, is_service_wide=True, other_build_ids=row.known_bad_build_ids))
    return rollbacks + known_bad


def build_has_verdict_filter() -> Q:
    """Match the deployments for which `get_verdict` returns a verdict."""
    return Q(_build_has_verdict_condition.inline())


def _build_other_build_condition(is_rolled_back: Q) -> Exists:
    """Match deployments that are blocked because another build of their commit was rolled back or is known bad.

    `is_rolled_back` is the condition for that other build's deployment to count as rolled back.
    """
    same_commit = Deployment.objects.filter(_build_same_commit_filter())
    # Queries nest as: deployment being tested > deployments of its commit > builds that each of those blocks.
    this_release = Q(pk=OuterRef(OuterRef("release")))
    rollback_blocks_it = is_rolled_back & Q(Exists(_select_rolled_back_builds().filter(this_release)))
    known_bad_mark_blocks_it = IS_KNOWN_BAD_RELEASE & Q(Exists(_select_known_bad_builds().filter(this_release)))
    return Exists(same_commit.filter(rollback_blocks_it | known_bad_mark_blocks_it))


@database_function(Deployment, BooleanField())
def _build_has_verdict_condition() -> Q:
    """Match deployments that are rolled back or known bad: directly, through their release or through their commit."""
    # The deployment itself. `good` is nullable, so the null check keeps the condition from evaluating to SQL NULL.
    has_own_mark = Q(good=False, good__isnull=False) | ~Q(rolled_back_by="")

    # Any deployment of the same release. A rollback counts if it is service-wide or in the same environment.
    applies_here = _build_service_wide_filter() | Q(environment=OuterRef("environment"))
    is_rolled_back = _build_rolled_back_filter() & applies_here
    same_release = Deployment.objects.filter(release=OuterRef("release"))
    has_release_verdict = Exists(same_release.filter(IS_KNOWN_BAD_RELEASE | is_rolled_back))

    # Any deployment of another build of the same commit.
    has_commit_verdict = _build_other_build_condition(is_rolled_back)
    return has_own_mark | Q(has_release_verdict) | Q(has_commit_verdict)


def filter_service_wide_rollbacks(deployments: QuerySet[Deployment]) -> QuerySet[Deployment]:
    """Filter to the deployments whose rollback marks their release as rolled back in every environment."""
    return deployments.filter(_build_rolled_back_filter() & _build_service_wide_filter())


def select_live_release_rollbacks() -> QuerySet[Deployment]:
    """Return a subquery, for use on Environment, of the rolled-back deployments that block its live release.

    They are deployments of that release or of another build of its commit, whose rollback applies to the whole service.
    """
    same_commit = Deployment.objects.filter(
        release__service=OuterRef("service"), release__commit=OuterRef("live__release__commit")
    )
    is_live_release = Q(release=OuterRef("live__release"))
    # Queries nest as: environment > deployments of its live commit > builds that each one's rollback blocks.
    live_release_id = OuterRef(OuterRef("live__release"))
    blocks_live_build = Exists(_select_rolled_back_builds().filter(pk=live_release_id))
    return filter_service_wide_rollbacks(same_commit).filter(is_live_release | Q(blocks_live_build))


def clear_verdicts(deployment: Deployment, verdicts: Iterable[Verdict]) -> None:
    """Unblock the deployment's release by lifting these rolled-back and known-bad verdicts."""
    digest = deployment.release.image_digest if deployment.release else ""
    for verdict in verdicts:
        marked = Deployment.objects.filter(pk=verdict.deployment.pk)
        if verdict.deployment.release_id != deployment.release_id:
            # The verdict is on another build of the same commit. Keep it, and exempt only this release's image.
            marked.update(exempt_builds=Func("exempt_builds", Value(digest), function="array_append"))
        elif verdict.kind == ROLLED_BACK:
            marked.update(rolled_back_by="")
        else:
            marked.update(good=None)  # from known bad to unmarked


def _select_other_builds() -> QuerySet[Release]:
    """Return a subquery, for use on Deployment, of the other releases built from the deployment's commit.

    It omits the images in the deployment's `exempt_builds`, which its rollback or known-bad mark does not block.
    """
    # Queries nest as: deployment > its other builds > that deployment again, to test its `exempt_builds`.
    outer_deployment = Deployment.objects.filter(pk=OuterRef(OuterRef("pk")))
    # Wrap the release's digest in a one-element array, which the `contains` lookup needs.
    digests = Func(OuterRef("image_digest"), template="ARRAY[%(expressions)s]", output_field=ArrayField(CharField()))
    is_exempt = Exists(outer_deployment.filter(exempt_builds__contains=digests))
    # `commit__gt=""` excludes releases whose commit is unknown.
    same_commit = Release.objects.filter(service=OuterRef("service"), commit=OuterRef("release__commit"), commit__gt="")
    return same_commit.filter(~Q(pk=OuterRef("release")), ~is_exempt)


def _build_may_be_same_image_filter() -> Q:
    """Match the releases that cannot be told from the outer deployment's, because one of them has no image digest."""
    unknown_build = Release.objects.filter(pk=OuterRef(OuterRef("release")), image_digest="")
    return Q(image_digest="") | Q(Exists(unknown_build))


def _select_rolled_back_builds() -> QuerySet[Release]:
    """Return a subquery of the other builds of a deployment's commit that its rollback also blocks.

    The rollback's own target is never blocked.
    """
    # Queries nest as: rolled-back deployment > its other builds > the deployment that it was rolled back to.
    target = Deployment.objects.filter(pk=OuterRef(OuterRef("rolled_back_to")))
    is_target = Exists(target.filter(release=OuterRef("pk")))
    # A rollback to another commit blocks every build. Otherwise, it blocks only those that may be the same image.
    is_code_fault = ~Exists(target.filter(release__commit=OuterRef("commit")))
    return _select_other_builds().filter(Q(is_code_fault) | _build_may_be_same_image_filter(), ~is_target)


def _select_known_bad_builds() -> QuerySet[Release]:
    """Select the other builds to which the outer deployment's known bad mark applies."""
    return _select_other_builds().filter(_build_may_be_same_image_filter())


@database_function(Deployment, BooleanField())
def _is_code_rollback() -> Q:
    return _build_rolled_back_filter()


@database_function(Deployment, BooleanField())
def was_skipped() -> Coalesce:
    """Return whether the rollback that marked the deployment replaced another release, which was live after it."""
    # Clearing a mark keeps `rolled_back_to`, so the answer stays the same if the replaced release is marked as good.
    periods = LivePeriod.objects.filter(
        environment=OuterRef("environment"),
        deployment__rolled_back_to=OuterRef("rolled_back_to"),
        started_at__gte=OuterRef("deployed_at"),
        started_at__lte=OuterRef("rolled_back_at"),
    )
    replaced_release = Subquery(periods.order_by("-started_at", "-ended_at").values("deployment__release")[:1])
    return Coalesce(~Q(Exact(replaced_release, F("release"))), False, output_field=BooleanField())


@database_function(Deployment, BooleanField())
def _is_service_wide() -> Q:
    return _build_service_wide_filter()


@database_function(Deployment, ArrayField(UUIDField()))
def _build_rolled_back_build_ids() -> ArraySubquery:
    return ArraySubquery(_select_rolled_back_builds().values("pk"))


@database_function(Deployment, ArrayField(UUIDField()))
def _build_known_bad_build_ids() -> ArraySubquery:
    return ArraySubquery(_select_known_bad_builds().values("pk"))


def _build_rolled_back_filter() -> Q:
    """Match deployments that were rolled back to another release."""
    same_code_target = Deployment.objects.filter(pk=OuterRef("rolled_back_to"), release=OuterRef("release"))
    return ~Q(rolled_back_by="") & ~Q(Exists(same_code_target))


def _build_service_wide_filter() -> Q:
    """Match deployments whose rollback blocks their release in every environment of the service.

    A rollback in production always does. One elsewhere does only if it was for an incident (not a drill), and what it
    rolled back has never been live in production.
    """
    in_production = ~non_production_filter("environment__")
    # `confirmed=False` marks a deployment that CI registered but the hosting provider does not list.
    once_live = Deployment.objects.filter(in_production, served_at__isnull=False).exclude(confirmed=False)
    # A rollback to another build of the same commit means that only the build was faulty.
    is_build_fault = Exists(Deployment.objects.filter(_build_same_commit_filter(), pk=OuterRef("rolled_back_to")))
    build_reached_production = Exists(once_live.filter(release=OuterRef("release")))
    commit_reached_production = Exists(once_live.filter(_build_same_commit_filter()))
    production_has_no_faulty_code = Q(is_build_fault) | Q(~commit_reached_production)
    fault_never_reached_production = Q(~build_reached_production) & production_has_no_faulty_code
    return in_production | (Q(rolled_back_for_incident=True) & fault_never_reached_production)


def _build_same_commit_filter() -> Q:
    """Match the deployments of any build of the outer deployment's commit."""
    return Q(release__service=OuterRef("service"), release__commit=OuterRef("release__commit"), release__commit__gt="")
