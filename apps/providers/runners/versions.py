"""Records when a runner falls below the minimum version or is upgraded, and describes unsupported versions."""

from __future__ import annotations

from django.db import transaction
from django.db.models.functions import Now

from apps.providers import events
from apps.providers.models import Runner
from apps.providers.runners.installation import build_upgrade_command
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.distribution import MIN_SUPPORTED_VERSION, VERSION, is_older

MANUAL_UPGRADE = "If it runs without the installer, replace its runner.pyz or image and restart it."


def track_version(runner: Runner) -> None:
    """Record an event if the runner has become outdated or has been upgraded. Otherwise it runs no query."""
    was_reported = runner.outdated_reported_at is not None
    if runner.is_outdated == was_reported:
        return
    rows = Runner.objects.filter(pk=runner.pk, version=runner.version, revoked_at=None)
    name, version = runner.name, runner.version
    with transaction.atomic():
        if was_reported:
            if rows.exclude(outdated_reported_at=None).update(outdated_reported_at=None):
                record_event(events.RUNNER_UPGRADED, runner, by=SYSTEM, name=name, version=version)
        elif rows.filter(outdated_reported_at=None).update(outdated_reported_at=Now()):
            record_event(
                events.RUNNER_OUTDATED, runner, by=SYSTEM, name=name, version=version, minimum=MIN_SUPPORTED_VERSION
            )


def describe_outdated(runner: Runner) -> str:
    return (
        f"The runner “{runner}” has version {runner.version}, and gets no jobs until it is upgraded to "
        f"{MIN_SUPPORTED_VERSION} or later."
    )


def describe_upgrade() -> str:
    """Return how to install the portal's version of the runner."""
    if command := build_upgrade_command():
        return f"Run `{command}` on its server. {MANUAL_UPGRADE}"
    return "Set BASE_URL to the portal's HTTPS URL. The runner's page then shows the command that upgrades it."


def describe_unsupported_version(runner: Runner) -> str:
    """Return the problem and its remedy if the runner is outdated or newer than the portal, or else ""."""
    if runner.is_outdated:
        return f"{describe_outdated(runner)} {describe_upgrade()}"
    if not runner.revoked_at and is_older(VERSION, runner.version):
        return (
            f"The runner “{runner}” has version {runner.version}. A runner that is newer than the portal ({VERSION}) "
            "is not supported. Upgrade the portal, or install the runner from it again."
        )
    return ""
