"""Models for chat: live messages, mentions, forms and incident channels."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class LiveMessageKind(models.TextChoices):
    QUESTION = "question", "Approval request status"
    INCIDENT = "incident", "Incident status"


class LiveMessage(OrganisationRow):
    """Tracks a delivered message that is edited to stay current.

    `kind` is its kind, `content_hash` the fingerprint of its last content, and `next_check_at` the time of the next
    check.
    """

    notification = TenantOneToOneField(
        "notifications.Notification", related_name="live_message", on_delete=models.CASCADE, db_column="notice_id"
    )
    kind = models.CharField(max_length=12, db_column="shows")
    content_hash = models.CharField(max_length=64, blank=True, db_column="said")
    next_check_at = models.DateTimeField(null=True, db_column="look_at")  # null once the message is no longer edited
    failures = models.PositiveSmallIntegerField(default=0)

    class Meta:
        db_table = "communications_livingnotice"
        constraints = [
            models.CheckConstraint(
                condition=Q(kind__in=sorted(LiveMessageKind.values)), name="live_message_subject_is_valid"
            )
        ]
        indexes = [
            models.Index(fields=["next_check_at"], name="live_messages_due", condition=Q(next_check_at__isnull=False))
        ]


class MentionPolicy(OrganisationRow):
    """The severities at which an incident thread's first message mentions the whole channel. Default: none."""

    channel_severities = ArrayField(models.CharField(max_length=4), default=list, db_column="everybody")  # @channel
    here_severities = ArrayField(models.CharField(max_length=4), default=list, db_column="present")  # @here

    class Meta:
        db_table = "communications_loudness"
        constraints = [models.UniqueConstraint(fields=["organisation"], name="one_mention_policy_per_organisation")]


class ChatGroup(OrganisationRow):
    """The chat user group that `@role` mentions in a message, such as Slack's @engineering-leads."""

    connection = TenantForeignKey("providers.Connection", related_name="+", on_delete=models.CASCADE)
    role = models.CharField(max_length=60)
    group = models.CharField(max_length=80)

    class Meta:
        db_table = "communications_chatgroup"
        ordering = ["role"]
        constraints = [
            models.UniqueConstraint(fields=["connection", "role"], name="one_chat_group_per_connection_and_role")
        ]


class ChatSubmission(OrganisationRow):
    """A chat form that was applied. The row makes a repeated submission of the same dialog idempotent.

    A rollback proposal keeps its form data in `pending` until a worker has planned it.
    """

    connection = TenantForeignKey("providers.Connection", related_name="+", on_delete=models.CASCADE)
    person = TenantForeignKey("accounts.Person", related_name="+", on_delete=models.CASCADE)
    account = models.CharField(max_length=80)
    dialog_id = models.CharField(max_length=80)
    result = models.JSONField(default=dict)  # the message that the dialog shows
    pending = models.JSONField(default=dict)
    next_attempt_at = models.DateTimeField(null=True)  # null: nothing left to do
    created_at = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "communications_chatsubmission"
        constraints = [
            models.UniqueConstraint(fields=["connection", "account", "dialog_id"], name="one_submission_per_dialog")
        ]
        indexes = [
            models.Index(
                fields=["next_attempt_at"], name="chat_submissions_due", condition=Q(next_attempt_at__isnull=False)
            )
        ]


class IncidentChannel(OrganisationRow):
    """An incident's own chat channel. `reference` is the provider's ID, which is empty until the channel exists."""

    incident = TenantForeignKey("incidents.Incident", related_name="chat_channels")
    connection = TenantForeignKey("providers.Connection", related_name="+")
    base_name = models.CharField(max_length=80)
    name_conflicts = models.PositiveSmallIntegerField(default=0)
    reference = models.CharField(max_length=120, blank=True)
    url = models.URLField(max_length=1000, blank=True)
    attempts = models.PositiveSmallIntegerField(default=0)
    may_exist = models.BooleanField(default=False)  # a request for the current name has an unknown outcome
    next_attempt_at = models.DateTimeField(null=True)  # null: created, or given up

    class Meta:
        db_table = "communications_incidentchannel"
        constraints = [models.UniqueConstraint(fields=["incident", "connection"], name="one_channel_per_incident")]
        indexes = [
            models.Index(
                fields=["next_attempt_at"], name="incident_channels_due", condition=Q(next_attempt_at__isnull=False)
            )
        ]

    @property
    def name(self) -> str:
        """The channel's name, with a numeric suffix if the base name was taken."""
        return f"{self.base_name}-{self.name_conflicts + 1}" if self.name_conflicts else self.base_name
