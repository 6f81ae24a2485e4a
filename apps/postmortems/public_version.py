"""The public version of a postmortem: selected sections, with names and internal details redacted."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.time_zones import get_organisation_time_zone
from apps.incidents import streams
from apps.incidents.models import Client, Incident
from apps.postmortems.html_as_text import escape_html
from apps.postmortems.models import SECTION_TITLES, PostmortemRevision
from apps.timeline.models import Event
from apps.timeline.schemas import EventResponse

TIMELINE_SECTION = "timeline"
SECTIONS = {**SECTION_TITLES, TIMELINE_SECTION: "Timeline"}
DEFAULT_SECTIONS = ("summary", "impact", "causes", TIMELINE_SECTION)
PERSON_REPLACEMENT, CLIENT_REPLACEMENT, REDACTED = "a colleague", "a client", "[redacted]"
URL_OR_EMAIL_RE = re.compile(r"https?://\S+|(?<![\w.+-])[\w.+-]+@[\w-]+(?:\.[\w-]+)+")
REFERENCE_RE = re.compile(r"\b(?:INC|RB)-\d+\b")
BRACKETED_REFERENCE_RE = re.compile(rf" \({REFERENCE_RE.pattern}\)")
MIN_NAME_PART_LENGTH = 3  # shorter parts are often ordinary words


def render_public_document(
    incident: Incident, revision: PostmortemRevision, sections: Iterable[str] = DEFAULT_SECTIONS
) -> str:
    """Render the given sections as Markdown. Confidential text is visibly replaced, not silently removed.

    Redaction is best effort, so the result must be reviewed before it is shared.
    """
    selected = set(sections)
    texts = {name: getattr(revision, name) for name in SECTION_TITLES if name in selected}
    if TIMELINE_SECTION in selected:
        texts[TIMELINE_SECTION] = "\n".join(_build_public_timeline(incident))
    parts = [f"# {incident.title}"]
    parts += [f"## {SECTIONS[name]}\n\n{text}" for name, text in texts.items() if text]
    redacted = _redact(incident, "\n\n".join(parts))
    return escape_html(redacted) + "\n"


def _build_public_timeline(incident: Incident) -> list[str]:
    """Return the timeline as external readers saw it during the incident. It contains no names."""
    zone = get_organisation_time_zone(incident.organisation)
    # Skip correction events: their text is applied to the original event.
    events = streams.get_visible_events(incident.pk, streams.EXTERNAL).filter(revises=None)
    lines = []
    for event in events:
        local_time = timezone.localtime(event.occurred_at, zone)
        text = EventResponse.for_anonymous_reader(streams.apply_corrections(event)).text
        lines.append(f"- **{local_time:%d %B, %H:%M %Z}** {' '.join(text.split())}")
    return lines


def _redact(incident: Incident, text: str) -> str:
    """Replace the names of clients and users, incident and rollback references, URLs and email addresses."""
    people = list(Person.objects.filter(organisation_id=incident.organisation_id).values_list("name", flat=True))
    clients = list(Client.objects.filter(organisation_id=incident.organisation_id).values_list("name", flat=True))
    actor_names = Event.objects.for_incident(incident.pk).exclude(actor=None).values_list("actor_name", flat=True)
    # The incident's participants are also redacted by first or last name alone.
    name_parts = []
    for name in set(actor_names):
        name_parts += [part for part in name.split() if len(part) >= MIN_NAME_PART_LENGTH]

    text = URL_OR_EMAIL_RE.sub(REDACTED, text)  # first, because replacing a name inside a URL would split the URL
    text = _replace_names(text, clients, CLIENT_REPLACEMENT)
    text = _replace_names(text, people, PERSON_REPLACEMENT)
    text = _replace_names(text, name_parts, PERSON_REPLACEMENT)
    text = BRACKETED_REFERENCE_RE.sub("", text)
    return REFERENCE_RE.sub(REDACTED, text)


def _replace_names(text: str, names: Sequence[str], replacement: str) -> str:
    """Replace whole-word occurrences of the names, longest first so that “Ann Lee” is not matched as just “Ann”."""
    longest_first = sorted({name for name in names if name.strip()}, key=len, reverse=True)
    if not longest_first:
        return text
    alternatives = "|".join(map(re.escape, longest_first))
    return re.sub(rf"\b(?:{alternatives})\b", replacement, text)
