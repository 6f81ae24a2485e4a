"""Notes on an incident, and their attachments."""

from django.db import models
from django.db.models import Q

from apps.incidents.models.incidents import Incident
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Note(OrganisationRow):
    """The current text of a note. Earlier versions are in the audit log.

    `occurred_at` may be long before the note was written. The note is then `backdated`, and the timeline shows it at
    that time.
    """

    incident = TenantForeignKey(Incident, related_name="notes")
    author = TenantForeignKey("accounts.Person", related_name="+")
    text = models.TextField()
    occurred_at = models.DateTimeField()
    created_at = models.DateTimeField(auto_now_add=True)
    backdated = models.BooleanField(default=False, db_column="recalled")
    corrections = models.PositiveSmallIntegerField(default=0)

    class Meta:
        ordering = ["occurred_at"]
        indexes = [
            models.Index(fields=["incident", "occurred_at"], name="recalled_notes", condition=Q(backdated=True)),
        ]


class Attachment(OrganisationRow):
    """A file attached to a note as evidence. Immutable, and only served as a download."""

    note = TenantForeignKey(Note, related_name="attachments")
    name = models.CharField(max_length=150)
    media_type = models.CharField(max_length=100)
    size = models.PositiveIntegerField()
    digest = models.CharField(max_length=64)
    content = models.BinaryField()

    class Meta:
        ordering = ["name"]
