"""Postmortem models: one postmortem per incident, with its revision history."""

from __future__ import annotations

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.urls import reverse

from apps.postmortems import events
from apps.postmortems.states import PostmortemState
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField
from apps.timeline.models import Event, EventQuerySet

SECTION_TITLES = {
    "summary": "Summary",
    "impact": "Impact",
    "causes": "Root cause",
    "went_well": "What went well",
    "went_badly": "What went wrong",
}


class Postmortem(OrganisationRow):
    """The postmortem of an incident. Its current content is its latest `PostmortemRevision`."""

    incident = TenantOneToOneField("incidents.Incident", related_name="postmortem")
    state = models.CharField(max_length=12, choices=PostmortemState, default=PostmortemState.DRAFT)
    started_at = models.DateTimeField(auto_now_add=True, db_column="begun_at")
    reviewer = TenantForeignKey("accounts.Person", null=True, related_name="+")
    requested_reviewer = TenantForeignKey("accounts.Person", null=True, related_name="+")  # of the latest revision
    reviewed_at = models.DateTimeField(null=True)
    published_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.CheckConstraint(
                condition=Q(state__in=sorted(PostmortemState.values)), name="postmortem_state_is_valid"
            ),
            models.CheckConstraint(
                condition=Q(state=PostmortemState.DRAFT) | Q(reviewer__isnull=False),
                name="non_draft_postmortem_has_reviewer",
            ),
        ]

    @property
    def latest_revision(self) -> PostmortemRevision:
        return self.revisions.select_related("author").latest("number")

    def get_absolute_url(self) -> str:
        return reverse("postmortems:postmortem", args=[self.incident_id])


class PostmortemRevision(OrganisationRow):
    """One revision of a postmortem. `event_seqs` holds the sequence numbers of the events in its timeline."""

    postmortem = TenantForeignKey(Postmortem, related_name="revisions", db_index=False)
    number = models.PositiveIntegerField()
    author = TenantForeignKey("accounts.Person", related_name="+")
    written_at = models.DateTimeField(auto_now_add=True)
    summary = models.TextField(blank=True)
    impact = models.TextField(blank=True)
    causes = models.TextField(blank=True)
    went_well = models.TextField(blank=True)
    went_badly = models.TextField(blank=True)
    event_seqs = ArrayField(models.BigIntegerField(), default=list, db_column="chosen")
    # The content fields that no author has edited. Null if an earlier version saved the revision.
    generated_fields = ArrayField(models.TextField(), null=True)

    class Meta:
        db_table = "postmortems_wording"
        constraints = [
            models.UniqueConstraint(fields=["postmortem", "number"], name="one_postmortem_revision_per_number")
        ]
        ordering = ["-number"]

    def get_selected_events(self) -> EventQuerySet:
        """Return the events of the timeline, including those of a release that is no longer blamed."""
        return Event.objects.filter(organisation_id=self.organisation_id, seq__in=self.event_seqs).order_by("seq")

    def find_review_event(self) -> Event | None:
        """Return the audit event of this revision's review, if it was reviewed."""
        reviews = Event.objects.for_incident(self.postmortem.incident_id).filter(kind=events.REVIEWED.name)
        return reviews.filter(details__number=self.number).first()


class ReviewSnapshot(OrganisationRow):
    """The parts of a reviewed revision that cannot be reproduced from the audit log. Immutable.

    Only erasing a user changes it. Reviews made by earlier versions have no snapshot.
    """

    revision = TenantOneToOneField(PostmortemRevision, related_name="+")
    time_zone = models.TextField()
    metrics_table = models.TextField()
    public_sections = models.JSONField()  # redacted Markdown by section name
    charts = models.JSONField(null=True)  # a list of `EnvironmentChart`. Null if an earlier version stored the review
    release_times = models.JSONField(null=True)  # a `GoLive` by event sequence number. Null like `charts`


class WorkingCopy(OrganisationRow):
    """The autosaved edits to revision `base`, shared by all editors. Deleted when they become a revision."""

    postmortem = TenantOneToOneField(Postmortem, related_name="+")
    base = TenantForeignKey(PostmortemRevision, related_name="+")
    edits = models.JSONField(default=dict)  # the content fields that differ from `base`
    author_ids = models.JSONField(default=dict)  # who last edited each of them

    class Meta:
        db_table = "postmortems_wording_copy"  # erasing a user treats tables with this prefix as prose


class ErrorRateArchive(OrganisationRow):
    """An incident's downsampled error rates, which outlive the retention period of the samples."""

    incident = TenantOneToOneField("incidents.Incident", related_name="+", on_delete=models.CASCADE)
    series = models.JSONField()  # chart points by environment ID
