"""Status marks: one table that maps every state to a shape, a label and a colour."""

from dataclasses import dataclass
from functools import cache

from django.templatetags.static import static
from django.utils.html import format_html
from django.utils.safestring import SafeString

from apps.deployments.models import SINGLE_PAGE_LABEL, Deployment, Environment, VerificationState
from apps.portal.templatetags.formatting import initials, visible
from apps.status_pages.status_labels import PARTS


@dataclass(frozen=True)
class Mark:
    """How a state is displayed: `shape` is a sprite symbol, `tone` a colour name and `label` the label."""

    shape: str
    tone: str
    label: str


WAITING = Mark("waiting", "neutral", "Waiting")
RUNNING = Mark("progress", "progress", "Running")
DONE = Mark("done", "success", "Done")
PASSED = Mark("done", "success", "Passed")
FAILED = Mark("failed", "danger", "Failed")
UNKNOWN = Mark("unknown", "warning", "Unknown")
SKIPPED = Mark("skipped", "neutral", "Skipped")
WARNING = Mark("warning", "warning", "Warning")
CANCELLED = Mark("cancel", "plain", "Cancelled")

INCIDENT_ICONS = {"investigating": "search", "identified": "crosshair", "monitoring": "eye"}

MARKS: dict[str, dict[str, Mark]] = {
    "rollback": {
        "awaiting_approval": Mark("warning", "warning", "Waiting for approval"),
        "ready_to_start": Mark("warning", "warning", "Ready to start"),
        "outdated": Mark("expired", "plain", "Outdated"),
        "queued": WAITING,
        "running": RUNNING,
        "paused": Mark("paused", "plain", "Paused"),
        "cancelling": Mark("cancel", "progress", "Cancelling"),
        "cancelled": CANCELLED,
        "needs_operator": Mark("warning", "warning", "Action needed"),
        "still_worse": Mark("failed", "danger", "Action needed"),
        "manual_step": Mark("progress", "progress", "Manual step"),
        "succeeded": Mark("done", "success", "Succeeded"),
        "failed": FAILED,
        "rejected": Mark("failed", "danger", "Rejected"),
        "expired": Mark("expired", "plain", "Expired"),
        "superseded": Mark("skipped", "neutral", "Superseded"),
    },
    "step": {
        "pending": WAITING,
        "running": RUNNING,
        "verifying": Mark("progress", "progress", "Verifying"),
        "succeeded": DONE,
        "failed": FAILED,
        "skipped": SKIPPED,
        "unknown": UNKNOWN,
    },
    "attempt": {
        "in_flight": RUNNING,
        "succeeded": DONE,
        "rejected": Mark("failed", "danger", "Rejected"),
        "not_sent": Mark("skipped", "neutral", "Not sent"),
        "ambiguous": UNKNOWN,
        "reconciled_applied": Mark("done", "success", "Confirmed applied"),
        "reconciled_not_applied": Mark("skipped", "neutral", "Confirmed not applied"),
        "conflict": Mark("unknown", "warning", "Conflict"),
    },
    "vote": {
        "approved": Mark("done", "success", "Approved"),
        "approve": Mark("done", "success", "Approved"),
        "rejected": Mark("failed", "danger", "Rejected"),
        "reject": Mark("failed", "danger", "Rejected"),
        "waiting": WAITING,
        "waiting_for_you": Mark("warning", "warning", "Waiting for you"),
        "cannot": Mark("skipped", "neutral", "Not eligible"),
        "withdrawn": CANCELLED,
    },
    "page": {
        "waiting": WAITING,
        "undelivered": Mark("failed", "danger", "Not delivered"),
        "acknowledged": Mark("done", "success", "Acknowledged"),
        "closed": Mark("cancel", "plain", "Closed"),
    },
    "finding": {
        "stop": Mark("failed", "danger", "Action needed"),
        "warn": WARNING,
        "unknown": UNKNOWN,
        "no_evidence": Mark("none", "neutral", "Unverified"),
        "ok": PASSED,
    },
    "path": {
        "passing": PASSED,
        "failing": FAILED,
        "changed": WARNING,
        "unknown": UNKNOWN,
    },
    "alert": {
        "firing": Mark("failed", "danger", "Firing"),
        "changed": Mark("failed", "danger", "Firing, changed"),
        "resolved": Mark("done", "neutral", "Resolved"),
    },
    "rule_test": {
        "applies": Mark("done", "success", "Matches"),
        "outranked": Mark("skipped", "plain", "Matches, not used"),
        "monitoring_failure": Mark("none", "neutral", "No match"),
        "label_mismatch": Mark("none", "neutral", "No match"),
        "other_source": Mark("none", "neutral", "No match"),
    },
    "signal": {
        "calm": PASSED,
        "high": Mark("warning", "warning", "Above threshold"),
        "met": Mark("failed", "danger", "Triggered"),
        "unknown": UNKNOWN,
    },
    "approval_request": {
        "open": Mark("warning", "warning", "Waiting for approval"),
        "approved": Mark("done", "success", "Approved"),
        "rejected": Mark("failed", "danger", "Rejected"),
        "expired": Mark("expired", "plain", "Expired"),
        "withdrawn": CANCELLED,
        "consumed": Mark("done", "success", "Approved"),
    },
    "incident": {
        "open": Mark("warning", "warning", "Open"),
        "declared": Mark("warning", "warning", "Open"),
        "investigating": Mark("warning", "warning", "Investigating"),
        "identified": Mark("warning", "warning", "Identified"),
        "rolling_back": Mark("progress", "progress", "Mitigating"),
        "monitoring": Mark("progress", "progress", "Monitoring"),
        "resolved": Mark("done", "success", "Resolved"),
        "closed": Mark("done", "success", "Closed"),
    },
    "item": {
        "open": Mark("waiting", "neutral", "Open"),
        "undone": Mark("waiting", "neutral", "Open"),
        "overdue": Mark("warning", "warning", "Overdue"),
        "done": DONE,
        "not_applicable": Mark("none", "neutral", "Not applicable"),
    },
    "target": {
        "usable": Mark("done", "success", "Available"),
        "unchecked": Mark("warning", "warning", "Unknown"),
        "image_unconfirmed": UNKNOWN,
        "unusable": Mark("failed", "danger", "Unavailable"),
        "unknown": UNKNOWN,
    },
    "target_status": {
        "verified": Mark("done", "success", "Verified"),
        "marked_good": Mark("done", "success", "Marked as good"),
        "unverified": Mark("warning", "warning", "Unverified"),
        "no_evidence": Mark("none", "neutral", "Unverified"),
        "possibly_faulty": Mark("warning", "warning", "Possibly faulty"),
        "verification_failed": FAILED,
        "incident_cause": Mark("failed", "danger", "Known bad"),
        "rolled_back": Mark("failed", "danger", "Rolled back"),
        "known_bad": Mark("failed", "danger", "Known bad"),
        "unconfirmed": Mark("unknown", "unknown", "Not seen live"),
    },
    "release": {
        "live": Mark("done", "success", "Live"),
        "rolling_out": Mark("progress", "progress", "Deploying"),
        "stuck": Mark("warning", "danger", "Rollout stuck"),
        "rolled_back": Mark("failed", "danger", "Rolled back"),
        "known_bad": Mark("failed", "danger", "Known bad"),
        "previously_deployed": Mark("skipped", "neutral", "Previously deployed"),
        "registered": Mark("waiting", "neutral", "Not seen live"),
        "never_deployed": Mark("none", "neutral", "Never deployed"),
    },
    "verification": {
        "pending": Mark("progress", "progress", "Verifying"),
        "verified": Mark("done", "success", "Verified"),
        "failed": FAILED,
        "inconclusive": Mark("none", "neutral", "Unverified"),
        "possibly_faulty": Mark("warning", "warning", "Possibly faulty"),
    },
    "expected_readiness": {  # as a rollback leaves it
        "at_risk": Mark("warning", "warning", "At risk"),
        "not_ready": Mark("waiting", "neutral", "Not ready"),
    },
    "readiness": {
        "ready": Mark("done", "success", "Ready"),
        "at_risk": Mark("warning", "warning", "At risk"),
        "not_ready": Mark("failed", "danger", "Not ready"),
        "unknown": Mark("unknown", "unknown", "Unknown"),
    },
    "health": {
        "healthy": Mark("dot", "success", "Healthy"),
        "unhealthy": Mark("failed", "danger", "Unhealthy"),
        "deploying": Mark("progress", "progress", "Deploying"),
        "unknown": Mark("unknown", "unknown", "Unknown"),
    },
    "task": {
        "urgent": Mark("failed", "danger", "Urgent"),
        "open": Mark("warning", "warning", "Open"),
        "overdue": Mark("warning", "warning", "Overdue"),
        "upcoming": Mark("waiting", "neutral", "Scheduled"),
    },
    "check": {
        "passed": PASSED,
        "failed": FAILED,
        "running": RUNNING,
        "pending": WAITING,
        "unknown": UNKNOWN,
    },
    "component": {
        "working": Mark("dot", "success", PARTS["working"]),
        "recovering": Mark("warning", "warning", PARTS["recovering"]),
        "degraded": Mark("warning", "warning", PARTS["degraded"]),
        "delayed": Mark("warning", "warning", PARTS["delayed"]),
        "failing": Mark("failed", "danger", PARTS["failing"]),
        "partial_outage": Mark("failed", "danger", PARTS["partial_outage"]),
        "major_outage": Mark("failed", "danger", PARTS["major_outage"]),
        "maintenance": Mark("progress", "progress", PARTS["maintenance"]),
        "unknown": Mark("unknown", "unknown", PARTS["unknown"]),
    },
    "phase": {
        "past": DONE,
        "current": RUNNING,
        "next": WAITING,
    },
    "delivery": {
        "delivered": Mark("done", "success", "Delivered"),
        "pending": WAITING,
        "given_up": Mark("failed", "danger", "Not delivered"),
    },
    "indicator": {
        "lit": DONE,
        "under_way": RUNNING,
        "cannot_tell": UNKNOWN,
        "disproved": FAILED,
        "not_yet": WAITING,
    },
    "connection": {
        "works": Mark("done", "success", "Connected"),
        "refused": Mark("failed", "danger", "Rejected"),
        "unchecked": Mark("waiting", "neutral", "Unknown"),
        "unknown": UNKNOWN,
    },
    "webhook": {
        "enabled": Mark("dot", "neutral", "Enabled"),
        "failing": FAILED,
        "disabled": Mark("cancel", "plain", "Disabled"),
        "pending": WAITING,
        "delivered": Mark("done", "success", "Delivered"),
        "failed": FAILED,
    },
    "runner": {
        "pending": Mark("waiting", "neutral", "Not enrolled"),
        "online": Mark("done", "success", "Online"),
        "offline": Mark("failed", "danger", "Offline"),
        "revoked": Mark("cancel", "plain", "Revoked"),
    },
    "line": {
        "understood": Mark("done", "success", "Recognised"),
        "person": Mark("waiting", "plain", "Manual step"),
        "decision": Mark("warning", "warning", "Action needed"),
        "kept": Mark("none", "neutral", "Documentation only"),
    },
    "metric": {
        "met": Mark("done", "success", "On target"),
        "near": Mark("warning", "warning", "Mostly on target"),
        "missed": Mark("failed", "danger", "Off target"),
        "nothing": Mark("waiting", "neutral", "No data"),
    },
    "postmortem": {
        "draft": Mark("waiting", "neutral", "Draft"),
        "reviewed": Mark("progress", "progress", "Reviewed"),
        "published": Mark("done", "success", "Published"),
    },
    "drill": {
        "expected": Mark("waiting", "neutral", "Not scheduled"),
        "planned": Mark("waiting", "plain", "Scheduled"),
        "overdue": Mark("warning", "warning", "Overdue"),
        "under_way": RUNNING,
        "held": DONE,
        "called_off": CANCELLED,
        "skipped": SKIPPED,
        "worked": PASSED,
        "trouble": Mark("warning", "warning", "Passed with issues"),
        "failed": FAILED,
    },
    "revision": {
        "draft": Mark("waiting", "neutral", "Draft"),
        "in_review": Mark("warning", "warning", "In review"),
        "published": Mark("done", "success", "Published"),
        "superseded": Mark("none", "neutral", "Superseded"),
        "retired": Mark("none", "neutral", "Retired"),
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


@cache
def icon(name: str, size: int = 16) -> SafeString:
    """Render a decorative sprite icon, `size` pixels wide and hidden from screen readers."""
    return format_html(
        '<svg class="{0}" width="{1}" height="{1}" aria-hidden="true"><use href="{2}#{3}"/></svg>',
        "mark" if name.startswith("mark-") else "icon",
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
    label_format = '<span class="visually-hidden">{}</span>' if icon_only else "<span>{}</span>"
    return format_html(
        '<span class="status status-{}" data-mark="{}">{}{}</span>',
        state_mark.tone,
        state_mark.shape,
        icon(f"mark-{state_mark.shape}", size),
        format_html(label_format, label or state_mark.label),
    )


def badge(state: object, kind: str = "rollback", label: str = "") -> SafeString:
    """Render a state as a badge, for use beside a title."""
    state_mark = get_mark(state, kind)
    tone = state_mark.tone
    icon_name = f"mark-{state_mark.shape}"
    if kind == "incident" and state in INCIDENT_ICONS:
        tone = "neutral"  # the severity beside it has the colour
        icon_name = INCIDENT_ICONS[str(state)]
    return format_html('<span class="badge badge-{}">{}{}</span>', tone, icon(icon_name), label or state_mark.label)


def verification_mark(deployment: Deployment, is_faulty: object = False, as_badge: bool = False) -> SafeString:
    """Render a deployment's verification state.

    A pass no longer counts, and is shown as "Unverified", if the deployment was rolled back or is known bad, or if
    `is_faulty` says that there is other evidence against its release. That evidence has its own label.
    """
    state = deployment.verification_state or VerificationState.INCONCLUSIVE
    if state == VerificationState.INCONCLUSIVE and deployment.adverse_evidence_at:
        state = "possibly_faulty"
    elif state == VerificationState.VERIFIED and (is_faulty or deployment.rolled_back_by or deployment.good is False):
        state = VerificationState.INCONCLUSIVE
    label = SINGLE_PAGE_LABEL if state == VerificationState.VERIFIED and deployment.is_single_page_pass else ""
    return badge(state, "verification", label) if as_badge else mark(state, "verification", label)


def severity(name: object, large: bool = False, resolved: object = False) -> SafeString:
    """Render an incident's severity as a badge, which is grey if `resolved` is true."""
    value = str(getattr(name, "value", name))
    classes = ["severity", f"severity-{value.lower()}"]
    if large:
        classes.append("severity-large")
    if resolved:
        classes.append("is-resolved")
    return format_html(
        '<span class="{0}" data-severity="{1}"><span class="visually-hidden">Severity </span>{1}</span>',
        " ".join(classes),
        value,
    )


def environment_label(environment: Environment) -> SafeString:
    """Render the name of a service, followed by the name of its environment."""
    return format_html(
        '<span class="environment">{} <span class="environment-name">{}</span></span>',
        visible(environment.service.name),
        visible(environment.name),
    )


def avatar(name: object) -> SafeString:
    """Render a person's initials, hidden from screen readers."""
    return format_html('<span class="avatar" aria-hidden="true">{}</span>', initials(visible(name)))


def person_label(name: object) -> SafeString:
    """Render a person's avatar and name."""
    return format_html('<span class="person">{}{}</span>', avatar(name), visible(name))
