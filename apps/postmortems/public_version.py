"""The public version of a postmortem: selected sections, with names and internal details redacted."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from django.db.models import Q
from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.incidents import events as incident_events
from apps.incidents.models import Client, Incident
from apps.postmortems.history import IncidentHistory
from apps.postmortems.models import SECTION_TITLES, PostmortemRevision, ReviewSnapshot
from apps.postmortems.name_matching import replace_names
from apps.status_pages.events import UPDATE_POSTED
from apps.timeline.models import Visibility
from apps.timeline.schemas import EventResponse

TITLE_SECTION = "title"  # always included
TIMELINE_SECTION = "timeline"
SECTIONS = {**SECTION_TITLES, TIMELINE_SECTION: "Timeline"}
DEFAULT_SECTIONS = ("summary", "impact", "causes", TIMELINE_SECTION)
PERSON_REPLACEMENT, CLIENT_REPLACEMENT, REDACTED = "a colleague", "a client", "[redacted]"
URL_OR_EMAIL_RE = re.compile(r"https?://\S+|(?<![\w.+-])[\w.+-]+@[\w-]+(?:\.[\w-]+)+")
REFERENCE_RE = re.compile(r"\b(?:INC|RB)-\d+\b")
BRACKETED_REFERENCE_RE = re.compile(rf" \({REFERENCE_RE.pattern}\)")
MIN_NAME_PART_LENGTH = 3  # shorter parts are often ordinary words
# The events of a duplicate that also describe the survivor, unlike its declaration or resolution.
INHERITED_KINDS = (UPDATE_POSTED.name, incident_events.RECOVERY_STARTED.name, incident_events.MONITORING_STARTED.name)


@dataclass(frozen=True)
class ConfidentialNames:
    """The names to redact. `name_parts` are the first and last names of the incident's participants."""

    clients: list[str]
    people: list[str]
    name_parts: list[str]


def render_public_document(
    incident: Incident, revision: PostmortemRevision, sections: Iterable[str] = DEFAULT_SECTIONS
) -> str:
    """Render the given sections as Markdown. Confidential text is visibly replaced, not silently removed.

    Redaction is best effort, so the result must be reviewed before it is shared. Use `escape_html` for a download.
    """
    texts = get_public_sections(incident, revision)
    selected = set(sections)
    parts = [f"# {texts[TITLE_SECTION]}"]
    parts += [f"## {title}\n\n{texts[name]}" for name, title in SECTIONS.items() if name in selected and texts[name]]
    return "\n\n".join(parts) + "\n"


def get_public_sections(incident: Incident, revision: PostmortemRevision) -> dict[str, str]:
    """Return the sections as they were reviewed or, for a draft, as they are now."""
    snapshot = ReviewSnapshot.objects.filter(revision=revision).first()
    if snapshot is None:
        return build_public_sections(incident, revision)
    # A snapshot can name a client that was registered after the review, or that an earlier version missed.
    clients = _list_client_names(incident)
    return {
        section: replace_names(text, clients, CLIENT_REPLACEMENT, ignore_case=True)
        for section, text in snapshot.public_sections.items()
    }


def build_public_sections(incident: Incident, revision: PostmortemRevision) -> dict[str, str]:
    """Return the redacted text of the title and of every section, by section name."""
    history = IncidentHistory(incident, revision.find_review_event())
    texts = {name: getattr(revision, name) for name in SECTION_TITLES}
    texts[TITLE_SECTION] = history.get_title()
    texts[TIMELINE_SECTION] = "\n".join(_build_public_timeline(history))
    names = _load_confidential_names(history)
    return {section: _redact(text, names) for section, text in texts.items()}


def _build_public_timeline(history: IncidentHistory) -> list[str]:
    """Return a Markdown list item for each of the incident's non-internal events, worded without names."""
    zone = get_organisation_time_zone(history.incident.organisation)
    is_included = Q(incident=history.incident)
    # Add the events of merged duplicates, unless an earlier portal version has already recorded a review without them.
    if history.review is None:
        is_included |= Q(kind__in=INHERITED_KINDS)
    # Skip corrections (`revises`), which `build_timeline` applies to the original, and uncommitted events (no `seq`).
    events = history.events.filter(is_included, revises=None, seq__isnull=False).exclude(visibility=Visibility.INTERNAL)
    lines = []
    for event in history.build_timeline(events):
        local_time = timezone.localtime(event.occurred_at, zone)
        text = EventResponse.for_anonymous_reader(event).text
        lines.append(f"- **{local_time:%d %B, %H:%M %Z}** {' '.join(text.split())}")
    return lines


def _list_client_names(incident: Incident) -> list[str]:
    return list(Client.objects.filter(organisation_id=incident.organisation_id).values_list("name", flat=True))


def _load_confidential_names(history: IncidentHistory) -> ConfidentialNames:
    incident = history.incident
    people = list(Person.objects.filter(organisation_id=incident.organisation_id).values_list("name", flat=True))
    actor_names = history.events.exclude(actor=None).values_list("actor_name", flat=True)
    # The incident's participants are also redacted by first or last name alone.
    name_parts = []
    for name in set(actor_names):
        name_parts += [part for part in name.split() if len(part) >= MIN_NAME_PART_LENGTH]
    return ConfidentialNames(clients=_list_client_names(incident), people=people, name_parts=name_parts)


def _redact(text: str, names: ConfidentialNames) -> str:
    """Replace the names of clients and users, incident and rollback references, URLs and email addresses."""
    text = URL_OR_EMAIL_RE.sub(REDACTED, text)  # first, because replacing a name inside a URL would split the URL
    text = replace_names(text, names.clients, CLIENT_REPLACEMENT, ignore_case=True)
    text = replace_names(text, names.people, PERSON_REPLACEMENT)  # by case, since “Will” and “Mark” are also words
    text = replace_names(text, names.name_parts, PERSON_REPLACEMENT)
    text = BRACKETED_REFERENCE_RE.sub("", text)
    return REFERENCE_RE.sub(REDACTED, text)
