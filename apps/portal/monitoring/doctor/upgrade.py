"""One-off reviews of data from before the upgrade.

The portal cannot tell whether such data is still as intended, so these warnings end with the upgrade period.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

from apps.accounts.events import PERSON_REACTIVATED, PERSON_RENAMED
from apps.accounts.models import Organisation, Person
from apps.accounts.permissions.actors import SCIM
from apps.approvals.rules.removed_approvers import is_team_of_one
from apps.core.clock import database_now
from apps.deployments.models import Environment
from apps.detection.models import PreApproval
from apps.playbooks import library
from apps.playbooks.definition import ActionStep, Definition, Operation, predict_operations
from apps.portal.database import retention
from apps.portal.database.upgrade_period import get_upgrade_period
from apps.portal.monitoring.doctor.findings import WARNING, Finding
from apps.providers.models import Connection
from apps.rollbacks.planning import switches_release
from apps.timeline.models import Event

FORMER_EXAMPLE_PREFIX = "share:"  # the editor filled this in before 0.7.0
PROVIDERS_WITH_NEW_CHECKS = ("compose", "datadog", "github")


def check_upgrade() -> Iterator[Finding]:
    period = get_upgrade_period()
    if period is None:
        return
    deadline = f"{period.ends_at:%Y-%m-%d %H:%M %Z}"
    if retention.has_deferred_notification_text(period):
        days = retention.RETENTION_RULES[retention.NOTIFICATION_TEXT].default_days
        yield Finding(
            WARNING,
            f"From {deadline}, the text of notifications older than {days} days is deleted. To keep it longer, add "
            f"{retention.NOTIFICATION_TEXT}=DAYS to RETENTION_DAYS and restart.",
        )
    for organisation in Organisation.objects.order_by("slug"):
        for check in (_check_pre_approvals, _check_scim_accounts, _check_connections, _check_playbooks):
            for message in check(organisation, period.started_at):
                yield Finding.for_organisation(organisation.slug, f"{message} This reminder ends at {deadline}.")


def _check_pre_approvals(organisation: Organisation, upgraded_at: datetime) -> Iterator[str]:
    pre_approvals = PreApproval.objects.filter(
        organisation=organisation,
        ended_at=None,
        until__gt=database_now(),
        approval_request__state="granted",
        approval_request__decided_at__lt=upgraded_at,
    )
    for pre_approval in pre_approvals.select_related("watch__environment__service"):
        if pre_approval.watch and is_team_of_one(organisation.pk):
            yield (
                f"The pre-approval for {pre_approval.watch.environment} can now start rollbacks automatically in a "
                "team of one. Revoke it if you do not want that."
            )


def _check_scim_accounts(organisation: Organisation, upgraded_at: datetime) -> Iterator[str]:
    """Before 0.7.0, SCIM gave a leaver's account to a new user with the same address."""
    events = Event.objects.filter(
        organisation=organisation, actor=None, actor_name=SCIM.name, occurred_at__lt=upgraded_at
    )
    renamed_ids = set(events.filter(kind=PERSON_RENAMED.name).values_list("subject_id", flat=True))
    reactivated_ids = set(events.filter(kind=PERSON_REACTIVATED.name).values_list("subject_id", flat=True))
    for person in Person.objects.filter(pk__in=renamed_ids & reactivated_ids, active=True):
        yield (
            f"SCIM renamed and reactivated {person.email}, which may be a leaver's account. Check the audit log, and "
            "deactivate the account if it has changed hands."
        )


def _check_connections(organisation: Organisation, upgraded_at: datetime) -> Iterator[str]:
    connections = Connection.objects.active_in(organisation).filter(provider__in=PROVIDERS_WITH_NEW_CHECKS)
    for connection in connections.filter(checked_at__lt=upgraded_at):
        yield f"The connection “{connection}” has new requirements. Check it again under Settings → Connections."


def _check_playbooks(organisation: Organisation, upgraded_at: datetime) -> Iterator[str]:
    playbooks = library.get_available(organisation.pk).filter(published__published_at__lt=upgraded_at)
    environments = list(Environment.objects.active().filter(organisation=organisation).select_related("service"))
    for playbook, definition in library.with_definitions(playbooks):
        actions = [step for step in definition.steps if isinstance(step, ActionStep)]
        if any(step.parameters.get("prefix") == FORMER_EXAMPLE_PREFIX for step in actions):
            yield (
                f"The playbook “{playbook.name}” uses the cache prefix “{FORMER_EXAMPLE_PREFIX}”, which the editor "
                "used to fill in as an example. Correct it unless it is yours."
            )
        if _may_switch_without_target(definition, environments):
            yield (
                f"The playbook “{playbook.name}” does not count as a release rollback. If its manual step or workflow "
                "switches the release, mention {target.version} in that step. Otherwise, set keeps_release."
            )


def _may_switch_without_target(definition: Definition, environments: list[Environment]) -> bool:
    if definition.keeps_release or Operation.ROLL_BACK not in predict_operations(definition, assume_switch=True):
        return False
    return any(
        definition.applies_to.includes_service(environment.service.known_slugs)
        and not switches_release(definition, environment)
        for environment in environments
    )
