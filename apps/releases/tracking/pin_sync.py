"""Syncs an environment's pin with whether the hosting provider blocks new releases."""

from __future__ import annotations

from django.db.models import QuerySet

from apps.deployments import events
from apps.deployments.models import Deployment, Environment, Pin
from apps.deployments.services import get_deployment_names, get_environment_names
from apps.releases.identity.release_identity import has_same_build
from apps.releases.tracking import live_history
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_release import get_active_pin
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event


def get_pending_pin_reference(report: HostReport) -> str:
    """Return the provider's ID of the release that it is rolling back to, or "" unless traffic is still switching."""
    live = report.live
    target = report.pinned  # after a rollback, the provider pins production to the target
    if live is None or target is None or target.reference == live.reference:
        return ""
    domains_serve_different_releases = not live.reference
    serves_some_domains = domains_serve_different_releases and target.reference in live.addresses.values()
    is_rolling_out = target.reference == live.moving_to
    return target.reference if serves_some_domains or is_rolling_out else ""


def sync_pin(environment: Environment, deployment: Deployment | None, report: HostReport) -> None:
    """Create, update or lift the environment's pin to match the hosting provider's report.

    A pin is the portal's block on other releases after a rollback. `report.pinned` is the provider's own block.
    `deployment` is the release that is live or going live. The caller holds the environment's row lock.
    """
    pin = get_active_pin(environment)
    if pin:
        if deployment and _is_redeployment_of_pinned(pin, deployment):  # the same code, such as after a restart
            pin.deployment = deployment
            pin.save(update_fields=["deployment"])
        if pin.deployment == deployment:
            _update_provider_block(environment, pin, is_blocking=report.pinned is not None)
            return
        # The pinned release is no longer the live one, which normally ends the pin.
        if deployment and _should_keep_pin(pin, deployment, report):
            return
        pin.lifted_at = report.fetched_at
        pin.save(update_fields=["lifted_at"])
        record_event(events.UNPINNED, environment, by=SYSTEM, **get_deployment_names(pin.deployment))

    if report.pinned and deployment:
        pin = Pin.objects.create(
            organisation_id=environment.organisation_id,
            environment=environment,
            deployment=deployment,
            is_enforced_by_provider=True,
            since=report.pinned.since or report.fetched_at,
        )
        _record_pin_event(environment, pin)


def get_blocked_deployments(pin: Pin) -> QuerySet[Deployment]:
    """Return the deployments that were registered after the rollback and have not gone live, latest first."""
    registered = pin.environment.deployments.filter(discovered=False, deployed_at__gt=pin.since, served_at=None)
    return registered.exclude(pk=pin.deployment_id).order_by("-deployed_at")


def record_blocked_deployment(environment: Environment, report: HostReport) -> None:
    """Audit each release that a hold keeps from going live, once per pin. The caller holds the environment's lock."""
    hold = report.pinned
    if hold is None or not hold.is_hold or (pin := get_active_pin(environment)) is None:
        return
    registered = get_blocked_deployments(pin).first()
    for version in filter(None, [hold.blocked_release, registered.version if registered else ""]):
        earlier_events = Event.objects.filter(
            organisation_id=environment.organisation_id,
            subject_kind="environment",
            subject_id=str(environment.pk),
            kind=events.DEPLOYMENT_BLOCKED.name,
            details__pin=str(pin.pk),
        )
        if not earlier_events.filter(details__version=version).exists():
            names = get_environment_names(environment)
            record_event(events.DEPLOYMENT_BLOCKED, environment, by=SYSTEM, version=version, pin=str(pin.pk), **names)


def _should_keep_pin(pin: Pin, live: Deployment, report: HostReport) -> bool:
    """Return whether the portal keeps blocking releases after a rollback (`pin`), although another one went live."""
    is_provider_blocking = report.pinned is not None
    if is_provider_blocking:
        # Otherwise the caller would pin the bypassing release as if it were a rollback target, and void the
        # redeployment approvals granted under this pin.
        return _has_bypassed_block(pin, live, report)
    return bool(live.rolled_back_by)  # a release that was rolled back is live again, which must not end the block


def _update_provider_block(environment: Environment, pin: Pin, *, is_blocking: bool) -> None:
    """Store whether the provider blocks new releases after a rollback, and audit any change."""
    was_blocking = pin.is_enforced_by_provider  # None if unknown
    if was_blocking == is_blocking:
        return
    pin.is_enforced_by_provider = is_blocking
    pin.save(update_fields=["is_enforced_by_provider"])
    has_started_or_stopped = is_blocking or was_blocking  # false for a change from unknown to not blocking
    if has_started_or_stopped:
        _record_pin_event(environment, pin)


def _is_redeployment_of_pinned(pin: Pin, deployment: Deployment) -> bool:
    """Return True for a restart or a configuration change, which releases no other version."""
    is_new = deployment != pin.deployment and deployment.created_at > pin.since
    return is_new and has_same_build(deployment, pin.deployment)


def _has_bypassed_block(pin: Pin, deployment: Deployment, report: HostReport) -> bool:
    """Return True if a newer release went live while the provider was blocking releases for the rollback in `pin`."""
    provider_block = report.pinned
    rollback_target = pin.deployment
    if provider_block is None or deployment == rollback_target:
        return False
    is_for_later_rollback = provider_block.since is not None and provider_block.since > pin.since
    return not is_for_later_rollback and live_history.is_ahead_of(deployment, rollback_target)


def _record_pin_event(environment: Environment, pin: Pin) -> None:
    event_kind = events.PINNED if pin.is_enforced_by_provider else events.UNPINNED
    record_event(event_kind, environment, by=SYSTEM, **get_deployment_names(pin.deployment))
