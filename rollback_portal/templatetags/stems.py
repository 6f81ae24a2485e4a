"""Draws a metric's monthly trend as a lollipop chart with a dashed target line, without JavaScript."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import NamedTuple

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from apps.metrics.report import MetricResult

TOP_MARGIN, PLOT_HEIGHT, BOTTOM_MARGIN = 20.0, 72.0, 20.0  # px; the margins hold the latest value and months
MAX_LABELS = 6


class _Column(NamedTuple):
    """One period of the chart. `x` is its centre, in percent of the chart's width."""

    x: float
    label: str
    result: MetricResult


def stem_chart(stems: Sequence[tuple[str, MetricResult]], id: str) -> SafeString:
    """Draw an SVG lollipop chart of one metric from `(period label, result)` pairs, oldest first.

    Each period with data gets a vertical line (stem), topped by a dot if it met the target and a diamond if it did not.
    A thinner line continues to the 90th percentile.
    """
    columns = []
    for index, (label, result) in enumerate(stems):
        centre_x = round(100 * (index + 0.5) / len(stems), 2)
        columns.append(_Column(centre_x, label, result))
    measured_columns = [column for column in columns if column.result.value is not None]
    first_result = columns[0].result  # supplies the chart's title and target line
    max_value = _choose_max_value([column.result for column in columns])

    rendered_stems = [_render_stem(column.x, column.result, max_value) for column in measured_columns]
    stems_html = format_html_join("", "{}", ((stem,) for stem in rendered_stems))
    latest_label = ""
    if measured_columns:
        latest = measured_columns[-1]
        latest_label = _render_latest_label(latest.x, latest.result)
    summary = "; ".join(f"{column.label} {column.result.value_label}" for column in measured_columns)

    return format_html(
        '<svg class="stems" id="{id}" width="100%" height="{height}" role="img" aria-labelledby="{id}-title">'
        '<title id="{id}-title">{title}: {summary}</title><rect class="base" y="{base_y}" width="100%" height="1"/>'
        '<line class="limit" x1="0" x2="100%" y1="{target_y}" y2="{target_y}"/>'
        "{stems}{latest_label}{month_labels}</svg>",
        id=id,
        height=TOP_MARGIN + PLOT_HEIGHT + BOTTOM_MARGIN,
        title=first_result.metric.title,
        summary=summary or "no data",
        base_y=TOP_MARGIN + PLOT_HEIGHT,
        target_y=_scale_y(first_result.target.value, max_value),
        stems=stems_html,
        latest_label=latest_label,
        month_labels=_render_month_labels(columns),
    )


def _choose_max_value(results: Sequence[MetricResult]) -> float:
    """Return the top of the value axis: 100 for a percentage, or a little above a duration's target and values."""
    first_result = results[0]
    if not first_result.metric.is_duration:
        return 100.0
    target_with_headroom = first_result.target.value * 1.3
    values_with_headroom = [result.value * 1.15 for result in results if result.value is not None]
    return max([target_with_headroom, *values_with_headroom])


def _scale_y(value: float, max_value: float) -> float:
    return round(TOP_MARGIN + PLOT_HEIGHT * (1 - min(value, max_value) / max_value), 1)


def _render_stem(x: float, metric: MetricResult, max_value: float) -> SafeString:
    """Render one period's stem and 90th percentile line, topped by a dot, or a diamond if it missed its target."""
    value = metric.value or 0
    y = _scale_y(value, max_value)
    lines = format_html(
        '<line class="most" x1="{x}%" x2="{x}%" y1="{p90_y}" y2="{y}"/>'
        '<line class="stem" x1="{x}%" x2="{x}%" y1="{y}" y2="{base_y}"/>',
        x=x,
        y=y,
        p90_y=_scale_y(metric.p90 or value, max_value),
        base_y=TOP_MARGIN + PLOT_HEIGHT,
    )
    if metric.state == "missed":
        diamond = '<svg class="dot" x="{}%" y="{}"><path class="missed" d="M0 -5.5L5.5 0L0 5.5L-5.5 0Z"/></svg>'
        return lines + format_html(diamond, x, y)
    return lines + format_html('<circle class="met" cx="{}%" cy="{}" r="4"/>', x, y)


def _render_latest_label(x: float, metric: MetricResult) -> SafeString:
    """Render the latest value above the plot. `x` is a percentage of the chart's width."""
    is_in_right_half = x > 50  # the text extends towards the centre, so that it is not clipped
    anchor = "end" if is_in_right_half else "start"
    dx = 5 if is_in_right_half else -5
    template = '<text class="strong" x="{}%" y="10" dx="{}" text-anchor="{}">{}</text>'
    return format_html(template, x, dx, anchor, metric.value_label)


def _render_month_labels(columns: Sequence[_Column]) -> SafeString:
    """Render at most MAX_LABELS evenly spaced month labels, always including the latest."""
    step = math.ceil(len(columns) / MAX_LABELS)
    newest_first = list(reversed(columns))
    label_y = TOP_MARGIN + PLOT_HEIGHT + 15
    labels = [(column.x, label_y, column.label) for column in newest_first[::step]]
    return format_html_join("", '<text x="{}%" y="{}" text-anchor="middle">{}</text>', labels)
