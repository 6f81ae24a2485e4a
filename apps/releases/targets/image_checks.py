"""Background check that the images of each rollback target are still in their registries.

The result is stored on the deployment, so that pages never wait for a registry. A proposal checks its target again.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict, dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from uuid import UUID

from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.leases import claim_many
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import (
    MAX_MISSING_AGE,
    MAX_RESULT_AGE,
    Deployment,
    Environment,
    ImageFinding,
    ImageReport,
    ImageState,
    RegistryImage,
)
from apps.providers import events as provider_events
from apps.providers.models import Connection
from apps.providers.registry import UnknownProviderError, get_provider
from apps.releases.targets.candidates import MAX_RECENT_TARGETS
from apps.releases.targets.eligibility import filter_default_targets
from apps.releases.targets.image_lookup import ROUTINE_INTERVAL, ImageLookup, supports_image_checks
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.poll_events import record_targets_change
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.image_names import MAX_IMAGE_NAME_LENGTH, parse_image
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.stored_json import parse_stored

LEASE = timedelta(minutes=5)
MIN_INTERVAL = timedelta(minutes=1)
# Pipelines often delete the previous image soon after a release.
REPLACED_PERIOD = timedelta(hours=1)
REPLACED_INTERVAL = timedelta(minutes=4)
# Older deployments are checked just often enough for their results to remain valid.
RECENT_DEPLOYMENT_COUNT = 3
OLDER_PRESENT_INTERVAL = MAX_RESULT_AGE - timedelta(minutes=30)
OLDER_PROBLEM_INTERVAL = MAX_MISSING_AGE - timedelta(minutes=10)
MAX_DEPLOYMENTS_PER_PASS = 25  # paces a backlog, because a rollback pulls from the same registry
MAX_UNLISTED_AGE = timedelta(days=1)  # monitoring ends once the target probe has ignored a deployment for this long
RESULT_FIELDS = ("stored_image_report", "image_missing_until", "next_image_check_at")


@dataclass(frozen=True)
class ImageResult:
    """The report on one image, and the times of its latest lookup, which may have failed after the report's.

    `missing_at` is when the registry last said that the image is missing, unless it has found the image since.
    """

    report: ImageReport
    looked_up_at: datetime
    expires_at: datetime
    missing_at: datetime | None = None


def store_images(deployments: Iterable[Deployment], host_report: HostReport) -> None:
    """Store the images that the hosting provider lists for the deployments, and start monitoring them."""
    for deployment in deployments:
        hosted = host_report.find(deployment)
        if hosted is None:
            continue
        cleaned_images = [replace(image, name=_clean_name(image.name)) for image in hosted.images]
        images = [asdict(image) for image in cleaned_images]
        if images != deployment.images:
            deployment.images = images
            deployment.stored_image_report = None
            deployment.image_missing_until = None
            deployment.next_image_check_at = database_now() if images else None
            deployment.save(update_fields=["images", *RESULT_FIELDS])
        elif images and hosted.ready and deployment.next_image_check_at is None:
            # Monitoring had stopped, but the provider can serve the deployment again.
            deployment.next_image_check_at = database_now()
            deployment.save(update_fields=["next_image_check_at"])


def check_default_target(environment: Environment, host_report: HostReport, *, refresh: bool = False) -> None:
    """Check the images of the live release and of the default rollback target, the first that has no missing image.

    Results from the last minute are reused unless `refresh` is set. Call it outside a transaction.
    """
    lists_images = any(hosted.images for hosted in host_report.deployments.values())
    if not host_report.problem and not lists_images:
        # There is nothing to check. Continue only if the provider listed images earlier, which must now be cleared.
        has_stored_images = environment.deployments.exclude(images=[]).exists()
        if not has_stored_images:
            return

    live = _fetch_live(environment)
    targets = list(filter_default_targets(environment.deployments.exclude(usable=False))[:MAX_RECENT_TARGETS])
    store_images([live, *targets] if live else targets, host_report)
    lookup = ImageLookup(environment, refresh=refresh)
    if live:
        _check_deployment(live, live, lookup, MIN_INTERVAL, environment.deployments.all())
    for target in targets:
        _check_deployment(target, live, lookup, MIN_INTERVAL, environment.deployments.all())
        if not target.had_missing_image:  # this is the default target, so older ones can wait
            return


def check_target(environment: Environment, target: Deployment) -> None:
    """Check a proposal's target now, unless its registry has just failed. Call it outside a transaction."""
    previous_report = target.image_report
    if previous_report is None:  # it has no images
        return
    _check_deployment(
        target, _fetch_live(environment), ImageLookup(environment), timedelta(0), environment.deployments.all()
    )
    report = target.image_report
    if report and report.state != previous_report.state:
        record_targets_change(environment)


