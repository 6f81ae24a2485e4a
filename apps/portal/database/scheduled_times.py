"""Brings pending work forward after the clock is set back, so that it does not wait for the clock to catch up.

Only columns that tell a worker when to act are listed. A time that records or grants something never changes.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from django.apps import apps
from django.conf import settings
from django.db import connection
from django.db.models import F, Q
from django.db.models.functions import Greatest

from apps.approvals.models import ApprovalState

MIN_LEASE = timedelta(seconds=30)


@dataclass(frozen=True)
class Schedule:
    """One model's scheduling columns, by what happens to them.

    - `polls`: when to look again, which is at once.
    - `timers`: when work is due. It keeps its remaining time.
    - `leases`: like a timer, but it is not cut to nothing, because it may have been taken since the jump.
    - `pending`: the rows to change, if a finished row keeps its value.
    """

    polls: tuple[str, ...] = ()
    timers: tuple[str, ...] = ()
    leases: tuple[str, ...] = ()
    pending: Q = field(default_factory=Q)


SCHEDULES = {
    "accounts.Person": Schedule(timers=("invitation_due_at",)),
    "accounts.User": Schedule(timers=("reset_email_due_at",)),
    "approvals.EscalationLevel": Schedule(
        timers=("at",), pending=Q(reached_at=None, approval_request__state=ApprovalState.OPEN)
    ),
    "chat.ChatSubmission": Schedule(timers=("next_attempt_at",)),
    "chat.IncidentChannel": Schedule(timers=("next_attempt_at",)),
    "chat.LiveMessage": Schedule(polls=("next_check_at",)),
    "checks.Probe": Schedule(polls=("next_at", "rescheduled_at")),
    "databases.SchemaSource": Schedule(timers=("next_read_at",), leases=("claimed_until",)),
    "deployments.Deployment": Schedule(
        timers=("next_image_check_at", "next_trial_at"), leases=("image_missing_until",)
    ),
    "deployments.Environment": Schedule(polls=("next_poll_at", "next_targets_poll_at")),
    "deployments.RegistryImage": Schedule(timers=("expires_at", "retry_at")),
    "detection.Alert": Schedule(timers=("page_due_at", "resumes_at")),
    "detection.PageRequest": Schedule(timers=("due_at",)),
    "detection.Watch": Schedule(polls=("next_check_at",), pending=Q(ended_at=None)),
    "health.LearnedSite": Schedule(timers=("next_at",)),
    "health.ReleaseObservation": Schedule(timers=("next_check_at", "next_metrics_at", "retry_at", "review_at")),
    "notifications.Notification": Schedule(timers=("next_attempt_at", "silence_after")),
    "paging.Page": Schedule(timers=("escalates_at",), pending=Q(acknowledged_at=None, resolved_at=None)),
    "readiness.EnvironmentReadiness": Schedule(polls=("due_at", "throttled_until"), leases=("lease_expires_at",)),
    "readiness.NotifiedCause": Schedule(timers=("summary_due_at",)),
    "readiness.Problem": Schedule(timers=("summary_due_at",)),
    "rollbacks.Comparison": Schedule(timers=("next_attempt_at",)),
    "rollbacks.EnvironmentResponse": Schedule(polls=("next_check_at",), leases=("leased_until",)),
    "rollbacks.FollowUpStage": Schedule(polls=("wake_at",)),
    "rollbacks.Rollback": Schedule(polls=("wake_at",), leases=("lease_expires_at",)),
    "rollbacks.RowCount": Schedule(timers=("next_at",)),
    "rollbacks.Worker": Schedule(polls=("wake_at",), leases=("lease_expires_at",)),
    "status_pages.StartNotice": Schedule(timers=("due_at",)),
    "timeline.FailedEvent": Schedule(polls=("next_attempt_at",)),
    "webhooks.WebhookDelivery": Schedule(timers=("next_attempt_at",)),
    "webhooks.WebhookEndpoint": Schedule(timers=("throttled_until",), leases=("leased_until",)),
}


def bring_forward(offset: timedelta, now: datetime) -> None:
    """Reschedule after the clock was set back by `offset`. Call it once: a second call would shorten timers again."""
    for label, schedule in SCHEDULES.items():
        rows = apps.get_model(label)._base_manager.filter(schedule.pending)
        for name in schedule.polls:
            rows.filter(Q((f"{name}__gt", now))).update(**{name: now})
        for names, earliest in ((schedule.timers, now), (schedule.leases, now + MIN_LEASE)):
            for name in names:
                rows.filter(Q((f"{name}__gt", earliest))).update(**{name: Greatest(F(name) - offset, earliest)})

    # The cache has no model. Its entries, such as sign-in limits, follow the rule for leases.
    table = connection.ops.quote_name(str(settings.CACHES["default"]["LOCATION"]))
    params: list[Any] = [offset, now + MIN_LEASE, now + MIN_LEASE]  # django-stubs does not allow a timedelta
    with connection.cursor() as cursor:
        cursor.execute(
            f"UPDATE {table} SET expires = GREATEST(expires - %s, %s) WHERE expires > %s",  # noqa: S608 # a setting
            params,
        )
