"""Evaluates a parsed PromQL expression at one instant, to a scalar or an instant vector."""

import math
from collections.abc import Callable
from dataclasses import replace
from itertools import pairwise
from operator import eq, ge, gt, lt

from .parser import AGGREGATES, Expression, Operation, ParseError, Selector, Subquery
from .series import QueryContext, Series, select_series

Labels = dict[str, str]
Vector = list[tuple[Labels, float]]
Samples = list[tuple[float, float]]  # (time, value), oldest first
LabelKey = tuple[tuple[str, str], ...]  # labels in hashable form
LOOKBACK_SECONDS = 300  # a series without a sample in this period is stale
RANGE_FUNCTIONS = ("rate", "increase", "resets", "count_over_time", "last_over_time")
COMPARISONS = {"==": eq, ">": gt, ">=": ge, "<": lt}


class EvaluationError(ValueError):
    """The expression is syntactically valid but cannot be evaluated."""


def evaluate(node: Expression, context: QueryContext) -> float | Vector:
    """Evaluate an expression tree. Raises ParseError or EvaluationError."""
    if isinstance(node, float | int):
        return node
    if isinstance(node, Subquery) or (isinstance(node, Selector) and node.window):
        raise ParseError("1:1: parse error: expected type instant vector, got range vector")
    if isinstance(node, Selector):
        return [(series.labels, context.get_value(series, at)) for series, at in _find_last_scrapes(node, context)]
    if node.name in ("and", "or", "unless"):
        return _evaluate_set_operator(node, context)
    if node.name in COMPARISONS:
        vector, limit = _require_vector(evaluate(node.operands[0], context)), evaluate(node.operands[1], context)
        return [(labels, value) for labels, value in vector if COMPARISONS[node.name](value, _require_scalar(limit))]
    if node.name in AGGREGATES:
        return _evaluate_aggregation(node, context)
    if node.name in ("+", "-", "*", "/"):
        lhs, rhs = node.operands
        return _evaluate_binary(node.name, evaluate(lhs, context), evaluate(rhs, context))
    return _evaluate_function(node, context)


def evaluate_range(node: Selector | Subquery, context: QueryContext) -> list[tuple[Labels, Samples]]:
    """Return the samples of each series in a range selector or a subquery."""
    samples_by_labels: dict[LabelKey, Samples] = {}
    if isinstance(node, Subquery):
        last_step = int(context.timestamp // node.step) * node.step
        for at in range(last_step - node.window + node.step, last_step + 1, node.step):
            for labels, value in _require_vector(evaluate(node.expression, replace(context, timestamp=at))):
                samples_by_labels.setdefault(to_label_key(labels), []).append((at, value))
    else:
        for series in select_series(context, node.name, node.matchers):
            for at in context.list_scrape_times(node.offset, node.window):
                if context.has_sample(series, at):
                    sample = (at, context.get_value(series, at))
                    samples_by_labels.setdefault(to_label_key(series.labels), []).append(sample)
    return [(dict(labels), samples) for labels, samples in samples_by_labels.items()]


def to_label_key(labels: Labels) -> LabelKey:
    return tuple(sorted(labels.items()))


def _evaluate_function(node: Operation, context: QueryContext) -> float | Vector:
    """Evaluate a PromQL function call. A vector is a list of (labels, value) pairs."""
    if node.name in RANGE_FUNCTIONS:
        return _evaluate_range_function(node, context)
    if node.name == "time":
        return float(context.timestamp - context.clock_offset)
    if node.name == "timestamp" and node.operands and isinstance(node.operands[0], Selector):
        scrapes = _find_last_scrapes(node.operands[0], context)
        return [(_drop_metric_name(series.labels), at - context.clock_offset) for series, at in scrapes]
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


def _find_last_scrapes(selector: Selector, context: QueryContext) -> list[tuple[Series, int]]:
    """Return each matching series with the time of the last scrape. A series that it did not return is stale."""
    return [
        (series, scraped_at)
        for scraped_at in context.list_scrape_times(selector.offset, LOOKBACK_SECONDS)[-1:]
        for series in select_series(context, selector.name, selector.matchers)
        if context.has_sample(series, scraped_at)
    ]


def _evaluate_range_function(node: Operation, context: QueryContext) -> Vector:
    """Evaluate one of `RANGE_FUNCTIONS` for each series of a range selector."""
    selector = node.operands[0] if node.operands else None
    if not isinstance(selector, Selector) or not selector.window:
        message = f'1:1: parse error: expected type range vector in call to function "{node.name}", got instant vector'
        raise ParseError(message)

    vector: Vector = []
    if node.name == "last_over_time":  # its range can be long, so compute only one value
        latest_first = context.list_scrape_times(selector.offset, selector.window)[::-1]
        for series in select_series(context, selector.name, selector.matchers):
            if scraped_at := next((at for at in latest_first if context.has_sample(series, at)), None):
                vector.append((series.labels, context.get_value(series, scraped_at)))
        return vector
    for labels, samples in evaluate_range(selector, context):
        if node.name == "count_over_time":
            value = float(len(samples))
        elif node.name == "resets":
            value = float(sum(later < earlier for (_, earlier), (_, later) in pairwise(samples)))
        elif len(samples) < 2:
            continue
        else:
            increase = _extrapolate_increase(samples, context.timestamp - selector.offset, selector.window)
            value = increase / selector.window if node.name == "rate" else increase
        vector.append((_drop_metric_name(labels), value))
    return vector


def _extrapolate_increase(samples: Samples, end: float, window: float) -> float:
    """Return the growth since the first sample, extended to each edge of the range that is about a scrape away."""
    growth = sum(later - earlier if later >= earlier else later for (_, earlier), (_, later) in pairwise(samples))
    first_at, last_at = samples[0][0], samples[-1][0]
    interval = (last_at - first_at) / (len(samples) - 1)
    margins = [gap if gap < 1.1 * interval else interval / 2 for gap in (first_at - (end - window), end - last_at)]
    return growth * (1 + sum(margins) / (last_at - first_at))


def _evaluate_set_operator(node: Operation, context: QueryContext) -> Vector:
    """Evaluate `and`, `or` or `unless`. Series match on the `on` labels, or else on all but the metric name."""
    lhs, rhs = (_require_vector(evaluate(operand, context)) for operand in node.operands)

    def get_key(labels: Labels) -> LabelKey:
        return to_label_key({name: labels.get(name, "") for name in node.group_by} or _drop_metric_name(labels))

    if node.name == "or":
        lhs_keys = {get_key(labels) for labels, _ in lhs}
        return lhs + [(labels, value) for labels, value in rhs if get_key(labels) not in lhs_keys]
    rhs_keys = {get_key(labels) for labels, _ in rhs}
    return [(labels, value) for labels, value in lhs if (get_key(labels) in rhs_keys) == (node.name == "and")]


def _evaluate_aggregation(node: Operation, context: QueryContext) -> Vector:
    operand = _require_vector(evaluate(node.operands[0], context))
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


def _require_vector(value: float | Vector) -> Vector:
    if not isinstance(value, list):
        raise ParseError("1:1: parse error: expected type instant vector, got scalar")
    return value
