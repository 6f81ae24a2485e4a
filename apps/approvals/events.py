"""Audit event kinds for approval requests, votes, break-glass and rules."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from apps.timeline.event_kinds import EventDetails, register_event_kind

APPROVAL_REQUESTED = register_event_kind("question.asked", "{actor} requested approval: {title} {who}.", verbose=True)
REMINDER_SENT = register_event_kind("question.asked_again", "{actor} reminded {missing}: {title}")
APPROVED = register_event_kind("question.approved", "{actor} approved as {role}{note}")
REJECTED = register_event_kind("question.rejected", "{actor} rejected as {role}{note}")
CONFIRMED = register_event_kind("question.confirmed", "{actor} confirmed a plan that needs no approval: {title}")
REQUEST_CONFIRMED = register_event_kind(
    "question.requester_confirmed", "{actor} confirmed the request made in their name: {title}"
)
VOTE_WITHDRAWN = register_event_kind("question.vote_withdrawn", "{actor} withdrew their decision as {role}: {title}")
VOTE_MOVED = register_event_kind("question.vote_moved", "{name}'s approval now counts as {role}: {title}")
DUPLICATE_ACCOUNT_SUSPECTED = register_event_kind(
    "question.one_person_suspected",
    "{actor} ({email}) may be a duplicate of {other} ({other_email}): both have {same}. An additional "
    "approval is required: {title}",
)
VOTE_LAPSED = register_event_kind(
    "question.vote_lapsed", "{name}'s approval as {role} is no longer valid: {because}. ({title})"
)
GRANTED = register_event_kind("question.granted", "All required approvals received: {title}", verbose=True)
PRE_APPROVED = register_event_kind("question.agreed_beforehand", "Pre-approved by {names}: {title}")
OVERDUE = register_event_kind("question.overdue", "Approval overdue: {title} (waiting for {missing}){standing_in}")
ESCALATED = register_event_kind(
    "question.rung_reached", "No decision after {minutes} min. Escalated to {roles}: {title}"
)
EXPIRED = register_event_kind("question.expired", "Approval request expired: {title}")
VOIDED = register_event_kind("question.voided", "{actor} withdrew the approval request: {title} ({reason})")
ACKNOWLEDGEMENT_REQUIRED = register_event_kind("debt.owed", "{names} must acknowledge: {title}")
ACKNOWLEDGED = register_event_kind("debt.acknowledged", "{actor} acknowledged: {title}")
ACKNOWLEDGEMENT_OVERDUE = register_event_kind("debt.missed", "Acknowledgement from {name} is overdue: {title}")
BREAK_GLASS_ENABLED = register_event_kind(
    "break_glass.allowed", "{actor} enabled break-glass. One user can now start a rollback without approval."
)
BREAK_GLASS_CONFIGURED = register_event_kind(
    "break_glass.configured", "{actor} set the break-glass rule: one responder can {scope}."
)
BREAK_GLASS_DISABLED = register_event_kind("break_glass.forbidden", "{actor} disabled break-glass.")
BREAK_GLASS_DECLINED = register_event_kind("break_glass.declined", "{actor} chose to leave break-glass disabled.")
BREAK_GLASS_CONFIRMED = register_event_kind(
    "break_glass.confirmed", "{actor} confirmed the break-glass rule: one responder can {scope}."
)
BREAK_GLASS_UPGRADED = register_event_kind(
    "break_glass.upgraded", "An upgrade extended break-glass to every responder and to the whole incident."
)
BREAK_GLASS_OPENED = register_event_kind("break_glass.opened", "{actor} used break-glass in {environment}: {reason}")
BREAK_GLASS_USED = register_event_kind(
    "break_glass.used", "{actor} started without approval: {title}. Missing approvals: {names}."
)
BREAK_GLASS_REVIEWED = register_event_kind(
    "break_glass.reviewed", "{actor} reviewed {name}'s break-glass session in {environment}: {review}"
)
RULE_CREATED = register_event_kind("rule.made", "{actor} created the approval rule “{name}”. {says}")
RULE_CHANGED = register_event_kind(
    "rule.changed", "{actor} updated the approval rule “{name}”. Before: {before} After: {says}"
)
REDEPLOYMENT_REQUIREMENT_REMOVED = register_event_kind(
    "redeployment_requirement.removed", "{actor} removed the requirement to approve each fix after a rollback."
)
RULE_RETIRED = register_event_kind(
    "rule.retired", "{actor} retired the approval rule “{name}”. Previous definition: {says}"
)
DEFAULT_RULE_CREATED = register_event_kind("rule.shipped", "Default approval rule “{name}” was added. {says}")
DEFAULT_RULE_ACTIVATED = register_event_kind(
    "rule.activated", "Default approval rule “{name}” now applies, because the {role} role got its first member."
)
DEFAULTS_ADOPTED = register_event_kind(
    "approval_defaults.adopted", "{actor} adopted the recommended approval defaults. {effects}"
)
CHANGES_APPROVED = register_event_kind(
    "baseline.approved", "{actor} approved the unreviewed configuration changes without a second user."
)
CHANGES_REVIEWED = register_event_kind(
    "baseline.reviewed", "{actor} approved the configuration changes that {name} submitted for review."
)
CONTROL_CHANGED = register_event_kind(
    "control.changed", "{actor} approved a change by {name} that weakens an approval control: {title}."
)


@dataclass(frozen=True)
class ReminderDetails(EventDetails):
    """The details of `REMINDER_SENT`."""

    slot_positions: list[int] = field(metadata={"key": "seats"})
    missing_roles: str = field(metadata={"key": "missing"})


@dataclass(frozen=True)
class BreakGlassUseDetails(EventDetails):
    """The details of `BREAK_GLASS_USED`. Earlier versions recorded only the title."""

    title: str
    use_id: str = field(default="", metadata={"key": "session"})
    rejection_ids: Sequence[str] = field(default=(), metadata={"key": "rejections"})  # the votes that it overrode


@dataclass(frozen=True)
class RuleDetails(EventDetails):
    """The details of the events about an approval rule."""

    name: str = ""
