"""Audit bundle: a zip archive of a period's audit log, plans, votes, run logs and access reviews."""

from __future__ import annotations

import hashlib
import io
import json
from collections.abc import Iterable, Iterator
from datetime import timedelta
from typing import NamedTuple
from zipfile import ZIP_DEFLATED, ZipFile

from django.http import HttpResponse
from ninja.responses import NinjaJSONEncoder

from apps.accounts.models import AccessReview
from apps.approvals.api import ApprovalRequestResponse
from apps.approvals.models import ApprovalRequest
from apps.core.clock import format_timestamp
from apps.core.csv_files import as_csv
from apps.core.exceptions import InvalidInputError
from apps.metrics.segregation_of_duties import report
from apps.metrics.segregation_of_duties.schemas import CSV_COLUMNS, AuditedChangeResponse, iter_csv_rows
from apps.metrics.selection import Selection
from apps.rollbacks.models import Rollback
from apps.timeline.audit import iter_export_lines

MAX_PERIOD = timedelta(days=366)
README_TEMPLATE = """{organisation}: changes from {since} to {until}

changes.csv, changes.json    each started rollback, with its proposer, approvers, playbook publisher and the last
                             editor of the approval rule
changes/RB-…/plan.json       the exact approved plan; its SHA-256 matches the change's plan_hash unless a user's
                             personal data was later erased from it
changes/RB-…/votes.json      all approval requests for the change, with their decisions
changes/RB-…/log.txt         requests and responses, with secrets redacted
record.jsonl                 audit log for the period; verify with: bin/verify-audit-log record.jsonl --anchors …
access-reviews.json          confirmed access reviews, with each user's access at the time
SHA256SUMS                   checksums of the files above; verify with: sha256sum --check SHA256SUMS
"""


class BundleFile(NamedTuple):
    """A file in an archive. Its content is in chunks, so that a large one need not be held in memory."""

    name: str
    chunks: Iterable[bytes]


def build_response(selection: Selection) -> HttpResponse:
    """Return a period's bundle as a download. Raises `InvalidInputError` if the period exceeds a year."""
    if selection.until - selection.since >= MAX_PERIOD:
        raise InvalidInputError("An audit bundle can cover at most one year. Choose a shorter period.", field="since")
    return build_zip_response(get_filename(selection), _iter_files(selection))


def build_zip_response(filename: str, files: Iterable[BundleFile]) -> HttpResponse:
    """Return the files as a zip download, with a SHA256SUMS file."""
    buffer = io.BytesIO()
    with ZipFile(buffer, "w", ZIP_DEFLATED) as archive:
        checksums = []
        for name, chunks in files:
            digest = _write_entry(archive, name, chunks)
            checksums.append(f"{digest}  {name}\n")
        archive.writestr("SHA256SUMS", "".join(checksums))
    response = HttpResponse(buffer.getvalue(), content_type="application/zip")
    response["Content-Disposition"] = f'attachment; filename="{filename}"'
    response["Content-Encoding"] = "identity"  # already compressed
    return response


def get_filename(selection: Selection) -> str:
    return f"{selection.organisation.slug}-{selection.since}-{selection.until}.zip"


def _write_entry(archive: ZipFile, name: str, chunks: Iterable[bytes]) -> str:
    """Stream one file into the archive and return its SHA-256."""
    digest = hashlib.sha256()
    with archive.open(name, "w") as file:
        for chunk in chunks:
            digest.update(chunk)
            file.write(chunk)
    return digest.hexdigest()


def _iter_files(selection: Selection) -> Iterator[BundleFile]:
    changes = report.build_changes(selection.organisation, report.select_rollbacks(selection).select_related("plan"))
    readme = README_TEMPLATE.format(
        organisation=selection.organisation.name, since=selection.since, until=selection.until
    )
    yield BundleFile("README.txt", [readme.encode()])
    yield BundleFile("changes.csv", [as_csv(CSV_COLUMNS, iter_csv_rows(changes)).encode()])
    change_responses = [AuditedChangeResponse.from_change(change) for change in changes]
    yield BundleFile("changes.json", [to_json_bytes(change_responses)])
    for change in changes:
        yield from iter_rollback_files(change.rollback)
    audit_log_lines = iter_export_lines(selection.organisation, *selection.bounds)
    yield BundleFile("record.jsonl", (line.encode() for line in audit_log_lines))
    access_reviews = list(_iter_access_reviews(selection))
    yield BundleFile("access-reviews.json", [to_json_bytes(access_reviews)])


def iter_rollback_files(rollback: Rollback) -> Iterator[BundleFile]:
    """Yield the plan, votes and log files of one rollback."""
    folder = f"changes/{rollback.reference}"
    yield BundleFile(f"{folder}/plan.json", [bytes(rollback.plan.canonical)])
    approval_requests = [ApprovalRequestResponse.from_model(request) for request in _list_approval_requests(rollback)]
    yield BundleFile(f"{folder}/votes.json", [to_json_bytes(approval_requests)])
    yield BundleFile(f"{folder}/log.txt", _iter_log_lines(rollback))


def _list_approval_requests(rollback: Rollback) -> list[ApprovalRequest]:
    """Return the approval requests for the rollback's start and for its individual steps."""
    step_ids = [str(pk) for pk in rollback.steps.values_list("pk", flat=True)]
    queryset = ApprovalRequest.objects.filter(organisation=rollback.organisation_id)
    matches = queryset.filter(pk=rollback.approval_request_id) | queryset.filter(subject_id__in=step_ids)
    return list(matches.select_related("requester").order_by("requested_at"))


def _iter_log_lines(rollback: Rollback) -> Iterator[bytes]:
    for line in rollback.log_lines.order_by("number").iterator():
        yield f"{line.number} {format_timestamp(line.at)} step {line.position} {line.direction} {line.text}\n".encode()


def _iter_access_reviews(selection: Selection) -> Iterator[dict[str, object]]:
    start, end = selection.bounds
    reviews = AccessReview.objects.filter(
        organisation=selection.organisation, confirmed_at__gte=start, confirmed_at__lt=end
    )
    for review in reviews.select_related("person").order_by("confirmed_at"):
        details = {"quarter": review.quarter, "confirmed_by": review.person.name, "people": review.people}
        yield {"confirmed_at": review.confirmed_at, **details}


def to_json_bytes(payload: object) -> bytes:
    """Encode a value, which may contain response schemas, as indented UTF-8 JSON."""
    return (json.dumps(payload, ensure_ascii=False, indent=1, cls=NinjaJSONEncoder) + "\n").encode()
