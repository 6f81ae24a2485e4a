"""What a restore reapplied and skipped, and what the operator must review."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from uuid import UUID

from django.db import transaction

from apps.accounts.events import RESTORE_REVIEW_REQUIRED
from apps.accounts.models import Organisation, Person
from apps.portal.backup.revocations.skipping import format_time
from apps.timeline.audit_log import SYSTEM, record_event

REVIEW_CHECKLIST = """\
Access that ended after the backup was created may work again. Review:
  - deactivated users, revoked invitations, changed passwords, and removed passkeys and authenticator apps
  - removed roles, permissions, backup approvers and SSO group mappings
  - revoked API and SCIM tokens, runners, share links, calendar feeds, chat accounts, devices and pre-approvals
  - removed connections, webhook endpoints and notification rules, and replaced credentials and secrets
  - approval rules, break-glass, the two-factor requirement, the status page, its subscribers and shared post-mortems
  - freezes, blocked and known bad releases, retired playbooks, automatic proposals and cancelled rollbacks
Any users erased after the backup was created have been restored, unless listed above. Erase them again with: person \
erase EMAIL."""


@dataclass
class Report:
    """`is_incomplete` means that more may have been revived.

    Several snapshots can describe one change, so the last three fields have those that were already dealt with.
    """

    reapplied: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    to_review: list[str] = field(default_factory=list)
    is_incomplete: bool = False
    skipped_since: datetime | None = None
    people_to_erase: list[Person] = field(default_factory=list, repr=False)
    handled_actions: set[tuple[UUID, str]] = field(default_factory=set, repr=False)
    handled_event_ids: set[UUID] = field(default_factory=set, repr=False)  # those that explained a revocation
    reviewed_event_ids: set[UUID] = field(default_factory=set, repr=False)

    def anonymise(self, organisation: Organisation, summary: str) -> str:
        """Replace the email and name of each user who had been erased, because no erasure can redact the output."""
        for person in self.people_to_erase:
            if person.organisation_id == organisation.pk:
                identifiers = "|".join(re.escape(text) for text in (person.email, person.name) if text)
                summary = re.sub(rf"(?<![\w.+@-])({identifiers})(?![\w@-]|\.\w)", f"[user {person.pk}]", summary)
        return summary

    @transaction.atomic
    def request_review(self, organisation: Organisation, summary: str, event_id: UUID | None = None) -> None:
        """Report the item, and record it so that administrators and the next restore see it too.

        `event_id` identifies the lost event, so that the item is not repeated for a backup that has that event.
        """
        summary = self.anonymise(organisation, summary)
        line = f"{organisation.slug}: {summary}"
        if line not in self.to_review:
            self.to_review.append(line)
            record_event(RESTORE_REVIEW_REQUIRED, organisation, by=SYSTEM, summary=summary, event_id=event_id)
        if event_id:
            self.reviewed_event_ids.add(event_id)

    def format_lines(self) -> Iterator[str]:
        yield "All users were signed out."
        if self.skipped_since:
            yield f"The changes made since {format_time(self.skipped_since)} were skipped."
        for label, lines in (("Reapplied", self.reapplied), ("Skipped", self.skipped), ("Review", self.to_review)):
            yield from (f"{label} in {to_printable_line(line)}" for line in lines)
        if self.is_incomplete:
            yield REVIEW_CHECKLIST


def to_printable_line(text: str) -> str:
    """Names and reasons are user input, in which a line break or an escape sequence could hide or forge a line."""
    return "".join(character if character.isprintable() else " " for character in text)
