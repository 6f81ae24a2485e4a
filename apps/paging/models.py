"""Pages, which escalate until someone responds, and the incidents that they open at external pagers."""

from django.db import models
from django.db.models import Q
from django.urls import reverse

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey

ON_CALL_LABEL = "On-call responder"


class PageState(models.TextChoices):
    """The state of a page, in the portal or at an external pager."""

    TRIGGERED = "triggered"
    ACKNOWLEDGED = "acknowledged"
    RESOLVED = "resolved"


class PageLevel(models.TextChoices):
    """Who is paged, in escalation order. The three middle levels are the duties of the on-call schedule."""

    PAGER = "pager", "external pager"
    PRIMARY = "primary", "primary on call"
    SECONDARY = "secondary", "secondary on call"
    MANAGER = "manager", "manager on call"
    ADMINISTRATORS = "administrators", "administrators"


class StopReason(models.TextChoices):
    """Why a page was closed. The label completes "because"."""

    RESOLVED = "resolved", "the incident was resolved"
    MOVED = "moved", "the incident moved to another team"
    LOWERED = "lowered", "the incident was lowered below P1"
    DISMISSED = "dismissed", "the alert was classified as a false positive"


class PageQuerySet(models.QuerySet["Page"]):
    def unresolved(self) -> "PageQuerySet":
        return self.filter(resolved_at=None)

    def triggered(self) -> "PageQuerySet":
        """Pages that are neither acknowledged nor resolved."""
        return self.filter(acknowledged_at=None, resolved_at=None)

    def for_on_call(self) -> "PageQuerySet":
        """Exclude direct pages."""
        return self.filter(target_person=None, target_role=None)


class Page(OrganisationRow):
    """A page for one urgent event. Its notifications record who was paged at each level.

    `environment` is where the event happened, which decides who may see the page.

    An outage declares no incident, so its page belongs to the `failure` instead.

    A manual page has a `sender`. It is direct if it targets a user or a role, and then never escalates. A direct page
    stays at the primary level, because released versions and API clients accept only the levels that they know.
    """

    incident = TenantForeignKey("incidents.Incident", null=True, related_name="pages")
    failure = TenantForeignKey("health.Failure", null=True, related_name="+")
    environment = TenantForeignKey("deployments.Environment", related_name="+")
    alert = TenantForeignKey("detection.Alert", null=True, related_name="+", on_delete=models.SET_NULL)
    deduplication_key = models.CharField(max_length=120)
    severity = models.CharField(max_length=2)
    title = models.TextField()
    headline = models.TextField(default="", db_default="")  # the problem without figures, for a subject
    sender = TenantForeignKey("accounts.Person", null=True, related_name="+")
    target_person = TenantForeignKey("accounts.Person", null=True, related_name="+")
    target_role = TenantForeignKey("accounts.Role", null=True, related_name="+")
    message = models.TextField(default="", db_default="")
    level = models.CharField(max_length=16, choices=PageLevel)
    escalates_at = models.DateTimeField(null=True)  # null at an external pager and after the last repeat
    repeat_count = models.PositiveSmallIntegerField(default=0, db_default=0)
    triggered_at = models.DateTimeField()
    routed_at = models.DateTimeField()  # a move, lowering or dismissal applies only if it is later than this
    acknowledged_at = models.DateTimeField(null=True)
    acknowledged_by = TenantForeignKey("accounts.Person", null=True, related_name="+")  # null at an external pager
    resolved_at = models.DateTimeField(null=True)
    stop_reason = models.CharField(max_length=16, choices=StopReason, default="", db_default="")

    objects = PageQuerySet.as_manager()

    class Meta:
        db_table = "communications_page"
        constraints = [
            models.UniqueConstraint(fields=["organisation", "deduplication_key"], name="one_page_per_event"),
            models.CheckConstraint(condition=Q(level__in=PageLevel.values), name="page_level_is_valid"),
            models.CheckConstraint(
                condition=Q(escalates_at=None) | Q(acknowledged_at=None, resolved_at=None),
                name="only_triggered_pages_escalate",
            ),
            models.CheckConstraint(condition=Q(target_person=None) | Q(target_role=None), name="one_target_per_page"),
            models.CheckConstraint(
                condition=Q(incident=None, failure__isnull=False) | Q(incident__isnull=False, failure=None),
                name="page_has_an_incident_or_a_failure",
            ),
        ]
        indexes = [models.Index(fields=["incident"], name="unresolved_pages", condition=Q(resolved_at=None))]

    @property
    def subject_url(self) -> str:
        """The path of the incident, or else of the failing service."""
        if self.incident:
            return self.incident.get_absolute_url()
        return reverse("releases:service", args=[self.environment.service.slug])

    @property
    def display_title(self) -> str:
        """A monitor's `title` includes the figures of its time, so its headline is shown instead."""
        return self.title if self.alert_id else self.headline or self.title

    @property
    def is_direct(self) -> bool:
        return bool(self.target_person_id or self.target_role_id)

    @property
    def target_name(self) -> str:
        target = self.target_person or self.target_role
        return target.name if target else ON_CALL_LABEL

    @property
    def state(self) -> PageState:
        """Derived from the timestamps, so that the two cannot disagree."""
        if self.resolved_at:
            return PageState.RESOLVED
        return PageState.ACKNOWLEDGED if self.acknowledged_at else PageState.TRIGGERED


class LinkedIncident(OrganisationRow):
    """Links an incident to the corresponding incident in an external system, by its reference there."""

    incident = TenantForeignKey("incidents.Incident", related_name="linked_incidents")
    connection = TenantForeignKey("providers.Connection", related_name="+")
    reference = models.CharField(max_length=64)
    linked_by = TenantForeignKey("accounts.Person", null=True, related_name="+", db_column="named_by_id")
    linked_at = models.DateTimeField(auto_now=True, db_column="named_at")

    class Meta:
        db_table = "communications_counterpart"
        constraints = [
            models.UniqueConstraint(fields=["incident", "connection"], name="one_linked_incident_per_connection")
        ]
