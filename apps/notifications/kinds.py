"""The kinds of notification."""

from __future__ import annotations

from django.db.models import TextChoices


class NotificationKind(TextChoices):
    """What a message is. A message needs its own kind only if code treats it differently."""

    OTHER = "other"
    ALERT = "alert"  # announces an incident's alert or page in a chat or at a pager
    BLOCKED_DEPLOYMENT = "blocked_deployment"
    BREAK_GLASS = "break_glass"
    CERTIFICATE_EXPIRY = "certificate_expiry"
    CHANNEL_CARD = "channel_card"  # the first message in an incident's own channel
    FAILURE_END = "failure_end"
    FAILURE_REPORT = "failure_report"
    INCIDENT_OUTCOME = "incident_outcome"
    PAGER_UPDATE = "pager_update"  # a note or a state change for an incident that is already open at a pager
    PORTAL_PROBLEM = "portal_problem"
    RUN_OUTCOME = "run_outcome"
    RUN_WARNING = "run_warning"  # the run did not help, or failed its follow-up checks
    RUNNER_OUTAGE = "runner_outage"
    SIGNED_OUT_CHECKS = "signed_out_checks"
    STOPPED_RUN = "stopped_run"
    SUBSCRIBER_EMAIL = "subscriber_email"
    SUBSCRIPTION_CONFIRMATION = "subscription_confirmation"
    THREAD_ROOT = "thread_root"
    TOKEN_EXPIRY = "token_expiry"  # noqa: S105 (not a credential)
