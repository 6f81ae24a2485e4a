"""Evaluates a parsed PromQL expression at one instant, to a scalar or an instant vector."""

import math
from collections.abc import Callable

from .parser import AGGREGATES, Expression, Operation, ParseError, Selector
from .series import QueryContext, select_series

Labels = dict[str, str]
Vector = list[tuple[Labels, float]]
LabelKey = tuple[tuple[str, str], ...]  # labels in hashable form
LOOKBACK_SECONDS = 300  # a series without a sample in this period is stale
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
        lhs, rhs = node.operands
        return _evaluate_binary(node.name, evaluate(lhs, context), evaluate(rhs, context))
    return _evaluate_function(node, context)


def evaluate_range(selector: Selector, context: QueryContext) -> list[tuple[Labels, list[tuple[float, float]]]]:
    """Return a range selector's samples per series, one per minute, oldest first."""
    instant_selector = Selector(selector.name, selector.matchers)
    window_minutes = int(selector.window) // 60
    samples_by_labels: dict[LabelKey, list[tuple[float, float]]] = {}
    for minutes_ago in reversed(range(window_minutes + 1)):
        earlier_context = context.shifted_back(minutes_ago * 60)
        for labels, value in _evaluate_instant_selector(instant_selector, earlier_context):
            sample = (earlier_context.timestamp, value)
            samples_by_labels.setdefault(to_label_key(labels), []).append(sample)
    return [(dict(labels), samples) for labels, samples in samples_by_labels.items()]


def to_label_key(labels: Labels) -> LabelKey:
    return tuple(sorted(labels.items()))


def _evaluate_function(node: Operation, context: QueryContext) -> float | Vector:
    """Evaluate a PromQL function call. A vector is a list of (labels, value) pairs."""
    if node.name in RANGE_FUNCTIONS:
        return _evaluate_range_function(node, context)
    if node.name == "vector" and len(node.operands) == 1:
        value = _require_scalar(evaluate(node.operands[0], context))
        return [({}, value)]
    if node.name == "scalar" and len(node.operands) == 1:
        operand = evaluate(node.operands[0], context)
        if not isinstance(operand, list) or len(operand) != 1:
            return math.nan
        _labels, value = operand[0]
        return value
    if node.name == "histogram_quantile" and len(node.operands) == 2:
        quantile_node, buckets_node = node.operands
        buckets = evaluate(buckets_node, context)
        quantile = _require_scalar(evaluate(quantile_node, context))
        return _histogram_quantile(quantile, buckets) if isinstance(buckets, list) else []
    raise ParseError(f'1:1: parse error: unknown function with name "{node.name}"')


def _evaluate_instant_selector(selector: Selector, context: QueryContext) -> Vector:
    """Return the current value of each matching series, or nothing if there is no recent data."""
    if selector.window:
        raise ParseError("1:1: parse error: expected type instant vector, got range vector")
    if not context.get_window_minutes(LOOKBACK_SECONDS):
        return []

    vector: Vector = []
    for series in select_series(context, selector.name, selector.matchers):
        value = series.gauge_value
        if value is None:  # a counter, which resets at midnight
            value = sum(series.increment(minute) for minute in context.get_minutes_since_midnight())
        vector.append((series.labels, value))
    return vector


def _evaluate_range_function(node: Operation, context: QueryContext) -> Vector:
    """Evaluate `rate`, `increase` or `count_over_time` for each series of a range selector."""
    selector = node.operands[0] if node.operands else None
    if not isinstance(selector, Selector) or not selector.window:
        message = f'1:1: parse error: expected type range vector in call to function "{node.name}", got instant vector'
        raise ParseError(message)
    minute_stats = context.get_window_minutes(selector.window)
    if not minute_stats:
        return []

    vector: Vector = []
    for series in select_series(context, selector.name, selector.matchers):
        if node.name == "count_over_time":
            scrapes_per_minute = 60 / context.world.settings("prometheus")["scrape_seconds"]
            value = scrapes_per_minute * len(minute_stats)
        else:
            increase = float(sum(series.increment(minute) for minute in minute_stats))
            value = increase / selector.window if node.name == "rate" else increase
        vector.append((_drop_metric_name(series.labels), value))
    return vector


def _evaluate_aggregation(node: Operation, context: QueryContext) -> Vector:
    operand = evaluate(node.operands[0], context)
    if not isinstance(operand, list):
        raise ParseError("1:1: parse error: expected type instant vector in aggregation expression, got scalar")
    groups: dict[LabelKey, list[float]] = {}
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
    return _combine_vectors(operator, lhs, rhs)


def _combine_vectors(operator: str, lhs: Vector, rhs: Vector) -> Vector:
    """Apply the operator to series with the same labels, ignoring metric names. Unmatched series are dropped."""
    rhs_by_labels = {to_label_key(_drop_metric_name(labels)): value for labels, value in rhs}
    if len(rhs_by_labels) < len(rhs):
        raise EvaluationError("found duplicate series for the match group on the right hand-side of the operation")

    vector = []
    for lhs_labels, lhs_value in lhs:
        labels = _drop_metric_name(lhs_labels)
        rhs_value = rhs_by_labels.get(to_label_key(labels))
        if rhs_value is not None:
            vector.append((labels, _apply_operator(operator, lhs_value, rhs_value)))
    return vector


def _apply_operator(operator: str, lhs: float, rhs: float) -> float:
    if operator == "/":
        if rhs == 0:
            return math.nan if lhs == 0 else math.copysign(math.inf, lhs)
        return lhs / rhs
    return {"+": lhs + rhs, "-": lhs - rhs, "*": lhs * rhs}[operator]


def _histogram_quantile(quantile: float, buckets: Vector) -> Vector:
    """Return the quantile of each histogram. Its buckets differ only in the label `le`, their upper bound."""
    groups: dict[LabelKey, list[tuple[float, float]]] = {}
    for labels, count in buckets:
        histogram_labels = _drop_metric_name(labels)
        upper_bound = float(histogram_labels.pop("le", "nan"))
        groups.setdefault(to_label_key(histogram_labels), []).append((upper_bound, count))
    return [
        (dict(group_key), _interpolate_quantile(quantile, sorted(bucket_counts)))
        for group_key, bucket_counts in groups.items()
    ]


def _interpolate_quantile(quantile: float, bucket_counts: list[tuple[float, float]]) -> float:
    """Interpolate linearly within sorted (upper bound, cumulative count) buckets. NaN if they are empty or invalid."""
    last_bound, total = bucket_counts[-1]
    if not total or last_bound != math.inf:
        return math.nan

    rank = quantile * total
    previous_count = 0.0
    lower_bound = 0.0
    for upper_bound, count in bucket_counts:
        if count >= rank:
            if upper_bound == math.inf:  # the last bucket has no width to interpolate in
                return lower_bound
            bucket_width = upper_bound - lower_bound
            return lower_bound + bucket_width * (rank - previous_count) / (count - previous_count)
        previous_count = count
        lower_bound = upper_bound
    return math.nan


def _drop_metric_name(labels: Labels) -> Labels:
    return {name: value for name, value in labels.items() if name != "__name__"}


def _require_scalar(value: float | Vector) -> float:
    if isinstance(value, list):
        raise ParseError("1:1: parse error: expected type scalar, got instant vector")
    return value