def check_environment(environment: Environment) -> None:
    """Check all monitored deployments again on a user's request. Call it outside a transaction."""
    environment.refresh_from_db(fields=["live"])
    deployments = environment.deployments.exclude(next_image_check_at=None)
    _check_deployments(ImageLookup(environment, refresh=True), deployments)


def get_due_deployments() -> QuerySet[Deployment]:
    return Deployment.objects.filter(next_image_check_at__lte=Now(), environment__archived_at=None)


@periodic_task("check images", interval_seconds=5, due=[get_due_deployments])
def check_due_images() -> int:
    """Check the images of a batch of due deployments, and return the number of environments processed.

    Concurrent workers share the work. The most recently due go first, so that a new release overtakes a backlog.
    """
    due = get_due_deployments().order_by("-next_image_check_at", "-deployed_at")
    batch_ids = list(due.values_list("pk", flat=True)[:MAX_DEPLOYMENTS_PER_PASS])
    batch = Deployment.objects.filter(pk__in=batch_ids)
    environment_ids = set(batch.values_list("environment", flat=True))
    results = process_each(environment_ids, partial(_check_due_deployments, batch=batch), lease=LEASE)
    return len(results)


@event_handler(
    "check images again",
    provider_events.CREATED,
    provider_events.CHANGED,
    provider_events.CREDENTIALS_REPLACED,
    provider_events.CREDENTIALS_RELEASED,
    provider_events.REMOVED,
    eager=True,
)
def recheck_images(event: Event) -> None:
    """Check the organisation's images again when a connection that can look them up has changed."""
    connection = Connection.objects.filter(pk=event.subject_id).first()
    try:
        if connection is None or not supports_image_checks(type(get_provider(connection.provider))):
            return
    except UnknownProviderError:  # its plugin was uninstalled
        return
    RegistryImage.objects.filter(connection=connection).update(expires_at=Now(), retry_at=None)
    not_yet_due = Deployment.objects.filter(organisation=event.organisation_id, next_image_check_at__gt=Now())
    unlocked = not_yet_due.select_for_update(no_key=True, skip_locked=True)
    Deployment.objects.filter(pk__in=unlocked.values("pk")).update(next_image_check_at=Now())


def _check_due_deployments(environment_id: UUID, batch: QuerySet[Deployment]) -> None:
    """Claim the environment's due deployments in `batch` by postponing them for a lease, then check their images."""
    due = batch.filter(environment=environment_id, next_image_check_at__lte=Now())
    if leases := claim_many(due.only("pk"), "next_image_check_at", LEASE, limit=MAX_DEPLOYMENTS_PER_PASS):
        environment = Environment.objects.prefetch_related("connections__connection").get(pk=environment_id)
        held = batch.filter(environment=environment_id, next_image_check_at=leases[0].expires_at)
        _check_deployments(ImageLookup(environment), held)


def _fetch_live(environment: Environment) -> Deployment | None:
    """Return the live deployment from the database, because `environment.live` may have outdated image results."""
    return Deployment.objects.filter(pk=environment.live_id).first() if environment.live_id else None


