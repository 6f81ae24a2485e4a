"""The requests that a run sends to providers, and its log."""

from __future__ import annotations

from django.db import models
from django.db.models import Q

from apps.rollbacks.models.runs import Rollback, Step
from apps.rollbacks.states import AttemptState
from apps.timeline.isolation.foreign_keys import CachedColumnForeignKey, FrequentRow, OrganisationRow, TenantForeignKey


class Attempt(FrequentRow):
    """One request to a provider, written before it is sent and closed with its outcome. Never deleted."""

    organisation = CachedColumnForeignKey(
        "accounts.Organisation", on_delete=models.PROTECT, related_name="attempts", db_index=False, db_constraint=False
    )
    rollback = TenantForeignKey(Rollback, related_name="attempts")
    step = TenantForeignKey(Step, related_name="attempts", db_index=False)
    position = models.PositiveSmallIntegerField()
    kind = models.CharField(max_length=12, default="apply")
    part = models.CharField(max_length=200, blank=True)
    number = models.PositiveSmallIntegerField()
    fence = models.BigIntegerField()
    owner = models.CharField(max_length=200, blank=True)  # the process that may send it
    idempotency_key = models.CharField(max_length=64)
    request_digest = models.CharField(max_length=64)
    baseline = models.JSONField(default=dict)
    state = models.CharField(max_length=24, choices=AttemptState, default=AttemptState.IN_FLIGHT)
    intended_at = models.DateTimeField()
    send_before = models.DateTimeField()  # send deadline; reconciliation waits for it
    sent_at = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)
    status = models.PositiveSmallIntegerField(null=True)
    message = models.TextField(blank=True)  # describes the provider's response
    cause = models.JSONField(null=True)  # null if it was accepted; see causes.py
    reconciliation_message = models.TextField(blank=True, default="", db_default="", db_column="verdict")
    retryable = models.BooleanField(default=False)
    needs_operator = models.BooleanField(default=False)
    retry_at = models.DateTimeField(null=True)
    evidence = models.JSONField(default=dict)

    class Meta:
        ordering = ["position", "kind", "part", "number"]
        constraints = [
            models.UniqueConstraint(fields=["step", "kind", "part", "number"], name="one_attempt_per_number"),
            models.UniqueConstraint(
                fields=["rollback"],
                condition=Q(state__in=["in_flight", "ambiguous"]),
                name="one_open_attempt",
            ),
            models.UniqueConstraint(
                fields=["step", "kind", "part"],
                condition=Q(state__in=["succeeded", "reconciled_applied"]),
                name="one_applied_attempt_per_step_part",
            ),
        ]

    @property
    def is_partial(self) -> bool:
        """Whether the call changed something before it failed."""
        return bool(self.evidence.get("partial"))


class AttemptEvidence(OrganisationRow):
    """A result that arrived too late to close its attempt. Append-only, so it needs no fencing token."""

    attempt = TenantForeignKey(Attempt, related_name="late_evidence")
    at = models.DateTimeField(auto_now_add=True)
    outcome = models.CharField(max_length=16)
    message = models.TextField(blank=True)
    details = models.JSONField(default=dict)


class LogLine(FrequentRow):
    """A numbered line of the run's log of requests, responses and observations, without secrets."""

    rollback = TenantForeignKey(Rollback, related_name="log_lines", db_index=False)
    number = models.PositiveIntegerField()
    position = models.PositiveSmallIntegerField()
    at = models.DateTimeField()
    direction = models.CharField(max_length=4, blank=True)  # → request, ← response, or empty
    text = models.TextField()

    class Meta:
        ordering = ["number"]
        constraints = [models.UniqueConstraint(fields=["rollback", "number"], name="one_log_line_per_number")]
