"""The CloudWatch simulator: the simulated site's traffic as Lambda metrics, and three alarms.

Each organisation's site is a function that is named after its slug. `HighErrorRate` follows the first organisation's
error rate. `Throttles` and the log alarm `Exceptions` are always OK.
Settings: `denied_operations` ([]), `result_status` ("Complete"), `page_size` (100).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import (
    ConnectionDetails,
    ErrorDetails,
    Simulator,
    State,
    World,
    default_settings,
)
from rollback_portal.simulators.shared import aws
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation
from rollback_portal.simulators.shared.pagination import Page
from rollback_portal.simulators.shared.site_metrics import MINUTE, MinuteStats, build_error_rate_alert, iter_minutes

SLUG = "cloudwatch"
TARGET_PREFIX = "GraniteServiceVersion20100801."
STATISTICS: dict[tuple[str, str], Callable[[Sequence[MinuteStats]], float]] = {
    ("Invocations", "Sum"): lambda minutes: sum(minute.requests for minute in minutes),
    ("Errors", "Sum"): lambda minutes: sum(minute.failures for minute in minutes),
    ("Duration", "p95"): lambda minutes: max(minute.p95_ms for minute in minutes),
    **{
        (metric, "SampleCount"): lambda minutes: sum(minute.requests for minute in minutes)
        for metric in ("Invocations", "Errors", "Duration")
    },
}
TYPE_BY_ALARM = {"HighErrorRate": "MetricAlarm", "Throttles": "MetricAlarm", "Exceptions": "LogAlarm"}
ROUTES = Routes()


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {"region": aws.REGION, "dimensions": f"FunctionName={organisation.slug}"},
        "credentials": {**aws.CREDENTIALS, "webhook_secret": f"cloudwatch-simulated-{organisation.slug}"},
        "objects": {"alarm": "HighErrorRate"},
    }


@ROUTES.add("POST", "/", mutates=False)
def dispatch(world: World, request: Request) -> Response:
    """Serve an operation of the JSON protocol, or STS."""
    if aws.is_sts_request(request):
        return aws.serve_sts(world, request)
    operation = request.headers.get("x-amz-target", "").removeprefix(TARGET_PREFIX)
    if operation in world.settings(SLUG)["denied_operations"]:
        return aws.render_error(ErrorDetails(403, f"Not authorized to perform: cloudwatch:{operation}"))
    body = request.json_object()
    has_data = aws.get_signed_region(request) == aws.REGION  # other regions are empty
    if operation == "GetMetricData":
        results = [_run_query(world, body, query, has_data=has_data) for query in body["MetricDataQueries"]]
        return json_response(200, {"MetricDataResults": results, "Messages": []})
    if operation == "DescribeAlarms":
        alarms = _list_alarms(world, body.get("AlarmNames")) if has_data else []
        return json_response(200, _paginate_alarms(alarms, body, world.settings(SLUG)["page_size"]))
    return aws.json_error(400, "UnknownOperationException", f"Unknown operation {operation}.")


def _run_query(world: World, body: State, query: State, *, has_data: bool) -> State:
    """Return a `MetricDataResult`, newest first. Like CloudWatch, it is empty for an unknown metric."""
    stat = query["MetricStat"]
    metric = stat["Metric"]
    aggregate = STATISTICS.get((metric["MetricName"], stat["Stat"]))
    points = {}
    if has_data and aggregate:
        periods = _group_minutes_by_period(world, body, stat)
        points = {start: float(aggregate(periods[start])) for start in sorted(periods, reverse=True)}
    return {
        "Id": query["Id"],
        "Label": metric["MetricName"],
        "Timestamps": list(points),
        "Values": list(points.values()),
        "StatusCode": world.settings(SLUG)["result_status"],
    }


def _group_minutes_by_period(world: World, body: State, stat: State) -> dict[int, list[MinuteStats]]:
    """Return the traffic of the Lambda function that `stat` names, keyed by the start time of each period."""
    metric = stat["Metric"]
    start = int(body["StartTime"]) // MINUTE * MINUTE  # rounded down to a whole minute
    periods: dict[int, list[MinuteStats]] = defaultdict(list)
    for organisation in ORGANISATIONS:  # each simulated organisation has one function, named after its slug
        dimensions = [{"Name": "FunctionName", "Value": organisation.slug}]
        if metric["Namespace"] != "AWS/Lambda" or metric.get("Dimensions") != dimensions:
            continue
        for minute in iter_minutes(world, organisation.slug, start, body["EndTime"]):
            offset_in_period = (minute.start - start) % stat["Period"]
            periods[minute.start - offset_in_period].append(minute)
    return periods


def _paginate_alarms(alarms: list[State], body: State, page_size: int) -> State:
    """Return one page of the alarms of the requested types, which default to metric alarms."""
    requested_types = body.get("AlarmTypes", ["MetricAlarm"])
    matches = [alarm for alarm in alarms if TYPE_BY_ALARM[alarm["AlarmName"]] in requested_types]
    page = Page(matches, int(body.get("NextToken", 0)), page_size)
    result: State = {"MetricAlarms": [], "CompositeAlarms": [], "LogAlarms": []}
    for alarm in page.items:
        alarm_type = TYPE_BY_ALARM[alarm["AlarmName"]]
        result[f"{alarm_type}s"].append(alarm)
    if page.has_next:
        result["NextToken"] = str(page.next_offset)
    return result


def _list_alarms(world: World, names: Sequence[str] | None) -> list[State]:
    """Return the named alarms, or all. HighErrorRate follows the simulated traffic of the first organisation."""
    slug = ORGANISATIONS[0].slug
    is_firing = build_error_rate_alert(world, slug)["status"] == "firing"
    has_data = any(iter_minutes(world, slug, world.now() - 3 * MINUTE, world.now()))
    quiet_state = "OK" if has_data else "INSUFFICIENT_DATA"
    states = {"HighErrorRate": "ALARM" if is_firing else quiet_state, "Throttles": "OK", "Exceptions": "OK"}
    arn_prefix = f"arn:aws:cloudwatch:{aws.REGION}:{aws.ACCOUNT_ID}:alarm:"
    return [
        {"AlarmName": name, "AlarmArn": arn_prefix + name, "StateValue": alarm_state}
        for name, alarm_state in states.items()
        if not names or name in names
    ]


SIMULATOR = Simulator(
    SLUG,
    ROUTES,
    lambda epoch: {"simulation": default_settings(denied_operations=[], result_status="Complete", page_size=100)},
    describe_connection,
    aws.render_error,
    authorize=lambda world, request: aws.authorize(request, "monitoring"),
)
