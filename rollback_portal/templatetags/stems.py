"""Draws a metric's monthly trend as a lollipop chart with a dashed target line, without JavaScript."""

from __future__ import annotations

from collections.abc import Sequence

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from apps.metrics.report import MetricResult

TOP_MARGIN, PLOT_HEIGHT, BOTTOM_MARGIN = 20.0, 72.0, 20.0  # px; the margins hold the latest value and months
MAX_LABELS = 6


def stem_chart(stems: Sequence[tuple[str, MetricResult]], id: str) -> SafeString:
    """Draw `(label, metric)` pairs, oldest first. A period without data has no stem.

    A dot has met its target and a diamond has not. The thin line above it extends to the 90th percentile.
    """
    _, oldest = stems[0]
    measure, target = oldest.metric, oldest.target
    values = [metric.value for _, metric in stems if metric.value is not None]
    max_value = max([target.value * 1.3, *(value * 1.15 for value in values)]) if measure.is_duration else 100.0
    columns = [
        (round(100 * (index + 0.5) / len(stems), 2), label, metric) for index, (label, metric) in enumerate(stems)
    ]
    measured_columns = [(x, label, metric) for x, label, metric in columns if metric.value is not None]
    latest_label: SafeString | str = ""
    if measured_columns:
        latest_x, _, latest_metric = measured_columns[-1]
        latest_label = _render_latest_label(latest_x, latest_metric)
    return format_html(
        '<svg class="stems" id="{0}" width="100%" height="{1}" role="img" aria-labelledby="{0}-title">'
        '<title id="{0}-title">{2}: {3}</title><rect class="base" y="{4}" width="100%" height="1"/>{5}{6}{7}{8}</svg>',
        id,
        TOP_MARGIN + PLOT_HEIGHT + BOTTOM_MARGIN,
        measure.title,
        "; ".join(f"{label} {metric.value_label}" for _, label, metric in measured_columns) or "no data",
        TOP_MARGIN + PLOT_HEIGHT,
        _render_target(_scale_y(target.value, max_value)),
        format_html_join("", "{}", ((_render_stem(x, metric, max_value),) for x, _, metric in measured_columns)),
        latest_label,
        _render_month_labels([(x, label) for x, label, _ in columns]),
    )


def _scale_y(value: float, max_value: float) -> float:
    return round(TOP_MARGIN + PLOT_HEIGHT * (1 - min(value, max_value) / max_value), 1)


def _render_target(y: float) -> SafeString:
    return format_html('<line class="limit" x1="0" x2="100%" y1="{0}" y2="{0}"/>', y)


def _render_stem(x: float, metric: MetricResult, max_value: float) -> SafeString:
    value = metric.value or 0
    y = _scale_y(value, max_value)
    p90_line = format_html(
        '<line class="most" x1="{0}%" x2="{0}%" y1="{1}" y2="{2}"/>',
        x,
        _scale_y(metric.p90 or value, max_value),
        y,
    )
    line = format_html('<line class="stem" x1="{0}%" x2="{0}%" y1="{1}" y2="{2}"/>', x, y, TOP_MARGIN + PLOT_HEIGHT)
    if metric.state == "missed":
        shape = '<svg class="dot" x="{}%" y="{}"><path class="missed" d="M0 -5.5L5.5 0L0 5.5L-5.5 0Z"/></svg>'
        return p90_line + line + format_html(shape, x, y)
    return p90_line + line + format_html('<circle class="met" cx="{}%" cy="{}" r="4"/>', x, y)


def _render_latest_label(x: float, metric: MetricResult) -> SafeString:
    """Render the latest value in the top margin, which no stem reaches."""
    anchor, dx = ("end", 5) if x > 50 else ("start", -5)
    template = '<text class="strong" x="{}%" y="10" dx="{}" text-anchor="{}">{}</text>'
    return format_html(template, x, dx, anchor, metric.value_label)


def _render_month_labels(columns: Sequence[tuple[float, str]]) -> SafeString:
    """Render at most MAX_LABELS evenly spaced month labels, always including the latest."""
    step = -(-len(columns) // MAX_LABELS)  # ceiling division
    labels = [(x, TOP_MARGIN + PLOT_HEIGHT + 15, label) for x, label in columns[::-1][::step]]
    return format_html_join("", '<text x="{}%" y="{}" text-anchor="middle">{}</text>', labels)
