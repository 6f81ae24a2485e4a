"""Syncs an environment's pin with whether the hosting provider blocks new releases."""

from __future__ import annotations

from apps.deployments import events
from apps.deployments.event_names import get_deployment_names
from apps.deployments.models import Deployment, Environment, Pin
from apps.deployments.production import live_history
from apps.deployments.production.host import HostReport
from apps.deployments.production.live_release import get_active_pin
from apps.timeline.audit_log import SYSTEM, record_event


def get_pending_pin_reference(report: HostReport) -> str:
    """Return the reference of the pinned release if the host has not switched all traffic to it, else ""."""
    live = report.live
    pinned = report.pinned
    if live is None or pinned is None or pinned.reference == live.reference:
        return ""
    serves_some_urls = not live.reference and pinned.reference in live.addresses.values()
    is_rolling_out = pinned.reference == live.moving_to
    return pinned.reference if serves_some_urls or is_rolling_out else ""


def sync_pin(environment: Environment, deployment: Deployment | None, report: HostReport) -> None:
    """Create, update or lift the pin, including after a rollback or roll-forward at the hosting provider.

    `deployment` is what the provider keeps live if it blocks new releases. The caller holds the environment's row lock.
    """
    pin = get_active_pin(environment)
    is_blocking = report.pinned is not None
    if pin and deployment:
        if _is_redeployment_of_pinned(pin, deployment):
            pin.deployment = deployment
            pin.save(update_fields=["deployment"])
        if _has_bypassed_block(pin, deployment, report):
            return  # a new pin would void the existing pin's approvals, and present the later release as a rollback

    if pin:
        if pin.deployment == deployment:
            _update_provider_block(environment, pin, is_blocking=is_blocking)
            return
        is_rolled_back = deployment is not None and bool(deployment.rolled_back_by)
        if is_rolled_back and not is_blocking:
            return  # the pin remains in force while a rolled-back release is live
        pin.lifted_at = report.fetched_at
        pin.save(update_fields=["lifted_at"])
        record_event(events.UNPINNED, environment, by=SYSTEM, **get_deployment_names(pin.deployment))

    if report.pinned and deployment:
        pin = Pin.objects.create(
            organisation_id=environment.organisation_id,
            environment=environment,
            deployment=deployment,
            holds=True,
            since=report.pinned.since or report.fetched_at,
        )
        _record_pin_event(environment, pin)


def _update_provider_block(environment: Environment, pin: Pin, *, is_blocking: bool) -> None:
    """Store whether the provider blocks new releases, and record an event when it starts or stops doing so."""
    was_blocking = pin.holds  # None if unknown
    if was_blocking == is_blocking:
        return
    pin.holds = is_blocking
    pin.save(update_fields=["holds"])
    if is_blocking or was_blocking:
        _record_pin_event(environment, pin)


def _is_redeployment_of_pinned(pin: Pin, deployment: Deployment) -> bool:
    """Return True for a restart or a configuration change, which releases no other version."""
    is_new = deployment != pin.deployment and deployment.created_at > pin.since
    return is_new and live_history.has_same_artefact(deployment, pin.deployment)


def _has_bypassed_block(pin: Pin, deployment: Deployment, report: HostReport) -> bool:
    """Return True if a later release went live although the provider still reports the block of this pin."""
    if report.pinned is None or deployment == pin.deployment:
        return False
    is_new_block = report.pinned.since is not None and report.pinned.since > pin.since
    return not is_new_block and live_history.is_ahead_of(deployment, pin.deployment)


def _record_pin_event(environment: Environment, pin: Pin) -> None:
    event_kind = events.PINNED if pin.holds else events.UNPINNED
    record_event(event_kind, environment, by=SYSTEM, **get_deployment_names(pin.deployment))
