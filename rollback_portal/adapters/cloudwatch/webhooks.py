"""Receives alarm state changes from SNS and EventBridge, and confirms SNS subscriptions.

The connection's secret authenticates a delivery. An SNS signature would prove only that some AWS account sent it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from rollback_portal.sdk.alert_webhooks import TOKEN_PARAMETER, TokenWebhookScheme, build_alert_key
from rollback_portal.sdk.alerts import Alert, build_alert
from rollback_portal.sdk.api_client import ApiClient
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared import aws
from rollback_portal.sdk.webhook_signatures import PayloadError, parse_strict_json

SNS = ApiClient("Amazon SNS", "", lambda access: {})
SNS_HEADER = "x-amz-sns-message-type"
CONFIRMATION_EVENT = "SubscriptionConfirmation"
ALARM_EVENT_TYPE = "CloudWatch Alarm State Change"
ALARM_STATES = ("OK", "ALARM", "INSUFFICIENT_DATA")
ARN_PATTERN = r"arn:aws[a-z-]{0,10}:%s:(?P<region>[a-z0-9-]{1,30}):(?P<account>[0-9]{12}):"
ALARM_ARN_RE = re.compile(ARN_PATTERN % "cloudwatch" + r"alarm:(?P<name>.{1,255})")
TOPIC_ARN_RE = re.compile(ARN_PATTERN % "sns" + r"[A-Za-z0-9_-]{1,256}")
TOKEN_RE = re.compile(r"[A-Za-z0-9]{1,2048}")
MAX_METRIC_LABELS = 32  # 30 dimensions, the namespace and the metric
NOT_AN_ALARM_MESSAGE = "The delivery is not a CloudWatch alarm state change. Send it without transforming it."


@dataclass(frozen=True)
class CloudWatchWebhookScheme(TokenWebhookScheme):
    """An alarm notification or an EventBridge event, either bare or inside an SNS message."""

    def get_challenge(self, headers: Mapping[str, str], query: Mapping[str, str]) -> str:
        """SNS sends a subscription's password only after a 401 response that names a realm."""
        has_credentials = headers.get(self.header) or query.get(TOKEN_PARAMETER)
        return 'Basic realm="Rollback Portal"' if headers.get(SNS_HEADER) and not has_credentials else ""

    def normalise(self, payload: Mapping[str, object], settings: Mapping[str, object]) -> Mapping[str, object]:
        """Unwrap and parse the alarm. Raises PayloadError."""
        message_type = payload.get("Type")
        if message_type in (CONFIRMATION_EVENT, "UnsubscribeConfirmation"):
            return {
                "event": message_type,
                "alerts": [],
                "topic": payload.get("TopicArn"),
                "token": payload.get("Token"),
            }
        # SNS wraps the alarm in a notification. The alarm itself is in EventBridge's or CloudWatch's own format.
        message = _unwrap(payload.get("Message")) if message_type == "Notification" else payload
        alert = _parse_event(message) if dig(message, "detail-type") == ALARM_EVENT_TYPE else _parse_alarm(message)
        return {"event": alert.labels["alarm_state"], "alerts": [alert]}

    def completed(self, payload: Mapping[str, object], access: Callable[[], object]) -> Mapping[str, object]:
        """Confirm a new subscription. Only authenticated deliveries get here. Raises PayloadError."""
        if payload["event"] == CONFIRMATION_EVENT:
            _confirm_subscription(str(payload["topic"]), str(payload["token"] or ""))
        return payload


def _confirm_subscription(topic_arn: str, token: str) -> None:
    """Call SNS in the topic's region. The message's own `SubscribeURL` is never requested."""
    topic = TOPIC_ARN_RE.fullmatch(topic_arn)
    if not topic or not TOKEN_RE.fullmatch(token):
        raise PayloadError("The subscription confirmation has no valid topic ARN or token.")
    # The client needs a connection config. Listing the token as a credential keeps it out of error messages.
    access = ConnectionConfig("", {"region": topic["region"]}, {"token": token})
    query = {"Action": "ConfirmSubscription", "TopicArn": topic_arn, "Token": token}
    try:
        response = SNS.read(
            access, "/", query, base_url=aws.get_endpoint(access, "sns"), shown="/ (ConfirmSubscription)"
        )
        if not response.ok:
            raise ProviderError(f"{SNS.name} returned {response.status}.")
    except ProviderError as error:
        raise PayloadError(
            f"The subscription was not confirmed. {error} Select “Request confirmation” in the SNS console to retry."
        ) from None


def _unwrap(message: Any) -> object:
    try:
        return parse_strict_json(message)
    except ValueError, TypeError, RecursionError:
        raise PayloadError(NOT_AN_ALARM_MESSAGE) from None


def _parse_alarm(message: object) -> Alert:
    """Parse the notification that an alarm action publishes to SNS."""
    trigger = dig(message, "Trigger")
    dimensions = dig(trigger, "Dimensions")
    labels = [(dig(pair, "name"), dig(pair, "value")) for pair in dimensions] if isinstance(dimensions, list) else []
    labels += [("namespace", dig(trigger, "Namespace")), ("metric", dig(trigger, "MetricName"))]
    return _build_alert(
        dig(message, "AlarmArn"), dig(message, "NewStateValue"), dig(message, "StateChangeTime"), labels
    )


def _parse_event(event: object) -> Alert:
    """Parse an EventBridge event. As in SNS, an alarm with metric math gets no metric labels."""
    metrics = dig(event, "detail", "configuration", "metrics")
    uses_metric_math = dig(metrics, 1) is not None  # more than one metric
    metric = None if uses_metric_math else dig(metrics, 0, "metricStat", "metric")
    dimensions = dig(metric, "dimensions")
    labels = list(dimensions.items()) if isinstance(dimensions, dict) else []
    labels += [("namespace", dig(metric, "namespace")), ("metric", dig(metric, "name"))]
    change = dig(event, "detail", "state")
    changed_at = dig(change, "timestamp") or dig(event, "time")
    return _build_alert(dig(event, "resources", 0), dig(change, "value"), changed_at, labels)


def _build_alert(arn: Any, alarm_state: object, changed_at: object, labels: Sequence[tuple[object, object]]) -> Alert:
    alarm = ALARM_ARN_RE.fullmatch(arn) if isinstance(arn, str) else None
    if not alarm or alarm_state not in ALARM_STATES:
        raise PayloadError(NOT_AN_ALARM_MESSAGE)
    name = alarm["name"]
    region = alarm["region"]
    fires = alarm_state != "OK"  # INSUFFICIENT_DATA counts as firing too
    metric_labels = labels[-MAX_METRIC_LABELS:]  # keep the end, which has the namespace and metric name
    alarm_labels = {"alertname": name, "alarm_state": alarm_state, "account": alarm["account"], "region": region}
    page = f"https://console.aws.amazon.com/cloudwatch/home?region={region}#alarmsV2:alarm/"
    (alert,) = build_alert(
        build_alert_key(arn),
        name,
        fires=fires,
        labels=[*metric_labels, *alarm_labels.items()],
        url=page + quote(name, safe="", errors="replace"),
        began_at=changed_at if fires else None,
        at=changed_at,
    )
    return alert
