"""Models for chat and paging integrations: linked accounts, self-updating messages and external incidents."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.utils import timezone

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class ChatAccount(OrganisationRow):
    """A person's chat account, confirmed on both sides. Its button presses are attributed to that person.

    `signer` is the fingerprint of the chat's signing secret: a different secret counts as a different chat. `ticket`
    identifies the single-use link token that created the row.
    """

    person = TenantForeignKey("accounts.Person", related_name="chat_accounts", on_delete=models.CASCADE)
    signer = models.CharField(max_length=64)
    team = models.CharField(max_length=80)
    account = models.CharField(max_length=80)
    name = models.CharField(max_length=200)  # chat display name
    connection_name = models.CharField(max_length=120, db_column="place")  # connection name at the time of linking
    ticket = models.CharField(max_length=64)
    linked_at = models.DateTimeField(auto_now_add=True)
    expires_at = models.DateTimeField()
    ended_at = models.DateTimeField(null=True)

    class Meta:
        ordering = ["linked_at"]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "signer", "team", "account"],
                condition=Q(ended_at=None),
                name="a_chat_account_answers_for_one_person",
            ),
            models.UniqueConstraint(fields=["organisation", "ticket"], name="a_ticket_links_once"),
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def over(self) -> bool:
        """Whether the account has been unlinked or has expired."""
        return self.ended_at is not None or self.expires_at <= timezone.now()


class LiveMessageKind(models.TextChoices):
    """What a self-updating message displays."""

    QUESTION = "question", "Approval request status"
    INCIDENT = "incident", "Incident status"


class LiveMessage(OrganisationRow):
    """Tracks a delivered message that is edited to stay current.

    `kind` is its kind, `content_hash` the fingerprint of its last content, and `next_check_at` the time of the next
    check.
    """

    notification = TenantOneToOneField(
        "communications.Notification", related_name="live_message", on_delete=models.CASCADE, db_column="notice_id"
    )
    kind = models.CharField(max_length=12, db_column="shows")
    content_hash = models.CharField(max_length=64, blank=True, db_column="said")
    next_check_at = models.DateTimeField(
        null=True, db_column="look_at"
    )  # null: content is final, or can no longer be edited
    failures = models.PositiveSmallIntegerField(default=0)

    class Meta:
        db_table = "communications_livingnotice"
        constraints = [
            models.CheckConstraint(
                condition=Q(kind__in=sorted(LiveMessageKind.values)), name="a_living_notice_shows_a_thing"
            )
        ]
        indexes = [
            models.Index(fields=["next_check_at"], name="living_notices_due", condition=Q(next_check_at__isnull=False))
        ]


class MentionPolicy(OrganisationRow):
    """The severities at which an incident thread's first message mentions the whole channel. Default: none."""

    channel_severities = ArrayField(
        models.CharField(max_length=4), default=list, db_column="everybody"
    )  # all members (@channel)
    here_severities = ArrayField(
        models.CharField(max_length=4), default=list, db_column="present"
    )  # active members (@here)

    class Meta:
        db_table = "communications_loudness"
        constraints = [models.UniqueConstraint(fields=["organisation"], name="one_loudness_per_organisation")]


class ChatGroup(OrganisationRow):
    """The chat user group that `@role` mentions in a message, such as Slack's @engineering-leads."""

    connection = TenantForeignKey("providers.Connection", related_name="+", on_delete=models.CASCADE)
    role = models.CharField(max_length=60)
    group = models.CharField(max_length=80)

    class Meta:
        ordering = ["role"]
        constraints = [models.UniqueConstraint(fields=["connection", "role"], name="one_group_per_role_in_a_chat")]


class LinkedIncident(OrganisationRow):
    """Links an incident to the corresponding incident in an external system, by its reference there."""

    incident = TenantForeignKey("incidents.Incident", related_name="linked_incidents")
    connection = TenantForeignKey("providers.Connection", related_name="+")
    reference = models.CharField(max_length=64)
    linked_by = TenantForeignKey("accounts.Person", null=True, related_name="+", db_column="named_by_id")
    linked_at = models.DateTimeField(auto_now=True, db_column="named_at")

    class Meta:
        db_table = "communications_counterpart"
        constraints = [models.UniqueConstraint(fields=["incident", "connection"], name="one_counterpart_per_system")]
