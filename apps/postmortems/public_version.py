"""A postmortem for readers outside: chosen sections, without names of people and clients, and without internals."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.time_zones import zone_of
from apps.incidents import streams
from apps.incidents.models import Client, Incident
from apps.postmortems.html_as_text import without_html
from apps.postmortems.models import TEXTS, Wording
from apps.timeline.entries import public_item
from apps.timeline.models import Event

TIMELINE = "timeline"
SECTIONS = {**TEXTS, TIMELINE: "Timeline"}
USUAL = ("summary", "impact", "causes", TIMELINE)
SOMEBODY, CLIENT, LEFT_OUT = "a colleague", "a client", "[left out]"
ADDRESS = re.compile(r"https?://\S+|[\w.+-]+@[\w-]+(?:\.[\w-]+)+")
REFERENCE = re.compile(r"\b(?:INC|RB)-\d+\b")
IN_BRACKETS = re.compile(rf" \({REFERENCE.pattern}\)")
SHORTEST_NAME = 3  # of a part that stands alone: shorter ones are words as well


def document_for_outside(incident: Incident, wording: Wording, sections: Iterable[str] = USUAL) -> str:
    """Return these sections as Markdown. What nobody outside may read is replaced, never shortened away unseen.

    It is a proposal: somebody reads it before it goes out, for no program knows every name.
    """
    wanted = set(sections)
    texts = {name: getattr(wording, name) for name in TEXTS if name in wanted}
    if TIMELINE in wanted:
        texts[TIMELINE] = "\n".join(_happened(incident))
    parts = [f"# {incident.title}", *(f"## {SECTIONS[name]}\n\n{text}" for name, text in texts.items() if text)]
    return without_html(_without_names(incident, "\n\n".join(parts))) + "\n"


def _happened(incident: Incident) -> list[str]:
    """Tell what those outside were told then; it names nobody."""
    zone = zone_of(incident.organisation)
    events = streams.events_of(incident.pk, streams.OUTSIDE).filter(revises=None)  # told with what was corrected
    told = ((timezone.localtime(event.occurred_at, zone), public_item(streams.told_now(event))) for event in events)
    return [f"- **{at:%d %B, %H:%M %Z}** {' '.join(item['text'].split())}" for at, item in told]


def _without_names(incident: Incident, text: str) -> str:
    people = list(Person.objects.filter(organisation_id=incident.organisation_id).values_list("name", flat=True))
    clients = list(Client.objects.filter(organisation_id=incident.organisation_id).values_list("name", flat=True))
    there = Event.objects.of_incident(incident.pk).exclude(actor=None).values_list("actor_name", flat=True)
    parts = [part for name in set(there) for part in name.split() if len(part) >= SHORTEST_NAME]
    for names, instead in ((clients, CLIENT), (people, SOMEBODY), (parts, SOMEBODY)):
        text = _replaced(text, names, instead)
    for pattern, instead in ((IN_BRACKETS, ""), (REFERENCE, LEFT_OUT), (ADDRESS, LEFT_OUT)):
        text = pattern.sub(instead, text)
    return text


def _replaced(text: str, names: Sequence[str], instead: str) -> str:
    known = sorted({name for name in names if name.strip()}, key=len, reverse=True)
    return re.sub(rf"\b(?:{'|'.join(map(re.escape, known))})\b", instead, text) if known else text
