"""Finishes a restore: reapplies the revocations in the journal, ends all sessions and reports the result."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from allauth.usersessions.models import UserSession
from django.contrib.sessions.models import Session
from django.db import DatabaseError, OperationalError, connection, transaction
from django.utils import timezone

from apps.accounts.events import RESTORE_CHANGES_SKIPPED, REVOCATION_REAPPLIED, REVOCATION_SKIPPED
from apps.accounts.models import Organisation, Person
from apps.approvals.baseline.advancing import leave_unreviewed
from apps.core.clock import format_timestamp
from apps.core.exceptions import ApplicationError
from apps.portal.backup.revocations import credentials, journal, lost_changes, people, skipping, subscribers
from apps.portal.backup.revocations.report import Report
from apps.portal.backup.revocations.revocation import Revocation
from apps.portal.backup.revocations.snapshot import Snapshot, describe_gaps, find_complete_ids
from apps.timeline.audit_log import SYSTEM, Attribution, attribute_to, record_event

Finder = Callable[[Snapshot], Iterator[Revocation]]

REISSUE_ADVICE = "This was reapplied, because a revoked credential may have leaked. Replace it if it is still needed."

# Credentials come before deactivations, which would revoke them with the current time. Erasures follow all of these.
FINDERS = (
    credentials.find_permanent_ends,
    credentials.find_retired_rules,
    credentials.find_runner_changes,
    credentials.find_replaced_credentials,
    credentials.find_webhook_changes,
    credentials.find_withdrawn_publications,
    subscribers.find_deleted_subscriptions,
    subscribers.find_muted_incidents,
    subscribers.find_component_selections,
    people.find_account_changes,
    people.find_removed_permissions,
    people.find_removed_group_access,
    people.find_removed_roles,
    people.find_deactivations,
    people.find_removed_sso_links,
)


def reapply_revocations() -> Report:
    """Reapply the journal's revocations, each in a transaction, then delete it. Safe to repeat after a failure."""
    snapshots = journal.load_snapshots()
    erasures = [
        erasure
        for snapshot in snapshots
        for erasure in _list_revocations(people.find_erasures, snapshot)
        if not snapshot.is_skipped(erasure.occurred_at)
    ]
    report = Report(
        people_to_erase=list(Person.objects.filter(pk__in=[erasure.subject.pk for erasure in erasures])),
        handled_event_ids={erasure.event.pk for erasure in erasures if erasure.event},
    )
    _report_gaps(snapshots, report)
    _report_skipped_periods(snapshots, report)
    for snapshot in snapshots:
        for finder in FINDERS:
            _apply_all(finder, snapshot, report)
    for snapshot in snapshots:
        lost_changes.report_lost_changes(snapshot, report)
    # Last, so that an erasure also redacts the events that were recorded above.
    for snapshot in snapshots:
        _apply_all(people.find_erasures, snapshot, report)
    # Again, because a revived password worked until now.
    Session.objects.all().delete()
    UserSession.objects.all().delete()
    journal.delete()
    return report


def _list_revocations(finder: Finder, snapshot: Snapshot) -> list[Revocation]:
    """Keep the original order, so that the administrator who must stay is the one who was removed last."""
    now = timezone.now()
    revocations = [item for item in finder(snapshot) if item.subject.organisation_id not in snapshot.ignored_ids]
    return sorted(revocations, key=lambda revocation: revocation.occurred_at or now)


def _apply_all(finder: Finder, snapshot: Snapshot, report: Report) -> None:
    for revocation in _list_revocations(finder, snapshot):
        key = (revocation.subject.pk, revocation.action)
        if snapshot.is_redacted and key in report.handled_actions:  # it was refused or skipped a moment ago
            continue
        report.handled_actions.add(key)
        is_in_skipped_period = snapshot.is_skipped(revocation.occurred_at)
        if is_in_skipped_period and revocation.is_skippable:
            _skip(revocation, snapshot, report)
        elif is_in_skipped_period and revocation.occurred_at:  # an intruder may have revoked it
            _apply(replace(revocation, review_if_applied=REISSUE_ADVICE), report)
        else:
            _apply(revocation, report)
        if revocation.event:
            report.handled_event_ids.add(revocation.event.pk)


