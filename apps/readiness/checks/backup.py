"""Checks that there is a recent backup, if the default playbook restores one."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, timedelta

from django.urls import reverse

from apps.readiness.checks.connection_problems import build_connection_result
from apps.readiness.context import CheckContext
from apps.readiness.results import CheckName, CheckResult, Fix, ReadinessState
from apps.rollbacks.planning import BackupListing

MAX_BACKUP_AGE = timedelta(hours=36)  # a daily backup was missed


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Yield a result for each database that the plan restores from a backup."""
    listings = context.plan.backups if context.plan else ()
    listing_by_connection = {listing.connection: listing for listing in listings}  # one result per database
    for listing in listing_by_connection.values():
        yield _check_listing(context, listing)


def get_missing_backup_cause(connection_id: object) -> str:
    """Return the cause of the result for a connection that has no backup."""
    return f"no_backup:{connection_id}"


def _check_listing(context: CheckContext, listing: BackupListing) -> CheckResult:
    """Report whether a database has a recent backup. The result is unknown if its backups could not be listed."""
    connection = listing.connection
    if listing.problem:
        message = f"Could not list the backups of “{connection.name}”. {listing.problem}"
        return build_connection_result(CheckName.BACKUP, ReadinessState.UNKNOWN, message, connection)
    fix = Fix(
        "Take a backup at the provider, and schedule one at least daily.",
        reverse("providers:connection", args=[connection.pk]),
    )
    if listing.newest is None:
        message = f"The playbook restores a backup, but “{connection.name}” has none."
        cause = get_missing_backup_cause(connection.pk)
        return CheckResult(CheckName.BACKUP, ReadinessState.AT_RISK, message, cause, fix)
    made_at = listing.newest.made_at.astimezone(UTC)
    message = f"The newest backup of “{connection.name}” was taken on {made_at:%-d %b %Y at %H:%M} UTC."
    if context.now - made_at <= MAX_BACKUP_AGE:
        return CheckResult(CheckName.BACKUP, ReadinessState.READY, message)
    message += " Restoring it would lose all data written since."
    return CheckResult(CheckName.BACKUP, ReadinessState.AT_RISK, message, f"old_backup:{connection.pk}", fix)
