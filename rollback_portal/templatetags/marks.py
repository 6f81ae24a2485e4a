"""Status marks: one table that maps every state to a shape, a label and a colour."""

from dataclasses import dataclass
from functools import cache

from django.templatetags.static import static
from django.utils.html import format_html
from django.utils.safestring import SafeString

from apps.communications.status_words import PARTS


@dataclass(frozen=True)
class Mark:
    """How a state is displayed: `shape` is a sprite symbol, `tone` a colour name and `word` the label."""

    shape: str
    tone: str
    word: str


WAITING = Mark("waiting", "quiet", "Waiting")
RUNNING = Mark("running", "moving", "Running")
DONE = Mark("done", "proven", "Done")
FAILED = Mark("failed", "broken", "Failed")
UNKNOWN = Mark("unknown", "person", "Unknown")
SKIPPED = Mark("skipped", "quiet", "Skipped")
WARNING = Mark("person", "person", "Look")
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
        "rejected": Mark("failed", "broken", "Refused"),
        "not_sent": Mark("skipped", "quiet", "Not sent"),
        "ambiguous": UNKNOWN,
        "reconciled_applied": Mark("done", "proven", "Found applied"),
        "reconciled_not_applied": Mark("skipped", "quiet", "Found not applied"),
        "conflict": Mark("unknown", "person", "Conflict"),
    },
    "vote": {
        "approved": Mark("done", "proven", "Approved"),
        "approve": Mark("done", "proven", "Approved"),
        "rejected": Mark("failed", "broken", "Rejected"),
        "reject": Mark("failed", "broken", "Rejected"),
        "waiting": Mark("waiting", "quiet", "No vote"),
        "waiting_for_you": Mark("person", "person", "Waiting for you"),
        "cannot": Mark("skipped", "quiet", "Cannot vote"),
        "withdrawn": Mark("cancel", "ink", "Withdrawn"),
    },
    "finding": {
        "stop": Mark("failed", "broken", "Must fix"),
        "warn": WARNING,
        "unknown": UNKNOWN,
        "ok": Mark("done", "proven", "OK"),
    },
    "signal": {
        "calm": Mark("done", "proven", "Calm"),
        "high": Mark("person", "person", "Too high"),
        "met": Mark("failed", "broken", "Met"),
        "unknown": Mark("unknown", "person", "Not known"),
    },
    "question": {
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
        "not_applicable": Mark("none", "quiet", "Not needed"),
    },
    "target": {
        "usable": Mark("done", "proven", "Available"),
        "unchecked": Mark("person", "person", "Not checked lately"),
        "unusable": Mark("failed", "broken", "Not available"),
        "unknown": Mark("unknown", "person", "Not checked yet"),
    },
    "health": {
        "in_order": Mark("done", "proven", "In order"),
        "broken": Mark("failed", "broken", "Limit broken"),
        "unmeasured": Mark("unknown", "quiet", "Not measured"),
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
        "maintenance": Mark("running", "moving", PARTS["maintenance"]),
        "unknown": Mark("unknown", "person", PARTS["unknown"]),
    },
    "phase": {
        "past": DONE,
        "current": Mark("running", "moving", "Now"),
        "next": WAITING,
    },
    "lamp": {
        "lit": DONE,
        "under_way": Mark("verifying", "moving", "Under way"),
        "cannot_tell": UNKNOWN,
        "disproved": Mark("failed", "broken", "Disproved"),
        "not_yet": Mark("waiting", "quiet", "Not yet"),
    },
    "connection": {
        "works": Mark("done", "proven", "Works"),
        "refused": Mark("failed", "broken", "Refused"),
        "unchecked": Mark("waiting", "quiet", "Not checked"),
        "unknown": UNKNOWN,
    },
    "line": {
        "understood": Mark("done", "proven", "Understood"),
        "person": Mark("waiting", "ink", "A person does it"),
        "decision": Mark("person", "person", "Needs a decision"),
        "kept": Mark("none", "quiet", "Stays in the document"),
    },
    "figure": {
        "met": Mark("done", "proven", "On target"),
        "near": Mark("person", "person", "Mostly on target"),
        "missed": Mark("failed", "broken", "Misses the target"),
        "nothing": Mark("waiting", "quiet", "Nothing counted yet"),
    },
    "postmortem": {
        "draft": Mark("waiting", "quiet", "Draft"),
        "reviewed": Mark("verifying", "moving", "Reviewed"),
        "published": Mark("done", "proven", "Published"),
    },
    "drill": {
        "expected": Mark("waiting", "quiet", "To be planned"),
        "planned": Mark("waiting", "ink", "Planned"),
        "overdue": Mark("person", "person", "Overdue"),
        "under_way": RUNNING,
        "held": DONE,
        "called_off": Mark("cancel", "ink", "Called off"),
        "worked": Mark("done", "proven", "Worked as written"),
        "trouble": Mark("person", "person", "Worked, with trouble"),
        "failed": Mark("failed", "broken", "Did not work"),
    },
    "revision": {
        "draft": Mark("waiting", "quiet", "Draft"),
        "in_review": Mark("person", "person", "Waiting for review"),
        "published": Mark("done", "proven", "Published"),
        "superseded": Mark("none", "quiet", "Superseded"),
        "retired": Mark("none", "quiet", "Retired"),
    },
}


def get_mark(state: object, kind: str) -> Mark:
    """Return the mark of a state. An unlisted state gets the unknown mark, labelled with its name."""
    name = str(getattr(state, "value", state))
    return MARKS[kind].get(name) or Mark("unknown", "person", name.replace("_", " ").capitalize() or "Unknown")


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


def mark(state: object, of: str = "rollback", word: str = "", size: int = 16, bare: bool = False) -> SafeString:
    """Render a state's icon and label. With `bare`, the label is for screen readers only."""
    state_mark = get_mark(state, of)
    return format_html(
        '<span class="mark" data-tone="{}" data-mark="{}">{}<span class="{}">{}</span></span>',
        state_mark.tone,
        state_mark.shape,
        icon(f"mark-{state_mark.shape}", size),
        "visually-hidden" if bare else "mark-word",
        word or state_mark.word,
    )


def severity(name: object) -> SafeString:
    """Render an incident's severity as a badge."""
    value = str(getattr(name, "value", name))
    return format_html(
        '<span class="severity" data-severity="{0}"><span class="visually-hidden">Severity </span>{0}</span>', value
    )
