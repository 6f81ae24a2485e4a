"""Status marks: one table that maps every state to a shape, a label and a colour."""

from dataclasses import dataclass
from functools import cache

from django.templatetags.static import static
from django.utils.html import format_html
from django.utils.safestring import SafeString

from apps.communications.status_labels import PARTS


@dataclass(frozen=True)
class Mark:
    """How a state is displayed: `shape` is a sprite symbol, `tone` a colour name and `label` the label."""

    shape: str
    tone: str
    label: str


WAITING = Mark("waiting", "quiet", "Waiting")
RUNNING = Mark("running", "moving", "Running")
DONE = Mark("done", "proven", "Done")
FAILED = Mark("failed", "broken", "Failed")
UNKNOWN = Mark("unknown", "person", "Unknown")
SKIPPED = Mark("skipped", "quiet", "Skipped")
WARNING = Mark("person", "person", "Warning")
CANCELLED = Mark("cancel", "ink", "Cancelled")

MARKS: dict[str, dict[str, Mark]] = {
    "rollback": {
        "awaiting_approval": Mark("person", "person", "Waiting for approval"),
        "queued": Mark("waiting", "quiet", "Queued"),
        "running": RUNNING,
        "paused": Mark("paused", "ink", "Paused"),
        "cancelling": Mark("cancel", "moving", "Cancelling"),
        "cancelled": CANCELLED,
        "needs_operator": Mark("person", "person", "Action needed"),
        "succeeded": Mark("done", "proven", "Succeeded"),
        "failed": FAILED,
        "rejected": Mark("failed", "broken", "Rejected"),
        "expired": Mark("expired", "ink", "Expired"),
        "superseded": Mark("skipped", "quiet", "Superseded"),
    },
    "step": {
        "pending": WAITING,
        "running": RUNNING,
        "verifying": Mark("verifying", "moving", "Verifying"),
        "succeeded": DONE,
        "failed": FAILED,
        "skipped": SKIPPED,
        "unknown": UNKNOWN,
    },
    "attempt": {
        "in_flight": Mark("running", "moving", "In flight"),
        "succeeded": DONE,
        "rejected": Mark("failed", "broken", "Rejected"),
        "not_sent": Mark("skipped", "quiet", "Not sent"),
        "ambiguous": UNKNOWN,
        "reconciled_applied": Mark("done", "proven", "Confirmed applied"),
        "reconciled_not_applied": Mark("skipped", "quiet", "Confirmed not applied"),
        "conflict": Mark("unknown", "person", "Conflict"),
    },
    "vote": {
        "approved": Mark("done", "proven", "Approved"),
        "approve": Mark("done", "proven", "Approved"),
        "rejected": Mark("failed", "broken", "Rejected"),
        "reject": Mark("failed", "broken", "Rejected"),
        "waiting": Mark("waiting", "quiet", "Pending"),
        "waiting_for_you": Mark("person", "person", "Waiting for you"),
        "cannot": Mark("skipped", "quiet", "Not eligible"),
        "withdrawn": Mark("cancel", "ink", "Withdrawn"),
    },
    "finding": {
        "stop": Mark("failed", "broken", "Must fix"),
        "warn": WARNING,
        "unknown": UNKNOWN,
        "ok": Mark("done", "proven", "OK"),
    },
    "alert": {
        "firing": Mark("failed", "broken", "Firing"),
        "changed": Mark("failed", "broken", "Firing, changed"),
        "resolved": Mark("done", "quiet", "Resolved"),
    },
    "rule_test": {
        "applies": Mark("done", "proven", "Matches"),
        "outranked": Mark("skipped", "ink", "Matches, not used"),
        "monitoring_failure": Mark("none", "quiet", "No match"),
        "label_mismatch": Mark("none", "quiet", "No match"),
        "other_source": Mark("none", "quiet", "No match"),
    },
    "signal": {
        "calm": Mark("done", "proven", "Normal"),
        "high": Mark("person", "person", "Above threshold"),
        "met": Mark("failed", "broken", "Triggered"),
        "unknown": Mark("unknown", "person", "Unknown"),
    },
    "approval_request": {
        "open": Mark("person", "person", "Waiting for approval"),
        "approved": Mark("done", "proven", "Approved"),
        "rejected": Mark("failed", "broken", "Rejected"),
        "expired": Mark("expired", "ink", "Expired"),
        "withdrawn": Mark("cancel", "ink", "Withdrawn"),
        "consumed": Mark("done", "proven", "Used"),
    },
    "incident": {
        "open": Mark("person", "person", "Open"),
        "declared": Mark("person", "person", "Open"),
        "investigating": Mark("person", "person", "Investigating"),
        "identified": Mark("person", "person", "Identified"),
        "rolling_back": Mark("running", "moving", "Rolling back"),
        "monitoring": Mark("verifying", "moving", "Monitoring"),
        "resolved": Mark("done", "proven", "Resolved"),
        "closed": Mark("done", "proven", "Closed"),
    },
    "item": {
        "open": Mark("waiting", "quiet", "Open"),
        "undone": Mark("waiting", "quiet", "Open"),
        "overdue": Mark("person", "person", "Overdue"),
        "done": DONE,
        "not_applicable": Mark("none", "quiet", "Not applicable"),
    },
    "target": {
        "usable": Mark("done", "proven", "Available"),
        "unchecked": Mark("person", "person", "Not checked recently"),
        "image_unconfirmed": Mark("unknown", "person", "Image not confirmed"),
        "unusable": Mark("failed", "broken", "Unavailable"),
        "unknown": Mark("unknown", "person", "Not checked yet"),
    },
    "release": {
        "live": Mark("done", "proven", "Live"),
        "still_live": Mark("person", "person", "Still live"),
        "unconfirmed": Mark("unknown", "person", "Live, unconfirmed"),
        "rolling_out": Mark("running", "moving", "Rolling out"),
        "stuck": Mark("person", "broken", "Rollout stuck"),
        "rolled_back": Mark("failed", "broken", "Rolled back"),
        "known_bad": Mark("failed", "broken", "Known bad"),
        "previously_deployed": Mark("skipped", "quiet", "Previously deployed"),
        "registered": Mark("waiting", "quiet", "Not seen live"),
        "never_deployed": Mark("none", "quiet", "Never deployed"),
    },
    "verification": {
        "pending": Mark("verifying", "moving", "Verification pending"),
        "verified": Mark("done", "proven", "Verified"),
        "failed": Mark("failed", "broken", "Verification failed"),
        "inconclusive": Mark("unknown", "quiet", "Verification inconclusive"),
    },
    "readiness": {
        "ready": Mark("done", "proven", "Ready"),
        "at_risk": Mark("person", "person", "At risk"),
        "not_ready": Mark("failed", "broken", "Not ready"),
        "unknown": Mark("unknown", "quiet", "Unknown"),
    },
    "health": {
        "in_order": Mark("done", "proven", "Healthy"),
        "broken": Mark("failed", "broken", "Above threshold"),
        "unmeasured": Mark("unknown", "quiet", "No data"),
    },
    "check": {
        "passed": Mark("done", "proven", "Passed"),
        "failed": FAILED,
        "running": Mark("verifying", "moving", "Checking"),
        "pending": WAITING,
        "unknown": UNKNOWN,
    },
    "component": {
        "working": Mark("done", "proven", PARTS["working"]),
        "recovering": Mark("person", "person", PARTS["recovering"]),
        "degraded": Mark("person", "person", PARTS["degraded"]),
        "delayed": Mark("person", "person", PARTS["delayed"]),
        "failing": Mark("failed", "broken", PARTS["failing"]),
        "partial_outage": Mark("failed", "person", PARTS["partial_outage"]),
        "major_outage": Mark("failed", "broken", PARTS["major_outage"]),
        "maintenance": Mark("running", "moving", PARTS["maintenance"]),
        "unknown": Mark("unknown", "quiet", PARTS["unknown"]),
    },
    "milestone": {
        "declared": Mark("person", "ink", "Declared"),
        "approved": Mark("done", "ink", "Approved"),
        "started": Mark("running", "ink", "Started"),
        "next_stage": Mark("running", "ink", "In progress"),
        "delayed": Mark("paused", "person", "Delayed"),
        "resumed": Mark("running", "ink", "Resumed"),
        "undoing": Mark("cancel", "person", "Undoing"),
        "failed": FAILED,
        "cancelled": Mark("cancel", "ink", "Cancelled"),
        "superseded": Mark("skipped", "ink", "Replaced"),
        "finished": Mark("done", "proven", "Finished"),
        "checks_failed": FAILED,
        "monitoring": Mark("verifying", "ink", "Monitoring"),
        "resolved": Mark("done", "proven", "Resolved"),
        "resolved_while_failing": Mark("done", "ink", "Resolved"),
        "reopened": Mark("person", "person", "Reopened"),
        "merged": Mark("skipped", "ink", "Merged"),
    },
    "phase": {
        "past": DONE,
        "current": Mark("running", "moving", "Current"),
        "next": WAITING,
    },
    "indicator": {
        "lit": DONE,
        "under_way": Mark("verifying", "moving", "In progress"),
        "cannot_tell": UNKNOWN,
        "disproved": Mark("failed", "broken", "Failed"),
        "not_yet": Mark("waiting", "quiet", "Pending"),
    },
    "connection": {
        "works": Mark("done", "proven", "Connected"),
        "refused": Mark("failed", "broken", "Rejected"),
        "unchecked": Mark("waiting", "quiet", "Not checked"),
        "unknown": UNKNOWN,
    },
    "runner": {
        "pending": Mark("waiting", "quiet", "Not enrolled"),
        "online": Mark("done", "proven", "Online"),
        "offline": Mark("failed", "broken", "Offline"),
        "revoked": Mark("cancel", "ink", "Revoked"),
    },
    "line": {
        "understood": Mark("done", "proven", "Recognised"),
        "person": Mark("waiting", "ink", "Manual step"),
        "decision": Mark("person", "person", "Decision needed"),
        "kept": Mark("none", "quiet", "Documentation only"),
    },
    "metric": {
        "met": Mark("done", "proven", "On target"),
        "near": Mark("person", "person", "Mostly on target"),
        "missed": Mark("failed", "broken", "Off target"),
        "nothing": Mark("waiting", "quiet", "No data"),
    },
    "postmortem": {
        "draft": Mark("waiting", "quiet", "Draft"),
        "reviewed": Mark("verifying", "moving", "Reviewed"),
        "published": Mark("done", "proven", "Published"),
    },
    "drill": {
        "expected": Mark("waiting", "quiet", "Not scheduled"),
        "planned": Mark("waiting", "ink", "Scheduled"),
        "overdue": Mark("person", "person", "Overdue"),
        "under_way": RUNNING,
        "held": DONE,
        "called_off": Mark("cancel", "ink", "Cancelled"),
        "skipped": SKIPPED,
        "worked": Mark("done", "proven", "Passed"),
        "trouble": Mark("person", "person", "Passed with issues"),
        "failed": Mark("failed", "broken", "Failed"),
    },
    "revision": {
        "draft": Mark("waiting", "quiet", "Draft"),
        "in_review": Mark("person", "person", "In review"),
        "published": Mark("done", "proven", "Published"),
        "superseded": Mark("none", "quiet", "Superseded"),
        "retired": Mark("none", "quiet", "Retired"),
    },
}


