"""Hands an incident's pages to the new team when the incident moves to another environment."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import EnvironmentConnection
from apps.incidents.events import MOVED
from apps.incidents.models import URGENT_SEVERITIES, Incident
from apps.incidents.scope import get_environment_ids
from apps.incidents.terms import is_urgent
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.paging import lifecycle, recipients
from apps.paging.alert_paging import has_unannounced_signal
from apps.paging.models import Page, PageLevel, PageState
from apps.paging.pagerduty_incidents import PAGING_ROLE
from apps.timeline.models import Event


def get_moved_incidents() -> QuerySet[Incident]:
    """Return the open incidents that moved to another environment, whose on-call team may now need to be paged."""
    moves = Event.objects.filter(incident=OuterRef("pk"), kind=MOVED.name)
    latest_move_time = Subquery(moves.order_by("-occurred_at").values("occurred_at")[:1])
    incidents = Incident.objects.active().alias(moved_at=latest_move_time)
    pages = Page.objects.filter(incident=OuterRef("pk"))
    has_page_from_before_move = Exists(pages.filter(resolved_at=None, routed_at__lt=OuterRef("moved_at")))
    has_page_since_move = Exists(pages.filter(routed_at__gte=OuterRef("moved_at")))
    is_recent_move_without_page = Q(moved_at__gt=Now() - timedelta(hours=1)) & ~has_page_since_move

    # A team with a chat but no paging service learns of the incident from the chat, so it gets no first page.
    links = EnvironmentConnection.objects.filter(environment=OuterRef("environment"))
    has_only_chat = Exists(links.filter(role=CHAT_ROLE)) & ~Exists(links.filter(role=PAGING_ROLE))
    needs_first_page = Q(severity__in=URGENT_SEVERITIES) & is_recent_move_without_page & ~has_only_chat
    return incidents.filter(has_page_from_before_move | needs_first_page)


@periodic_task("transfer pages after a move", interval_seconds=3, due=[get_moved_incidents])
def transfer_pages() -> int:
    """Review the pages of the incidents that have moved. Return the number of new pages."""
    return sum(process_each(get_moved_incidents(), _transfer))


@transaction.atomic
def _transfer(incident: Incident) -> bool:
    """Close the old team's pages after an incident changes environment. Return whether the new team was paged."""
    incident = lifecycle.lock_incident(incident.pk)
    if not get_moved_incidents().filter(pk=incident.pk).exists():  # another worker was first
        return False

    affected_ids = get_environment_ids(incident)
    pages = list(Page.objects.unresolved().filter(incident=incident).order_by("severity", "triggered_at"))
    if not pages and has_unannounced_signal(incident):  # a pending alert is about to page the new team anyway
        return False
    new_team_pages = [page for page in pages if _is_with_new_team(page)]
    old_team_pages = [page for page in pages if page not in new_team_pages and page.environment_id not in affected_ids]
    unanswered_old_pages = [page for page in old_team_pages if page.state == PageState.TRIGGERED]
    for page in old_team_pages:
        lifecycle.resolve(page)

    # Mark the pages as handled, so that `get_moved_incidents` does not return the incident for them again.
    Page.objects.filter(pk__in=[page.pk for page in pages]).update(routed_at=database_now())
    # A page's environment decides who may see it, so move the remaining pages out of unaffected environments.
    open_pages = Page.objects.unresolved().filter(incident=incident)
    open_pages.exclude(environment__in=affected_ids).update(environment=incident.environment)

    needs_first_page = is_urgent(incident) and not new_team_pages
    if not unanswered_old_pages and not needs_first_page:
        return False
    cause = _build_cause(incident, unanswered_old_pages or old_team_pages)
    lifecycle.trigger(lifecycle.build_page(incident, cause), recipients.list_pagers(incident.environment))
    return True


def _is_with_new_team(page: Page) -> bool:
    """Return whether the page has already reached the team of the incident's new primary environment."""
    environment = page.incident.environment
    if pagers := recipients.list_pagers(environment):  # the team's own paging services, such as PagerDuty
        return page.notifications.filter(connection__in=pagers, page_level=PageLevel.PAGER).exists()

    # Without a paging service, any recipient who can read the environment's incidents counts as its team.
    people = Person.objects.filter(pk__in=page.notifications.values("person"), active=True)
    return any(recipients.has_access(person, environment) for person in people)


def _build_cause(incident: Incident, replaced_pages: list[Page]) -> lifecycle.PageCause:
    """Return the details for paging a moved incident's new team: the first replaced page's, else the incident's."""
    move = Event.objects.filter(incident=incident.pk, kind=MOVED.name).latest("occurred_at")
    cause = lifecycle.PageCause(f"alarm:moved:{move.pk}", incident.severity, incident.title, incident.environment)
    if not replaced_pages:
        return cause
    page = replaced_pages[0]
    return replace(cause, severity=page.severity, title=page.title, alert=page.alert)
