"""Reads metrics and alarms with CloudWatch's JSON protocol. Source: the `cloudwatch` service model in botocore."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from rollback_portal.sdk.check_support import parse_finite
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.http_client import InvalidResponseError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.pagination import Page, iter_items
from rollback_portal.sdk.shared.aws import AwsClient

API = AwsClient(
    "Amazon CloudWatch", service="monitoring", target_prefix="GraniteServiceVersion20100801", json_version="1.0"
)
MINUTE = 60
INGESTION_DELAY_SECONDS = 60  # the last minute is incomplete
ALARM_TYPES = ("MetricAlarm", "CompositeAlarm", "LogAlarm")
MAX_ALARM_PAGES = 20

Series = dict[float, float]  # values by the start of their period, in epoch seconds


@dataclass(frozen=True)
class Window:
    """A time range of whole minutes, in epoch seconds."""

    start: int
    end: int

    @property
    def seconds(self) -> int:
        """The length of the window."""
        return self.end - self.start


@dataclass(frozen=True)
class MetricQuery:
    """One statistic of one metric. CloudWatch matches the dimensions exactly."""

    namespace: str
    metric: str
    dimensions: Mapping[str, str]
    statistic: str = "Sum"
    period_seconds: int = MINUTE

    def as_json(self) -> dict[str, object]:
        """Return the query as a `MetricStat`."""
        dimensions = [{"Name": name, "Value": value} for name, value in self.dimensions.items()]
        metric = {"Namespace": self.namespace, "MetricName": self.metric, "Dimensions": dimensions}
        return {"Metric": metric, "Period": self.period_seconds, "Stat": self.statistic}


def build_window(minutes: float) -> Window:
    """Return the latest window whose minutes are all complete."""
    end = int(time.time() - INGESTION_DELAY_SECONDS) // MINUTE * MINUTE
    return Window(end - max(1, int(minutes)) * MINUTE, end)


def fetch_series(access: ConnectionConfig, window: Window, queries: Sequence[MetricQuery]) -> list[Series]:
    """Return one series per query, from one request. Raises ProviderError, also for partial data with status 200."""
    metric_stats = {f"m{index}": query.as_json() for index, query in enumerate(queries)}
    body = {
        "StartTime": window.start,
        "EndTime": window.end,
        "MetricDataQueries": [{"Id": query_id, "MetricStat": stat} for query_id, stat in metric_stats.items()],
    }
    results = dig(API.call(access, "GetMetricData", body, "The metrics"), "MetricDataResults")
    results_by_id = {dig(result, "Id"): result for result in results} if isinstance(results, list) else {}
    return [_parse_series(results_by_id.get(query_id)) for query_id in metric_stats]


def fetch_alarms(access: ConnectionConfig, names: Sequence[str]) -> dict[str, object]:
    """Return those of the named alarms that exist, by name. Raises ProviderError."""
    return {dig(alarm, "AlarmName"): alarm for alarm in iter_alarms(access, names)}


def iter_alarms(access: ConnectionConfig, names: Sequence[str] = ()) -> Iterator[object]:
    """Yield the named alarms, or all alarms. Raises ProviderError."""
    fetch_page = partial(_fetch_alarm_page, access, names)
    limit_error = f"The alarms could not be read: there are more than {MAX_ALARM_PAGES} pages."
    return iter_items(fetch_page, start="", max_pages=MAX_ALARM_PAGES, limit_error=limit_error)


def _fetch_alarm_page(access: ConnectionConfig, names: Sequence[str], token: str) -> Page[object, str]:
    body: dict[str, object] = {"AlarmTypes": ALARM_TYPES, "MaxRecords": 100}
    if names:
        body["AlarmNames"] = names
    if token:
        body["NextToken"] = token
    response = API.call(access, "DescribeAlarms", body, "The alarms")
    alarm_lists = [dig(response, f"{alarm_type}s") for alarm_type in ALARM_TYPES]  # such as "MetricAlarms"
    if not any(isinstance(alarms, list) for alarms in alarm_lists):
        raise InvalidResponseError("The alarms could not be read: expected a list in CloudWatch's response.")
    page_alarms = [alarm for alarms in alarm_lists for alarm in alarms or ()]
    return Page(page_alarms, dig(response, "NextToken"))


def _parse_series(result: object) -> Series:
    """Return a MetricDataResult's values by timestamp. Raises InvalidResponseError if it is partial or malformed."""
    status = dig(result, "StatusCode")
    if status != "Complete":
        reason = sanitise_text(status) or "no result"
        raise InvalidResponseError(f"CloudWatch did not return complete data ({reason}).")
    timestamps = dig(result, "Timestamps") or []
    values = dig(result, "Values") or []
    series = {}
    for raw_timestamp, raw_value in zip(timestamps, values, strict=False):
        timestamp = parse_finite(raw_timestamp)
        value = parse_finite(raw_value)
        if timestamp is not None and value is not None:
            series[timestamp] = value
    # A shorter series means that a point was invalid, repeated or unpaired.
    if len(series) != len(timestamps) or len(series) != len(values):
        raise InvalidResponseError("CloudWatch returned an invalid data point.")
    return series
