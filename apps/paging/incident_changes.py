"""Stops, resumes or hands over an incident's pages when the incident changes."""

from __future__ import annotations

from django.db.models import Q

from apps.accounts.models import Person
from apps.approvals.events import APPROVED, REJECTED, REQUEST_CONFIRMED
from apps.core.clock import database_now
from apps.deployments.models import Environment
from apps.detection.events import ALARM_REVIEWED
from apps.detection.models import IncidentDetection
from apps.incidents.events import COMMAND_TAKEN, MOVED, SEVERITY_CHANGED, SeverityChangeDetails
from apps.incidents.impact import get_environment_ids, get_environments
from apps.incidents.lifecycle import is_urgent
from apps.incidents.models import URGENT_SEVERITIES, Incident
from apps.notifications.audiences import is_internal_channel
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.paging import lifecycle, recipients
from apps.paging.alert_paging import get_due_requests
from apps.paging.models import Page, PageLevel, PageState, StopReason
from apps.paging.pagerduty_incidents import PAGING_ROLE
from apps.rollbacks.events import AUTHORISED, HELPED
from apps.rollbacks.models import Rollback
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("review pages", SEVERITY_CHANGED, ALARM_REVIEWED, COMMAND_TAKEN)
def review_pages(event: Event) -> None:
    """Stop the pages that a responder's decision made unnecessary, or page again if the event reverses one."""
    incident = _lock_and_review(event)
    if incident.resolved_at or not is_urgent(incident) or not _is_reversal(event, incident):
        return
    for environment in get_environments(incident):
        pages = Page.objects.for_on_call().filter(
            incident=incident, environment=environment, severity__in=URGENT_SEVERITIES
        )
        latest = pages.order_by("triggered_at").last()
        if latest is None or latest.stop_reason not in (StopReason.LOWERED, StopReason.DISMISSED):
            continue
        if not pages.unresolved().exists() and not _is_about_to_page(incident, Q(environment=environment)):
            cause = lifecycle.PageCause.from_page(latest, f"alarm:resumed:{latest.pk}", environment)
            lifecycle.trigger(lifecycle.build_page(incident, cause), recipients.list_pagers(environment))


@event_handler("stop pages after a recovery", HELPED)
def stop_recovered_pages(event: Event) -> None:
    """Stop escalating a monitor's page once its rollback has ended the failure. An alert may have another cause."""
    run = Rollback.objects.filter(pk=event.subject_id, automatic_proposal__isnull=False).first()
    if run is None:
        return
    incident = lifecycle.lock_incident(run.incident_id)
    for page in lifecycle.get_unanswered_pages().filter(
        incident=incident, environment=run.environment_id, alert=None, sender=None, triggered_at__lte=event.occurred_at
    ):
        lifecycle.resolve_after_recovery(page)


@event_handler("acknowledge pages after a decision", APPROVED, REJECTED, REQUEST_CONFIRMED, AUTHORISED)
def acknowledge_own_pages(event: Event) -> None:
    """Whoever votes in an incident or starts its rollback has answered the pages that they had been sent."""
    if event.incident_id is None or event.actor is None:
        return
    incident = lifecycle.lock_incident(event.incident_id)
    is_answered = Q(
        incident=incident, notifications__person=event.actor, notifications__created_at__lte=event.occurred_at
    )
    if not hasattr(incident, "drill"):  # an outage's page has no commander to answer it, so any responder counts
        for environment_id in sorted(get_environment_ids(incident)):
            lifecycle.lock_failure_pages(environment_id)
            is_answered |= Q(incident=None, environment=environment_id, triggered_at__lte=event.occurred_at)
    for page in Page.objects.triggered().filter(is_answered).distinct():
        if lifecycle.may_acknowledge(event.actor, page):
            lifecycle.record_acknowledgement(page, by=event.actor)


def _lock_and_review(event: Event) -> Incident:
    assert event.incident_id is not None
    incident = lifecycle.lock_incident(event.incident_id)
    for page in Page.objects.unresolved().filter(incident=incident).order_by("triggered_at"):
        lifecycle.review(page)
    return incident


def _is_reversal(event: Event, incident: Incident) -> bool:
    """Return whether the event made the incident urgent or confirmed its alert, with no dismissal since."""
    detections = IncidentDetection.objects.filter(incident=incident)
    if event.kind == SEVERITY_CHANGED.name:
        is_dismissed_since = detections.filter(confirmed=False, reviewed_at__gt=event.occurred_at).exists()
        return SeverityChangeDetails.parse(event.details).before not in URGENT_SEVERITIES and not is_dismissed_since
    return event.kind == ALARM_REVIEWED.name and detections.filter(confirmed=True).exists()


