"""Background check that the hosting provider can still serve each rollback target."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from uuid import UUID

from django.db.models import QuerySet

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Deployment, Environment
from apps.releases.targets.candidates import MAX_ELIGIBLE_TARGETS, MAX_RECENT_TARGETS, check_availability
from apps.releases.targets.eligibility import filter_default_targets
from apps.releases.targets.hosted_releases import remember_importable
from apps.releases.targets.image_checks import store_images
from apps.releases.tracking import poll_schedule
from apps.releases.tracking.host import HostReport, fetch_host_report
from apps.releases.tracking.live_sync import apply_host_report
from apps.releases.tracking.poll_events import record_targets_change
from apps.releases.tracking.quota import PROBE_INTERVAL
from apps.releases.tracking.variable_fingerprints import sync_variables

DUE_FIELD = "next_targets_poll_at"
TIMEOUT_SECONDS = 20.0
FETCH_HOST_REPORT = partial(fetch_host_report, within_seconds=TIMEOUT_SECONDS, refresh=True)


def probe_targets(environment: Environment, *, within_seconds: float = TIMEOUT_SECONDS) -> HostReport | None:
    """Check every candidate at the hosting provider and store the results. Call it outside a transaction.

    Returns the provider's report, or None if there is no hosting connection. If the provider is unreachable, the
    previous results and their timestamps are kept.
    """
    host_report = fetch_host_report(environment, within_seconds=within_seconds, refresh=True)
    if host_report is not None:
        _store_results(environment, host_report)
    return host_report


def get_due_environments() -> QuerySet[Environment]:
    return poll_schedule.get_due(DUE_FIELD)


@periodic_task("probe rollback targets", interval_seconds=15, due=[get_due_environments])
def probe_due_environments() -> int:
    """Probe the environments that are due and return the count. Concurrent workers share the work."""
    probed_count = 0
    while environments := poll_schedule.claim_due(DUE_FIELD, PROBE_INTERVAL):
        _probe_environments(environments)
        probed_count += len(environments)
    return probed_count


def _probe_environments(environments: Sequence[Environment]) -> None:
    """Fetch the hosting providers' reports concurrently, once per connection, and store them for each environment."""
    reports_by_connection: dict[UUID | None, Future[HostReport | None]] = {}

    def request_report(environment: Environment) -> Environment:
        connection_id = poll_schedule.get_connection_id(environment)
        if connection_id not in reports_by_connection:
            reports_by_connection[connection_id] = executor.submit(FETCH_HOST_REPORT, environment)
        return environment

    def store_report(environment: Environment) -> None:
        future = reports_by_connection[poll_schedule.get_connection_id(environment)]
        if host_report := future.result():
            _store_results(environment, host_report)
        sync_variables(environment)

    # `process_each` skips an environment whose call fails. `lease` tells it how long until that one is due again.
    with ThreadPoolExecutor(poll_schedule.MAX_CONCURRENT_POLLS, thread_name_prefix="hosts") as executor:
        environments_with_request = process_each(environments, request_report, lease=PROBE_INTERVAL)
    process_each(environments_with_request, store_report, lease=PROBE_INTERVAL)


def _list_candidates(environment: Environment) -> set[Deployment]:
    """Return the deployments to check: the most recent ones, and any older ones that a rollback would select."""
    deployments = environment.deployments.order_by("-deployed_at", "-pk")
    candidates = set(deployments[:MAX_RECENT_TARGETS])
    may_have_older = len(candidates) == MAX_RECENT_TARGETS
    if may_have_older:
        for allow_unverified in (True, False):  # proposals accept unverified targets; automatic rollbacks do not
            targets = filter_default_targets(deployments, allow_unverified=allow_unverified)
            candidates.update(targets[:MAX_ELIGIBLE_TARGETS])
    return candidates


def _store_results(environment: Environment, host_report: HostReport) -> None:
    """Sync the environment with the provider's report, and store which deployments can still be rolled back to."""
    synced_environment = apply_host_report(environment, host_report)
    if host_report.problem:
        return
    deployments = _list_candidates(environment)
    earlier_deployments = [deployment for deployment in deployments if deployment.pk != synced_environment.live_id]
    has_known_good_target = any(deployment.good for deployment in earlier_deployments)
    if not has_known_good_target:  # the setup page then offers to import past releases, so cache them
        remember_importable(synced_environment, host_report)

    previous_images = {deployment.pk: deployment.images for deployment in deployments}
    store_images(deployments, host_report)  # first, so that no deployment appears available without its images
    have_images_changed = any(deployment.images != previous_images[deployment.pk] for deployment in deployments)

    previous_availability = {deployment.pk: deployment.usable for deployment in deployments}
    for deployment in deployments:
        _store_availability(deployment, host_report)
    has_availability_changed = any(
        deployment.usable != previous_availability[deployment.pk] for deployment in deployments
    )
    if have_images_changed or has_availability_changed:
        record_targets_change(environment)

    # Set `checked_at` last, so that an old result never appears to be freshly checked.
    Deployment.objects.filter(pk__in=[deployment.pk for deployment in deployments]).update(
        checked_at=host_report.fetched_at
    )


def _store_availability(deployment: Deployment, host_report: HostReport) -> None:
    """Save whether the provider can still serve the deployment, and backfill when it first went live."""
    usable, reason = check_availability(deployment, host_report)
    if usable is None and deployment.usable is False:  # an inconclusive report does not erase an earlier finding
        return
    hosted = host_report.find(deployment)
    served_at = deployment.served_at
    if served_at is None and hosted and hosted.served_production:
        served_at = hosted.created_at or deployment.deployed_at  # an estimate, as the portal never saw it go live

    has_same_availability = usable == deployment.usable and reason == deployment.usable_reason
    if has_same_availability and served_at == deployment.served_at:
        return
    deployment.usable = usable
    deployment.usable_reason = reason
    deployment.served_at = served_at
    deployment.save(update_fields=["usable", "usable_reason", "served_at"])
