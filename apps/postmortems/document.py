"""Render a postmortem as one Markdown document, used for display, printing and export alike."""

from __future__ import annotations

from collections.abc import Iterator
from zoneinfo import ZoneInfo

from django.utils import timezone

from apps.accounts.models import get_organisation_time_zone
from apps.core.dated_times import convert_utc_times
from apps.incidents.models import Incident
from apps.metrics.report import MetricResult, get_incident_metrics
from apps.postmortems.approvals import add_approvals
from apps.postmortems.follow_ups import format_tasks
from apps.postmortems.history import IncidentHistory, label_if_inherited
from apps.postmortems.html_as_text import escape_html
from apps.postmortems.models import SECTION_TITLES, PostmortemRevision, ReviewSnapshot
from apps.postmortems.release_times import RELEASE_TIMES_JSON, apply_release_times, get_release_times
from apps.postmortems.staleness import list_changes
from apps.timeline.models import Event

HEADING_DEMOTION = {"#": "##"}  # prefix to add, by a line's first character
METRICS_TABLE_HEADER = ("| Metric | Actual | Target |", "|---|---|---|")
OUT_OF_DATE_NOTICE = (
    "> **Out of date.** The incident has changed since this revision. It needs a new revision and review."
)
UNSTORED_METRICS_NOTICE = "The metrics were not stored when this revision was reviewed. These are the current values."


def export_markdown(incident: Incident, revision: PostmortemRevision) -> str:
    """Return the document with HTML escaped, so that it is safe in external Markdown renderers."""
    return escape_html(render_document(incident, revision))


def export_download(incident: Incident, revision: PostmortemRevision) -> str:
    """Like `export_markdown`, preceded by a list of what has changed if the revision is out of date."""
    document = export_markdown(incident, revision)
    change_lines = [f"> - {_collapse_whitespace(change)}" for change in list_changes(incident, revision)]
    if not change_lines:
        return document
    notice = "\n".join([OUT_OF_DATE_NOTICE, *change_lines])
    return f"{escape_html(notice)}\n\n{document}"


def render_document(incident: Incident, revision: PostmortemRevision, *, for_page: bool = False) -> str:
    """Render a revision with its timeline, metrics and action items: as reviewed or, for a draft, as they are now.

    A page converts the times in its events' text to the document's zone. An export keeps them as they were recorded.
    """
    history = IncidentHistory(incident, revision.find_review_event())
    snapshot = ReviewSnapshot.objects.filter(revision=revision).first()
    zone = ZoneInfo(snapshot.time_zone) if snapshot else get_organisation_time_zone(incident.organisation)
    parts = [f"# {incident.reference} post-mortem: {_collapse_whitespace(history.get_title())}"]
    for name, title in SECTION_TITLES.items():
        if text := getattr(revision, name):
            parts.append(f"## {title}\n\n{_demote_headings(text)}")
    events = history.build_timeline(revision.get_selected_events().select_related("incident"))
    if snapshot:
        events = apply_release_times(events, RELEASE_TIMES_JSON.validate_python(snapshot.release_times or {}))
    elif not history.review:
        events = apply_release_times(events, get_release_times(incident, events))
    if events := add_approvals(history, events):
        parts.append("## Timeline\n\n" + "\n".join(_iter_timeline_lines(incident, events, zone, for_page)))
    if metrics_table := snapshot.metrics_table if snapshot else render_metrics_table(incident):
        parts.append("## Metrics")
        if history.review and not snapshot:  # reviewed by an earlier version, which stored no snapshot
            parts.append(UNSTORED_METRICS_NOTICE)
        parts.append(metrics_table)
    if tasks := format_tasks(history, zone):
        parts.append("## Follow-ups\n\n" + "\n".join(tasks))
    return "\n\n".join(parts) + "\n"


def render_metrics_table(incident: Incident) -> str:
    """Render the incident's current metrics and targets as a Markdown table."""
    rows = [
        f"| {result.metric.title} | {result.value_label} | {result.target_label} |"
        for result in filter_measurements(get_incident_metrics(incident))
    ]
    return "\n".join([*METRICS_TABLE_HEADER, *rows]) if rows else ""


def filter_measurements(metrics: list[MetricResult]) -> list[MetricResult]:
    """Drop the metrics without a value, and the rates, which only mean something across many incidents."""
    return [result for result in metrics if result.value is not None and not result.metric.is_ratio]


def _iter_timeline_lines(incident: Incident, events: list[Event], zone: ZoneInfo, for_page: bool) -> Iterator[str]:
    """Yield a line per event, including the date whenever it changes."""
    previous_date = None
    for event in events:
        text = convert_utc_times(event.text, zone) if for_page and event.has_generated_times else event.text
        text = label_if_inherited(text, event, incident)
        local_time = timezone.localtime(event.occurred_at, zone)
        day = f"{local_time:%d %B} " if local_time.date() != previous_date else ""
        previous_date = local_time.date()
        yield f"- **{day}{local_time:%H:%M:%S %Z}** {_collapse_whitespace(text)}"


def _collapse_whitespace(text: str) -> str:
    return " ".join(text.split())


def _demote_headings(text: str) -> str:
    """Demote the author's headings so that they nest under the document's own."""
    return "\n".join(HEADING_DEMOTION.get(line[:1], "") + line for line in text.split("\n"))