def _is_about_to_page(incident: Incident, *conditions: Q) -> bool:
    requests = get_due_requests().filter(*conditions, incident=incident, severity__in=URGENT_SEVERITIES)
    return requests.filter(Q(is_batch=False) | Q(alert__ended_at=None)).exists()


@event_handler("transfer pages after a move", MOVED)
def transfer_pages(move: Event) -> None:
    """Close the old team's pages after an incident changes environment, and page the new team."""
    incident = _lock_and_review(move)
    later_moves = Event.objects.filter(incident=incident, kind=MOVED.name, seq__gt=move.committed_seq)
    if incident.pk != move.incident_id or incident.resolved_at or later_moves.exists():
        return
    _transfer_direct_pages(incident)
    pages = list(Page.objects.unresolved().for_on_call().filter(incident=incident).order_by("severity", "triggered_at"))
    if not any(page.routed_at < move.occurred_at for page in pages) and not _needs_first_page(incident, move):
        return

    affected_ids = get_environment_ids(incident)
    new_team_pages = [page for page in pages if _is_with_new_team(page, incident.environment)]
    old_team_pages = [page for page in pages if page not in new_team_pages and page.environment_id not in affected_ids]
    unanswered_old_pages = [page for page in old_team_pages if page.state == PageState.TRIGGERED]
    for page in old_team_pages:
        lifecycle.resolve(page, StopReason.MOVED)

    Page.objects.filter(pk__in=[page.pk for page in pages]).update(routed_at=database_now())
    # A page's environment decides who may see it, so move the remaining pages out of unaffected environments.
    open_pages = Page.objects.unresolved().filter(incident=incident)
    open_pages.exclude(environment__in=affected_ids).update(environment=incident.environment)

    needs_first_page = is_urgent(incident) and not new_team_pages
    if not unanswered_old_pages and not needs_first_page:
        return
    key = f"alarm:moved:{move.pk}"
    cause = lifecycle.PageCause(key, incident.severity, incident.title, incident.environment, headline=incident.title)
    if replaced_pages := unanswered_old_pages or old_team_pages:
        cause = lifecycle.PageCause.from_page(replaced_pages[0], key, incident.environment)
    lifecycle.trigger(lifecycle.build_page(incident, cause), recipients.list_pagers(incident.environment))


def _transfer_direct_pages(incident: Incident) -> None:
    """Move direct pages with their incident, and close those whose recipients have all lost access."""
    affected_ids = get_environment_ids(incident)
    for page in Page.objects.unresolved().filter(incident=incident).exclude(target_person=None, target_role=None):
        if not _has_recipient_with_access(page, incident.environment):
            lifecycle.resolve(page, StopReason.MOVED)
        elif page.environment_id not in affected_ids:
            page.environment = incident.environment
            page.save(update_fields=["environment"])


def _needs_first_page(incident: Incident, move: Event) -> bool:
    """Return whether the new team must be paged although no page awaits a handover."""
    connections = {link.role: link.connection for link in incident.environment.connections.select_related("connection")}
    has_chat = CHAT_ROLE in connections and is_internal_channel(connections[CHAT_ROLE])
    has_only_chat = has_chat and PAGING_ROLE not in connections  # such a team learns of it from the chat
    later_pages = Page.objects.for_on_call().filter(incident=incident, routed_at__gte=move.occurred_at)
    is_paged = later_pages.exists() or _is_about_to_page(incident)
    return is_urgent(incident) and not has_only_chat and not is_paged


def _is_with_new_team(page: Page, environment: Environment) -> bool:
    """Return whether the page has already reached the team of the incident's new primary environment."""
    if pagers := recipients.list_pagers(environment):  # the team's own paging services, such as PagerDuty
        return page.notifications.filter(connection__in=pagers, page_level=PageLevel.PAGER).exists()

    # Without a paging service, any recipient who can read the environment's incidents counts as its team.
    return _has_recipient_with_access(page, environment)


def _has_recipient_with_access(page: Page, environment: Environment) -> bool:
    people = Person.objects.filter(pk__in=page.notifications.values("person"), active=True)
    return any(recipients.has_access(person, environment) for person in people)
