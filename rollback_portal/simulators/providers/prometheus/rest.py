"""Query API routes: instant and range queries, label names and values, build info and health."""

import math
import time
from datetime import datetime
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.organisations import ORGANISATIONS

from .evaluator import EvaluationError, LabelKey, evaluate, evaluate_range, to_label_key
from .parser import SECONDS_PER_UNIT, ParseError, Selector, Subquery, parse_expression
from .series import QueryContext, iter_series

ROUTES = Routes()
MAX_POINTS = 11_000


@ROUTES.add("GET", "/api/v1/query")
@ROUTES.add("POST", "/api/v1/query", mutates=False)
def instant_query(world: World, request: Request) -> Response:
    """Evaluate an expression at one instant."""
    eval_time = _parse_time(world, _get_param(request, "time"))
    result_type, result = _execute_query(world, request, eval_time)
    clock_offset = _get_clock_offset(world)  # subtracting it converts simulated time to the client's real time

    def format_sample(sample_time: float, value: float) -> list[object]:
        return [sample_time - clock_offset, _format_sample_value(value)]

    if result_type == "scalar":
        formatted = format_sample(eval_time, result)
    elif result_type == "vector":
        formatted = [{"metric": labels, "value": format_sample(eval_time, value)} for labels, value in result]
    else:
        formatted = []
        for labels, samples in result:
            values = [format_sample(sample_time, value) for sample_time, value in samples]
            formatted.append({"metric": labels, "values": values})
    return success_response(world, {"resultType": result_type, "result": formatted})


@ROUTES.add("GET", "/api/v1/query_range")
@ROUTES.add("POST", "/api/v1/query_range", mutates=False)
def range_query(world: World, request: Request) -> Response:
    """Evaluate an expression at each step of a time range."""
    start = _parse_time(world, _get_param(request, "start"))
    end = _parse_time(world, _get_param(request, "end"))
    step = _parse_duration(_get_param(request, "step"))
    if step <= 0 or (end - start) / step > MAX_POINTS:
        raise api_error(400, "bad_data", "exceeded maximum resolution of 11,000 points per timeseries")

    values_by_labels: dict[LabelKey, list[object]] = {}
    point_count = int((end - start) // step) + 1
    for step_index in range(point_count):
        eval_time = start + step_index * step
        result_type, result = _execute_query(world, request, eval_time)
        if result_type == "matrix":
            raise api_error(400, "bad_data", 'invalid expression type "range vector" for range query')
        vector = result if result_type == "vector" else [({}, result)]  # a scalar is one series without labels
        for labels, value in vector:
            real_time = eval_time - _get_clock_offset(world)  # the simulated clock runs ahead of the client's
            sample = [real_time, _format_sample_value(value)]
            values_by_labels.setdefault(to_label_key(labels), []).append(sample)

    matrix = [{"metric": dict(labels), "values": values} for labels, values in values_by_labels.items()]
    return success_response(world, {"resultType": "matrix", "result": matrix})


@ROUTES.add("GET", "/api/v1/label/{name}/values")
def list_label_values(world: World, request: Request, name: str) -> Response:
    """List a label's values. For `__name__`, these are the metric names."""
    context = QueryContext(world, get_organisation_slug(world, request), world.now())
    return success_response(
        world, sorted({series.labels[name] for series in iter_series(context) if name in series.labels})
    )


@ROUTES.add("GET", "/api/v1/labels")
def list_label_names(world: World, request: Request) -> Response:
    context = QueryContext(world, get_organisation_slug(world, request), world.now())
    return success_response(world, sorted({name for series in iter_series(context) for name in series.labels}))


@ROUTES.add("GET", "/api/v1/status/buildinfo")
def get_build_info(world: World, request: Request) -> Response:
    return success_response(
        world, {"version": "3.5.0", "revision": "simulated", "branch": "HEAD", "goVersion": "go1.24"}
    )


@ROUTES.add("GET", "/-/healthy")
@ROUTES.add("GET", "/-/ready")
@ROUTES.add("GET", "/")
def health_check(world: World, request: Request) -> Response:
    return Response(200, b"Prometheus Server is Healthy.\n", {"content-type": "text/plain"})


def _execute_query(world: World, request: Request, eval_time: float) -> tuple[str, Any]:
    """Evaluate the request's PromQL query. Return its result type ("scalar", "vector" or "matrix") and the result."""
    expression = _get_param(request, "query")
    context = QueryContext(world, get_organisation_slug(world, request), eval_time, _get_clock_offset(world))
    try:
        tree = parse_expression(expression)
        if isinstance(tree, Subquery) or (isinstance(tree, Selector) and tree.window):
            return "matrix", evaluate_range(tree, context)
        result = evaluate(tree, context)
    except ParseError as error:
        raise api_error(400, "bad_data", f'invalid parameter "query": {error}') from None
    except EvaluationError as error:
        raise api_error(422, "execution", str(error)) from None
    return ("scalar", result) if isinstance(result, float) else ("vector", result)


def get_organisation_slug(world: World, request: Request) -> str:
    """Return the slug of the token's organisation, defaulting to the first organisation."""
    return world.state("prometheus")["tokens"].get(request.bearer_token(), ORGANISATIONS[0].slug)


def _get_param(request: Request, name: str) -> str:
    return request.query_param(name) or request.form().get(name, "")


def _get_clock_offset(world: World) -> float:
    """Return the simulated clock's lead over real time in seconds. Clients send and receive real time."""
    return round(world.now() - time.time(), 3)


def _parse_time(world: World, text: str) -> float:
    """Parse a client timestamp and convert it to simulated time. The default is now."""
    if not text:
        return round(world.now(), 3)
    is_epoch_seconds = text.replace(".", "", 1).isdigit()
    try:
        client_time = float(text) if is_epoch_seconds else datetime.fromisoformat(text).timestamp()
    except ValueError:
        raise api_error(400, "bad_data", f'cannot parse "{text}" to a valid timestamp') from None
    return client_time + _get_clock_offset(world)


def _parse_duration(text: str) -> float:
    """Parse a duration such as "5m" or "30" into seconds."""
    unit = text[-1:]
    try:
        if unit in SECONDS_PER_UNIT:
            return float(text.removesuffix(unit)) * SECONDS_PER_UNIT[unit]
        return float(text)
    except ValueError:
        raise api_error(400, "bad_data", f'cannot parse "{text}" to a valid duration') from None


def _format_sample_value(value: float) -> str:
    if math.isnan(value):
        return "NaN"
    if math.isinf(value):
        return "+Inf" if value > 0 else "-Inf"
    return f"{value:.13g}"


def success_response(world: World, data: object) -> Response:
    """Wrap `data` in Prometheus' response envelope, with any configured warnings."""
    body = {"status": "success", "data": data}
    if warnings := world.settings("prometheus")["warnings"]:
        body["warnings"] = warnings
    return json_response(200, body)


def api_error(status: int, error_type: str, message: str) -> HttpError:
    """Return an exception carrying a Prometheus error response, for raising inside a handler."""
    return HttpError(json_response(status, {"status": "error", "errorType": error_type, "error": message}))
