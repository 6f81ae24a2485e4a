"""The search index of incidents. Database triggers write it, and the application only reads it.

After loading rows with triggers disabled, run `SELECT backfill_search_documents()`.
"""

from django.contrib.postgres.indexes import GinIndex
from django.contrib.postgres.search import SearchVectorField
from django.db import models
from django.db.models import Func, Q

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class DocumentKind(models.TextChoices):
    """Where a text was written, which decides who may read it."""

    TITLE = "title", "Title"
    SUMMARY = "summary", "Summary"
    NOTE = "note", "Note"
    INTERNAL_UPDATE = "internal_update", "Team update"
    EXTERNAL_UPDATE = "external_update", "Update"
    POSTMORTEM = "postmortem", "Post-mortem"


class SearchDocument(OrganisationRow):
    """The current version of one text of an incident."""

    incident = TenantForeignKey("incidents.Incident", related_name="+", on_delete=models.CASCADE)
    # The incident that a match leads to: `incident` itself, unless it was merged into another.
    survivor = TenantForeignKey("incidents.Incident", related_name="+", on_delete=models.CASCADE)
    source_id = models.UUIDField()  # the incident, note, event, update or post-mortem
    kind = models.CharField(max_length=20, choices=DocumentKind)
    text = models.TextField()
    normalised_text = models.GeneratedField(
        expression=Func("text", function="normalise_search_text"), output_field=models.TextField(), db_persist=True
    )
    vector = models.GeneratedField(
        expression=Func("text", function="build_search_vector"), output_field=SearchVectorField(), db_persist=True
    )

    class Meta:
        constraints = [models.UniqueConstraint(fields=["source_id", "kind"], name="one_search_document_per_source")]
        # With `fastupdate`, every search would also scan the entries added since the last vacuum.
        indexes = [
            GinIndex(fields=["vector"], name="search_words", fastupdate=False),
            GinIndex(fields=["normalised_text"], opclasses=["gin_trgm_ops"], name="search_trigrams", fastupdate=False),
            GinIndex(
                Func("normalised_text", function="list_short_substrings"),
                name="search_short_substrings",
                fastupdate=False,
            ),
            GinIndex(fields=["vector"], name="search_title_words", condition=Q(kind="title"), fastupdate=False),
            GinIndex(
                fields=["normalised_text"],
                opclasses=["gin_trgm_ops"],
                name="search_title_trigrams",
                condition=Q(kind="title"),
                fastupdate=False,
            ),
        ]
