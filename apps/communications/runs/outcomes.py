"""Tells everyone who was notified of a problem how it ended. These messages wake no one."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from uuid import UUID

from django.conf import settings
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.accounts.permissions import Scope, Visibility, get_internal_visibility, get_scope
from apps.approvals.models import Vote
from apps.communications.runs import message_history as history
from apps.deployments.models import Environment
from apps.detection.events import ALARM_REVIEWED
from apps.detection.models import IncidentDetection
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.events import REOPENED, RESOLVED
from apps.incidents.models import Incident
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people, send_direct_messages
from apps.paging.lifecycle import find_stop_reason
from apps.rollbacks import events as run_events
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import get_events_about
from apps.timeline.clock_corrections import list_corrected
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


def send_outcome(
    runs: Sequence[Rollback],
    render: Callable[[Visibility], str],
    *,
    subject: str,
    deduplication_key: str,
    kind: NotificationKind,
    link_url: str,
    state_text: str = "",
) -> None:
    """Notify the runs' requester, the commander, and everyone who knows of the incident or the failure."""
    incident = runs[0].incident.merged_into or runs[0].incident
    notifications = _get_problem_notifications(incident, runs)
    involved = _build_informed_filter(incident, notifications) | Q(pk__in=[runs[0].requester_id, incident.commander_id])
    scopes = [get_scope(run) for run in runs]
    send_quietly(
        Person.objects.filter(involved).exclude(pk__in=_list_canceller_ids(runs)),
        incident,
        scopes,
        render,
        subject=subject,
        deduplication_key=deduplication_key,
        kind=kind,
        link_url=link_url,
        state_text=state_text,
    )


def _list_canceller_ids(runs: Sequence[Rollback]) -> list[UUID]:
    """Return whoever cancelled a run before its first step, for whom its outcome would be only an echo."""
    run = runs[0]
    if run.group_id or run.state != RollbackState.CANCELLED or run.steps.exclude(started_at=None).exists():
        return []
    cancellations = get_events_about(run).filter(kind=run_events.CANCEL_REQUESTED.name)
    return [event.actor_id for event in cancellations if event.actor_id]


@event_handler("announce incident outcomes", RESOLVED, ALARM_REVIEWED)
def announce_incident_outcome(event: Event) -> None:
    """Send one message when an incident is resolved or dismissed, except to those told of its end already."""
    incident = event.incident
    assert incident is not None
    is_dismissed = IncidentDetection.objects.filter(incident=incident, confirmed=False).exists()
    is_current = incident.resolved_at if event.kind == RESOLVED.name else is_dismissed and not incident.resolved_at
    if not is_current or incident.merged_into_id:
        return
    open_pages = incident.pages.none() if incident.resolved_at else incident.pages.filter(resolved_at=None, sender=None)
    if any(find_stop_reason(page, since=page.routed_at) is None for page in open_pages):  # not all of it was false
        return
    history.lock_history(incident.organisation_id)
    reopenings = list_corrected(get_events_about(incident).filter(kind=REOPENED.name).order_by("-seq"))
    people = _list_awaiting_outcome(incident, reopenings[0] if reopenings else None)

    # Resolving a false positive sends nothing more, unless someone was paged again since.
    occurrence = f"{len(reopenings)}:{incident.pages.count()}:{is_dismissed}"
    label = "Resolved" if incident.resolved_at else "False positive"
    text = f"{incident.reference}: {incident.title}\n{event.text.rstrip('.')}."
    send_quietly(
        [person for person in people if person.pk != event.actor_id],
        incident,
        [get_scope(incident)],
        lambda visibility: text,
        subject=fit_subject(f"{label}: {incident.reference} in {{}}: {{}}", incident.environment, incident.title),
        deduplication_key=f"incident-outcome:{incident.pk}:{occurrence}",
        kind=NotificationKind.INCIDENT_OUTCOME,
        link_url=incident.get_absolute_url(),
    )


def _list_awaiting_outcome(incident: Incident, reopening: Event | None) -> list[Person]:
    """Return those who know of the incident, and who neither have heard nor are about to hear that it is over."""
    notifications = _get_problem_notifications(incident, [])
    informed = Person.objects.filter(_build_informed_filter(incident, notifications))
    approved = Rollback.objects.filter(build_incident_filter(incident.pk), approved_at__isnull=False)
    runs = list(approved.filter(is_unattended_drill=False).order_by("number"))
    # An earlier resolution or dismissal is left to the deduplication key, which knows whether it was reversed.
    messages = notifications.exclude(kind=NotificationKind.INCIDENT_OUTCOME)
    if reopening:
        messages = messages.filter(created_at__gt=reopening.recorded_at)
    reassured_ids = history.list_reassured_ids(messages, runs)
    people = [person for person in informed if person.pk not in reassured_ids]
    if runs and history.is_outcome_pending(runs[-1]):
        return [person for person in people if not get_internal_visibility(person).includes(get_scope(runs[-1]))]
    return people


def _get_problem_notifications(incident: Incident, runs: Sequence[Rollback]) -> QuerySet[Notification]:
    """Return the personal notifications about an incident, its duplicates, and the failures that the runs met."""
    is_about_problem = Q(incident__in=[incident, *incident.duplicates.all()])
    for run in runs:
        began_before_end = Q(started_at__lte=run.finished_at or Now()) | Q(release_id__in=[run.previous_id])
        for failure in run.environment.failures.filter(began_before_end).exclude(ended_at__lt=run.proposed_at):
            failures = history.list_with_predecessors(failure)
            is_about_problem |= history.match_reports(failures) | Q(page__failure__in=failures)
    return history.get_personal_messages(incident.organisation_id).filter(is_about_problem)


def _build_informed_filter(incident: Incident, notifications: QuerySet[Notification]) -> Q:
    """Match the recipients and the incident's voters, since someone who votes before the announcement gets none."""
    votes = Vote.all_objects.filter(build_incident_filter(incident.pk, "approval_request__incident"))
    return Q(pk__in=notifications.values("person")) | Q(pk__in=votes.values("person"))


def send_quietly(
    people: Iterable[Person],
    topic: Incident | Environment,
    scopes: Sequence[Scope],
    render: Callable[[Visibility], str],
    *,
    subject: str,
    deduplication_key: str,
    kind: NotificationKind,
    link_url: str,
    state_text: str = "",
) -> None:
    """Queue an email, a push notification and a direct message for each active person who may see one of `scopes`."""
    visibilities = {person: get_internal_visibility(person) for person in people if person.active}
    readers = {person: visible for person, visible in visibilities.items() if any(map(visible.includes, scopes))}
    texts_by_visibility = {visibility: render(visibility) for visibility in set(readers.values())}
    texts = {person.pk: texts_by_visibility[visibility] for person, visibility in readers.items()}
    channels = RecipientChannels(readers, topic, topic.organisation_id)
    incident = topic if isinstance(topic, Incident) else None
    notify_people(
        channels,
        lambda person: texts[person.pk],
        subject=subject,
        link_url=link_url,
        deduplication_key=deduplication_key,
        kind=kind,
        scopes=scopes,
        incident=incident,
        state_text=state_text,
    )
    send_direct_messages(
        channels,
        lambda person: f"{texts[person.pk]}\n{settings.BASE_URL}{link_url}",
        deduplication_key=deduplication_key,
        kind=kind,
        scopes=scopes,
        incident=incident,
        state_text=state_text,
    )
