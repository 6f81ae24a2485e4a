"""The kinds of notification, and how to recognise them in rows that were queued without one."""

from __future__ import annotations

from django.db.models import Q, TextChoices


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


# Versions up to 0.9.0 store no kind, and still queue messages during an upgrade. Their deduplication keys start with
# these words. A kind that they never sent needs no entry.
LEGACY_KINDS = {
    "alarm": NotificationKind.ALERT,
    "break-glass": NotificationKind.BREAK_GLASS,
    "break-glass-upgrade": NotificationKind.BREAK_GLASS,
    "certificate-expiry": NotificationKind.CERTIFICATE_EXPIRY,
    "channel": NotificationKind.CHANNEL_CARD,
    "corrected": NotificationKind.PAGER_UPDATE,
    "deployment-blocked": NotificationKind.BLOCKED_DEPLOYMENT,
    "did-not-help": NotificationKind.RUN_WARNING,
    "ended": NotificationKind.RUN_OUTCOME,
    "failure-ended": NotificationKind.FAILURE_END,
    "incident": NotificationKind.THREAD_ROOT,
    "incident-outcome": NotificationKind.INCIDENT_OUTCOME,
    "made-worse": NotificationKind.RUN_WARNING,
    "not-well": NotificationKind.RUN_WARNING,
    "outage": NotificationKind.FAILURE_REPORT,
    "portal-problem": NotificationKind.PORTAL_PROBLEM,
    "rollout-stuck": NotificationKind.FAILURE_REPORT,
    "runner-outage": NotificationKind.RUNNER_OUTAGE,
    "signed-out": NotificationKind.SIGNED_OUT_CHECKS,
    "stopped": NotificationKind.STOPPED_RUN,
    "subscribers": NotificationKind.SUBSCRIBER_EMAIL,
    "subscription": NotificationKind.SUBSCRIPTION_CONFIRMATION,
    "token-expiry": NotificationKind.TOKEN_EXPIRY,
    "trigger-met": NotificationKind.FAILURE_REPORT,
    "unreachable": NotificationKind.FAILURE_REPORT,
    "verification-failed": NotificationKind.FAILURE_REPORT,
    "worse": NotificationKind.FAILURE_REPORT,
}


def classify_legacy_key(deduplication_key: str) -> NotificationKind:
    return LEGACY_KINDS.get(deduplication_key.partition(":")[0], NotificationKind.OTHER)


def match_kind(kind: NotificationKind) -> Q:
    """Match the notifications of any kind but `OTHER`. Unlike `filter(kind=…)`, this includes rows that store none."""
    assert kind != NotificationKind.OTHER
    has_legacy_key = Q(pk__in=[])
    for word, legacy_kind in LEGACY_KINDS.items():
        if legacy_kind == kind:
            has_legacy_key |= Q(deduplication_key=word) | Q(deduplication_key__startswith=f"{word}:")
    return Q(kind=kind) | (Q(kind="") & has_legacy_key)
