"""Export an incident's evidence bundle: one archive of what was known, decided and done, for audits."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, time, timedelta

from django.http import HttpResponse
from django.utils import timezone

from apps.accounts.models import get_organisation_time_zone
from apps.checklists.models import ItemCompletion
from apps.core.clock import format_timestamp
from apps.incidents.api import IncidentSummaryResponse
from apps.incidents.duplicates import build_incident_filter, list_duplicates
from apps.incidents.impact import get_runs_with_duplicates
from apps.incidents.models import Attachment, Incident
from apps.incidents.timeline import sanitise_filename
from apps.metrics.segregation_of_duties import BundleFile, build_zip_response, iter_rollback_files, to_json_bytes
from apps.metrics.selection import TimeRange
from apps.postmortems.document import export_download
from apps.postmortems.history import IncidentHistory
from apps.postmortems.models import Postmortem
from apps.status_pages.api import as_json as update_as_json
from apps.status_pages.models import Update
from apps.timeline.audit import iter_export_lines
from apps.timeline.schemas import AuditEventResponse

README_TEMPLATE = """{organisation} {reference}: {title}

incident.json            current incident details
duplicates/INC-….json    details of each merged incident, whose records are included in the files below
timeline.json            all recorded events, including every version of each note
updates.json             status updates, with audience and time
ticks.json               checklist results, with notes and evidence
files/                   note attachments (SHA-256 hashes are in the timeline)
postmortem.md            the post-mortem, if one exists
changes/RB-…/plan.json   the exact plan submitted for approval
changes/RB-…/votes.json  the approval request and each decision
changes/RB-…/log.txt     requests and responses, with secrets redacted
record.jsonl             audit log for the incident's dates; verify with: bin/verify-audit-log record.jsonl --anchors …
SHA256SUMS               checksums of the files above; verify with: sha256sum --check SHA256SUMS
"""


def build_response(incident: Incident) -> HttpResponse:
    """Return the incident's evidence bundle as a ZIP download."""
    return build_zip_response(get_filename(incident), _iter_files(incident))


def get_filename(incident: Incident) -> str:
    return f"{incident.organisation.slug}-{incident.reference}.zip"


def _iter_files(incident: Incident) -> Iterator[BundleFile]:
    """Yield the files of the evidence bundle, which `README_TEMPLATE` describes."""
    organisation = incident.organisation
    readme = README_TEMPLATE.format(reference=incident.reference, organisation=organisation.name, title=incident.title)
    events = IncidentHistory(incident).events.filter(seq__isnull=False)
    updates = (
        Update.objects.filter(build_incident_filter(incident.pk))
        .select_related("author", "incident")
        .order_by("created_at")
    )
    yield BundleFile("README.txt", [readme.encode()])
    yield _build_json_file("incident.json", IncidentSummaryResponse.from_model(incident))
    for duplicate in list_duplicates(incident.pk, incident.viewer_visibility):
        yield _build_json_file(f"duplicates/{duplicate.reference}.json", IncidentSummaryResponse.from_model(duplicate))
    yield _build_json_file("timeline.json", [AuditEventResponse.from_model(event) for event in events])
    yield _build_json_file("updates.json", [update_as_json(update) for update in updates])
    yield _build_json_file("ticks.json", list(_iter_completions(incident)))  # completed checklist items

    for attachment in Attachment.objects.filter(build_incident_filter(incident.pk, "note__incident")).order_by("pk"):
        yield BundleFile(f"files/{attachment.pk}-{sanitise_filename(attachment.name)}", [bytes(attachment.content)])
    if postmortem := Postmortem.objects.filter(incident=incident).first():
        yield BundleFile("postmortem.md", [export_download(incident, postmortem.latest_revision).encode()])
    for run in get_runs_with_duplicates(incident).select_related("plan").order_by("number"):
        yield from iter_rollback_files(run)

    start, end = _get_audit_period(incident)
    audit_lines = iter_export_lines(organisation, start, end)
    yield BundleFile("record.jsonl", (line.encode() for line in audit_lines))


def _build_json_file(name: str, content: object) -> BundleFile:
    return BundleFile(name, [to_json_bytes(content)])


def _iter_completions(incident: Incident) -> Iterator[dict[str, object]]:
    incident_filter = build_incident_filter(incident.pk, "item__checklist__incident")
    completions = ItemCompletion.objects.filter(incident_filter).select_related("person", "item__checklist")
    for completion in completions.order_by("at"):
        outcome = {"result": completion.result, "note": completion.note, "evidence": completion.evidence}
        location = {"checklist": completion.item.checklist.title, "item": completion.item.text}
        yield {"at": format_timestamp(completion.at), "person": completion.person.name, **location, **outcome}


def _get_audit_period(incident: Incident) -> TimeRange:
    """Return the incident's period extended to whole days, so that the audit log's hash chain can be verified."""
    zone = get_organisation_time_zone(incident.organisation)
    end_time = incident.closed_at or incident.resolved_at or timezone.now()
    first_day = timezone.localtime(incident.started_at, zone).date()
    last_day = timezone.localtime(end_time, zone).date()
    day_after = last_day + timedelta(days=1)
    return TimeRange(start=datetime.combine(first_day, time(), zone), end=datetime.combine(day_after, time(), zone))