def get_mark(state: object, kind: str) -> Mark:
    """Return the icon, colour and label for a state of a `kind` of object, such as "step".

    An unlisted state gets the "unknown" icon and colour, and its own name as the label.
    """
    name = str(getattr(state, "value", state))  # accepts an enum member or a string
    if name in MARKS[kind]:
        return MARKS[kind][name]
    label = name.replace("_", " ").capitalize()
    return Mark(UNKNOWN.shape, UNKNOWN.tone, label or UNKNOWN.label)


def icon(name: str, size: int = 16) -> SafeString:
    """Render a decorative sprite icon, `size` pixels wide and hidden from screen readers."""
    return format_html(
        '<svg class="icon" width="{0}" height="{0}" aria-hidden="true" focusable="false"><use href="{1}#{2}"/></svg>',
        size,
        _get_sprite_url(),
        name,
    )


@cache
def _get_sprite_url() -> str:
    return static("icons/sprite.svg")


def mark(state: object, kind: str = "rollback", label: str = "", size: int = 16, icon_only: bool = False) -> SafeString:
    """Render a state's icon and label. With `icon_only`, the label is for screen readers only."""
    state_mark = get_mark(state, kind)
    return format_html(
        '<span class="mark" data-tone="{}" data-mark="{}">{}<span class="{}">{}</span></span>',
        state_mark.tone,
        state_mark.shape,
        icon(f"mark-{state_mark.shape}", size),
        "visually-hidden" if icon_only else "mark-word",
        label or state_mark.label,
    )


def severity(name: object) -> SafeString:
    """Render an incident's severity as a badge."""
    value = str(getattr(name, "value", name))
    return format_html(
        '<span class="severity" data-severity="{0}"><span class="visually-hidden">Severity </span>{0}</span>', value
    )
