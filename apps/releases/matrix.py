"""The release matrix of a service: the state of each recent release in each environment. Read-only."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple
from uuid import UUID

from django.db.models import Exists, OuterRef, Q

from apps.accounts.permissions import FULL_VISIBILITY, Visibility, filter_by_visibility
from apps.deployments.models import Deployment, Environment, Release, Service, prefetch_open_pins
from apps.releases import still_running
from apps.releases.still_running import RollbackOrigin, StillRunningWarning
from apps.releases.targets.eligibility import FAULTY_STATUSES, annotate_eligibility
from apps.releases.tracking.live_release import get_held_deployment
from apps.releases.tracking.live_status import LiveStatus, get_live_status
from apps.releases.verdicts import KNOWN_BAD, Verdict, VerdictKind, get_release_verdicts

MAX_RECENT_RELEASES = 6
MAX_RELEASES = 12  # including older ones that are live, rolling out or pinned


class CellState(StrEnum):
    """The state of a release in an environment. If several apply, the first wins."""

    STUCK = "stuck"
    ROLLING_OUT = "rolling_out"
    LIVE = "live"
    ROLLED_BACK = "rolled_back"
    KNOWN_BAD = "known_bad"
    PREVIOUSLY_DEPLOYED = "previously_deployed"
    REGISTERED = "registered"  # but never observed live
    NEVER_DEPLOYED = "never_deployed"


IN_USE_STATES = (CellState.STUCK, CellState.ROLLING_OUT, CellState.LIVE)


@dataclass(frozen=True)
class MatrixCell:
    """A release in an environment. `percent` is its share of traffic if that is only a part."""

    release: Release
    state: CellState
    deployment: Deployment | None = None
    is_pinned: bool = False
    percent: float | None = None
    skipped_label: str = ""  # shown instead of "Rolled back" if the rollback only passed over it


@dataclass(frozen=True)
class MatrixRow:
    """An environment, with one cell for each column."""

    environment: Environment
    live_status: LiveStatus
    rollback_origin: RollbackOrigin | None
    cells: Sequence[MatrixCell]


@dataclass(frozen=True)
class MatrixColumn:
    """A release, with the kinds of verdict that apply to it in any of the rows."""

    release: Release
    verdicts: Sequence[VerdictKind]
    cells: Sequence[MatrixCell]  # one for each row
    was_only_skipped: bool = False  # each of its verdicts is from a rollback that passed over it

    @property
    def version(self) -> str:
        """The version that its first environment runs or last ran. One commit can be deployed under several."""
        in_use = [cell for cell in self.cells if cell.state in IN_USE_STATES]
        versions = (cell.deployment.version for cell in (*in_use, *self.cells) if cell.deployment)
        return next(versions, self.release.version)

    @property
    def summary(self) -> str:
        """The first change description among its deployments."""
        return next((cell.deployment.summary for cell in self.cells if cell.deployment and cell.deployment.summary), "")

    @property
    def is_live(self) -> bool:
        return any(cell.state == CellState.LIVE for cell in self.cells)


@dataclass(frozen=True)
class ReleaseMatrix:
    """Columns are newest first, and rows list production first. `has_more` means that releases were left out."""

    service: Service
    columns: Sequence[MatrixColumn]
    rows: Sequence[MatrixRow]
    warnings: Sequence[StillRunningWarning]
    has_more: bool

    @property
    def environments(self) -> list[Environment]:
        return [row.environment for row in self.rows]

    @property
    def known_bad_release_ids(self) -> set[UUID]:
        return {column.release.pk for column in self.columns if KNOWN_BAD in column.verdicts}


def build_matrix(
    service: Service, visibility: Visibility = FULL_VISIBILITY, release_visibility: Visibility = FULL_VISIBILITY
) -> ReleaseMatrix:
    """Return a table of each release's state (columns) in each environment (rows). At most six queries.

    Seeing an environment (`visibility`) and seeing its releases (`release_visibility`) are separate permissions, and
    a row requires both. No provider is called.
    """
    visibility = _intersect(service, visibility, release_visibility)
    environments = _load_environments(service, visibility)
    releases, has_more = _select_releases(service, environments)
    deployments = _load_deployments(environments, releases)
    verdicts = get_release_verdicts(release.pk for release in releases)  # "rolled back" or "known bad"

    rows = []
    for environment in environments:
        live_status = get_live_status(environment)
        # Set if the release that is live here was rolled back in another environment.
        rollback_elsewhere = still_running.get_rollback_origin(environment, visibility)
        cells = []
        for release in releases:
            deployment = deployments.get((environment.pk, release.pk))
            cells.append(_build_cell(environment, release, deployment, verdicts.get(release.pk, [])))
        rows.append(MatrixRow(environment, live_status, rollback_elsewhere, cells))

    columns = []
    for index, release in enumerate(releases):
        release_verdicts = verdicts.get(release.pk, [])
        verdict_kinds = _list_verdict_kinds(release_verdicts, environments)
        was_only_skipped = bool(verdict_kinds) and all(verdict.is_skipped for verdict in release_verdicts)
        columns.append(MatrixColumn(release, verdict_kinds, [row.cells[index] for row in rows], was_only_skipped))
    warnings = still_running.group_warnings(environments, visibility)
    return ReleaseMatrix(service, columns, rows, warnings, has_more)


def _intersect(service: Service, first: Visibility, second: Visibility) -> Visibility:
    """Return the part of the service that both visibilities include."""
    if first.unrestricted or service.pk in first.services:
        return second
    if second.unrestricted or service.pk in second.services:
        return first
    return Visibility(environments=first.environments & second.environments)


def _load_environments(service: Service, visibility: Visibility) -> list[Environment]:
    """Return the service's visible, active environments, production first and then oldest first.

    Each is annotated with `is_live_faulty`: whether there is evidence that its live release is bad.
    """
    visible = filter_by_visibility(service.environments.active(), visibility)
    live = annotate_eligibility(Deployment.objects.filter(pk=OuterRef("live")))
    environments = (
        still_running.annotate_rollback_origin(visible)
        .annotate(is_live_faulty=Exists(live.filter(Q(target_status__in=FAULTY_STATUSES))))
        .select_related("live", "desired")
        .prefetch_related(prefetch_open_pins())
        .order_by("created_at")
    )
    return sorted(environments, key=lambda environment: not environment.is_production)


class ReleaseSelection(NamedTuple):
    releases: list[Release]
    has_more: bool


def _select_releases(service: Service, environments: Sequence[Environment]) -> ReleaseSelection:
    """Return the matrix's columns, newest first: releases that are live, rolling out or pinned, plus recent ones."""
    in_use_ids = _get_release_ids_in_use(environments)

    deployed = Deployment.objects.filter(release=OuterRef("pk"), environment__in=environments)
    newest_first = service.releases.order_by("-first_deployed_at", "-pk")
    # Fetch one extra row to detect whether there are more.
    in_use = list(newest_first.filter(pk__in=in_use_ids)[: MAX_RELEASES + 1])
    recent = list(newest_first.filter(Exists(deployed))[: MAX_RELEASES + 1])

    # Add the MAX_RECENT_RELEASES newest to those in use. If that exceeds MAX_RELEASES, those in use take priority.
    recent_unused = [release for release in recent[:MAX_RECENT_RELEASES] if release not in in_use]
    selected = (in_use + recent_unused)[:MAX_RELEASES]
    selected.sort(key=lambda release: (release.first_deployed_at, release.pk), reverse=True)
    omitted = set(in_use + recent) - set(selected)
    return ReleaseSelection(selected, has_more=bool(omitted))


