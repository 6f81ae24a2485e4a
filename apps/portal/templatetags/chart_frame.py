"""The axes and the outer markup that all charts share.

Horizontal positions are percentages and vertical positions are pixels, so a chart resizes without JavaScript and its
text never stretches.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.utils import timezone
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from apps.portal.templatetags import times

MIN_GRID_SPACING_PX = 48
AXIS_LABEL_OFFSET_PX = 18
TIME_STEPS = [timedelta(minutes=minutes) for minutes in (1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720)]
MAX_TIME_LABELS = 5
MAX_TIME_LABEL_X = 96  # percent; a label further right would be clipped


@dataclass(frozen=True)
class ValueAxis:
    """The y-axis: `intervals` steps up from zero, drawn `height` pixels high."""

    step: float
    intervals: int
    height: int
    unit: str

    @classmethod
    def fit(cls, peak: float, height: int, unit: str, min_step: float = 0.01) -> ValueAxis:
        """Return an axis with round labels that reaches `peak`."""
        max_intervals = max(2, height // MIN_GRID_SPACING_PX)
        exact_step = max(peak / max_intervals, min_step)
        magnitude = 10 ** math.floor(math.log10(exact_step))
        step = next(factor * magnitude for factor in (1, 2, 5, 10) if factor * magnitude >= exact_step)
        return cls(step, max(1, math.ceil(peak / step)), height, unit)

    def y(self, value: float) -> float:
        """Return the position of a value, in pixels from the top."""
        fraction = min(1, value / (self.step * self.intervals))
        return round(self.height * (1 - fraction), 1)

    def render(self) -> SafeString:
        """Render the grid lines and their labels."""
        html = SafeString()
        for index in range(self.intervals + 1):
            value = index * self.step
            html += format_html(
                '<line class="{css}" x2="100%" y1="{y}" y2="{y}"/>'
                '<text x="-8" y="{y}" dy="4" text-anchor="end">{label}</text>',
                css="chart-grid" if index else "chart-axis",
                y=self.y(value),
                label=format_quantity(value, self.unit),
            )
        return html

    def render_threshold(self, value: float | None) -> SafeString:
        if value is None:
            return SafeString()
        return format_html('<line class="chart-threshold" x2="100%" y1="{0}" y2="{0}"/>', self.y(value))


@dataclass(frozen=True)
class TimeAxis:
    """The x-axis of a time series."""

    start: datetime
    end: datetime

    def x(self, timestamp: datetime) -> float:
        """Return the position of a time, in percent from the left."""
        return round(100 * ((timestamp - self.start) / (self.end - self.start)), 2)

    def render(self, plot_height: int) -> SafeString:
        """Render labels at round times counted from local midnight, or dates if the axis spans several days."""
        min_step = (self.end - self.start) / MAX_TIME_LABELS
        whole_days = timedelta(days=min_step.days + 1)
        step = next((step for step in TIME_STEPS if step >= min_step), whole_days)
        midnight = timezone.localtime(self.start).replace(hour=0, minute=0, second=0, microsecond=0)
        tick = midnight + step * math.ceil((self.start - midnight) / step)
        html = SafeString()
        while self.x(tick) <= MAX_TIME_LABEL_X:
            label = f"{tick.day} {tick:%b}" if step.days else times.render_svg_time(tick)
            if tick >= self.start:  # a daylight saving change can move the first ticks before the start
                html += render_x_label(label, self.x(tick), plot_height)
            tick += step
        return html


def format_quantity(value: float, unit: str) -> str:
    """Join a number and its unit: `33%`, `300ms`."""
    return f"{round(value, 2):g}{unit}"


def join_html(fragments: Iterable[str]) -> SafeString:
    """Concatenate fragments, escaping those that are not marked safe."""
    return format_html_join("", "{}", ((fragment,) for fragment in fragments))


def render_x_label(label: str, x: float, plot_height: int) -> SafeString:
    y = plot_height + AXIS_LABEL_OFFSET_PX
    return format_html('<text x="{}%" y="{}" text-anchor="middle">{}</text>', x, y, label)


def render_stretched(paths: SafeString, height: int) -> SafeString:
    """Wrap paths, which cannot use percentages, in a view box of 100 units that fills the chart's width."""
    return format_html('<svg viewBox="0 0 100 {}" preserveAspectRatio="none">{}</svg>', height, paths)


def render_chart(layers: Iterable[SafeString], *, id: str, title: str, description: str, height: int) -> SafeString:
    """Render a chart's layers, back to front, with its text alternative."""
    return format_html(
        '<div class="chart" id="{id}"><svg height="{height}" role="img" aria-label="{title}" '
        'aria-describedby="{id}-desc"><desc id="{id}-desc">{description}</desc>{layers}</svg></div>',
        id=id,
        height=height,
        title=title,
        description=description,
        layers=join_html(layers),
    )


def render_empty_chart(id: str, text: str) -> SafeString:
    return format_html('<div class="chart chart-empty" id="{}"><p class="meta">{}</p></div>', id, text)
