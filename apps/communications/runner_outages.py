"""Notifies administrators and chat channels once when a runner becomes unavailable or outdated."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import list_roles_with_permission
from apps.core.ids import new_id
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each, run_phases
from apps.deployments.models import EnvironmentConnection
from apps.notifications.kinds import NotificationKind
from apps.notifications.outbox import enqueue, fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.time_format import format_local_time
from apps.providers.events import RUNNER_OUTDATED
from apps.providers.models import Connection, Runner
from apps.providers.runners import (
    claim_outages,
    describe_unsupported_version,
    get_reconnected_runners,
    get_reportable_outages,
    get_unnoticed_outages,
    track_outages,
)
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event
from rollback_portal.text import pluralise

MAX_LISTED_RUNNERS = 10


@periodic_task(
    "report runner outages",
    interval_seconds=10,
    due=[get_unnoticed_outages, get_reconnected_runners, get_reportable_outages],
)
def report_outages() -> int:
    """Update the runners' outages and report those that are due. Return the number of changes."""
    change_count = sum(run_phases(track_outages))
    organisation_ids = set(get_reportable_outages().values_list("organisation_id", flat=True))
    return change_count + sum(process_each(organisation_ids, _report_organisation))


@transaction.atomic
def _report_organisation(organisation_id: UUID) -> int:
    """Report the organisation's unreported outages in chat and to its administrators. Return the number of runners."""
    runners = claim_outages(organisation_id)
    if not runners:  # another worker reported them
        return 0
    deduplication_key = f"runner-outage:{new_id()}"  # unique to this report
    link = reverse("providers:runners")
    for chat, affected_runners in _group_by_chat(runners).items():
        enqueue(
            chat,
            f"{_build_text(affected_runners)}\n{settings.BASE_URL}{link}",
            deduplication_key=deduplication_key,
            kind=NotificationKind.RUNNER_OUTAGE,
            scopes=(),
        )
    channels = RecipientChannels(list_administrators(organisation_id), subject=None, organisation_id=organisation_id)
    subject = fit_subject("Runner “{}” is unavailable", runners[0])
    if len(runners) > 1:
        subject = f"{len(runners)} runners are unavailable"
    notify_people(
        channels,
        _build_text(runners),
        deduplication_key=deduplication_key,
        kind=NotificationKind.RUNNER_OUTAGE,
        scopes=(),
        subject=subject,
        link_url=link,
    )
    return len(runners)


@event_handler("announce outdated runners", RUNNER_OUTDATED)
def announce_outdated_runner(event: Event) -> None:
    """Say how to upgrade the runner, unless that has happened since."""
    runner = Runner.objects.get(pk=event.subject_id)
    if not runner.is_outdated:
        return
    text = f"Rollback steps that use “{runner}” cannot run. {describe_unsupported_version(runner)}"
    deduplication_key = f"runner-outdated:{event.pk}"
    link = reverse("providers:runner", args=[runner.pk])
    for chat in _group_by_chat([runner]):
        enqueue(
            chat,
            f"{text}\n{settings.BASE_URL}{link}",
            deduplication_key=deduplication_key,
            kind=NotificationKind.RUNNER_OUTAGE,
            scopes=(),
        )
    administrators = list_administrators(event.organisation_id)
    notify_people(
        RecipientChannels(administrators, subject=None, organisation_id=event.organisation_id),
        text,
        deduplication_key=deduplication_key,
        kind=NotificationKind.RUNNER_OUTAGE,
        scopes=(),
        subject=fit_subject("Runner “{}” needs an upgrade", runner),
        link_url=link,
    )


def list_administrators(organisation_id: UUID) -> list[Person]:
    """Return the active members who may administer the organisation."""
    slugs = [role.slug for role in list_roles_with_permission(organisation_id, ADMINISTER)]
    people = Person.objects.filter(organisation_id=organisation_id, active=True, roles__slug__in=slugs)
    return list(people.select_related("user", "organisation").distinct())


def _group_by_chat(runners: Sequence[Runner]) -> dict[Connection, list[Runner]]:
    """Return the chat connections of the environments that depend on these runners, each with its runners."""
    # Join each environment's chat link to the runners of that environment's other connections.
    links = EnvironmentConnection.objects.filter(
        role="chat", environment__archived_at=None, environment__connections__connection__runner__in=runners
    )
    runner_ids_by_chat = defaultdict(set)
    for chat_id, runner_id in links.values_list("connection", "environment__connections__connection__runner"):
        runner_ids_by_chat[chat_id].add(runner_id)

    runners_by_chat = {}
    for chat in Connection.objects.filter(pk__in=list(runner_ids_by_chat)):
        runners_by_chat[chat] = [runner for runner in runners if runner.pk in runner_ids_by_chat[chat.pk]]
    return runners_by_chat


def _build_text(runners: Sequence[Runner]) -> str:
    lines = [_describe_outage(runner) for runner in runners[:MAX_LISTED_RUNNERS]]
    if len(runners) > MAX_LISTED_RUNNERS:
        lines.append(f"{len(runners)} runners are unavailable in total.")
    lines.append(f"Rollback steps that use {pluralise(len(runners), 'it', 'them')} cannot run.")
    return "\n".join(lines)


def _describe_outage(runner: Runner) -> str:
    if runner.revoked_at:
        return f"Runner “{runner}” is revoked, but connections still use it."
    if runner.last_seen_at is None:
        return f"Runner “{runner}” has not connected since it enrolled."
    return f"Runner “{runner}” is offline, last seen at {format_local_time(runner.organisation, runner.last_seen_at)}."
