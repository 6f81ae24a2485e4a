"""What Alertmanager and Grafana tell in the same shape: a group of alerts, which of them fire, and since when.

Sources: prometheus/alertmanager notify/webhook, grafana/alerting receivers/webhook. A repeat differs in its reason
alone, so a delivery is known by what it says of its alerts: group, fingerprints, states and beginnings.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any

from rollback_portal.sdk.alerts import Alert, alert

# Both send a whole group in one request and do not retry after a 4xx, so a low limit would drop the largest outages.
MAX_BODY_BYTES = 32 * 1_048_576
MAX_JSON_NODES = 1_000_000  # keys and values; an alert with 11 labels and 3 annotations has about 45


def group_of(told: Mapping[str, Any]) -> str | None:
    """Return the same text for every telling of the same news; None where it is told in another shape."""
    alerts, group = told.get("alerts"), told.get("groupKey")
    if not isinstance(group, str) or not isinstance(alerts, list) or not alerts:
        return None
    if not all(isinstance(one, Mapping) and one.get("fingerprint") for one in alerts):
        return None
    # `endsAt` moves on while an alert fires, so it is no news.
    each = sorted([str(one.get(name)) for name in ("fingerprint", "startsAt", "status")] for one in alerts)
    news = json.dumps([group, told.get("status"), each])
    return f"alerts:{hashlib.sha256(news.encode('utf-8', 'replace')).hexdigest()}"


def alerts_of(told: Mapping[str, Any]) -> Sequence[Alert]:
    """Return each alert of the group, called as its annotations sum it up."""
    found: list[Alert] = []
    group = told.get("alerts")
    for one in group if isinstance(group, list) else []:
        if not isinstance(one, Mapping):
            continue
        labels, notes = (_named(one.get(name)) for name in ("labels", "annotations"))
        title = notes.get("summary") or notes.get("description") or labels.get("alertname")
        fires = one.get("status") == "firing"  # then `endsAt` is only until when that is assumed
        found += alert(
            one.get("fingerprint"), title, fires=fires, labels=labels.items(), url=one.get("generatorURL"),
            began_at=one.get("startsAt"), at=None if fires else one.get("endsAt"),
        )  # fmt: skip
    return found


def _named(told: Any) -> Mapping[Any, Any]:
    return told if isinstance(told, Mapping) else {}