def _check_deployments(lookup: ImageLookup, deployments: QuerySet[Deployment]) -> None:
    """Check the deployments' images, and record an event if any state has changed."""
    live = _fetch_live(lookup.environment)
    has_changed = False
    for deployment in deployments.order_by("-deployed_at"):
        previous_report = deployment.image_report
        _check_deployment(deployment, live, lookup, ROUTINE_INTERVAL, deployments)
        report = deployment.image_report
        if report and previous_report and report.state != previous_report.state:  # a first result is not a change
            has_changed = True
    if has_changed:
        record_targets_change(lookup.environment)


def _check_deployment(
    deployment: Deployment,
    live: Deployment | None,
    lookup: ImageLookup,
    max_age: timedelta,
    fence: QuerySet[Deployment],
) -> None:
    """Look up the deployment's images, and store the worst result and the time of the next check.

    A cached registry result is reused only if it is newer than both `max_age` and the check interval.
    Nothing is stored if the deployment has left `fence` in the meantime.
    """
    if not deployment.images:
        return
    now = lookup.started_at
    # A release that was just replaced is the likeliest rollback target, so it is checked more often.
    was_just_replaced = deployment.live_periods.filter(ended_at__gt=now - REPLACED_PERIOD).exists()
    interval = REPLACED_INTERVAL if was_just_replaced else ROUTINE_INTERVAL
    max_result_age = min(max_age, interval)
    results = [_check_image(image, deployment, live, lookup, max_result_age) for image in _list_images(deployment)]

    states_worst_first = list(ImageState)
    worst_result = min(results, key=lambda result: states_worst_first.index(result.report.state))
    report = worst_result.report
    checked_at = worst_result.looked_up_at
    deployment.stored_image_report = report.to_json()
    # A "missing" result expires, so that an outdated one cannot block rollbacks to this deployment indefinitely.
    missing_times = [result.missing_at for result in results if result.missing_at]
    deployment.image_missing_until = max(missing_times) + MAX_MISSING_AGE if missing_times else None

    # Likely targets are checked again as soon as a result expires, and older deployments less often.
    is_high_priority = deployment == live or was_just_replaced or _is_recent(deployment)
    if is_high_priority:
        earliest_expiry = min(result.expires_at for result in results)
        next_check_at = min(checked_at + interval, earliest_expiry)
    elif report.state == ImageState.PRESENT:
        next_check_at = checked_at + OLDER_PRESENT_INTERVAL
    else:
        next_check_at = checked_at + OLDER_PROBLEM_INTERVAL
    _save_image_results(deployment, fence, expires_at=next_check_at, now=now)


def _save_image_results(
    deployment: Deployment, fence: QuerySet[Deployment], *, expires_at: datetime, now: datetime
) -> None:
    """Save the deployment's image results, and schedule the next check if it is still a possible rollback target."""
    # A separate job checks recent deployments at the hosting provider and sets `checked_at`. Stop when that job does.
    is_no_longer_probed = deployment.checked_at is not None and now - deployment.checked_at > MAX_UNLISTED_AGE
    may_be_usable = deployment.usable is not False  # None means unknown
    is_monitored = may_be_usable and not is_no_longer_probed
    deployment.next_image_check_at = max(expires_at, now + MIN_INTERVAL) if is_monitored else None
    # The row may have been merged, or its images replaced, in the meantime.
    unchanged = fence.filter(pk=deployment.pk, images=deployment.images)
    unchanged.update(**{name: getattr(deployment, name) for name in RESULT_FIELDS})


def _is_recent(deployment: Deployment) -> bool:
    newer = Deployment.objects.filter(environment=deployment.environment_id, deployed_at__gt=deployment.deployed_at)
    return newer[:RECENT_DEPLOYMENT_COUNT].count() < RECENT_DEPLOYMENT_COUNT


