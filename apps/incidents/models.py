"""What is wrong: how bad, where, since when, and who leads."""

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now
from django.urls import reverse

from apps.accounts.visibility import seen_by
from apps.approvals.rules.vocabulary import impacts_of_incident
from apps.timeline.isolation.foreign_keys import OrganisationRow, WithinOrganisation


class Severity(models.TextChoices):
    """How bad. P0 is an outage for everybody, P3 a flaw that can wait."""

    P0 = "P0"
    P1 = "P1"
    P2 = "P2"
    P3 = "P3"


class SeverityMeaning(OrganisationRow):
    """What a severity means here, in the organisation's own words, and how soon somebody has to answer."""

    severity = models.CharField(max_length=2, choices=Severity)
    name = models.CharField(max_length=40, blank=True)
    meaning = models.CharField(max_length=300, blank=True)
    respond_minutes = models.PositiveIntegerField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "severity"], name="one_meaning_per_severity"),
        ]
        ordering = ["severity"]


class Client(OrganisationRow):
    """Somebody who is served and would be told by name: an agency, a tenant. Named no more, they stay for the past."""

    name = models.CharField(max_length=120)
    retired = models.BooleanField(default=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "name"], name="one_client_per_name")]
        ordering = ["name"]

    def __str__(self) -> str:
        return self.name


class IncidentQuerySet(models.QuerySet["Incident"]):
    """The reading vocabulary of incidents."""

    def active(self) -> "IncidentQuerySet":
        """Incidents that are not resolved."""
        return self.exclude(state="resolved")

    def visible_to(self, person: object) -> "IncidentQuerySet":
        """Incidents of the person's organisation that they may see."""
        return seen_by(self, person)

    def told(self) -> "IncidentQuerySet":
        """Incidents with everything that one line about them says, in two queries."""
        return self.select_related(
            "service", "environment__service", "environment__live", "declared_by", "commander", "suspect"
        ).prefetch_related("affected")

    def listed(self) -> "IncidentQuerySet":
        """The same for a list, which names the things around each incident and tells nothing more of them."""
        own = [field.name for field in self.model._meta.concrete_fields]
        around = ("service", "environment", "declared_by", "commander", "suspect")
        named = ("service__slug", "service__name", "environment__name", "environment__kind", "declared_by__name")
        rows = self.select_related(*around).prefetch_related("affected")
        return rows.only(*own, *named, "commander__name", "suspect__reference", "suspect__version")

    def matching(
        self,
        state: str | None = None,
        severity: str | None = None,
        service: str | None = None,
        words: str | None = None,
        *,
        inside: bool = True,
    ) -> "IncidentQuerySet":
        """Incidents that fit every filter given; `state` may be `active`. Summaries are searched only `inside`."""
        rows = self.active() if state == "active" else self.filter(state=state) if state else self
        rows = rows.filter(severity=severity) if severity else rows
        rows = rows.filter(service__slug=service) if service else rows
        for word in (words or "").split()[:8]:
            here = Q(title__icontains=word) | Q(service__name__icontains=word)
            rows = rows.filter(here | Q(summary__icontains=word) if inside else here)
        return rows


