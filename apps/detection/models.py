"""Models for alerts, alert rules, alarms, user reports, watches and pre-approvals."""

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class AlertRule(OrganisationRow):
    """Maps alerts, by source and labels, to an incident severity in an environment.

    Without a connection it matches alerts from any source. All `labels` must be present. An alert that matches no rule
    declares no incident.
    """

    connection = TenantForeignKey("providers.Connection", null=True, related_name="+")
    labels = models.JSONField(default=dict)
    environment = TenantForeignKey("deployments.Environment", related_name="+")
    severity = models.CharField(max_length=2)
    externally_visible = models.BooleanField(default=False)
    created_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    created_at = models.DateTimeField(auto_now_add=True)
    retired_at = models.DateTimeField(null=True)

    class Meta:
        ordering = ["created_at"]


class AlertState(models.TextChoices):
    """What the source last reported. A changed alert is still firing, with different labels."""

    FIRING = "firing"
    CHANGED = "changed"
    RESOLVED = "resolved"


class AlertOutcome(models.TextChoices):
    """What the portal did with an alert, or why it did nothing."""

    INCIDENT = "incident", "Added to an incident"
    MAINTENANCE = "maintenance", "Suppressed by maintenance"
    ARCHIVED = "archived", "Environment is archived"
    MONITORING_FAILURE = "monitoring_failure", "Monitoring failure"
    LABEL_MISMATCH = "label_mismatch", "No rule matches its labels"
    NO_RULES = "no_rules", "No rule for this source"
    ALREADY_RESOLVED = "already_resolved", "Already resolved when received"


class AlertQuerySet(models.QuerySet["Alert"]):
    def firing(self) -> "AlertQuerySet":
        """Alerts that have not resolved, including changed ones."""
        return self.filter(ended_at=None)

    def in_state(self, state: str) -> "AlertQuerySet":
        if state == AlertState.RESOLVED:
            return self.exclude(ended_at=None)
        if state == AlertState.FIRING:
            return self.firing().filter(changed_at__isnull=True)
        return self.firing().filter(changed_at__isnull=False)


class Alert(OrganisationRow):
    """One firing of an alert, from its first notification until it resolves. Firing again creates another row.

    Every received alert is stored. If no rule matched, `rule` and `environment` are None, `outcome` says why, and
    `mismatch` is `{"rule": ID, "labels": [{"name", "expected", "actual"}]}` for the closest rule, if there is one.
    Such an alert belongs to no service, so `filter_visible_to` does not hide it.

    `began_at`, `ended_at` and `reported_at` are the source's timestamps; the others are the portal's.
    """

    connection = TenantForeignKey("providers.Connection", related_name="+")
    key = models.CharField(max_length=200)
    series = models.CharField(max_length=200, blank=True, default="", db_default="")  # if each firing has a new key
    title = models.CharField(max_length=200)
    labels = models.JSONField(default=dict)
    url = models.CharField(max_length=500, blank=True)
    rule = TenantForeignKey(AlertRule, null=True, related_name="alerts")
    environment = TenantForeignKey("deployments.Environment", null=True, related_name="+")  # the rule's
    incident = TenantForeignKey("incidents.Incident", null=True, related_name="alerts")
    outcome = models.CharField(max_length=20, choices=AlertOutcome, default="incident", db_default="incident")
    mismatch = models.JSONField(default=dict, db_default={})
    suppressed_by = models.CharField(max_length=200, blank=True, default="", db_default="")  # a maintenance title
    received_at = models.DateTimeField(auto_now_add=True, db_column="told_at")
    last_received_at = models.DateTimeField(db_default=Now())
    changed_at = models.DateTimeField(null=True)  # when its labels last changed, or its resolution arrived
    began_at = models.DateTimeField(null=True)
    ended_at = models.DateTimeField(null=True)
    reported_at = models.DateTimeField(null=True)  # of the newest notification; older ones are stale
    observed_at = models.DateTimeField(null=True)  # the start or event time that the newest firing notification gave
    resumes_at = models.DateTimeField(null=True)  # if it was reported just after its resolution
    page_due_at = models.DateTimeField(null=True)
    paged_at = models.DateTimeField(null=True)

    objects = AlertQuerySet.as_manager()

    stored_values: dict[str, object] | None = None  # not a column: `alert_storage` uses it to detect changes

    class Meta:
        ordering = ["received_at"]
        indexes = [
            models.Index(fields=["connection", "key"], name="alerts_by_key"),
            models.Index(fields=["organisation", "-received_at", "-id"], name="alerts_newest_first"),
            models.Index(fields=["resumes_at"], name="alerts_to_resume", condition=Q(resumes_at__isnull=False)),
            models.Index(fields=["page_due_at"], name="alerts_to_page", condition=Q(page_due_at__isnull=False)),
            models.Index(
                fields=["environment"], name="suppressed_alerts", condition=Q(outcome="maintenance", ended_at=None)
            ),
        ]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "connection", "key"],
                condition=Q(ended_at=None),
                name="one_firing_alert_per_key",
            ),
            models.CheckConstraint(
                condition=Q(incident__isnull=False) | Q(ended_at__isnull=False) | ~Q(outcome="incident"),
                name="firing_alert_has_incident_or_reason",
            ),
        ]

    @property
    def state(self) -> AlertState:
        """Derived from the timestamps, so that the two cannot disagree."""
        if self.ended_at:
            return AlertState.RESOLVED
        return AlertState.CHANGED if self.changed_at else AlertState.FIRING

    @property
    def name(self) -> str:
        """The name shared by all instances of one alerting rule, such as one alert per pod."""
        return str(self.labels.get("alertname") or self.title)


