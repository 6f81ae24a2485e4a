"""Everything about one incident in one file, for whoever has to prove later what was known, decided and done."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime, time, timedelta

from django.http import HttpResponse
from django.utils import timezone

from apps.accounts.time_zones import zone_of
from apps.checklists.models import Tick
from apps.communications.api.updates import as_json as update_as_json
from apps.incidents.api.as_json import as_json
from apps.incidents.models import Attachment, Incident
from apps.incidents.notes import file_name
from apps.metrics.segregation_of_duties.bundle import as_file, files_of, packed_as
from apps.postmortems.document import markdown_of
from apps.postmortems.models import Postmortem
from apps.timeline import entries
from apps.timeline.audit import export
from apps.timeline.models import Event

ABOUT = """{reference} of {organisation}: {title}

incident.json            the incident as it stands now
timeline.json            everything that was recorded about it, with notes in every wording
updates.json             what was told, to whom and when
ticks.json               what people ticked, with their notes and evidence
files/                   what was added to notes; the timeline has the SHA-256 of each
postmortem.md            what was learned, where somebody wrote it
changes/RB-…/plan.json   the exact plan that people agreed to
changes/RB-…/votes.json  what was asked, and each vote
changes/RB-…/log.txt     what was sent and answered, without secrets
record.jsonl             the audit log of these days: bin/verify-record record.jsonl --anchors …
SHA256SUMS               the files above: sha256sum --check SHA256SUMS
"""


def answer(incident: Incident) -> HttpResponse:
    """Return the bundle of an incident."""
    return packed_as(name_of(incident), _files(incident))


def name_of(incident: Incident) -> str:
    """Return what the file is called."""
    return f"{incident.organisation.slug}-{incident.reference}.zip"


def _files(incident: Incident) -> Iterator[tuple[str, Iterable[bytes]]]:
    organisation = incident.organisation
    about = ABOUT.format(reference=incident.reference, organisation=organisation.name, title=incident.title)
    events = Event.objects.filter(organisation=organisation).of_incident(incident.pk).filter(seq__isnull=False)
    updates = incident.updates.select_related("author", "incident").order_by("created_at")
    yield "README.txt", [about.encode()]
    yield "incident.json", [as_file(as_json(incident, inside=True))]
    yield "timeline.json", [as_file([entries.link(event) for event in events])]
    yield "updates.json", [as_file([update_as_json(one) for one in updates])]
    yield "ticks.json", [as_file(list(_ticks(incident)))]
    for file in Attachment.objects.filter(note__incident=incident).order_by("pk"):
        yield f"files/{file.pk}-{file_name(file.name)}", [bytes(file.content)]
    if written := Postmortem.objects.filter(incident=incident).first():
        yield "postmortem.md", [markdown_of(incident, written.newest).encode()]
    for run in incident.rollbacks.select_related("plan").order_by("number"):
        yield from files_of(run)
    yield "record.jsonl", (line.encode() for line in export.lines(organisation, *_days(incident)))


def _ticks(incident: Incident) -> Iterator[dict[str, object]]:
    rows = Tick.objects.filter(item__checklist__incident=incident).select_related("person", "item__checklist")
    for tick in rows.order_by("at"):
        said = {"result": tick.result, "note": tick.note, "evidence": tick.evidence}
        where = {"checklist": tick.item.checklist.title, "item": tick.item.text}
        yield {"at": entries.moment(tick.at), "person": tick.person.name, **where, **said}


def _days(incident: Incident) -> tuple[datetime, datetime]:
    """Return the whole days from its beginning to its end, so that the chain of the audit log can be verified."""
    zone = zone_of(incident.organisation)
    over = incident.closed_at or incident.resolved_at or timezone.now()
    first, last = (timezone.localtime(at, zone).date() for at in (incident.started_at, over))
    return datetime.combine(first, time(), zone), datetime.combine(last + timedelta(days=1), time(), zone)
