"""Renders bar and line charts with evenly spaced columns as SVG."""

from __future__ import annotations

import math

from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import slugify

from apps.metrics.chart_data import Column, ColumnChart
from apps.portal.templatetags.chart_frame import (
    ValueAxis,
    format_quantity,
    join_html,
    render_chart,
    render_empty_chart,
    render_stretched,
    render_x_label,
)

HEIGHT_PX = 200
MAX_X_LABELS = 5
MAX_BAR_WIDTH = 8.5  # percent
BAR_GAP_PX = 3


def bar_chart(chart: ColumnChart) -> SafeString:
    """Draw a bar for each column, with its series stacked."""
    axis = _fit_axis(chart)
    centres = _list_centres(chart)
    bars = [_render_bar(chart, column, x, axis) for column, x in zip(chart.columns, centres, strict=True)]
    return _render_with_axes(chart, axis, join_html(bars))


def line_chart(chart: ColumnChart) -> SafeString:
    """Draw a line through the columns of a single series."""
    axis = _fit_axis(chart)
    coordinates = []
    dots = SafeString()
    for column, x in zip(chart.columns, _list_centres(chart), strict=True):
        y = axis.y(column.total)
        coordinates.append(f"{x},{y}")
        dots += format_html(
            '<circle class="chart-point" cx="{}%" cy="{}" r="4.5"><title>{}</title></circle>', x, y, column.description
        )
    line = format_html('<path class="chart-line" d="M{}"/>', " ".join(coordinates))
    plot = format_html('<g class="{}">{}{}</g>', chart.series[0].css_class, render_stretched(line, HEIGHT_PX), dots)
    return _render_with_axes(chart, axis, plot)


def _fit_axis(chart: ColumnChart) -> ValueAxis:
    return ValueAxis.fit(max(chart.peak, chart.threshold or 0), HEIGHT_PX, chart.unit, min_step=1)


def _list_centres(chart: ColumnChart) -> list[float]:
    count = len(chart.columns)
    return [round(100 * (index + 0.5) / count, 2) for index in range(count)]


def _render_bar(chart: ColumnChart, column: Column, x: float, axis: ValueAxis) -> SafeString:
    width = min(MAX_BAR_WIDTH, 50 / len(chart.columns))
    html = SafeString()
    total = 0.0
    for series, value in zip(chart.series, column.values, strict=True):
        if not value:
            continue
        bottom = axis.y(total)
        total += value
        top = axis.y(total)
        html += format_html(
            '<rect class="chart-bar {css}" x="{x}%" width="{width}%" y="{y}" height="{height}" rx="1.5"/>',
            css=series.css_class,
            x=round(x - width / 2, 2),
            width=round(width, 2),
            y=top,
            height=round(max(1, bottom - top - BAR_GAP_PX), 1),
        )
    if len(chart.series) == 1 and len(chart.columns) <= MAX_X_LABELS:
        label = format_quantity(total, chart.unit)
        html += format_html(
            '<text class="chart-label" x="{}%" y="{}" dy="-6" text-anchor="middle">{}</text>', x, axis.y(total), label
        )
    return format_html("<g><title>{}</title>{}</g>", column.description, html)


def _render_with_axes(chart: ColumnChart, axis: ValueAxis, plot: SafeString) -> SafeString:
    chart_id = f"chart-{slugify(chart.title)}"
    if not chart.columns:
        return render_empty_chart(chart_id, chart.empty_text)
    centres = _list_centres(chart)
    step = math.ceil(len(centres) / MAX_X_LABELS)
    labelled_indexes = range((step - 1) // 2, len(centres), step)
    labels = [render_x_label(chart.columns[index].label, centres[index], HEIGHT_PX) for index in labelled_indexes]
    layers = [axis.render(), *labels, axis.render_threshold(chart.threshold), plot]
    description = " ".join(f"{column.description}." for column in chart.columns)
    return render_chart(layers, id=chart_id, title=chart.title, description=description, height=HEIGHT_PX)
