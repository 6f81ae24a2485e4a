"""The revision state machine: draft to published."""

from __future__ import annotations

from django.db import models
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.playbooks.models import Revision
from apps.timeline.audit_log import System


class RevisionState(models.TextChoices):
    """A draft can change; a published revision is immutable."""

    DRAFT = "draft"
    PUBLISHED = "published"


TRANSITIONS: dict[RevisionState, set[RevisionState]] = {
    RevisionState.DRAFT: {RevisionState.PUBLISHED},
    RevisionState.PUBLISHED: set(),
}


def transition(revision: Revision, new_state: RevisionState, *, by: Person | System) -> None:
    """Publish a draft revision and save it. Raises `ApplicationError` for any other transition."""
    if new_state not in TRANSITIONS[RevisionState(revision.state)]:
        raise ApplicationError(f"Revision {revision.number} is already {revision.state} and cannot be changed.")
    revision.state = new_state
    revision.published_by_id = by.pk
    revision.published_at = timezone.now()
    # The caller may have set the publication comment and the justifications (`reasons`).
    revision.save(update_fields=["state", "comment", "reasons", "published_by", "published_at", "changed_at"])