class Incident(OrganisationRow):
    """Something customers feel. `number` is counted per organisation and shown as INC-7."""

    number = models.PositiveIntegerField()
    title = models.CharField(max_length=200)
    severity = models.CharField(max_length=2, choices=Severity)
    service = WithinOrganisation("deployments.Service", related_name="incidents")
    environment = WithinOrganisation("deployments.Environment", related_name="incidents")
    summary = models.TextField(blank=True)
    state = models.CharField(max_length=16, default="investigating")
    started_at = models.DateTimeField()
    declared_at = models.DateTimeField(db_default=Now(), editable=False)  # rules compare it with the database's clock
    resolved_at = models.DateTimeField(null=True)
    closed_at = models.DateTimeField(null=True)  # when everything that was promised was kept, or let go with a reason
    declared_by = WithinOrganisation("accounts.Person", null=True, related_name="+")
    commander = WithinOrganisation("accounts.Person", null=True, related_name="+")
    externally_visible = models.BooleanField(default=False)
    affected_users_percent = models.FloatField(null=True)
    privacy_at_risk = models.BooleanField(default=False, db_default=False)  # or compliance: others must agree as well
    suspect = WithinOrganisation("deployments.Deployment", null=True, related_name="+")
    next_update_at = models.DateTimeField(null=True)
    detected = models.BooleanField(default=False, db_default=False)  # a signal declared it, and no person

    objects = IncidentQuerySet.as_manager()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "number"], name="one_incident_per_number"),
            models.CheckConstraint(
                condition=Q(state__in=["investigating", "identified", "rolling_back", "monitoring", "resolved"]),
                name="an_incident_has_a_known_state",
            ),
            models.CheckConstraint(
                condition=Q(state="resolved", resolved_at__isnull=False) | ~Q(state="resolved") & Q(resolved_at=None),
                name="resolved_incidents_have_a_time",
            ),
            models.CheckConstraint(
                condition=Q(closed_at=None) | Q(state="resolved"), name="only_resolved_incidents_are_closed"
            ),
            models.UniqueConstraint(
                fields=["organisation", "environment"],
                condition=Q(detected=True, resolved_at=None),
                name="one_detected_incident_per_environment",
            ),
        ]
        indexes = [models.Index(fields=["organisation", "-declared_at", "-id"], name="incidents_newest_first")]
        ordering = ["-declared_at"]

    def __str__(self) -> str:
        return self.title

    @property
    def impacts(self) -> frozenset[str]:
        """What rules about who must agree can look at, by what was said of it."""
        return impacts_of_incident(
            externally_visible=self.externally_visible,
            affected_users_percent=self.affected_users_percent,
            privacy_at_risk=self.privacy_at_risk,
        )

    @property
    def reference(self) -> str:
        """The name people say aloud: INC-7."""
        return f"INC-{self.number}"

    @property
    def status_url(self) -> str:
        """The address of its status page."""
        return reverse("communications:status", args=[self.pk])

    def get_absolute_url(self) -> str:
        """The address of its page."""
        return reverse("incidents:incident", args=[self.pk])


class AffectedManager(models.Manager["Affected"]):
    """Marks with what they are for."""

    def get_queryset(self) -> models.QuerySet["Affected"]:
        """Read the part or the client with each mark."""
        return super().get_queryset().select_related("part", "client")


class Affected(OrganisationRow):
    """A part of the service, or a client, that an incident touches, as somebody marked it."""

    incident = WithinOrganisation(Incident, related_name="affected", on_delete=models.CASCADE)
    part = WithinOrganisation("deployments.Part", null=True, related_name="+")
    client = WithinOrganisation(Client, null=True, related_name="+")

    objects = AffectedManager()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["incident", "part"], name="a_part_is_marked_once"),
            models.UniqueConstraint(fields=["incident", "client"], name="a_client_is_marked_once"),
            models.CheckConstraint(condition=Q(part=None) ^ Q(client=None), name="a_mark_is_for_one_thing"),
        ]


class Note(OrganisationRow):
    """What somebody wrote down, as it reads now; every wording it had is in the record.

    `occurred_at` is when it happened, which may be long before it was written: then it is `recalled`, and the timeline
    shows it in its place.
    """

    incident = WithinOrganisation(Incident, related_name="notes")
    author = WithinOrganisation("accounts.Person", related_name="+")
    text = models.TextField()
    occurred_at = models.DateTimeField()
    created_at = models.DateTimeField(auto_now_add=True)
    recalled = models.BooleanField(default=False)
    corrections = models.PositiveSmallIntegerField(default=0)

    class Meta:
        ordering = ["occurred_at"]
        indexes = [
            models.Index(fields=["incident", "occurred_at"], name="recalled_notes", condition=Q(recalled=True)),
        ]


class Attachment(OrganisationRow):
    """A file that belongs to a note: evidence. Never changes, and is only ever downloaded."""

    note = WithinOrganisation(Note, related_name="attachments")
    name = models.CharField(max_length=150)
    media_type = models.CharField(max_length=100)
    size = models.PositiveIntegerField()
    digest = models.CharField(max_length=64)
    content = models.BinaryField()

    class Meta:
        ordering = ["name"]
