"""Whether an urgent alert in the environment would page anyone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from django.urls import reverse

from apps.accounts.models import Person
from apps.deployments.models import Environment
from apps.detection.models import AlertRule, Watch
from apps.incidents.models import URGENT_SEVERITIES
from apps.notifications.channel_health import Channel, ChannelHealth
from apps.paging import recipients
from apps.paging.models import PageLevel
from apps.people.on_call import get_on_call, list_assignments, list_rotations
from apps.providers.models import Connection
from apps.readiness.authorisation import MAX_LISTED_NAMES
from apps.readiness.checks.assignments import list_on_call_notes
from apps.readiness.checks.channels import build_channel_result
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from rollback_portal.text import join_names


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Report who would be paged now, with notes on anyone else in the schedules who could not do their duty.

    An environment without a P0 or P1 alert rule or monitor has a result only if there is such a note.
    """
    environment = context.environment
    rotations = list_rotations(environment.organisation_id)
    has_alerts = _has_urgent_alerts(environment)
    pagers = recipients.list_pagers(environment) if has_alerts else []
    on_call = [shift.person for rotation in rotations if (shift := get_on_call(rotation, context.now))]
    results = list(_check_alerts(environment, pagers, on_call)) if has_alerts else []

    causes = {result.cause for result in results}
    unreported = [row for row in list_assignments(rotations, context.now) if _get_cause(row.person) not in causes]
    notes = list_on_call_notes(unreported, environment, needs_channel=has_alerts and not pagers)
    if notes and not results:
        message = "The environment has no P0 or P1 alert rule or monitor."
        results = [CheckResult(CheckName.PAGING, ReadinessState.READY, message)]
    if notes:
        results[0] = replace(results[0], notes=tuple(notes), value="Ineligible on-call user")
    yield from results


def _has_urgent_alerts(environment: Environment) -> bool:
    rules = AlertRule.objects.filter(environment=environment, retired_at=None, severity__in=URGENT_SEVERITIES)
    rules = rules.filter(connection__removed_at=None)  # also matches rules without a connection, which apply to all
    monitors = Watch.objects.filter(environment=environment, ended_at=None, severity__in=URGENT_SEVERITIES)
    return rules.exists() or monitors.exists()


def _check_alerts(
    environment: Environment, pagers: Sequence[Connection], on_call: Sequence[Person]
) -> Iterator[CheckResult]:
    health = ChannelHealth(environment.organisation_id)
    if pagers:
        yield from (_check_pager(pager, health) for pager in pagers)
        return

    if not on_call:
        yield _check_administrators(environment, health)
        return

    person_results = [_check_person(person, environment, health) for person in on_call]
    problems = [result for result in person_results if result]
    yield from problems
    if not problems:
        name = on_call[0].name
        yield CheckResult(CheckName.PAGING, ReadinessState.READY, f"Urgent alerts page {name} first.", value=name)


def _check_pager(pager: Connection, health: ChannelHealth) -> CheckResult:
    if failure := health.find_failure(Channel(pager)):
        return build_channel_result(CheckName.PAGING, "Urgent alerts may not reach the pager.", failure)
    message = f"Urgent alerts are sent to {pager.name}."
    return CheckResult(CheckName.PAGING, ReadinessState.READY, message, value=pager.name)


def _check_administrators(environment: Environment, health: ChannelHealth) -> CheckResult:
    """Check that a page would reach an administrator. They are all paged immediately if no one is on call."""
    administrators = recipients.list_reachable(PageLevel.ADMINISTRATORS, environment)
    channels = {person: recipients.list_channels(person, environment) for person in administrators}
    outages = {person: health.find_outage(channels[person]) for person in administrators}
    # Email may still work, but it wakes no one, and colleagues usually share the quota.
    if failure := health.find_exhausted_quota([channel for person in administrators for channel in channels[person]]):
        return build_channel_result(CheckName.PAGING, "Urgent alerts may not wake an administrator.", failure)
    if names := [person.name for person, outage in outages.items() if outage is None]:
        message = f"Urgent alerts page {join_names(names, 'and', limit=MAX_LISTED_NAMES)}, because no one is on call."
        return CheckResult(CheckName.PAGING, ReadinessState.READY, message, value="Administrators")
    if failure := next(iter(outages.values()), None):
        return build_channel_result(CheckName.PAGING, "Urgent alerts may reach no one.", failure)
    message = "No one is on call for urgent alerts, and no administrator can be paged."
    fix = Fix(
        "Turn on a notification channel for an administrator, add an on-call schedule, or connect a pager.",
        reverse("communications:notification_settings"),
        FixAction.EDIT_NOTIFICATIONS,
    )
    return CheckResult(CheckName.PAGING, ReadinessState.AT_RISK, message, "paging:no_schedule", fix)


def _check_person(person: Person, environment: Environment, health: ChannelHealth) -> CheckResult | None:
    """Return why a page would not reach a user on call, or None if it would."""
    channels = recipients.list_channels(person, environment)
    if not recipients.has_access(person, environment):
        obstacle = "they cannot see this environment's incidents"
        instruction = "Give them a role with access to the environment, or put someone else on call."
        fix = Fix(
            instruction, reverse("people:person", args=[person.pk], fragment="assign-role"), FixAction.ASSIGN_ROLE
        )
    elif not channels:
        obstacle = "they have no notification channel"
        instruction = "Ask them to turn on a notification channel, set up email, or put someone else on call."
        fix = Fix(instruction, reverse("people:on_call"), FixAction.EDIT_SCHEDULE)
    elif failure := health.find_outage(channels):
        return build_channel_result(CheckName.PAGING, f"{person.name} is on call but has no working channel.", failure)
    elif failure := health.find_exhausted_quota(channels):
        return build_channel_result(CheckName.PAGING, f"{person.name} is on call but may not be woken.", failure)
    else:
        return None
    message = f"{person.name} is on call but cannot be paged, because {obstacle}."
    return CheckResult(CheckName.PAGING, ReadinessState.AT_RISK, message, _get_cause(person), fix)


def _get_cause(person: Person) -> str:
    return f"paging:{person.pk}"
