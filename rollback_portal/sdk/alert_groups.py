"""Parse the grouped alert webhook format that Alertmanager and Grafana share.

Sources: prometheus/alertmanager notify/webhook, grafana/alerting receivers/webhook. A repeated notification differs
only in its reason, so deliveries are deduplicated by group key, fingerprints, statuses and start times.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence

from rollback_portal.sdk.alerts import MONITORING_FAILURE_LABEL, NO_DATA, QUERY_ERROR, Alert, build_alert, clean_text

# Both send a whole group in one request and do not retry after a 4xx, so a low limit would drop the largest outages.
MAX_BODY_BYTES = 32 * 1_048_576
MAX_JSON_NODES = 1_000_000  # keys and values; an alert with 11 labels and 3 annotations has about 45
# Grafana keeps the alert's own name if its rule maps these states to Alerting, and gives the cause in an annotation.
FAILURES_BY_STATE_REASON = {"NoData": NO_DATA, "Error": QUERY_ERROR}


def get_deduplication_key(payload: Mapping[str, object]) -> str | None:
    """Return a key that is identical for repeats of a notification, or None if the payload has another format."""
    group_key = payload.get("groupKey")
    if not isinstance(group_key, str):
        return None
    alerts = payload.get("alerts")
    if not isinstance(alerts, list) or not alerts:
        return None

    alert_states = []
    for raw_alert in alerts:
        if not isinstance(raw_alert, Mapping) or not raw_alert.get("fingerprint"):
            return None
        # `endsAt` keeps advancing while an alert fires, so it is excluded.
        alert_states.append([str(raw_alert.get(name)) for name in ("fingerprint", "startsAt", "status")])
    canonical = json.dumps([group_key, payload.get("status"), sorted(alert_states)])
    digest = hashlib.sha256(canonical.encode("utf-8", "replace")).hexdigest()
    return f"alerts:{digest}"


def parse_alerts(payload: Mapping[str, object]) -> Sequence[Alert]:
    """Return the alerts in an Alertmanager or Grafana webhook payload."""
    raw_alerts = payload.get("alerts")
    if not isinstance(raw_alerts, list):
        return []
    alerts: list[Alert] = []
    for raw_alert in raw_alerts:
        if not isinstance(raw_alert, Mapping):
            continue
        labels = _as_mapping(raw_alert.get("labels"))
        annotations = _as_mapping(raw_alert.get("annotations"))
        title = annotations.get("summary") or annotations.get("description") or labels.get("alertname")
        is_firing = raw_alert.get("status") == "firing"
        # Grafana's annotation tells whether the alert fires because its query failed or returned no data.
        state_reason = clean_text(annotations.get("grafana_state_reason"))
        if is_firing and state_reason in FAILURES_BY_STATE_REASON:
            labels = {**labels, MONITORING_FAILURE_LABEL: FAILURES_BY_STATE_REASON[state_reason]}
        alerts += build_alert(
            raw_alert.get("fingerprint"),
            title,
            fires=is_firing,
            labels=labels.items(),
            url=raw_alert.get("generatorURL"),
            began_at=raw_alert.get("startsAt"),
            at=None if is_firing else raw_alert.get("endsAt"),  # while firing, `endsAt` is only an estimate
        )
    return alerts


def _as_mapping(value: object) -> Mapping[object, object]:
    return value if isinstance(value, Mapping) else {}
