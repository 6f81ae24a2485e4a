"""Models for readiness problems and the notifications about them."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q

from apps.readiness.results import ReadinessState
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Problem(OrganisationRow):
    """One cause in one environment, from the evaluation that finds it until its resolution is notified.

    `state` is the latest result, and is ready if the cause was absent. `confirmed_state` follows it once it persists.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    cause = models.TextField()
    check_name = models.CharField(max_length=20)
    message = models.TextField()
    fix_instruction = models.TextField(blank=True)
    fix_url = models.TextField(blank=True)
    first_seen_at = models.DateTimeField()
    state = models.CharField(max_length=12, choices=ReadinessState)
    state_since = models.DateTimeField()
    confirmed_state = models.CharField(max_length=12, choices=ReadinessState, default=ReadinessState.READY)
    needs_notification = models.BooleanField(default=False)
    summary_due_at = models.DateTimeField(null=True)  # set while a change waits for the daily summary

    class Meta:
        constraints = [models.UniqueConstraint(fields=["environment", "cause"], name="one_problem_per_cause")]
        indexes = [
            models.Index(fields=["organisation"], name="problems_to_notify", condition=Q(needs_notification=True))
        ]

    @property
    def is_over(self) -> bool:
        """Whether the cause is absent, and either that is confirmed or the cause never was."""
        return self.state == self.confirmed_state == ReadinessState.READY


class NotifiedCause(OrganisationRow):
    """The state of a cause that a recipient was last notified of."""

    recipient_id = models.UUIDField()  # a person or a chat connection
    cause = models.TextField()
    state = models.CharField(max_length=12, choices=ReadinessState)
    message = models.TextField()
    environment_ids = ArrayField(models.UUIDField())  # all that the cause has affected for this recipient
    notified_at = models.DateTimeField()
    check_name = models.CharField(max_length=20, blank=True, default="", db_default="")
    resolves_in_summary = models.BooleanField(default=False, db_default=False)
    summary_due_at = models.DateTimeField(null=True)  # set while its resolution waits for the daily summary

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "recipient_id", "cause"], name="one_state_per_notified_cause"
            )
        ]