def _check_image(
    image: ContainerImage, deployment: Deployment, live: Deployment | None, lookup: ImageLookup, max_age: timedelta
) -> ImageResult:
    """Look up one of a deployment's images in its registry. An invalid image name is reported as an error."""
    try:
        reference = parse_image(_get_pulled_name(image, deployment, live))
    except ValueError as error:
        now = lookup.started_at
        report = ImageReport(ImageState.ERROR, sanitise_text(image.name), detail=str(error), checked_at=now)
        return ImageResult(report, now, now + ROUTINE_INTERVAL)

    result = lookup.look_up(reference, max_age)
    report = ImageReport(
        ImageState(result.state),
        reference.name,
        reference.registry,
        result.detail,
        str(result.connection_id or ""),
        result.checked_at,
    )
    finding = result.finding
    if finding is None:
        return ImageResult(report, result.checked_at, result.expires_at)

    state = finding.state
    if state == ImageState.MISSING and _is_cached_on_host(image, deployment, live):
        state = ImageState.MISSING_BUT_RUNNING
    elif state == ImageState.PRESENT and _has_tag_moved(image, deployment, result, finding):
        state = ImageState.TAG_MOVED
    # A failed lookup does not erase a problem. It does end a confirmation, because a pull may fail in the same way.
    max_finding_age = MAX_MISSING_AGE if state == ImageState.MISSING else MAX_RESULT_AGE
    if state != ImageState.PRESENT and result.checked_at - finding.checked_at < max_finding_age:
        report = replace(report, state=state, detail="", checked_at=finding.checked_at)
    missing_at = finding.checked_at if state == ImageState.MISSING else None
    return ImageResult(report, result.checked_at, result.expires_at, missing_at)


def _has_tag_moved(image: ContainerImage, deployment: Deployment, result: RegistryImage, finding: ImageFinding) -> bool:
    """Return True if the image's tag now names another image than the one that was deployed."""
    if result.has_moved_from(deployment.image_digest):
        return True
    # The tag may have moved before the first lookup. The deployment's digest is that of its first image.
    is_main_image = image == _list_images(deployment)[0]
    is_pulled_by_tag = "@" not in image.name and not image.pins_digest
    is_checked_after_deployment = finding.checked_at >= deployment.created_at  # an older result may predate the push
    is_comparable = is_main_image and is_pulled_by_tag and is_checked_after_deployment
    return is_comparable and result.resolves_to_other_than(deployment.image_digest)


def _get_pulled_name(image: ContainerImage, deployment: Deployment, live: Deployment | None) -> str:
    """Return the image name that the hosting provider would pull to run the deployment."""
    # Some providers roll back by pulling `name@digest`. The live release always uses the plain name.
    is_pulled_by_digest = deployment != live and image.pins_digest
    name_has_digest = "@" in image.name
    if is_pulled_by_digest and deployment.image_digest and not name_has_digest:
        return f"{image.name}@{deployment.image_digest}"
    return image.name


def _is_cached_on_host(image: ContainerImage, deployment: Deployment, live: Deployment | None) -> bool:
    """Return True if the host can run this image without the registry, because the live release already uses it."""
    if live is None:
        return False
    if deployment == live:
        return True
    live_names = {live_image.name for live_image in _list_images(live)}
    # `may_be_cached` is false if the host always pulls the image, even when it has a local copy.
    return image.may_be_cached and _get_pulled_name(image, deployment, live) in live_names


def _list_images(deployment: Deployment) -> list[ContainerImage]:
    return [parse_stored(ContainerImage, stored) for stored in deployment.images]


def _clean_name(name: str) -> str:
    """Return a storable image name. A sanitised name gets an ellipsis, so that it remains invalid."""
    return name if name.isprintable() and len(name) <= MAX_IMAGE_NAME_LENGTH else f"{sanitise_text(name)}…"