def _apply(revocation: Revocation, report: Report) -> None:
    organisation = revocation.subject.organisation
    origin = _describe_origin(revocation)
    summary = report.anonymise(organisation, f"{revocation.outcome or revocation.action}{origin}.")
    try:
        with transaction.atomic():
            # SYSTEM's changes count as approved, which would also approve a role's earlier unreviewed changes.
            with leave_unreviewed(), attribute_to(_get_attribution(revocation)):
                revocation.apply()
            record_event(REVOCATION_REAPPLIED, organisation, by=SYSTEM, summary=summary)
            connection.check_constraints()  # otherwise a deferred one would fail the whole restore at its commit
    except OperationalError:
        raise  # a lost connection or a deadlock: keep the journal for another attempt
    except (ApplicationError, DatabaseError) as error:
        # The lines after a database error's first can quote the row, with its secrets.
        reason = error.message if isinstance(error, ApplicationError) else str(error).partition("\n")[0]
        report.request_review(organisation, f"Could not {revocation.action}{origin}. {reason}", revocation.event_id)
    else:
        if revocation.review_if_applied:  # without a review event, which the restore that undoes this would repeat
            report.to_review.append(f"{organisation.slug}: {summary} {revocation.review_if_applied}")
        else:
            report.reapplied.append(f"{organisation.slug}: {summary}")


@transaction.atomic
def _skip(revocation: Revocation, snapshot: Snapshot, report: Report) -> None:
    organisation = revocation.subject.organisation
    change = f"{revocation.action}{_describe_origin(revocation)}"
    if revocation.occurred_at is None and not snapshot.skips_everything:
        change += ", because the time of that change is unknown"
    else:
        summary = report.anonymise(organisation, f"{change}.")
        record_event(REVOCATION_SKIPPED, organisation, by=SYSTEM, summary=summary)
        report.skipped.append(f"{organisation.slug}: {summary}")
    advice = revocation.review_if_skipped or f"Did not {change}. If it was intended, repeat it."
    report.request_review(organisation, advice, revocation.event_id)


def _get_attribution(revocation: Revocation) -> Attribution:
    event = revocation.event
    if event is None:
        return Attribution(SYSTEM.pk, SYSTEM.name, revocation.occurred_at)
    # Someone who was added after the backup is known only by name.
    actor_id = event.actor_id if event.actor_id and Person.objects.filter(pk=event.actor_id).exists() else None
    return Attribution(actor_id, event.actor_name, revocation.occurred_at)


def _describe_origin(revocation: Revocation) -> str:
    if revocation.occurred_at is None:
        return ""
    actor = f"{revocation.event.actor_name}, " if revocation.event else ""
    return f" ({actor}{format_timestamp(revocation.occurred_at)})"


def _report_gaps(snapshots: Sequence[Snapshot], report: Report) -> None:
    """Report each organisation for which no snapshot is known to be complete."""
    # It has a date, because a later restore of the same backup repeats it.
    summary = f"The restore of {timezone.now():%Y-%m-%d} may have missed revocations. {describe_gaps(snapshots)}"
    for organisation in Organisation.objects.exclude(pk__in=find_complete_ids(snapshots)).order_by("slug"):
        report.request_review(organisation, summary)
        report.is_incomplete = True


@transaction.atomic
def _report_skipped_periods(snapshots: Sequence[Snapshot], report: Report) -> None:
    report.skipped_since = skipping.get_skipped_since(snapshots)
    for organisation in Organisation.objects.order_by("slug"):
        if report.skipped_since:
            since = skipping.format_time(report.skipped_since)
            record_event(RESTORE_CHANGES_SKIPPED, organisation, by=SYSTEM, since=since)
        for notice in skipping.describe_earlier_skips(snapshots):
            report.request_review(organisation, notice)
