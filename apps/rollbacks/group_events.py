"""Audit event kinds for coordinated rollbacks. Their members record their own events too."""

from apps.timeline.event_kinds import register_event_kind

PROPOSED = register_event_kind("rollback_group.proposed", "{actor} proposed a coordinated rollback: {title}")
REPLANNED = register_event_kind(
    "rollback_group.replanned", "{actor} updated the plans: {title}. Previous approvals were cleared."
)
APPROVED = register_event_kind("rollback_group.approved", "Approved: {title}")
STAGE_STARTED = register_event_kind("rollback_group.stage_started", "Stage {stage} of {stages} started: {title}")
NEEDS_OPERATOR = register_event_kind("rollback_group.operator_needed", "Action needed: {title}. {reason}")
CONTINUED = register_event_kind(
    "rollback_group.continued", "{actor} continued although stage {stage} did not succeed: {title}. {reason}"
)
PAUSE_REQUESTED = register_event_kind("rollback_group.pause_requested", "{actor} paused: {title}. {reason}")
RESUMED = register_event_kind("rollback_group.resumed", "{actor} resumed: {title}. {reason}")
CANCEL_REQUESTED = register_event_kind("rollback_group.cancel_requested", "{actor} cancelled: {title}. {reason}")
STATE_CHANGED = register_event_kind("rollback_group.state_changed", "{label}: {title}", verbose=True)
SUCCEEDED = register_event_kind("rollback_group.succeeded", "Succeeded: {title}")
FAILED = register_event_kind("rollback_group.failed", "Failed: {title}. {reason}")
CANCELLED = register_event_kind("rollback_group.cancelled", "Cancelled: {title}. {reason}")
SUPERSEDED = register_event_kind("rollback_group.superseded", "Superseded: {title}. {reason}")
REJECTED = register_event_kind("rollback_group.rejected", "Rejected: {title}. {reason}")
EXPIRED = register_event_kind("rollback_group.expired", "Approval expired: {title}. {reason}")

TERMINAL_EVENTS = (SUCCEEDED, FAILED, CANCELLED, SUPERSEDED, REJECTED, EXPIRED)  # each of these ends a group
