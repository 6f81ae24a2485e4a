"""Evaluates a parsed PromQL expression at one instant, to a scalar or an instant vector."""

import math
from collections.abc import Callable

from .parser import AGGREGATES, Expression, Operation, ParseError, Selector
from .series import QueryContext, select_series

Labels = dict[str, str]
Vector = list[tuple[Labels, float]]
RANGE_FUNCTIONS = ("rate", "increase", "count_over_time")


class EvaluationError(ValueError):
    """The expression is syntactically valid but cannot be evaluated."""


def evaluate(node: Expression, context: QueryContext) -> float | Vector:
    """Evaluate an expression tree. Raises ParseError or EvaluationError."""
    if isinstance(node, float | int):
        return node
    if isinstance(node, Selector):
        return _evaluate_instant_selector(node, context)
    if node.name in AGGREGATES:
        return _evaluate_aggregation(node, context)
    if node.name in ("+", "-", "*", "/"):
        return _evaluate_binary(node.name, *(evaluate(operand, context) for operand in node.operands))
    return _evaluate_function(node, context)


def evaluate_range(selector: Selector, context: QueryContext) -> list[tuple[Labels, list[tuple[float, float]]]]:
    """Return a range selector's samples per series, one per minute, oldest first."""
    samples_by_labels: dict[tuple[tuple[str, str], ...], list[tuple[float, float]]] = {}
    for seconds_ago in range(int(selector.window) // 60 * 60, -1, -60):
        earlier_context = context.shifted_back(seconds_ago)
        for labels, value in _evaluate_instant_selector(Selector(selector.name, selector.matchers), earlier_context):
            samples_by_labels.setdefault(tuple(sorted(labels.items())), []).append((earlier_context.timestamp, value))
    return [(dict(labels), samples) for labels, samples in samples_by_labels.items()]


def _evaluate_function(node: Operation, context: QueryContext) -> float | Vector:
    if node.name in RANGE_FUNCTIONS:
        return _evaluate_range_function(node, context)
    if node.name == "vector" and len(node.operands) == 1:
        return [({}, _require_scalar(evaluate(node.operands[0], context)))]
    if node.name == "scalar" and len(node.operands) == 1:
        operand = evaluate(node.operands[0], context)
        return operand[0][1] if isinstance(operand, list) and len(operand) == 1 else math.nan
    if node.name == "histogram_quantile" and len(node.operands) == 2:
        buckets = evaluate(node.operands[1], context)
        return _histogram_quantile(
            _require_scalar(evaluate(node.operands[0], context)), buckets if isinstance(buckets, list) else []
        )
    raise ParseError(f'1:1: parse error: unknown function with name "{node.name}"')


def _evaluate_instant_selector(selector: Selector, context: QueryContext) -> Vector:
    if selector.window:
        raise ParseError("1:1: parse error: expected type instant vector, got range vector")
    if not context.get_window_minutes(300):
        return []
    return [
        (
            series.labels,
            sum(map(series.increment, context.get_minutes_since_midnight()))
            if series.gauge_value is None
            else series.gauge_value,
        )
        for series in select_series(context, selector.name, selector.matchers)
    ]


def _evaluate_range_function(node: Operation, context: QueryContext) -> Vector:
    selector = node.operands[0] if node.operands else None
    if not isinstance(selector, Selector) or not selector.window:
        message = f'1:1: parse error: expected type range vector in call to function "{node.name}", got instant vector'
        raise ParseError(message)
    minute_stats = context.get_window_minutes(selector.window)
    if not minute_stats:
        return []
    if node.name == "count_over_time":
        sample_count = 60 / context.world.settings("prometheus")["scrape_seconds"] * len(minute_stats)
        return [
            (_drop_metric_name(series.labels), sample_count)
            for series in select_series(context, selector.name, selector.matchers)
        ]
    divisor = selector.window if node.name == "rate" else 1
    return [
        (_drop_metric_name(series.labels), sum(map(series.increment, minute_stats)) / divisor)
        for series in select_series(context, selector.name, selector.matchers)
    ]


def _evaluate_aggregation(node: Operation, context: QueryContext) -> Vector:
    operand = evaluate(node.operands[0], context)
    if not isinstance(operand, list):
        raise ParseError("1:1: parse error: expected type instant vector in aggregation expression, got scalar")
    groups: dict[tuple[tuple[str, str], ...], list[float]] = {}
    for labels, value in operand:
        group_key = tuple((name, labels[name]) for name in node.group_by if name in labels)
        groups.setdefault(group_key, []).append(value)
    aggregators: dict[str, Callable[[list[float]], float]] = {
        "sum": sum,
        "count": len,
        "max": max,
        "min": min,
        "avg": lambda values: sum(values) / len(values),
    }
    return [(dict(group_key), float(aggregators[node.name](values))) for group_key, values in groups.items()]


def _evaluate_binary(operator: str, lhs: float | Vector, rhs: float | Vector) -> float | Vector:
    if isinstance(lhs, float) and isinstance(rhs, float):
        return _apply_operator(operator, lhs, rhs)
    if isinstance(lhs, list) and isinstance(rhs, float):
        return [(_drop_metric_name(labels), _apply_operator(operator, value, rhs)) for labels, value in lhs]
    if isinstance(lhs, float) and isinstance(rhs, list):
        return [(_drop_metric_name(labels), _apply_operator(operator, lhs, value)) for labels, value in rhs]
    assert isinstance(lhs, list)
    assert isinstance(rhs, list)
    rhs_by_labels = {tuple(sorted(_drop_metric_name(labels).items())): value for labels, value in rhs}
    if len(rhs_by_labels) < len(rhs):
        raise EvaluationError("found duplicate series for the match group on the right hand-side of the operation")
    lhs_samples = [(_drop_metric_name(labels), value) for labels, value in lhs]
    pairs = ((labels, value, rhs_by_labels.get(tuple(sorted(labels.items())))) for labels, value in lhs_samples)
    return [
        (labels, _apply_operator(operator, value, rhs_value))
        for labels, value, rhs_value in pairs
        if rhs_value is not None
    ]


def _apply_operator(operator: str, lhs: float, rhs: float) -> float:
    if operator == "/":
        if rhs == 0:
            return math.nan if lhs == 0 else math.copysign(math.inf, lhs)
        return lhs / rhs
    return {"+": lhs + rhs, "-": lhs - rhs, "*": lhs * rhs}[operator]


def _histogram_quantile(quantile: float, buckets: Vector) -> Vector:
    groups: dict[tuple[tuple[str, str], ...], list[tuple[float, float]]] = {}
    for labels, value in buckets:
        group_key = tuple(
            sorted((name, label_value) for name, label_value in labels.items() if name not in ("le", "__name__"))
        )
        groups.setdefault(group_key, []).append((float(labels.get("le", "nan").replace("+Inf", "inf")), value))
    return [
        (dict(group_key), _interpolate_quantile(quantile, sorted(bucket_counts)))
        for group_key, bucket_counts in groups.items()
    ]


def _interpolate_quantile(quantile: float, bucket_counts: list[tuple[float, float]]) -> float:
    total = bucket_counts[-1][1]
    if not total or bucket_counts[-1][0] != math.inf:
        return math.nan
    previous_count, lower_bound = 0.0, 0.0
    for upper_bound, count in bucket_counts:
        if count >= quantile * total:
            return (
                lower_bound
                if upper_bound == math.inf
                else lower_bound
                + (upper_bound - lower_bound) * (quantile * total - previous_count) / (count - previous_count)
            )
        previous_count, lower_bound = count, upper_bound
    return math.nan


def _drop_metric_name(labels: Labels) -> Labels:
    return {name: value for name, value in labels.items() if name != "__name__"}


def _require_scalar(value: float | Vector) -> float:
    if isinstance(value, list):
        raise ParseError("1:1: parse error: expected type scalar, got instant vector")
    return value
