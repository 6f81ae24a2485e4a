"""A postmortem as one document in Markdown: what is shown, printed and kept elsewhere are the same words."""

from __future__ import annotations

from collections.abc import Iterator

from django.utils import timezone

from apps.accounts.time_zones import zone_of
from apps.incidents.models import Incident
from apps.metrics.report import Figure, of_incident
from apps.postmortems import chosen_events
from apps.postmortems.follow_ups import LIST, lines_of, tasks_of
from apps.postmortems.html_as_text import without_html
from apps.postmortems.models import TEXTS, Wording
from apps.timeline.models import Event

BELOW = {"#": "##"}  # what is put before a line that begins so
TABLE = ("| Figure | This time | Target |", "|---|---|---|")


def markdown_of(incident: Incident, wording: Wording) -> str:
    """Return the document for other readers of Markdown, which would take what looks like HTML for HTML."""
    return without_html(document_of(incident, wording))


def document_of(incident: Incident, wording: Wording) -> str:
    """Return a wording with its timeline, the figures of the incident and the tasks as they stand now."""
    parts = [f"# Post-mortem of {incident.reference}: {_line(incident.title)}"]
    parts += [f"## {title}\n\n{_text(text)}" for name, title in TEXTS.items() if (text := getattr(wording, name))]
    if events := chosen_events.chosen(incident, wording.chosen):
        parts.append("## Timeline\n\n" + "\n".join(_happened(incident, events)))
    parts.append("## Figures\n\n" + "\n".join([*TABLE, *map(_measured, of_incident(incident))]))
    if tasks := lines_of(tasks_of(incident)):
        parts.append(f"## {LIST}\n\n" + "\n".join(tasks))
    return "\n\n".join(parts) + "\n"


def _happened(incident: Incident, events: list[Event]) -> Iterator[str]:
    """Yield a line for each event, with the day wherever another one begins."""
    zone, before = zone_of(incident.organisation), None
    for event in events:
        at = timezone.localtime(event.occurred_at, zone)
        day = f"{at:%d %B} " if at.date() != before else ""
        before = at.date()
        yield f"- **{day}{at:%H:%M:%S %Z}** {_line(event.text)}"


def _measured(figure: Figure) -> str:
    said = figure.words
    if figure.measure.is_share and figure.counted.cases:
        said = f"{figure.counted.good} of {figure.counted.cases}"
    return f"| {figure.measure.title} | {said} | {figure.aim_words} |"


def _line(text: str) -> str:
    return " ".join(text.split())


def _text(text: str) -> str:
    """Return what somebody wrote: their headings stand below ours."""
    return "\n".join(BELOW.get(line[:1], "") + line for line in text.split("\n"))
