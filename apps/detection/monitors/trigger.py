"""Decides from consecutive readings whether a trigger is met. A gap in the readings resets it. No I/O."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from apps.detection.monitors.trigger_baseline import MetricHistory
from apps.health.periods import Period
from apps.playbooks.definition import Trigger

OFF, SUGGEST, AUTO = "off", "suggest", "auto"
# What happens when a trigger is met: nothing, an approval request, or an automatic start if pre-approved.
MODE_LABELS = {AUTO: "Start automatically if pre-approved", SUGGEST: "Propose only", OFF: "Off"}
MAX_READING_GAP = timedelta(minutes=2)  # after a longer gap, a breach no longer counts as continuous


@dataclass(frozen=True)
class MetricReading:
    """One reading: the metric's value over `window`, and its threshold. The value is None if unreadable.

    A relative trigger's reading also has the updated `history`, and no threshold until that has a baseline.
    """

    text: str
    value: float | None = None
    threshold: float | None = None
    window: timedelta = timedelta()
    history: MetricHistory | None = None


@dataclass(frozen=True)
class TriggerState:
    """A trigger's last reading, its current continuous breach, and whether it is met."""

    text: str
    at: datetime
    value: float | None = None
    breach_started_at: datetime | None = None
    last_breach_at: datetime | None = None
    met: bool = False
    period: str = ""  # the environment's, when it was read; see `get_period_key`

    @classmethod
    def from_json(cls, stored: Mapping[str, Any]) -> TriggerState:
        """Deserialize an entry of `Watch.trigger_states`."""
        return cls(
            text=stored["text"],
            at=datetime.fromisoformat(stored["at"]),
            value=stored.get("value"),
            breach_started_at=datetime.fromisoformat(stored["since"]) if stored["since"] else None,
            last_breach_at=datetime.fromisoformat(stored["high_at"]) if stored["high_at"] else None,
            met=stored.get("met", False),
            period=stored.get("period", ""),
        )

    def as_json(self) -> dict[str, object]:
        """Serialize the state for `Watch.trigger_states`."""
        return {
            "text": self.text,
            "at": self.at.isoformat(),
            "value": self.value,
            "since": self.breach_started_at.isoformat() if self.breach_started_at else None,
            "high_at": self.last_breach_at.isoformat() if self.last_breach_at else None,
            "met": self.met,
            "period": self.period,
        }


def evaluate_trigger(
    trigger: Trigger, reading: MetricReading, previous: TriggerState | None, now: datetime
) -> TriggerState:
    """Return the trigger's state after a new reading. It is met after `for_minutes` above its threshold (a breach)."""
    # Carry over the previous breach, unless its last reading above the threshold is too old.
    breach_start = None
    last_breach_at = None
    if previous and previous.last_breach_at and now - previous.last_breach_at <= MAX_READING_GAP:
        breach_start = previous.breach_started_at
        last_breach_at = previous.last_breach_at

    if reading.value is None or reading.threshold is None:  # missing data neither ends nor extends the breach
        return TriggerState(
            reading.text, now, value=None, breach_started_at=breach_start, last_breach_at=last_breach_at
        )
    if reading.value <= reading.threshold:  # ends any breach
        return TriggerState(reading.text, now, reading.value)
    breach_start = breach_start or now
    breach_duration = now - breach_start + reading.window  # the first reading already covered one window
    is_sustained = breach_duration >= timedelta(minutes=trigger.for_minutes or 0)
    return TriggerState(
        reading.text, now, reading.value, breach_started_at=breach_start, last_breach_at=now, met=is_sustained
    )


def get_period_key(period: Period) -> str:
    return f"{period.kind}:{period.deployment_id}"


def get_trigger_key(trigger: Trigger) -> str:
    """Return a hash that identifies a trigger across edits to the rest of its playbook."""
    attributes = asdict(trigger)
    attributes["above_usual_percent"] = attributes.pop("above_baseline_percent")  # the hash uses the stored name
    attributes["text"] = ""  # rewording a trigger must not change its key
    if not trigger.parameters:  # hash an empty field as if it were absent
        del attributes["parameters"]
    canonical = json.dumps(attributes, sort_keys=True, default=str)
    return hashlib.sha256(canonical.encode()).hexdigest()[:16]


def get_history_key(trigger: Trigger) -> str:
    """Return a hash that identifies what a relative trigger measures, so that a new percentage keeps its baseline."""
    return get_trigger_key(replace(trigger, above_baseline_percent=None, level=None))


def is_measurable(trigger: Trigger) -> bool:
    """Return True if a trigger has a metric or a pass/fail check, rather than only descriptive text."""
    has_threshold = trigger.above is not None or trigger.above_baseline_percent is not None
    # A threshold needs a metric (`signal`). Without one, `use` names a pass/fail check.
    return bool(trigger.signal) if has_threshold else bool(trigger.use)
