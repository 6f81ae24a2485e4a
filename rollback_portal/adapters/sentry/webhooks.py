"""Converts Sentry webhooks to alerts: metric alerts, issue alerts and resolved issues.

The header that names the resource is unsigned, so the type is inferred from the body alone.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from rollback_portal.sdk.alerts import Alert, build_alert
from rollback_portal.sdk.webhook_signatures import WebhookScheme, get_at_path

FIRING_ACTIONS = frozenset({"critical", "warning"})


@dataclass(frozen=True)
class SentryHook(WebhookScheme):
    """Webhook deliveries from an internal integration."""

    def alerts(self, payload: Mapping[str, object]) -> Sequence[Alert]:
        """Return the alert in the payload, or nothing for other event types."""
        action = payload.get("action")
        data = payload.get("data")
        metric_alert = get_at_path(data, ("metric_alert",))
        if isinstance(metric_alert, Mapping):
            return _parse_metric_alert(action, data, metric_alert)
        event = get_at_path(data, ("event",))
        if isinstance(event, Mapping):
            return _parse_issue_alert(event, data)
        issue = get_at_path(data, ("issue",))
        if isinstance(issue, Mapping) and action == "resolved":
            # The payload has no resolution time, so use the time of the issue's last event.
            return build_alert(
                _build_issue_key(issue.get("id")), issue.get("title"), fires=False, at=issue.get("lastSeen")
            )
        return ()


def _parse_metric_alert(action: object, data: object, metric_alert: Mapping[str, object]) -> Sequence[Alert]:
    """Parse a Sentry metric alert. `action` is its new status: "critical" or "warning" while it fires."""
    rule = metric_alert.get("alert_rule")
    projects = get_at_path(rule, ("projects",))
    project = projects[0] if isinstance(projects, list) and projects else None
    labels = [
        ("alertname", get_at_path(rule, ("name",))),
        ("environment", get_at_path(rule, ("environment",))),
        ("severity", action),
        ("project", project),
    ]
    fires = action in FIRING_ACTIONS
    return build_alert(
        metric_alert.get("id"),
        get_at_path(data, ("description_title",)) or get_at_path(rule, ("name",)),
        fires=fires,
        labels=labels,
        url=get_at_path(data, ("web_url",)),
        began_at=metric_alert.get("date_started"),
        at=metric_alert.get("date_started" if fires else "date_closed"),
    )


def _parse_issue_alert(event: Mapping[str, object], data: object) -> Sequence[Alert]:
    tags = event.get("tags")
    labels = []
    if isinstance(tags, list):  # of [name, value] pairs
        labels = [tuple(tag) for tag in tags if isinstance(tag, list) and len(tag) == 2]
    labels += [("alertname", get_at_path(data, ("triggered_rule",))), ("severity", event.get("level"))]
    return build_alert(
        _build_issue_key(event.get("issue_id")),
        event.get("title"),
        fires=True,
        labels=labels,
        url=event.get("web_url"),
        began_at=event.get("datetime"),
        at=event.get("datetime"),
    )


def _build_issue_key(issue_id: object) -> str:
    return f"issue:{issue_id}" if isinstance(issue_id, str | int) and issue_id else ""
