"""Tells everyone who was notified of a problem how it ended. These messages wake no one."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from django.conf import settings
from django.db.models import Q, QuerySet

from apps.accounts.models import Person
from apps.accounts.permissions import Scope, Visibility, get_internal_visibility, get_scope
from apps.approvals.models import Vote
from apps.communications.releases.failed_verifications import build_notice_filter
from apps.deployments.models import Deployment
from apps.detection.events import ALARM_REVIEWED
from apps.detection.models import IncidentDetection
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.events import REOPENED, RESOLVED
from apps.incidents.models import Incident
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.outbox import enqueue, fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.paging.lifecycle import find_stop_reason
from apps.rollbacks import events as run_events
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.timeline.audit_log import get_events_about
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

OUTCOME_PREFIX = "ended:"  # deduplication key prefix of a rollback's outcome
RESULT_KINDS = (
    run_events.SUCCEEDED,
    run_events.FAILED,
    run_events.CANCELLED,
    run_events.DID_NOT_HELP,
    run_events.MADE_WORSE,
    run_events.PARTLY_HELPED,
    run_events.UNDO_ASSESSED,
    run_events.STAGE_FAILED,
)


def get_sent_outcomes(rollback: Rollback | RollbackGroup) -> QuerySet[Notification]:
    """Return the personal messages that announced the outcome of a run or a group."""
    personal = Notification.objects.filter(organisation=rollback.organisation_id, person__isnull=False)
    return personal.filter(deduplication_key__startswith=f"{OUTCOME_PREFIX}{rollback.pk}")


def send_outcome(
    runs: Sequence[Rollback],
    render: Callable[[Visibility], str],
    *,
    subject: str,
    deduplication_key: str,
    link_url: str,
) -> None:
    """Notify the runs' requester, the commander, and everyone who knows of the incident or the failed release."""
    incident = runs[0].incident.merged_into or runs[0].incident
    notifications = _get_problem_notifications(incident, [run.previous for run in runs])
    involved = _build_informed_filter(incident, notifications) | Q(pk__in=[runs[0].requester_id, incident.commander_id])
    scopes = [get_scope(run) for run in runs]
    _send(
        Person.objects.filter(involved),
        incident,
        scopes,
        render,
        subject=subject,
        deduplication_key=deduplication_key,
        link_url=link_url,
    )


@event_handler("announce incident outcomes", RESOLVED, ALARM_REVIEWED)
def announce_incident_outcome(event: Event) -> None:
    """Send one message when an incident is resolved or dismissed, except to those told that a rollback fixed it."""
    incident = event.incident
    assert incident is not None
    is_dismissed = IncidentDetection.objects.filter(incident=incident, confirmed=False).exists()
    is_current = incident.resolved_at if event.kind == RESOLVED.name else is_dismissed and not incident.resolved_at
    if not is_current or incident.merged_into_id:
        return
    open_pages = incident.pages.none() if incident.resolved_at else incident.pages.filter(resolved_at=None, sender=None)
    if any(find_stop_reason(page, since=page.routed_at) is None for page in open_pages):  # not all of it was false
        return
    notifications = _get_problem_notifications(incident, [])
    is_fixed = _has_rollback_worked(incident)
    outcomes = notifications.filter(deduplication_key__startswith=OUTCOME_PREFIX) if is_fixed else notifications.none()
    reopenings = get_events_about(incident).filter(kind=REOPENED.name).order_by("-seq")
    if reopenings:
        outcomes = outcomes.filter(created_at__gt=reopenings[0].recorded_at)
    informed = Person.objects.filter(_build_informed_filter(incident, notifications))
    people = informed.exclude(pk__in=outcomes.values("person"))

    label = "Resolved" if incident.resolved_at else "False positive"
    text = f"{incident.reference}: {incident.title}\n{event.text.rstrip('.')}."
    _send(
        [person for person in people if person.pk != event.actor_id],
        incident,
        [get_scope(incident)],
        lambda visibility: text,
        subject=fit_subject(f"{label}: {incident.reference} in {{}}: {{}}", incident.environment, incident.title),
        # Resolving a false positive sends nothing more, unless someone was paged again since.
        deduplication_key=f"incident-outcome:{incident.pk}:{len(reopenings)}:{incident.pages.count()}:{is_dismissed}",
        link_url=incident.get_absolute_url(),
    )


def _has_rollback_worked(incident: Incident) -> bool:
    """Return whether the last word on the incident's rollbacks is a success, not a failure or a later warning."""
    results = Event.objects.filter(build_incident_filter(incident.pk), kind__in=[kind.name for kind in RESULT_KINDS])
    return results.order_by("seq").values_list("kind", flat=True).last() == run_events.SUCCEEDED.name


def _get_problem_notifications(incident: Incident, deployments: Sequence[Deployment | None]) -> QuerySet[Notification]:
    """Return the personal notifications about an incident, its duplicates, and its releases' failed verifications."""
    incidents = [incident, *incident.duplicates.all()]
    is_about_problem = Q(incident__in=incidents)
    for deployment in filter(None, {*deployments, *(member.suspect for member in incidents)}):
        is_about_problem |= build_notice_filter(deployment)
    personal = Notification.objects.filter(organisation=incident.organisation_id, person__isnull=False)
    return personal.filter(is_about_problem).exclude(state="given_up")


def _build_informed_filter(incident: Incident, notifications: QuerySet[Notification]) -> Q:
    """Match the recipients and the incident's voters, since someone who votes before the announcement gets none."""
    votes = Vote.all_objects.filter(build_incident_filter(incident.pk, "approval_request__incident"))
    return Q(pk__in=notifications.values("person")) | Q(pk__in=votes.values("person"))


def _send(
    people: Iterable[Person],
    incident: Incident,
    scopes: Sequence[Scope],
    render: Callable[[Visibility], str],
    *,
    subject: str,
    deduplication_key: str,
    link_url: str,
) -> None:
    """Queue an email, a push notification and a direct message for each active person who may see one of `scopes`."""
    visibilities = {person: get_internal_visibility(person) for person in people if person.active}
    readers = {person: visible for person, visible in visibilities.items() if any(map(visible.includes, scopes))}
    texts_by_visibility = {visibility: render(visibility) for visibility in set(readers.values())}
    texts = {person.pk: texts_by_visibility[visibility] for person, visibility in readers.items()}
    channels = RecipientChannels(readers, incident, incident.organisation_id)
    notify_people(
        channels,
        lambda person: texts[person.pk],
        subject=subject,
        link_url=link_url,
        deduplication_key=deduplication_key,
        scopes=scopes,
        incident=incident,
    )
    for chat, accounts in channels.chats:
        for person_id, account in accounts.items():
            enqueue(
                chat,
                f"{texts[person_id]}\n{settings.BASE_URL}{link_url}",
                deduplication_key=f"{deduplication_key}:{person_id}",
                scopes=scopes,
                channel=account,
                person_id=person_id,
                delivery_channel=PersonalChannel.CHAT,
                incident=incident,
            )
