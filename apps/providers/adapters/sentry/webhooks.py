"""What Sentry's webhooks say: an alert about a number, an alert about an issue, and an issue that is resolved.

The resource is named in a header that is not signed, so the body alone says what it is.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.sdk.alerts import Alert, alert
from rollback_portal.sdk.webhook_signatures import Hook, at_path

LEVELS = frozenset({"critical", "warning"})


@dataclass(frozen=True)
class SentryHook(Hook):
    """Deliveries of an internal integration."""

    def alerts(self, told: Mapping[str, Any]) -> Sequence[Alert]:
        """Return the alert; everything else that Sentry tells is none."""
        action, data = told.get("action"), told.get("data")
        if isinstance(number := at_path(data, ("metric_alert",)), Mapping):
            return _of_a_number(action, data, number)
        if isinstance(event := at_path(data, ("event",)), Mapping):
            return _of_an_issue(event, data)
        if isinstance(issue := at_path(data, ("issue",)), Mapping) and action == "resolved":
            # No time of the resolution is told, but up to which event the issue was known then.
            return alert(_issue(issue.get("id")), issue.get("title"), fires=False, at=issue.get("lastSeen"))
        return ()


def _of_a_number(action: Any, data: Any, told: Mapping[str, Any]) -> Sequence[Alert]:
    rule = told.get("alert_rule")
    projects = at_path(rule, ("projects",))
    labels = [("alertname", at_path(rule, ("name",))), ("environment", at_path(rule, ("environment",)))]
    labels += [("severity", action), ("project", projects[0] if isinstance(projects, list) and projects else None)]
    fires = action in LEVELS
    return alert(
        told.get("id"), at_path(data, ("description_title",)) or at_path(rule, ("name",)), fires=fires,
        labels=labels, url=at_path(data, ("web_url",)), began_at=told.get("date_started"),
        at=None if fires else told.get("date_closed"),
    )  # fmt: skip


def _of_an_issue(event: Mapping[str, Any], data: Any) -> Sequence[Alert]:
    tags = event.get("tags")
    labels = [tuple(tag) for tag in tags if isinstance(tag, list) and len(tag) == 2] if isinstance(tags, list) else []
    labels += [("alertname", at_path(data, ("triggered_rule",))), ("severity", event.get("level"))]
    return alert(
        _issue(event.get("issue_id")), event.get("title"), fires=True, labels=labels, url=event.get("web_url"),
        began_at=event.get("datetime"),
    )  # fmt: skip


def _issue(key: Any) -> str:
    return f"issue:{key}" if isinstance(key, str | int) and key else ""
