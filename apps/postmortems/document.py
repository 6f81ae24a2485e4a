"""Render a postmortem as one Markdown document, used for display, printing and export alike."""

from __future__ import annotations

from collections.abc import Iterator

from django.utils import timezone

from apps.accounts.time_zones import get_organisation_time_zone
from apps.incidents.models import Incident
from apps.metrics.report import MetricResult, get_incident_metrics
from apps.postmortems import timeline_selection
from apps.postmortems.follow_ups import format_tasks, list_tasks
from apps.postmortems.html_as_text import escape_html
from apps.postmortems.models import SECTION_TITLES, PostmortemRevision
from apps.timeline.models import Event

HEADING_DEMOTION = {"#": "##"}  # prefix to add, by a line's first character
METRICS_TABLE_HEADER = ("| Metric | Actual | Target |", "|---|---|---|")


def export_markdown(incident: Incident, revision: PostmortemRevision) -> str:
    """Return the document with HTML escaped, so that it is safe in external Markdown renderers."""
    return escape_html(render_document(incident, revision))


def render_document(incident: Incident, revision: PostmortemRevision) -> str:
    """Render a revision with its timeline, and the incident's current metrics and action items."""
    parts = [f"# {incident.reference} post-mortem: {_collapse_whitespace(incident.title)}"]
    for name, title in SECTION_TITLES.items():
        if text := getattr(revision, name):
            parts.append(f"## {title}\n\n{_demote_headings(text)}")
    if events := timeline_selection.get_selected(incident, revision.event_seqs):
        parts.append("## Timeline\n\n" + "\n".join(_iter_timeline_lines(incident, events)))
    metric_rows = [_format_metric_row(metric) for metric in get_incident_metrics(incident)]
    metrics_table = "\n".join([*METRICS_TABLE_HEADER, *metric_rows])
    parts.append(f"## Metrics\n\n{metrics_table}")
    if tasks := format_tasks(list_tasks(incident)):
        parts.append("## Action items\n\n" + "\n".join(tasks))
    return "\n\n".join(parts) + "\n"


def _iter_timeline_lines(incident: Incident, events: list[Event]) -> Iterator[str]:
    """Yield a line per event, including the date whenever it changes."""
    zone = get_organisation_time_zone(incident.organisation)
    previous_date = None
    for event in events:
        local_time = timezone.localtime(event.occurred_at, zone)
        day = f"{local_time:%d %B} " if local_time.date() != previous_date else ""
        previous_date = local_time.date()
        yield f"- **{day}{local_time:%H:%M:%S %Z}** {_collapse_whitespace(event.text)}"


def _format_metric_row(metric: MetricResult) -> str:
    value_text = metric.value_label
    if metric.metric.is_ratio and metric.stats.cases:
        value_text = f"{metric.stats.matching} of {metric.stats.cases}"
    return f"| {metric.metric.title} | {value_text} | {metric.target_label} |"


def _collapse_whitespace(text: str) -> str:
    return " ".join(text.split())


def _demote_headings(text: str) -> str:
    """Demote the author's headings so that they nest under the document's own."""
    return "\n".join(HEADING_DEMOTION.get(line[:1], "") + line for line in text.split("\n"))
