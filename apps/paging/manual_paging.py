"""Lets a responder page a user, a role or the on-call responder."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from math import ceil

from django.db import transaction

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.core.api.problems import RateLimitError
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.ids import new_id
from apps.deployments.models import Environment
from apps.incidents.duplicates import raise_if_merged
from apps.incidents.impact import get_environments
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.paging import escalation, events, lifecycle, recipients
from apps.paging.models import Page, PageLevel
from apps.providers.models import Connection
from apps.timeline.audit_log import record_event
from rollback_portal.text import join_names

MAX_MESSAGE_LENGTH = 300
DUPLICATE_WINDOW = timedelta(minutes=1)
MAX_PAGES_PER_TARGET = 5  # from one sender, so that no one can use up a colleague's allowance
RATE_LIMIT_WINDOW = timedelta(minutes=10)
NO_ONE_ON_CALL_MESSAGE = "No one else is on call and reachable."

PageTarget = Person | Role | None  # None is the on-call responder


@dataclass(frozen=True)
class Routing:
    """The first recipients of a page."""

    level: PageLevel
    people: Sequence[Person] = ()
    pagers: Sequence[Connection] = ()

    @property
    def names(self) -> str:
        return join_names([person.name for person in self.people] + [pager.name for pager in self.pagers], "and")


def route_to_on_call(environments: Sequence[Environment], sender: Person) -> Routing | None:
    """Return whom the sender's page would reach first, if anyone. The first environment is the primary one."""
    pagers = [
        pager
        for environment in environments
        if recipients.has_access(sender, environment)
        for pager in recipients.list_pagers(environment)
    ]
    if pagers:
        return Routing(PageLevel.PAGER, pagers=list(dict.fromkeys(pagers)))
    for level in (*recipients.ON_CALL_LEVELS, PageLevel.ADMINISTRATORS):
        if people := recipients.list_reachable(level, environments[0], sender):
            return Routing(level, people)
    return None


def require_may_page(by: Person, incident: Incident) -> None:
    """Raise `ForbiddenError` unless `by` is a responder, or `ApplicationError` unless the incident is open."""
    may(by, SEE_INTERNAL, incident).raise_if_denied()
    may_lead(by, incident).raise_if_denied()
    raise_if_merged(incident, by)
    if incident.resolved_at:
        raise ApplicationError(
            f"{incident.reference} is resolved, so no one was paged. Reopen it or declare a new incident.",
            code="incident_resolved",
        )


@transaction.atomic
def send_page(incident: Incident, *, by: Person, target: PageTarget = None, message: str = "") -> Page:
    """Page the target. If `by` has just sent an identical page that is still unanswered, return that one instead.

    Raises like `require_may_page`, `InvalidInputError` if no one would receive the page, and `RateLimitError`.
    """
    incident = Incident.objects.select_for_update(no_key=True).get(pk=incident.pk)
    require_may_page(by, incident)
    message = " ".join(message.split())
    if len(message) > MAX_MESSAGE_LENGTH:
        raise InvalidInputError(f"The message must be at most {MAX_MESSAGE_LENGTH} characters.", field="message")
    routing = _route(incident, by, target)
    cause = lifecycle.PageCause(
        f"alarm:manual:{new_id()}", incident.severity, incident.title, incident.environment, sender=by, message=message
    )
    page = lifecycle.build_page(incident, cause)
    page.target_person = target if isinstance(target, Person) else None
    page.target_role = target if isinstance(target, Role) else None
    duplicates = Page.objects.triggered().filter(
        incident=incident,
        sender=by,
        target_person=page.target_person,
        target_role=page.target_role,
        message=message,
        triggered_at__gt=page.triggered_at - DUPLICATE_WINDOW,
    )
    if duplicate := duplicates.first():
        return duplicate
    _enforce_rate_limit(page)

    names = routing.names if target else "the on-call responder"  # escalation records each level's names
    record_event(events.PAGE_SENT, page, by=by, incident=incident, names=names, message=message or page.title)
    if page.is_direct:
        page.level = routing.level
        page.save()
        escalation.send_to_people(page, routing.level, routing.people)
    else:
        lifecycle.trigger(page, routing.pagers)
    return page


def _enforce_rate_limit(page: Page) -> None:
    """Count the sender's pages to this target in all incidents, because a responder can declare more."""
    window_start = page.triggered_at - RATE_LIMIT_WINDOW
    recent = Page.objects.filter(
        organisation_id=page.organisation_id,
        sender=page.sender,
        target_person=page.target_person,
        target_role=page.target_role,
        triggered_at__gt=window_start,
    )
    if not page.is_direct:  # each environment can have its own on-call responder
        recent = recent.filter(environment=page.environment)
    sent_times = list(recent.order_by("-triggered_at").values_list("triggered_at", flat=True)[:MAX_PAGES_PER_TARGET])
    if len(sent_times) == MAX_PAGES_PER_TARGET:
        wait_seconds = ceil((sent_times[-1] - window_start).total_seconds())
        raise RateLimitError(
            f"No one was paged, because you have just paged them {MAX_PAGES_PER_TARGET} times. Page someone else, or "
            f"try again in {ceil(wait_seconds / 60)} min.",
            retry_after=wait_seconds,
        )


def _route(incident: Incident, sender: Person, target: PageTarget) -> Routing:
    """Return the first recipients, or raise `InvalidInputError` with the reason that there are none."""
    environment = incident.environment
    if target is None:
        if routing := route_to_on_call(get_environments(incident), sender):
            return routing
        reason = f"{NO_ONE_ON_CALL_MESSAGE} Page a user or a role instead."
    elif isinstance(target, Role):
        members = Person.objects.filter(roles=target, active=True).exclude(pk=sender.pk).order_by("name")
        if people := recipients.filter_reachable(members, environment):
            return Routing(PageLevel.PRIMARY, people)
        condition = " with access to this incident and a notification channel" if members else ""
        reason = f"The role {target.name} has no other member{condition}. Page someone else."
    elif target == sender:
        reason = "You cannot page yourself. Page someone else."
    elif not target.active:
        reason = f"{target.name} is not an active user. Page someone else."
    elif not recipients.has_access(target, environment):
        reason = f"{target.name} cannot see this incident's details. Ask an administrator to give them access."
    elif not recipients.list_channels(target, environment):
        reason = f"{target.name} has no notification channel. Contact them directly, or page someone else."
    else:
        return Routing(PageLevel.PRIMARY, [target])
    raise InvalidInputError(f"No one was paged. {reason}", code="no_recipient")
