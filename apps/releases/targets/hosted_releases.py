"""Imports unregistered releases from the hosting provider as rollback targets."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import timedelta
from uuid import UUID

from django.core.cache import cache
from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import InvalidInputError
from apps.deployments import events, permissions
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import get_deployment_names, lock_environment
from apps.releases.tracking.confirmation import confirm_deployments
from apps.releases.tracking.discovery import get_or_create_listed
from apps.releases.tracking.host import HostReport, fetch_host_report
from apps.releases.tracking.poll_events import record_targets_change
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment

MAX_CANDIDATES = 10
MAX_RELEASE_AGE = timedelta(days=90)
IMPORT_TIMEOUT_SECONDS = 20.0
MAX_POLL_AGE_SECONDS = 900
MARKED_GOOD_REASON = "Previously ran without problems."


@dataclass(frozen=True)
class ImportCandidates:
    """Releases that served production before the live one, latest first.

    `problem` says why the host could not be asked. With `is_from_last_poll`, an earlier response was used instead.
    """

    releases: list[HostedDeployment]
    problem: str = ""
    is_from_last_poll: bool = False


@dataclass(frozen=True)
class PolledReleases:
    """The releases that could be imported while this deployment was live."""

    live_id: UUID | None
    releases: list[HostedDeployment]


def list_importable_releases(environment: Environment) -> ImportCandidates:
    """Return the releases that can be imported. Queries the hosting provider with a timeout of a few seconds.

    Releases newer than the live one are excluded: if they served before, they were rolled back at the provider.
    """
    host_report = fetch_host_report(environment)
    if host_report is None:
        return ImportCandidates([], "No hosting connection can list past releases.")
    if not host_report.problem:
        return ImportCandidates(_exclude_marked(environment, _list_usable_releases(host_report)))
    # The provider did not respond. Use the last successful poll, unless another release has gone live since.
    last_poll: PolledReleases | None = cache.get(_get_cache_key(environment))
    if last_poll is None or last_poll.live_id != environment.live_id:
        return ImportCandidates([], host_report.problem)
    releases = _exclude_marked(environment, last_poll.releases)
    return ImportCandidates(releases, host_report.problem, is_from_last_poll=True)


def remember_importable(environment: Environment, host_report: HostReport) -> None:
    """Keep the releases of a successful poll for importing, in case the host is too slow for a page."""
    releases = _list_usable_releases(host_report)[:MAX_CANDIDATES]
    without_authors = [replace(release, author="") for release in releases]  # erasure does not cover the cache
    cache.set(_get_cache_key(environment), PolledReleases(environment.live_id, without_authors), MAX_POLL_AGE_SECONDS)


def _get_cache_key(environment: Environment) -> str:
    return f"importable-releases:{environment.pk}"


def _list_usable_releases(host_report: HostReport) -> list[HostedDeployment]:
    releases = _list_earlier_releases(host_report)
    return [release for release in releases if can_serve_again(release) and not _is_faulty(release, host_report)]


def _exclude_marked(environment: Environment, releases: list[HostedDeployment]) -> list[HostedDeployment]:
    marked_references = set(environment.deployments.exclude(good=None).values_list("reference", flat=True))
    unmarked = [release for release in releases if marked_references.isdisjoint(release.references)]
    return unmarked[:MAX_CANDIDATES]


def _list_earlier_releases(host_report: HostReport) -> list[HostedDeployment]:
    """Return the provider's recent releases that precede the live one, latest first."""
    live = host_report.deployments.get(host_report.live.reference) if host_report.live else None
    window_end = live.created_at if live and live.created_at else timezone.now()
    window_start = timezone.now() - MAX_RELEASE_AGE
    # Remove duplicates: the report lists a release once for each of its references.
    releases = list(dict.fromkeys(host_report.deployments.values()))

    earlier_releases = []
    for position, release in enumerate(releases):
        if release.created_at:
            is_earlier = window_start < release.created_at <= window_end
        else:  # fall back to the provider's order, which is latest first
            is_earlier = live is not None and position > releases.index(live)
        if is_earlier and release is not live:
            earlier_releases.append(release)
    return earlier_releases


@transaction.atomic
def store_earlier_releases(environment: Environment, host_report: HostReport) -> None:
    """Store the releases that precede the live one, unmarked, so that a user can select them as rollback targets."""
    locked_env = lock_environment(environment)
    confirm_deployments(locked_env, host_report)
    for release in _list_usable_releases(host_report)[:MAX_CANDIDATES]:
        get_or_create_listed(locked_env, release, host_report)
    record_targets_change(locked_env)


def import_releases(
    environment: Environment, references: Collection[str], *, by: Person, store_others: bool = False
) -> list[Deployment]:
    """Import these releases and mark them as good. Calls the hosting provider, so use no transaction.

    `store_others` also stores the other earlier releases, without a mark.
    Raises `ForbiddenError`, or `InvalidInputError` for a release that the provider does not list or reports as faulty.
    """
    permissions.may_register(by, environment).raise_if_denied()
    host_report = fetch_host_report(environment, within_seconds=IMPORT_TIMEOUT_SECONDS)
    if host_report is None or host_report.problem:
        problem = host_report.problem if host_report else "No hosting provider is connected."
        raise InvalidInputError(f"{problem} Nothing was changed.")
    for reference in references:
        if reference not in host_report.deployments:
            raise InvalidInputError(
                f"Release {reference[:100]} not found on {host_report.host}. Nothing was changed.", field="releases"
            )

    releases = [host_report.deployments[reference] for reference in references]
    for release in releases:
        if _is_faulty(release, host_report):
            label = release.version or release.reference
            raise InvalidInputError(
                f"{host_report.host} reports a problem with {label}, so it is not known good. Nothing was changed.",
                field="releases",
            )
    if store_others:
        store_earlier_releases(environment, host_report)
    return _store_as_good(environment, releases, host_report, by)


@transaction.atomic
def _store_as_good(
    environment: Environment, releases: list[HostedDeployment], host_report: HostReport, by: Person
) -> list[Deployment]:
    """Store each of the hosting provider's releases as a known-good deployment."""
    locked_env = lock_environment(environment)
    confirm_deployments(locked_env, host_report)  # first match the existing deployments to the provider's list
    deployments = []
    for release in releases:
        deployment = get_or_create_listed(locked_env, release, host_report)
        deployment.good = True
        # A user's word does not make a newer build history, because break-glass could then ship it as a rollback.
        if _may_have_served(release, host_report):
            deployment.served_at = deployment.served_at or release.created_at  # assume that it went live when created
        deployment.save(update_fields=["good", "served_at"])
        record_event(
            events.MARKED_GOOD, deployment, by=by, reason=MARKED_GOOD_REASON, **get_deployment_names(deployment)
        )
        deployments.append(deployment)
    return deployments


def _may_have_served(release: HostedDeployment, host_report: HostReport) -> bool:
    if release.served_production is not None:
        return release.served_production
    live = host_report.deployments.get(host_report.live.reference) if host_report.live else None
    return not (live and live.created_at and release.created_at and release.created_at > live.created_at)


def _is_faulty(release: HostedDeployment, host_report: HostReport) -> bool:
    live = host_report.live
    return release.never_healthy or bool(live and live.problem and live.reference in release.references)


def can_serve_again(release: HostedDeployment) -> bool:
    """Return True if the provider gives no reason against using the release as a rollback target."""
    return release.ready and release.served_production is not False and release.is_candidate is not False
