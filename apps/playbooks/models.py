"""Models for playbooks and their revisions. A published revision is immutable, and a run keeps its revision."""

from typing import NamedTuple
from urllib.parse import quote, urlsplit

from django.db import models
from django.db.models import Q

from apps.timeline.isolation.foreign_keys import (
    CachedColumnForeignKey,
    OrganisationRow,
    TenantForeignKey,
    TenantOneToOneField,
)


class Playbook(OrganisationRow):
    """A named recovery procedure. `published` is the revision that new plans use, unless the playbook is retired.

    Freshness is tracked by `last_used_at` (the end of a production run), `last_drilled_at` (the end of a non-production
    run) and `review_due_at`.
    """

    organisation = CachedColumnForeignKey(
        "accounts.Organisation", on_delete=models.PROTECT, related_name="playbooks", db_index=False
    )
    slug = models.SlugField(max_length=100)
    name = models.CharField(max_length=200)
    kind = models.CharField(max_length=12, default="rollback")
    published = TenantForeignKey("Revision", null=True, related_name="+")
    created_at = models.DateTimeField(auto_now_add=True)
    last_used_at = models.DateTimeField(null=True)
    last_drilled_at = models.DateTimeField(null=True)
    review_due_at = models.DateTimeField(null=True)
    retired_at = models.DateTimeField(null=True)
    retired_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    retirement_reason = models.TextField(blank=True, default="", db_default="", db_column="retired_because")
    file_deleted_at = models.DateTimeField(null=True)  # the time of the first pushed commit without its file

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "slug"], name="one_playbook_per_slug"),
            models.CheckConstraint(
                condition=Q(retired_at=None, retirement_reason="")
                | (Q(retired_at__isnull=False) & ~Q(retirement_reason="")),
                name="retired_playbook_has_reason",
            ),
        ]

    def __str__(self) -> str:
        return self.name


class ReportLine(NamedTuple):
    """How the importer handled one line of a document. An empty `draft` slug means all drafts."""

    line: int
    outcome: str
    text: str
    draft: str


class Document(OrganisationRow):
    """An imported runbook, stored without its secrets and linked to the drafts created from it.

    `import_report` is `{"lines": [{line, became, text, draft}], "left_out": [sentence], "questions": [{id, answer,
    drafts}], "drafts": {…}}`; see `stored_drafts` for the last. `choices` holds the author's `roles`, `answers` and
    `discarded` drafts, and `corrections` maps the first line of a block to its reassignment.
    """

    name = models.CharField(max_length=200)
    original = models.BinaryField()
    import_report = models.JSONField(db_column="account")
    corrections = models.JSONField(default=dict, db_default=models.Value({}, models.JSONField()))
    choices = models.JSONField(default=dict, db_default=models.Value({}, models.JSONField()))
    created_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    created_at = models.DateTimeField(auto_now_add=True)

    def __str__(self) -> str:
        return self.name

    @property
    def report_lines(self) -> list[ReportLine]:
        return [
            ReportLine(row["line"], row["became"], row["text"], row["draft"]) for row in self.import_report["lines"]
        ]

    @property
    def undecided_count(self) -> int:
        """The number of lines that need a manual decision."""
        return sum(line.outcome == "decision" for line in self.report_lines)

    @property
    def converted_count(self) -> int:
        """The number of lines that became a step or a field."""
        return sum(line.outcome in ("understood", "person") for line in self.report_lines)


