"""Checks that there is a recent backup, if the default playbook restores one, and that no limit prevents a restore.

For a Compose project with restore points, it also reports the target's point and old safety copies.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from datetime import UTC, timedelta

from django.urls import reverse

from apps.databases.restore_points import find_fitting_point
from apps.playbooks.definition import ActionStep
from apps.providers import registry
from apps.readiness.checks.connection_problems import build_connection_result
from apps.readiness.checks.connection_states import get_database_state
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.rollbacks.planning import BackupListing, list_with_missing_roles
from rollback_portal.runner.recovery_protocol import DELETE_SAFETY_COPY_COMMAND
from rollback_portal.sdk.capabilities.backups import SupportsBackups
from rollback_portal.sdk.contract import Availability, Risk, find_action
from rollback_portal.sdk.shared.restore_points import get_point_time

MAX_BACKUP_AGE = timedelta(hours=36)  # a daily backup was missed
MAX_SAFETY_COPY_AGE = timedelta(days=7)


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Yield a result for each database that the plan restores from a backup, and for each limit on restores."""
    listings = context.plan.backups if context.plan else ()
    listing_by_connection = {listing.connection: listing for listing in listings}  # one result per database
    for listing in listing_by_connection.values():
        yield _check_listing(context, listing)
    yield from _check_restore_limits(context)
    yield from _check_restore_points(context)


def _check_restore_points(context: CheckContext) -> Iterator[CheckResult]:
    """A missing point is no risk of its own. The schema check reports a target that needs one."""
    environment, target = context.environment, context.target
    report = environment.host_state.restore_points
    if report is None:
        return
    if target and (point := find_fitting_point(environment, target)):
        message = f"{target.version} has a restore point from {point.taken_at:%-d %b %Y at %H:%M} UTC."
        yield CheckResult(
            CheckName.BACKUP, ReadinessState.READY, message, value=f"{point.taken_at:%-d %b %Y, %H:%M} UTC"
        )
    elif target:
        message = f"No restore point is known to fit {target.version}."
        yield CheckResult(CheckName.BACKUP, ReadinessState.READY, message, value="No restore point")
    for copy in report.points:
        if copy.safety_copy_name and context.now - get_point_time(copy) > MAX_SAFETY_COPY_AGE:
            message = (
                f"The safety copy {copy.safety_copy_name} from {get_point_time(copy):%-d %b %Y} is still on the server."
            )
            fix = Fix(
                "Recover the rows that you need from it, and then delete it on the server.",
                reverse("schema:detail", args=[environment.service.slug, environment.name]),
                FixAction.CHECK_AGAIN,
                command=f"{DELETE_SAFETY_COPY_COMMAND} {shlex.quote(copy.id)}",
            )
            yield CheckResult(CheckName.BACKUP, ReadinessState.AT_RISK, message, f"old_safety_copy:{copy.id}", fix)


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
        FixAction.CHECK_AGAIN,
    )
    if listing.newest is None:
        message = f"The playbook restores a backup, but “{connection.name}” has none."
        cause = get_missing_backup_cause(connection.pk)
        return CheckResult(CheckName.BACKUP, ReadinessState.AT_RISK, message, cause, fix)
    made_at = listing.newest.made_at.astimezone(UTC)
    message = f"The newest backup of “{connection.name}” was taken on {made_at:%-d %b %Y at %H:%M} UTC."
    if context.now - made_at <= MAX_BACKUP_AGE:
        return CheckResult(CheckName.BACKUP, ReadinessState.READY, message, value=f"{made_at:%-d %b %Y, %H:%M} UTC")
    return CheckResult(CheckName.BACKUP, ReadinessState.AT_RISK, message, f"old_backup:{connection.pk}", fix)


def _check_restore_limits(context: CheckContext) -> Iterator[CheckResult]:
    """Report limits that prevent a restore in any of the service's playbooks, because the default rarely restores."""
    environment = context.environment
    if "database" not in environment.connected_roles:
        return
    connection = environment.connections.select_related("connection__runner").get(role="database").connection
    provider = registry.get_provider(connection.provider)
    if not isinstance(provider, SupportsBackups):
        return
    playbook_by_action = {}
    for _, definition, missing_roles in list_with_missing_roles(context.environment, "rollback"):
        if missing_roles or not definition.applies_to.includes_service(environment.service.known_slugs):
            continue
        for step in definition.steps:
            if isinstance(step, ActionStep) and step.role == "database":
                action = find_action(provider, step.action)
                if action and action.risk is Risk.DESTRUCTIVE:
                    playbook_by_action[action.name] = definition.name
    if not playbook_by_action:
        return

    fix = Fix(
        "Resolve this at the provider, then check again.",
        reverse("providers:connection", args=[connection.pk]),
        FixAction.CHECK_AGAIN,
    )
    for finding in get_database_state(context, connection).findings:
        actions = [name for name in playbook_by_action if finding.availability.get(name) is Availability.UNAVAILABLE]
        # Without a category, the account's plan lacks the feature. That is no risk, because the step becomes manual.
        if actions and finding.level == "warning" and finding.category:
            message = f"“{playbook_by_action[actions[0]]}” cannot restore “{connection.name}”. {finding.message}"
            cause = f"restore_limit:{connection.pk}"
            yield CheckResult(CheckName.BACKUP, ReadinessState.AT_RISK, message, cause, fix)
