"""Finds a viewer's rarer kinds of work in one query, so that "Needs you" can skip the queries for those it lacks."""

from __future__ import annotations

from datetime import timedelta
from typing import TypedDict

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import CharField, Exists, JSONField, OuterRef
from django.db.models.functions import Cast, JSONObject, Now

from apps.accounts.events import ROLE_ASSIGNED
from apps.accounts.models import Person
from apps.communications.token_expiry import get_expiring_tokens
from apps.core.database_functions import database_function
from apps.incidents.lifecycle import get_pending_handovers
from apps.postmortems.models import Postmortem
from apps.postmortems.states import PostmortemState
from apps.status_pages.models import StatusPage
from apps.status_pages.status_page import get_undecided_outages
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.models import Event

NEW_ROLE_PERIOD = timedelta(hours=24)


class PersonalWork(TypedDict):
    handover_numbers: list[int]  # of the incidents whose command the viewer has yet to accept
    role_event_ids: list[str]
    has_review_requests: bool
    has_expiring_tokens: bool  # anywhere in the organisation
    has_undecided_outages: bool  # likewise, if its status page is public
    needs_outage_setting: bool


def load_personal_work(person: Person) -> PersonalWork:
    work: PersonalWork = Person.objects.values_list(_select_personal_work(), flat=True).get(pk=person.pk)
    return work


@database_function(Person, JSONField())
def _select_personal_work() -> JSONObject:
    role_events = Event.objects.filter(
        organisation=OuterRef("organisation"),
        subject_kind=get_subject_kind(Person),
        subject_id=Cast(OuterRef("pk"), CharField()),
        kind=ROLE_ASSIGNED.name,
        actor__isnull=False,
        occurred_at__gt=Now() - NEW_ROLE_PERIOD,
    )
    drafts = Postmortem.objects.filter(requested_reviewer=OuterRef("pk"), state=PostmortemState.DRAFT)
    public_pages = StatusPage.objects.filter(organisation=OuterRef("organisation"), open=True)
    outages = get_undecided_outages().filter(organisation=OuterRef("organisation"))
    return JSONObject(
        handover_numbers=ArraySubquery(get_pending_handovers().filter(commander=OuterRef("pk")).values("number")),
        role_event_ids=ArraySubquery(role_events.order_by().values("pk")),
        has_review_requests=Exists(drafts),
        has_expiring_tokens=Exists(get_expiring_tokens().filter(organisation=OuterRef("organisation"))),
        has_undecided_outages=Exists(public_pages.filter(Exists(outages))),
        needs_outage_setting=Exists(public_pages.filter(shows_outages=None)),
    )