class Revision(OrganisationRow):
    """One version of a playbook's content. A draft can change, with `edits` as its optimistic lock.

    A published revision is immutable. `reasons` justifies the accepted linter warnings: a list of key, code, message,
    reason, by and at. `authors` records who last changed each field; see `apps.core.editing.authors`.
    """

    playbook = TenantForeignKey(Playbook, related_name="revisions")
    number = models.PositiveIntegerField()
    state = models.CharField(max_length=12, default="draft")
    content = models.TextField()
    content_hash = models.CharField(max_length=64)
    edits = models.PositiveIntegerField(default=0)
    comment = models.TextField(blank=True)
    reasons = models.JSONField(default=list, db_default=models.Value([], models.JSONField()))
    authors = models.JSONField(default=dict, db_default=models.Value({}, models.JSONField()))
    based_on = TenantForeignKey("self", null=True, related_name="+")
    document = TenantForeignKey(Document, null=True, related_name="revisions")
    created_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    created_at = models.DateTimeField(auto_now_add=True)
    changed_at = models.DateTimeField(auto_now=True)
    published_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    published_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["playbook", "number"], name="one_revision_per_number"),
            models.CheckConstraint(condition=Q(state__in=["draft", "published"]), name="revision_state_is_valid"),
            models.CheckConstraint(
                condition=Q(state="draft", published_at=None) | Q(state="published", published_at__isnull=False),
                name="published_revisions_have_a_time",
            ),
        ]
        ordering = ["-number"]

    @property
    def open_import_question_count(self) -> int:
        """The number of unanswered questions that the import of this draft's source document raised about it."""
        questions = self.document.import_report.get("questions", ()) if self.document else ()
        unanswered = [question for question in questions if question["answer"] is None]
        # A document can yield several playbooks. "drafts" lists the slugs that a question concerns; empty means all.
        return sum(1 for question in unanswered if not question["drafts"] or self.playbook.slug in question["drafts"])


class GitSource(OrganisationRow):
    """Links a playbook to the file that manages it, and describes the last push of that file.

    `content` is the pushed text: if the playbook differs from it, someone edited it in the portal. `revision_number`
    received that text, while `published_number` was the published revision. `repository` and `commit` are blank if the
    client could not detect them. `previous_commits` are the commits of earlier pushes, to recognise a repeated CI job.
    """

    playbook = TenantOneToOneField(Playbook, related_name="git_source")
    repository = models.CharField(max_length=500, blank=True)
    path = models.CharField(max_length=500)
    commit = models.CharField(max_length=64, blank=True)
    committed_at = models.DateTimeField(null=True)
    has_uncommitted_changes = models.BooleanField(default=False)
    previous_commits = models.JSONField(default=list)
    content = models.TextField()
    revision_number = models.PositiveIntegerField()
    published_number = models.PositiveIntegerField(null=True)
    pushed_by = TenantForeignKey("accounts.Person", related_name="+")
    pushed_at = models.DateTimeField()

    @property
    def repository_name(self) -> str:
        """A name such as `acme/operations`."""
        parts = urlsplit(self.repository)
        return parts.path.strip("/") or parts.netloc

    @property
    def url(self) -> str | None:
        """The file's web URL, or the repository's if the pushed text is uncommitted. None unless http or https."""
        parts = urlsplit(self.repository)
        if parts.scheme not in {"http", "https"}:
            return None
        if not self.commit or self.has_uncommitted_changes:
            return self.repository
        if "/_git/" in parts.path:  # Azure Repos
            return f"{self.repository}?path=/{quote(self.path)}&version=GC{self.commit}"
        if "gitlab" in parts.netloc:
            view = "-/blob"
        elif parts.netloc == "bitbucket.org":
            view = "src"
        else:
            view = "blob"
        return f"{self.repository}/{view}/{self.commit}/{quote(self.path)}"


class AutosavedForm(OrganisationRow):
    """Editor input that version 0.6.0 or earlier stored outside the draft. See `legacy_autosaves`, which empties it.

    `page` is `text`, `parts/<section>` or `steps/<hash of the step>`. `playbook` is null for a playbook that does not
    exist yet.
    """

    playbook = TenantForeignKey(Playbook, null=True, related_name="+", on_delete=models.CASCADE)
    person = TenantForeignKey("accounts.Person", related_name="+", on_delete=models.CASCADE)
    page = models.CharField(max_length=60, db_column="place")
    fields = models.JSONField()
    saved_at = models.DateTimeField(auto_now=True, db_column="kept_at")

    class Meta:
        db_table = "playbooks_unsaved"
        constraints = [
            models.UniqueConstraint(
                fields=["person", "playbook", "page"], name="one_autosaved_form_per_page", nulls_distinct=False
            )
        ]

    def get(self, name: str) -> str:
        return "".join(self.fields.get(name, ())).replace("\r\n", "\n")
