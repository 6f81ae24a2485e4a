"""Finishes a restore: reapplies the revocations in the journal, ends all sessions and reports the result."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from uuid import UUID

from allauth.usersessions.models import UserSession
from django.contrib.sessions.models import Session
from django.db import DatabaseError, OperationalError, transaction
from django.utils import timezone

from apps.accounts.events import RESTORE_REVIEW_REQUIRED, REVOCATION_REAPPLIED
from apps.accounts.models import Organisation, Person
from apps.approvals.baseline.advancing import leave_unreviewed
from apps.approvals.models import ApprovalRequest
from apps.core.clock import format_timestamp
from apps.core.exceptions import ApplicationError
from apps.portal.backup.revocations import credentials, journal, people
from apps.portal.backup.revocations.revocation import Revocation
from apps.portal.backup.revocations.snapshot import REVIEW_KINDS, VOTE_KINDS, Snapshot
from apps.timeline.audit_log import SYSTEM, Attribution, attribute_to, record_event
from apps.timeline.models import Event

# Credentials come before deactivations, which would revoke them with the current time. Erasures follow all of these.
FINDERS = (
    credentials.find_permanent_ends,
    credentials.find_runner_changes,
    credentials.find_replaced_credentials,
    credentials.find_webhook_changes,
    credentials.find_withdrawn_publications,
    people.find_account_changes,
    people.find_removed_permissions,
    people.find_removed_group_access,
    people.find_removed_roles,
    people.find_deactivations,
    people.find_removed_sso_links,
)
UNKNOWN_HISTORY_MESSAGE = "The replaced database did not contain this organisation's history up to the backup."
REVIEW_CHECKLIST = """\
Access that ended after the backup was created may work again. Review:
  - deactivated users, revoked invitations, changed passwords, and removed passkeys and authenticator apps
  - removed roles, permissions, backup approvers and SSO group mappings
  - revoked API and SCIM tokens, runners, share links, calendar feeds, chat accounts, devices and pre-approvals
  - removed connections, webhook endpoints and notification rules, and replaced credentials and secrets
  - approval rules, break-glass, the two-factor requirement, the status page, its subscribers and shared post-mortems
Any users erased after the backup was created have been restored, unless listed above. Erase them again with: person \
erase EMAIL."""


@dataclass
class Report:
    """What was reapplied, and what the operator must review. `is_incomplete` means that more may have been revived."""

    reapplied: list[str] = field(default_factory=list)
    to_review: list[str] = field(default_factory=list)
    is_incomplete: bool = False
    people_to_erase: list[Person] = field(default_factory=list, repr=False)

    def anonymise(self, organisation: Organisation, summary: str) -> str:
        """Replace the email and name of each user who had been erased, because no erasure can redact the output."""
        for person in self.people_to_erase:
            if person.organisation_id == organisation.pk:
                identifiers = "|".join(re.escape(text) for text in (person.email, person.name) if text)
                summary = re.sub(rf"(?<![\w.+@-])({identifiers})(?![\w@-]|\.\w)", f"[user {person.pk}]", summary)
        return summary

    def format_lines(self) -> Iterator[str]:
        yield "All users were signed out."
        yield from (f"Reapplied in {line}" for line in self.reapplied)
        yield from (f"Review in {line}" for line in self.to_review)
        if self.is_incomplete:
            yield REVIEW_CHECKLIST


def reapply_revocations() -> Report:
    """Reapply the journal's revocations, each in a transaction, then delete it. Safe to repeat after a failure."""
    snapshots = journal.load_snapshots()
    erased_ids = [pk for snapshot in snapshots for pk, person in snapshot.get_rows(Person).items() if person.erased_at]
    report = Report(people_to_erase=list(Person.objects.filter(pk__in=erased_ids, erased_at=None)))
    _report_gaps(snapshots, report)
    for snapshot in snapshots:
        for find_revocations in FINDERS:
            _apply_all(find_revocations(snapshot), report)
        _report_unrepeatable_changes(snapshot, report)
    # Last, so that an erasure also redacts the events that were recorded above.
    for snapshot in snapshots:
        _apply_all(people.find_erasures(snapshot), report)
    # Again, because a revived password worked until now.
    Session.objects.all().delete()
    UserSession.objects.all().delete()
    journal.delete()
    return report


def _apply_all(revocations: Iterator[Revocation], report: Report) -> None:
    """Keep the original order, so that the administrator who must stay is the one who was removed last."""
    now = timezone.now()
    for revocation in sorted(revocations, key=lambda revocation: revocation.occurred_at or now):
        organisation = revocation.subject.organisation
        origin = _describe_origin(revocation)
        summary = report.anonymise(organisation, f"{revocation.outcome or revocation.action}{origin}.")
        try:
            with transaction.atomic():
                # SYSTEM's changes count as approved, which would also approve a role's earlier unreviewed changes.
                with leave_unreviewed(), attribute_to(_get_attribution(revocation)):
                    revocation.apply()
                record_event(REVOCATION_REAPPLIED, organisation, by=SYSTEM, summary=summary)
        except OperationalError:
            raise  # a lost connection or a deadlock: keep the journal for another attempt
        except (ApplicationError, DatabaseError) as error:
            # The lines after a database error's first can quote the row, with its secrets.
            reason = error.message if isinstance(error, ApplicationError) else str(error).partition("\n")[0]
            _request_review(organisation, f"Could not {revocation.action}{origin}. {reason}", report)
        else:
            report.reapplied.append(f"{organisation.slug}: {summary}")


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
    complete_ids = [pk for snapshot in snapshots if not snapshot.problems for pk in snapshot.comparable_ids]
    problems = dict.fromkeys(problem for snapshot in snapshots for problem in snapshot.problems)
    reason = " ".join(problems) or UNKNOWN_HISTORY_MESSAGE
    # It has a date, because a later restore of the same backup repeats it.
    summary = f"The restore of {timezone.now():%Y-%m-%d} may have missed revocations. {reason}"
    for organisation in Organisation.objects.exclude(pk__in=complete_ids).order_by("slug"):
        _request_review(organisation, summary, report)
        report.is_incomplete = True


def _report_unrepeatable_changes(snapshot: Snapshot, report: Report) -> None:
    organisations: dict[UUID, Organisation] = Organisation.objects.in_bulk()
    for event in snapshot.list_later_events(*REVIEW_KINDS, *VOTE_KINDS, RESTORE_REVIEW_REQUIRED):
        if event.organisation_id in organisations and (summary := _describe_lost_change(event)):
            _request_review(organisations[event.organisation_id], summary, report)


def _describe_lost_change(event: Event) -> str:
    if event.kind == RESTORE_REVIEW_REQUIRED.name:  # left by an earlier restore, whose loss this one repeats
        return str(event.details["summary"])
    summary = f"This change of {format_timestamp(event.occurred_at)} was not reapplied: {event.text}"
    if event.kind not in {kind.name for kind in VOTE_KINDS}:
        return summary
    approval_request = ApprovalRequest.objects.filter(pk=event.subject_id).first()
    return f"{summary} (request: {approval_request.title})" if approval_request else ""


@transaction.atomic
def _request_review(organisation: Organisation, summary: str, report: Report) -> None:
    """Report the item, and record it so that administrators and the next restore see it too."""
    summary = report.anonymise(organisation, summary)
    line = f"{organisation.slug}: {summary}"
    if line not in report.to_review:
        report.to_review.append(line)
        record_event(RESTORE_REVIEW_REQUIRED, organisation, by=SYSTEM, summary=summary)
