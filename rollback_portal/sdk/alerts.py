"""The provider-independent representation of an alert. No I/O.

Each adapter that receives alerts by webhook parses its own format. Missing or mistyped values are dropped, never
guessed: a valid signature does not make the payload well-formed.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from rollback_portal.sdk.timestamps import parse_timestamp

MAX_TITLE_LENGTH, MAX_LABEL_LENGTH, MAX_LABELS = 200, 200, 40
MAX_CLOCK_SKEW = timedelta(days=1)  # allows for a source that mislabels its time zone
MONITORING_FAILURE_LABEL = "monitoring_failure"
NO_DATA, QUERY_ERROR = "no_data", "query_error"
MONITORING_FAILURES = {
    (MONITORING_FAILURE_LABEL, NO_DATA): NO_DATA,
    (MONITORING_FAILURE_LABEL, QUERY_ERROR): QUERY_ERROR,
    ("alertname", "datasourcenodata"): NO_DATA,  # Grafana, also through an external Alertmanager
    ("alertname", "datasourceerror"): QUERY_ERROR,
    ("transition", "no data"): NO_DATA,  # Datadog
    ("alarm_state", "insufficient_data"): NO_DATA,  # CloudWatch
}


@dataclass(frozen=True)
class Alert:
    """One alert. `key` is stable from firing to resolution; an organisation's rules match on `labels`.

    `at` is the source's timestamp for this state change. Deliveries can be late or out of order, so ordering uses it
    instead of the time of receipt. `repeats` means that a notification has no timestamp of its own: the source resends
    it unchanged, so each delivery shows that the alert is still firing.

    `series` is for a source that gives each firing a new key. It identifies what is monitored, which has one firing at
    a time, so a notification ends the earlier firings of its series.
    """

    key: str
    title: str
    fires: bool
    labels: Mapping[str, str] = field(default_factory=dict)
    url: str = ""
    began_at: datetime | None = None
    at: datetime | None = None
    repeats: bool = False
    series: str = ""

    def __post_init__(self) -> None:
        """Drop implausible times, also from adapters that do not use `build_alert`."""
        object.__setattr__(self, "began_at", _parse_past_time(self.began_at))
        object.__setattr__(self, "at", _parse_past_time(self.at))


def build_alert(
    key: object,
    title: object,
    *,
    fires: bool,
    labels: Iterable[tuple[object, object]] = (),
    url: object = "",
    began_at: object = None,
    at: object = None,
    series: object = "",
) -> list[Alert]:
    """Build an alert from untrusted values. Return it in a list, which is empty if `key` is missing.

    `fires` is False for a resolved alert. `began_at` is when it started, and `at` is when the source reported this
    state. Omit `at` if the source keeps resending an identical notification while the alert is firing.
    """
    alert_key = clean_text(key)
    if not alert_key:
        return []

    all_labels = {clean_text(name): clean_text(value) for name, value in labels}
    stored_labels = _limit_labels(all_labels)
    title = clean_text(title) or "Untitled alert"
    if failure := get_monitoring_failure(all_labels):  # the monitor itself failed, for example for lack of data
        stored_labels[MONITORING_FAILURE_LABEL] = failure
        failure_name = failure.replace("_", " ")
        title = f"Monitoring failure ({failure_name}): {title}"[:MAX_TITLE_LENGTH]
    link = clean_text(url, max_length=500)
    if not link.startswith(("https://", "http://")):
        link = ""

    started_at = _parse_past_time(began_at)
    reported_at = _parse_past_time(at)
    is_resent_unchanged = fires and reported_at is None
    return [
        Alert(
            key=alert_key,
            title=title,
            fires=fires,
            labels=stored_labels,
            url=link,
            began_at=started_at,
            at=started_at if is_resent_unchanged else reported_at,
            repeats=is_resent_unchanged,  # each delivery then counts as evidence that the alert is still firing
            series=clean_text(series),
        )
    ]


def _limit_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the first MAX_LABELS non-empty labels, in alphabetical order."""
    non_empty_labels = sorted((name, value) for name, value in labels.items() if name and value)
    return dict(non_empty_labels[:MAX_LABELS])


def get_monitoring_failure(labels: Mapping[str, str]) -> str:
    """Return NO_DATA or QUERY_ERROR if the labels of an alert or a rule name a failure of the monitor itself, or ""."""
    for (name, value), failure in MONITORING_FAILURES.items():
        if labels.get(name, "").casefold() == value:
            return failure
    return ""


def clean_text(value: object, max_length: int = MAX_LABEL_LENGTH) -> str:
    """Return a string or number as one printable line. Any other type gives an empty string."""
    if isinstance(value, bool) or not isinstance(value, str | int | float):
        return ""
    text = str(value)
    if not text.isprintable():
        text = "".join(character if character.isprintable() else " " for character in text)
    return " ".join(text.split())[:max_length]


def _parse_past_time(value: object) -> datetime | None:
    """Parse a time. Return None for one in the future, which would make every later notification look stale."""
    timestamp = parse_timestamp(value, allow_epoch=True)
    latest_plausible = datetime.now(UTC) + MAX_CLOCK_SKEW
    if timestamp is None or timestamp >= latest_plausible:
        return None
    return timestamp
