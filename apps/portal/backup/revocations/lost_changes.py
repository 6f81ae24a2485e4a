"""Lists the changes that a restore undoes and cannot repeat, for the operator to review."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from typing import NamedTuple
from uuid import UUID

from django.apps import apps
from django.db.models import Model

from apps.accounts.events import RESTORE_REVIEW_REQUIRED, RestoreReviewDetails
from apps.accounts.models import Organisation
from apps.approvals.models import ApprovalRequest
from apps.core.clock import format_timestamp
from apps.deployments.models import Freeze, FreezeOrigin
from apps.incidents.models import Incident
from apps.portal.backup.revocations import kinds
from apps.portal.backup.revocations.report import Report
from apps.portal.backup.revocations.snapshot import Snapshot
from apps.timeline.audit_log import get_events_about, get_subject_kind
from apps.timeline.event_kinds import EVENT_KINDS
from apps.timeline.isolation.foreign_keys import OrganisationRow
from apps.timeline.models import Event


class ReviewItem(NamedTuple):
    organisation_id: UUID
    summary: str
    event_id: UUID | None


def report_lost_changes(snapshot: Snapshot, report: Report) -> None:
    """Call this after the revocations of all snapshots, whose events it leaves out.

    Pass redacted snapshots last, because the items that an earlier restore recorded have the text that they omit.
    """
    organisations: dict[UUID, Organisation] = Organisation.objects.in_bulk()
    items = [
        *_find_earlier_items(snapshot, report),
        *_find_unrepeatable_changes(snapshot, report),
        *_find_discarded_secrets(snapshot, report),
        *_find_superseded_revocations(snapshot, report),
    ]
    for organisation_id, summary, event_id in items:
        if organisation_id in organisations:
            report.request_review(organisations[organisation_id], summary, event_id)


def _find_earlier_items(snapshot: Snapshot, report: Report) -> Iterator[ReviewItem]:
    """Repeat the items of an earlier restore, unless this backup has the change or this restore dealt with it."""
    for event in snapshot.list_later_events(RESTORE_REVIEW_REQUIRED):
        details = RestoreReviewDetails.parse(event.details)
        lost_id = UUID(details.event_id) if details.event_id else None
        if lost_id is None or not (lost_id in report.handled_event_ids or Event.objects.filter(pk=lost_id).exists()):
            yield ReviewItem(event.organisation_id, details.summary, lost_id)


def _find_unrepeatable_changes(snapshot: Snapshot, report: Report) -> Iterator[ReviewItem]:
    # Each restore creates its own freeze.
    own_freeze_ids = {str(pk) for pk, row in snapshot.get_rows(Freeze).items() if row.origin == FreezeOrigin.RESTORE}
    break_glass_ids = set(Organisation.objects.filter(break_glass_allowed=True).values_list("pk", flat=True))
    for event in snapshot.list_later_events(*kinds.REVIEWED_KINDS):
        kind = EVENT_KINDS[event.kind]
        if event.pk in report.reviewed_event_ids or event.subject_id in own_freeze_ids:
            continue
        if kind in kinds.COLLEAGUE_REVIEW_KINDS and event.organisation_id not in break_glass_ids:
            continue
        reversals = snapshot.list_following_events(event, *kinds.REVERSED_BY.get(kind, ()))
        if any(not snapshot.is_skipped(reversal.occurred_at) for reversal in reversals):
            continue
        if kind in kinds.INCIDENT_REVIEW_KINDS:
            subject: Model | None = Incident.objects.filter(pk=event.incident_id).first() if event.incident_id else None
        else:
            subject = _find_subject(event)
        if subject or kind in (*kinds.ALWAYS_REVIEW_KINDS, *kinds.COLLEAGUE_REVIEW_KINDS):
            yield _build_item(snapshot, event, subject, "was not reapplied")


def _find_discarded_secrets(snapshot: Snapshot, report: Report) -> Iterator[ReviewItem]:
    """Find the replaced secrets of rows that an earlier restore lacked, and whose newer values it could not keep."""
    if not snapshot.is_redacted:
        return
    for group in kinds.SECRET_KIND_GROUPS:
        latest_events = {event.subject_id: event for event in snapshot.list_later_events(*group)}
        for event in latest_events.values():
            subject = _find_subject(event)
            if not isinstance(subject, OrganisationRow) or event.pk in report.reviewed_event_ids:
                continue
            replacements = get_events_about(subject).filter(kind__in=[kind.name for kind in group])
            if replacements.filter(occurred_at__gte=event.occurred_at).exists():  # the replaced database had the value
                continue
            if snapshot.is_skipped(event.occurred_at):
                verdict = "was skipped, so the backup's secret works again"
            else:
                verdict = "must be repeated, because an earlier restore discarded the newer secret"
            yield _build_item(snapshot, event, subject, verdict)


def _find_superseded_revocations(snapshot: Snapshot, report: Report) -> Iterator[ReviewItem]:
    """A snapshot has only the last state, so a skipped change, such as a reactivation, can hide an earlier one."""
    if snapshot.skipped_since is None:
        return
    for event in snapshot.list_later_events(*kinds.REAPPLIED_KINDS):
        if snapshot.is_skipped(event.occurred_at) or event.pk in report.reviewed_event_ids:
            continue
        kind = EVENT_KINDS[event.kind]
        # A reapplied change can still have been taken back in part, such as one of two removed permissions.
        is_handled = event.pk in report.handled_event_ids
        related_kinds = (kind, *kinds.REVERSED_BY.get(kind, ())) if is_handled else kinds.SAVED_KINDS
        later_events = snapshot.list_following_events(event, *related_kinds)
        if any(snapshot.is_skipped(later.occurred_at) for later in later_events) and (subject := _find_subject(event)):
            verdict = "may not have been reapplied, because a skipped change followed it"
            yield _build_item(snapshot, event, subject, verdict)


def _build_item(snapshot: Snapshot, event: Event, subject: Model | None, verdict: str) -> ReviewItem:
    summary = f"This change of {format_timestamp(event.occurred_at)} {verdict}: {event.text}"
    if isinstance(subject, ApprovalRequest):
        summary += f" (request: {subject.title})"
    elif isinstance(subject, Incident):
        summary += f" ({subject.reference})"
    elif subject and snapshot.is_redacted:
        summary += f" ({subject._meta.verbose_name}: {subject})"
    return ReviewItem(event.organisation_id, summary, event.pk)


def _find_subject(event: Event) -> Model | None:
    """Return the event's subject, if the restored database has it."""
    for model in _list_subject_models(event.subject_kind):
        if subject := model._base_manager.filter(pk=event.subject_id).first():
            return subject
    return None


@cache
def _list_subject_models(subject_kind: str) -> list[type[Model]]:
    """Models of different apps can have the same subject kind."""
    return [
        model
        for model in apps.get_models()
        if issubclass(model, OrganisationRow | Organisation) and get_subject_kind(model) == subject_kind
    ]
