"""Everything about the changes of a period in one file, for an auditor: record, plans, votes, logs and reviews."""

from __future__ import annotations

import hashlib
import io
import json
from collections.abc import Iterable, Iterator
from datetime import timedelta
from typing import Any
from zipfile import ZIP_DEFLATED, ZipFile

from django.core.serializers.json import DjangoJSONEncoder
from django.http import HttpResponse

from apps.accounts.models import AccessReview
from apps.accounts.rest_api import as_csv
from apps.approvals.models import Question
from apps.approvals.question_card import as_json as question_as_json
from apps.metrics.segregation_of_duties import report
from apps.metrics.selection import Chosen
from apps.rollbacks.models import Rollback
from apps.timeline.audit import export
from apps.timeline.entries import moment
from apps.timeline.exceptions import Unacceptable

LONGEST = timedelta(days=366)
ABOUT = """{organisation}: changes from {since} to {until}

changes.csv, changes.json    each rollback that was started: who proposed it, who approved, who had published the
                             playbook, and who had last changed the rule that decided
changes/RB-…/plan.json       the exact plan that people approved; its SHA-256 is the plan_hash of the change, unless
                             somebody was erased from it since
changes/RB-…/votes.json      every approval request about the change, with each vote
changes/RB-…/log.txt         what was sent and answered, without secrets
record.jsonl                 every event of the period, with its hashes: bin/verify-record record.jsonl --anchors …
access-reviews.json          who had which access, each time that somebody confirmed it
SHA256SUMS                   the files above: sha256sum --check SHA256SUMS
"""


def answer(chosen: Chosen) -> HttpResponse:
    """Return the bundle of a period as a file. Raises Unacceptable for more than a year at once."""
    if chosen.until - chosen.since >= LONGEST:
        raise Unacceptable("A bundle holds a year at most. Choose a shorter period.", field="since")
    return packed_as(name_of(chosen), _files(chosen))


def packed_as(called: str, files: Iterable[tuple[str, Iterable[bytes]]]) -> HttpResponse:
    """Return these files as one, with the SHA-256 of each."""
    kept = io.BytesIO()
    with ZipFile(kept, "w", ZIP_DEFLATED) as packed:
        sums = [f"{_write(packed, name, parts)}  {name}\n" for name, parts in files]
        packed.writestr("SHA256SUMS", "".join(sums))
    found = HttpResponse(kept.getvalue(), content_type="application/zip")
    found["Content-Disposition"] = f'attachment; filename="{called}"'
    found["Content-Encoding"] = "identity"  # it is compressed already
    return found


def name_of(chosen: Chosen) -> str:
    """Return what the file is called."""
    return f"{chosen.organisation.slug}-{chosen.since}-{chosen.until}.zip"


def _write(packed: ZipFile, name: str, parts: Iterable[bytes]) -> str:
    """Write one file piece by piece, and return its SHA-256."""
    seen = hashlib.sha256()
    with packed.open(name, "w") as file:
        for part in parts:
            seen.update(part)
            file.write(part)
    return seen.hexdigest()


def _files(chosen: Chosen) -> Iterator[tuple[str, Iterable[bytes]]]:
    changes = report.told(chosen.organisation, report.changes_in(chosen).select_related("plan"))
    about = ABOUT.format(organisation=chosen.organisation.name, since=chosen.since, until=chosen.until)
    yield "README.txt", [about.encode()]
    yield "changes.csv", [as_csv(report.COLUMNS, report.lines(changes)).encode()]
    yield "changes.json", [as_file([report.as_json(change) for change in changes])]
    for change in changes:
        yield from files_of(change.rollback)
    yield "record.jsonl", (line.encode() for line in export.lines(chosen.organisation, *chosen.bounds))
    yield "access-reviews.json", [as_file(list(_reviews(chosen)))]


def files_of(rollback: Rollback) -> Iterator[tuple[str, Iterable[bytes]]]:
    """Yield the plan of one change, its votes and its log."""
    folder = f"changes/{rollback.reference}"
    yield f"{folder}/plan.json", [bytes(rollback.plan.canonical)]
    yield f"{folder}/votes.json", [as_file([question_as_json(one) for one in _questions(rollback)])]
    yield f"{folder}/log.txt", _log(rollback)


def _questions(rollback: Rollback) -> list[Question]:
    """Return the question about the start, and those about single steps."""
    steps = rollback.steps.exclude(question=None).values("question")
    rows = Question.objects.filter(organisation=rollback.organisation_id)
    about = rows.filter(pk=rollback.question_id) | rows.filter(pk__in=steps)
    return list(about.select_related("requester").order_by("asked_at"))


def _log(rollback: Rollback) -> Iterator[bytes]:
    for line in rollback.log_lines.order_by("number").iterator():
        yield f"{line.number} {moment(line.at)} step {line.position} {line.direction} {line.text}\n".encode()


def _reviews(chosen: Chosen) -> Iterator[dict[str, Any]]:
    first, end = chosen.bounds
    rows = AccessReview.objects.filter(organisation=chosen.organisation, confirmed_at__gte=first, confirmed_at__lt=end)
    for review in rows.select_related("person").order_by("confirmed_at"):
        told = {"quarter": review.quarter, "confirmed_by": review.person.name, "people": review.people}
        yield {"confirmed_at": review.confirmed_at, **told}


def as_file(said: Any) -> bytes:
    """Return something as JSON for people and programs."""
    return (json.dumps(said, ensure_ascii=False, indent=1, cls=DjangoJSONEncoder) + "\n").encode()
