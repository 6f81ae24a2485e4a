"""The status page of an organisation: its parts, what is wrong with them, and what was, as everybody may read it.

Only what was told to everybody is read here, that customers see an incident, and what the outside probe measures. It
costs eleven queries, whatever happened; for some seconds all readers share one answer.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db import transaction
from django.db.models import Exists, OuterRef, Prefetch, Q
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.visibility import seen_by
from apps.communications import events, status_words
from apps.communications.maintenance.calendar import Calendar, calendar_of
from apps.communications.models import Component, Maintenance, StatusPage, Update
from apps.communications.status_page.parts import SHOWN, WORST_FIRST, Part, parts_of
from apps.deployments.environment_kinds import elsewhere
from apps.deployments.models import Environment
from apps.incidents.models import Affected, Incident
from apps.incidents.plain_text import plain
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.entries import moment
from apps.timeline.exceptions import Missing
from apps.timeline.models import Visibility

MOST_INCIDENTS = 60


WORDS_LIMIT = 1000


@dataclass(frozen=True)
class Told:
    """One incident with the words that were told to everybody, newest first. Without words only the part is named."""

    part: str
    incident: Incident
    updates: Sequence[Update]

    @property
    def touches(self) -> list[str]:
        """The parts of the service that it touches, once something was told to everybody."""
        return [one.part.name for one in self.incident.marked] if self.updates else []  # type: ignore[attr-defined]

    @property
    def title(self) -> str:
        """Its title, once something was told to everybody."""
        return self.incident.title if self.updates else status_words.PROBLEM_WITH.format(part=self.part)


@dataclass(frozen=True)
class PublicPage:
    """Everything on the page."""

    organisation: Organisation
    words: str
    parts: Sequence[Part]
    now: Sequence[Told]
    before: Sequence[Told]
    maintenance: Calendar
    start: datetime
    end: datetime
    mails: bool = False  # whether people can ask for its updates by mail

    @property
    def state(self) -> str:
        """How it stands all in all: the worst of the parts."""
        return next((state for state in WORST_FIRST if any(part.state == state for part in self.parts)), "unknown")

    @property
    def headline(self) -> str:
        """The same as people read it."""
        return status_words.ALL_PARTS[self.state]


def opened(slug: str) -> StatusPage:
    """Return the open page of an organisation. Raises Missing for a closed one as for an unknown organisation."""
    found = StatusPage.objects.select_related("organisation").filter(organisation__slug=slug, open=True).first()
    if found is None:
        raise Missing(status_words.NO_PAGE)
    return found


def public_page(page: StatusPage, now: datetime | None = None) -> PublicPage:
    """Return what everybody reads."""
    now = now or timezone.now()
    rows = Component.objects.filter(organisation_id=page.organisation_id)
    components = list(rows.select_related("environment__service"))
    names = {one.environment_id: one.name for one in components}
    told = [Told(names[one.environment_id], one, one.public_updates) for one in _incidents(page, names, now)]  # type: ignore[attr-defined]
    works = calendar_of(page.organisation_id, now, since=now - SHOWN)
    return PublicPage(
        organisation=page.organisation,
        words=page.words,
        parts=parts_of(components, [one.incident for one in told], works.under_way, now),
        now=[one for one in told if one.incident.resolved_at is None],
        before=[one for one in told if one.incident.resolved_at],
        maintenance=works,
        start=now - SHOWN,
        end=now,
        mails=page.mail_id is not None,
    )


def _incidents(page: StatusPage, names: dict[Any, str], now: datetime) -> list[Incident]:
    words = Update.objects.filter(audience=Visibility.PUBLIC)
    rows = Incident.objects.filter(organisation_id=page.organisation_id, environment_id__in=list(names))
    rows = rows.filter(Q(resolved_at=None) | Q(started_at__gte=now - SHOWN))
    rows = rows.filter(Exists(words.filter(incident=OuterRef("pk"))) | Q(externally_visible=True))
    rows = rows.prefetch_related(Prefetch("updates", words.order_by("-created_at"), to_attr="public_updates"))
    marked = Affected.objects.filter(client=None).select_related("part").order_by("part__position", "part__name")
    rows = rows.prefetch_related(Prefetch("affected", marked, to_attr="marked"))
    return list(rows.order_by("-started_at")[:MOST_INCIDENTS])


def of_organisation(organisation: Organisation) -> tuple[StatusPage, dict[Any, str]]:
    """Return the page as it is kept, or a closed one, and the names of its parts by environment."""
    page = StatusPage.objects.filter(organisation=organisation).first() or StatusPage(organisation=organisation)
    rows = Component.objects.filter(organisation=organisation)
    return page, {one.environment_id: one.name for one in rows}


def environments(person: Person) -> list[Environment]:
    """Return what somebody can put on the page: the environments in production that they see, by service."""
    rows = seen_by(Environment.objects.exclude(elsewhere()), person).select_related("service")
    return list(rows.order_by("service__name", "name").only("organisation", "name", "service__name"))


@transaction.atomic
def edit(
    organisation: Organisation, *, by: Any, open: bool, words: str, names: dict[Any, str],
    mail: Connection | None = None,
) -> StatusPage:  # fmt: skip
    """Say whether everybody may read the page, which environments stand on it under which names, and who mails it.

    Without `mail` nobody can subscribe. Raises Forbidden or Unacceptable.
    """
    may(by, ADMINISTER).or_refuse()
    words = plain(words, "words", limit=WORDS_LIMIT, required=False)
    names = {key: plain(name, "name", limit=120) for key, name in names.items()}
    page, _ = StatusPage.objects.select_for_update().get_or_create(organisation=organisation)
    before = page.open
    page.open, page.words, page.mail = open, words, mail
    page.save()
    seen = [place.pk for place in environments(by)]
    Component.objects.filter(organisation=organisation, environment__in=seen).exclude(environment__in=names).delete()
    for position, (key, name) in enumerate(names.items(), start=1):
        Component.objects.update_or_create(
            organisation=organisation, environment_id=key, defaults={"name": name, "position": position}
        )
    happened = events.PAGE_CHANGED if before == open else events.PAGE_OPENED if open else events.PAGE_CLOSED
    record(happened, page, by=by, parts=", ".join(names.values()) or "nothing")
    return page


def as_notice(page: PublicPage, address: str) -> dict[str, Any]:
    """Return how it stands now, with a sentence that can be shown as it is; `address` is the page's."""
    working_on = status_words.WORKING_ON.format(title=page.now[0].title) if page.now else ""
    return {
        "state": page.state,
        "notice": working_on or f"{page.headline}.",
        "url": address,
        "incidents": [_incident(one, address) for one in page.now],
        "maintenance": [_maintenance(one, address) for one in (*page.maintenance.under_way, *page.maintenance.ahead)],
    }


def _maintenance(one: Maintenance, address: str) -> dict[str, Any]:
    return {
        "id": str(one.pk),
        "title": one.title,
        "text": one.text,
        "starts_at": moment(one.starts_at),
        "ends_at": moment(one.ends_at),
        "parts": [part.component.name for part in one.parts.all()],
        "url": f"{address}#maintenance-{one.pk}",
    }


def _incident(one: Told, address: str) -> dict[str, Any]:
    newest = one.updates[0] if one.updates else None
    return {
        "id": str(one.incident.pk),
        "title": one.title,
        "part": one.part,
        "since": moment(one.incident.started_at),
        "phase": newest.phase if newest else None,
        "text": newest.text if newest else None,
        "told_at": moment(newest.created_at) if newest else None,
        "next_update_at": moment(one.incident.next_update_at) if newest else None,
        "url": f"{address}#incident-{one.incident.pk}",
    }
