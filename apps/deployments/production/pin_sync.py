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
    live, pinned = report.live, report.pinned
    if live is None or pinned is None or pinned.reference == live.reference:
        return ""
    is_split = not live.reference and pinned.reference in live.addresses.values()
    return pinned.reference if is_split or pinned.reference == live.moving_to else ""


def sync_pin(environment: Environment, deployment: Deployment | None, report: HostReport) -> None:
    """Create, update or lift the pin, including after a rollback or roll-forward at the hosting provider.

    `deployment` is what the provider keeps live if it blocks new releases. The caller holds the environment's row lock.
    """
    pin = get_active_pin(environment)
    is_blocking = report.pinned is not None
    if pin and deployment and _is_redeployment_of_pinned(pin, deployment):
        pin.deployment = deployment
        pin.save(update_fields=["deployment"])
    if pin and deployment and _has_bypassed_block(pin, deployment, report):
        return  # a new pin would void the approvals of this one, and present the fix as a rollback
    is_same_deployment = pin is not None and pin.deployment == deployment
    is_rolled_back = deployment is not None and bool(deployment.rolled_back_by)
    if pin and is_same_deployment and pin.holds != is_blocking:
        held_before = pin.holds
        pin.holds = is_blocking
        pin.save(update_fields=["holds"])
        if is_blocking or held_before:
            _record_pin_event(environment, pin)
    elif pin and not is_same_deployment and (is_blocking or not is_rolled_back):
        pin.lifted_at = report.fetched_at
        pin.save(update_fields=["lifted_at"])
        record_event(events.UNPINNED, environment, by=SYSTEM, **get_deployment_names(pin.deployment))
        pin = None
    if report.pinned and deployment and pin is None:
        pin = Pin.objects.create(
            organisation_id=environment.organisation_id,
            environment=environment,
            deployment=deployment,
            holds=True,
            since=report.pinned.since or report.fetched_at,
        )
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