def _get_release_ids_in_use(environments: Sequence[Environment]) -> set[UUID]:
    """Return the IDs of the releases that are live, rolling out (`desired`) or pinned in these environments."""
    release_ids = set()
    for environment in environments:
        pinned = [pin.deployment for pin in environment.open_pins]
        for deployment in (environment.live, environment.desired, *pinned):
            if deployment and deployment.release_id:
                release_ids.add(deployment.release_id)
    return release_ids


def _load_deployments(
    environments: Sequence[Environment], releases: Sequence[Release]
) -> Mapping[tuple[UUID, UUID | None], Deployment]:
    """Map each environment and release to its latest deployment, preferring one that is rolling out or live."""
    latest = (
        Deployment.objects.filter(environment__in=environments, release__in=releases)
        .order_by("environment", "release", "is_configuration_change", "-deployed_at")  # the build's own state
        .distinct("environment", "release")
        .defer("flags", "migrations", "env_changes", "variables", "losses")
    )
    deployments = {(deployment.environment_id, deployment.release_id): deployment for deployment in latest}
    for environment in environments:
        for in_use in (environment.live, environment.desired):  # `desired` is rolling out, and wins over `live`
            if in_use and in_use.release_id:
                deployments[in_use.environment_id, in_use.release_id] = in_use
    return deployments


def _build_cell(
    environment: Environment, release: Release, deployment: Deployment | None, verdicts: Sequence[Verdict]
) -> MatrixCell:
    """Return a release's state in an environment. Its traffic percentage is included only if it is not 0 or 100."""
    if deployment is None:
        return MatrixCell(release, CellState.NEVER_DEPLOYED)
    percent = environment.host_state.percent_by_reference.get(deployment.reference) or None
    # After a rollback, a pin blocks new releases. Show it only if the hosting provider enforces it too.
    enforced_pins = [pin for pin in environment.open_pins if pin.is_enforced_by_provider]
    pinned_deployments = [get_held_deployment(environment, pin) for pin in enforced_pins]
    return MatrixCell(
        release,
        _get_state(environment, deployment, percent),
        deployment,
        is_pinned=any(pinned.release_id == release.pk for pinned in pinned_deployments),
        percent=percent if percent != 100 else None,
        skipped_label=next((row.label for row in verdicts if row.is_skipped and row.deployment == deployment), ""),
    )


def _get_state(environment: Environment, deployment: Deployment, percent: float | None) -> CellState:
    """Return the deployment's state in the environment. `percent` is its share of traffic, if known."""
    rolling_out_id = environment.desired_id
    if deployment.pk == rolling_out_id:
        return CellState.STUCK if environment.stuck_reason else CellState.ROLLING_OUT
    # During a rollout, traffic can be split, and every deployment that gets a share counts as live.
    serves_during_rollout = bool(percent) and rolling_out_id is not None
    if deployment.pk == environment.live_id or serves_during_rollout:
        return CellState.LIVE
    if deployment.rolled_back_by:
        return CellState.ROLLED_BACK
    if deployment.good is False:  # None means unknown
        return CellState.KNOWN_BAD
    return CellState.PREVIOUSLY_DEPLOYED if deployment.served_at else CellState.REGISTERED


def _list_verdict_kinds(verdicts: Sequence[Verdict], environments: Sequence[Environment]) -> list[VerdictKind]:
    """Return the distinct kinds of the verdicts that apply in any of the environments."""
    kinds: list[VerdictKind] = []
    for verdict in verdicts:
        applies = any(verdict.applies_to(environment.pk) for environment in environments)
        if applies and verdict.kind not in kinds:
            kinds.append(verdict.kind)
    return kinds