class IncidentDetection(OrganisationRow):
    """Records that a signal declared an incident, or proposed a rollback for it.

    `confirmed` is the later verdict on whether the problem was real, or None until it is reviewed. `severity` is the
    severity that the signal reported.
    """

    incident = TenantOneToOneField("incidents.Incident", related_name="detection")
    description = models.CharField(max_length=500, db_column="told")
    severity = models.CharField(max_length=2)
    raised_at = models.DateTimeField(db_default=Now(), editable=False)
    last_triggered_at = models.DateTimeField(null=True)  # when a trigger or a failed verification last reported it
    confirmed = models.BooleanField(null=True, db_column="right")
    reviewed_by = TenantForeignKey("accounts.Person", null=True, related_name="+", db_column="judged_by_id")
    reviewed_at = models.DateTimeField(null=True, db_column="judged_at")

    class Meta:
        db_table = "detection_alarm"
        indexes = [models.Index(fields=["organisation", "raised_at"], name="detections_by_time")]

    @property
    def page_key(self) -> str:
        """The deduplication key of its page. It includes the severity, so a more severe signal pages again."""
        return f"alarm:{self.pk}:{self.severity}"


class PageRequest(OrganisationRow):
    """A page or chat message that a signal calls for. Stored with the signal, and deleted once it has been queued.

    A batch is for the incident's alerts whose `page_due_at` is `due_at`, and reports those still firing at that time.
    """

    incident = TenantForeignKey("incidents.Incident", related_name="page_requests")
    environment = TenantForeignKey("deployments.Environment", related_name="+")
    alert = TenantForeignKey(Alert, null=True, related_name="+", on_delete=models.SET_NULL)
    deduplication_key = models.CharField(max_length=120)
    severity = models.CharField(max_length=2)
    title = models.TextField()
    headline = models.TextField()  # the problem without figures, for a subject
    is_batch = models.BooleanField(default=False)
    created_at = models.DateTimeField(db_default=Now())
    due_at = models.DateTimeField(db_default=Now())

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "deduplication_key"], name="one_page_request_per_event")
        ]


