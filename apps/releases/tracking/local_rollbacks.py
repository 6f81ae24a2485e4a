"""Applies a runner's report of a local rollback to one environment.

A report only restricts the deploy gate. It may be out of date, so the next poll establishes what is live.
"""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from django.utils import timezone

from apps.deployments import events
from apps.deployments.models import SOURCE_HOST, Deployment, Environment, Pin
from apps.deployments.services import get_deployment_names
from apps.providers.runners import LocalRollbackReport, ReportedRelease
from apps.releases.tracking.discovery import get_or_create_release
from apps.releases.tracking.fix_blocks import start_fix_block
from apps.releases.tracking.live_release import get_active_pin, mark_rolled_back
from apps.releases.verdicts import get_verdict
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment

MAX_USER_LABEL_LENGTH = 32  # so that the label fits in `Deployment.rolled_back_by`


def apply_local_rollback(environment: Environment, report: LocalRollbackReport, incident_id: UUID | None) -> None:
    """Record a rollback that an administrator ran directly on the server. The caller holds the environment's lock."""
    finished_at = report.to_portal_time(report.finished_at or report.started_at)
    target = _get_or_create_deployment(environment, report.release, finished_at)
    # The report may arrive late, so prefer what a poll has seen since the rollback. None if there was no such poll.
    polled_live_release = _get_live_seen_after(environment, finished_at)

    if report.previous:
        replaced = _get_or_create_deployment(environment, report.previous, finished_at)
        is_live_again = replaced == polled_live_release
        if not is_live_again:
            # The report shows that it was deployed, so reset "not listed by the provider" (False) to unknown (None).
            Deployment.objects.filter(pk=replaced.pk, confirmed=False).update(confirmed=None)
            label = f"{report.user[:MAX_USER_LABEL_LENGTH]} on the server, as reported"
            mark_rolled_back(replaced, target, by=label)
        # A poll that saw the switch has started the block, which may have been lifted since.
        is_missed_by_poll = polled_live_release == target and not replaced.rolled_back_by  # as loaded, before the mark
        if polled_live_release is None or is_missed_by_poll:
            start_fix_block(environment, replaced, target, incident_id=incident_id)
    is_superseded = polled_live_release not in (None, target)
    if not is_superseded:
        _pin_target(environment, target, finished_at, incident_id)


def _get_live_seen_after(environment: Environment, moment: datetime) -> Deployment | None:
    """Return the live release if a poll has seen it since the given time."""
    is_newer = environment.live_seen_at is not None and environment.live_seen_at > moment
    return environment.live if is_newer and environment.live_source == SOURCE_HOST else None


def _get_or_create_deployment(environment: Environment, release: ReportedRelease, observed_at: datetime) -> Deployment:
    hosted = HostedDeployment(
        reference=release.reference,
        created_at=release.created_at,
        ready=True,
        served_production=None,
        version=release.version,
        aliases=tuple(release.aliases),
        commit=release.commit,
        image_digest=release.image_digest,
    )
    return get_or_create_release(environment, release.reference, hosted, observed_at)


def _pin_target(environment: Environment, target: Deployment, finished_at: datetime, incident_id: UUID | None) -> None:
    """Pin the environment to the rollback's target, so that the deploy gate requires approval for other releases."""
    old_pin = get_active_pin(environment)
    if not _should_pin(target, old_pin, finished_at):
        return
    now = timezone.now()
    if old_pin:  # an environment has at most one active pin, so replace it
        old_pin.lifted_at = now
        old_pin.save(update_fields=["lifted_at"])
    Pin.objects.create(
        organisation_id=environment.organisation_id,
        environment=environment,
        deployment=target,
        rollback_id=old_pin.rollback_id if old_pin else None,  # the portal run that first pinned it, if any
        is_enforced_by_provider=old_pin.is_enforced_by_provider if old_pin else None,
        since=now,
    )
    record_event(events.RELEASES_GATED, environment, by=SYSTEM, incident=incident_id, **get_deployment_names(target))


def _should_pin(target: Deployment, pin: Pin | None, finished_at: datetime) -> bool:
    """Return whether a rollback run on the server should replace `pin`, which limits deployments to one release."""
    if pin and pin.deployment == target:
        # An approval to deploy another release belongs to its pin, so a new pin voids those from before the rollback.
        return pin.since < finished_at
    if pin and pin.rollback_id:  # a rollback in the portal has pinned another release
        return False
    target.refresh_from_db(fields=["release"])  # it is set by a bulk update
    is_rolled_back_or_bad = get_verdict(target) is not None
    return not is_rolled_back_or_bad  # pinning such a release would let it through the deploy gate