class UserReport(OrganisationRow):
    """A problem reported by a user. `critical` means that it blocks their work.

    `entered_by` entered the report, or is accountable for the API client that sent it.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="+")
    incident = TenantForeignKey("incidents.Incident", null=True, related_name="user_reports")
    text = models.CharField(max_length=500, blank=True)
    critical = models.BooleanField(default=False)
    entered_by = TenantForeignKey("accounts.Person", null=True, related_name="+", db_column="taken_by_id")
    reported_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        indexes = [models.Index(fields=["environment", "-reported_at"], name="user_reports_newest_first")]


class Watch(OrganisationRow):
    """Evaluates a playbook's triggers in an environment, and proposes its rollback when one is met.

    Proposals are planned with the permissions of `person`, who can approve them only under a pre-approval.
    `trigger_states` holds each trigger's last state by key. `problem` is why the last proposal failed.
    """

    playbook = TenantForeignKey("playbooks.Playbook", related_name="+")
    environment = TenantForeignKey("deployments.Environment", related_name="+")
    severity = models.CharField(max_length=2)
    person = TenantForeignKey("accounts.Person", related_name="+")
    began_at = models.DateTimeField(auto_now_add=True)
    ended_at = models.DateTimeField(null=True)
    next_check_at = models.DateTimeField(db_column="look_at")
    checked_at = models.DateTimeField(null=True, db_column="looked_at")
    trigger_states = models.JSONField(default=dict, db_column="seen")
    metric_histories = models.JSONField(default=dict, db_default={})  # history key → `MetricHistory`
    problem = models.CharField(max_length=500, blank=True)
    modes = models.JSONField(default=dict, db_default={})  # trigger key → off or suggest; the default is auto

    class Meta:
        ordering = ["began_at"]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "playbook", "environment"],
                condition=Q(ended_at=None),
                name="one_watch_per_playbook_and_environment",
            )
        ]
        indexes = [models.Index(fields=["next_check_at"], name="watches_due", condition=Q(ended_at=None))]


class PreApproval(OrganisationRow):
    """A time-limited pre-approval for exactly this revision to start automatically in one environment.

    It is in force from when its approval request is granted until `ended_at`. Postgres recounts its votes at every
    start (`check_pre_approval`). One without a `watch` covers a drill schedule, from `starts_at` and only while the
    environment has the `configuration_hash`.

    A renewal is a new row, which waits beside the current one until it is granted. If it leaves no gap, its `starts_at`
    is when the unbroken cover began.
    """

    watch = TenantForeignKey(Watch, null=True, related_name="pre_approvals")
    revision = TenantForeignKey("playbooks.Revision", related_name="+")
    approval_request = TenantOneToOneField("approvals.ApprovalRequest", related_name="+", db_column="question_id")
    every_minutes = models.PositiveIntegerField()
    starts_at = models.DateTimeField(null=True)
    until = models.DateTimeField()
    configuration_hash = models.CharField(max_length=64, blank=True, default="", db_default="")
    # False if it was requested by a version that did not show failed verification to the approvers.
    covers_verification = models.BooleanField(default=False, db_default=False)
    accepts_unknown_migrations = models.BooleanField(default=False, db_default=False)
    monitoring_revision = models.PositiveIntegerField(default=0, db_default=0)  # the environment's, when requested
    is_pending_renewal = models.BooleanField(default=False, db_default=False)
    ended_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "detection_standingagreement"
        ordering = ["-until"]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "watch", "is_pending_renewal"],
                condition=Q(ended_at=None),
                name="one_active_pre_approval_per_watch",
            ),
            # The row is immutable, even during an erasure, so it must not be able to hold personal data.
            models.CheckConstraint(
                condition=Q(configuration_hash__regex=r"^([0-9a-f]{64})?$"), name="configuration_hash_is_a_digest"
            ),
        ]


class Proposal(OrganisationRow):
    """A rollback that a watch proposed for a release, with its pre-approval if it started automatically."""

    watch = TenantForeignKey(Watch, related_name="proposals")
    release = TenantForeignKey("deployments.Deployment", related_name="+")
    rollback = TenantOneToOneField("rollbacks.Rollback", related_name="automatic_proposal")
    pre_approval = TenantForeignKey(PreApproval, null=True, related_name="starts", db_column="agreement_id")
    description = models.CharField(max_length=500, db_column="told")
    proposed_at = models.DateTimeField(db_default=Now(), editable=False)
    # Set when the release is merged into a deployment that already has this watch's proposal, or an automatic start.
    # A proposal that replaces one that the portal withdraws is a repeat too.
    is_repeat_proposal = models.BooleanField(default=False, db_default=False)
    is_repeat_start = models.BooleanField(default=False, db_default=False)

    class Meta:
        ordering = ["-proposed_at"]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "watch", "release"],
                condition=Q(is_repeat_proposal=False),
                name="one_proposal_per_watch_and_release",
            ),
            models.UniqueConstraint(
                fields=["organisation", "release"],
                condition=Q(pre_approval__isnull=False, is_repeat_start=False),
                name="one_automatic_start_per_release",
            ),
        ]
