"""Renders time series as SVG on the server: the error rate chart and its sparkline."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import groupby, pairwise, product
from typing import Any, NamedTuple

from django.utils import timezone
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import Truncator

from apps.health.samples.readings import Point
from apps.portal.templatetags import formatting, times
from apps.portal.templatetags.chart_frame import (
    TimeAxis,
    ValueAxis,
    format_quantity,
    join_html,
    render_chart,
    render_empty_chart,
    render_stretched,
)

MAX_POINTS = 250
MAX_SPARKLINE_POINTS = 40
SPARKLINE_HEIGHT_PX = 28
MIN_TIME_SPAN = timedelta(minutes=2)
MAX_EVENT_LEAD = 0.4  # how long before the first reading an event is still drawn, as a fraction of the time span
MIN_PLOT_WIDTH_PX = 250  # in a panel on a small phone
MAX_LABEL_LENGTH = 20
CHARACTER_WIDTH_PX = 6.2  # an estimate
LABEL_GAP_PX = 8
ANCHOR_OFFSETS = {"middle": 0.5, "end": 1.0, "start": 0.0}  # the fraction of a label that is left of its marker


class Reading(NamedTuple):
    at: datetime
    value: float


@dataclass(frozen=True)
class Marker:
    """An event in the chart. `x` is in percent from the left."""

    x: float
    label: str
    description: str
    is_key_event: bool


@dataclass(frozen=True)
class LabelPlacement:
    """A possible position of a marker's label. `left` and `right` are its edges in pixels."""

    marker: Marker
    anchor: str
    left: float
    right: float


@dataclass(frozen=True)
class Plot:
    """Draws readings: red and shaded above the threshold, and grey otherwise."""

    time_axis: TimeAxis
    value_axis: ValueAxis
    threshold: float | None

    def exceeds_threshold(self, *readings: Reading) -> bool:
        return self.threshold is not None and any(reading.value > self.threshold for reading in readings)

    def render_lines(self, segments: Sequence[Sequence[Reading]]) -> SafeString:
        height = self.value_axis.height
        normal_path = failing_path = area_path = ""
        for segment in segments:
            # A single reading becomes a line of no length, which its round cap turns into a dot.
            edges = list(pairwise(segment)) or [(segment[0], segment[0])]
            for is_failing, consecutive_edges in groupby(edges, key=lambda edge: self.exceeds_threshold(*edge)):
                edge_starts, edge_ends = zip(*consecutive_edges, strict=True)
                first_reading = edge_starts[0]
                path = self._build_path([first_reading, *edge_ends])
                if is_failing:
                    failing_path += path
                    # Shade below the line: go down to the x-axis (V), back to the start (H), and close the shape (Z).
                    area_path += f"{path}V{height}H{self.time_axis.x(first_reading.at)}Z"
                else:
                    normal_path += path
        paths = format_html(
            '<path class="chart-area series-danger" d="{}"/><path class="chart-line series-neutral" d="{}"/>'
            '<path class="chart-line series-danger" d="{}"/>',
            area_path,
            normal_path,
            failing_path,
        )
        return render_stretched(paths, height)

    def render_point(self, reading: Reading) -> SafeString:
        return format_html(
            '<circle class="chart-point {}" cx="{}%" cy="{}" r="4.5"/>',
            "series-danger" if self.exceeds_threshold(reading) else "series-neutral",
            self.time_axis.x(reading.at),
            self.value_axis.y(reading.value),
        )

    def _build_path(self, readings: Iterable[Reading]) -> str:
        return "M" + " ".join(f"{self.time_axis.x(at):g},{self.value_axis.y(value):g}" for at, value in readings)


def error_chart(
    points: Sequence[Point],
    events: Iterable[Mapping[str, Any]] = (),
    limit: float | None = None,
    now: datetime | None = None,
    title: str = "Error rate",
    unit: str = "%",
    upper: float | None = None,
    id: str = "error-chart",
    across: float = MIN_PLOT_WIDTH_PX,
    is_current: bool = True,
    height: int = 108,
) -> SafeString:
    """Draw a line chart of `points`, which are `(timestamp, value or None)` pairs, oldest first.

    - `events` become markers with tooltips. Each has `at` and `label`, and optionally `rest`, a suffix for the
      label, and `dotted`, which marks a key event. Only two labels are drawn, and a key event's has priority.
      One with `until` is a shaded period instead.
    - `limit` is a threshold line, and `upper` a fixed value for the y-axis to reach.
    - `across` and `height` are the plot's width and height in pixels. The width only affects where labels fit.
    - `is_current` marks the last point with a dot.
    """
    segments = _split_at_gaps(points, MAX_POINTS)
    if not segments:
        return render_empty_chart(id, "No data yet")
    sorted_events = sorted(events, key=lambda event: event["at"])
    time_axis = _fit_time_axis(points, [event["at"] for event in sorted_events], now or timezone.now())
    peak = _find_peak(segments)
    value_axis = ValueAxis.fit(upper or _choose_axis_peak(peak, limit), height, unit)
    plot = Plot(time_axis, value_axis, limit)
    markers = [_build_marker(event, time_axis) for event in sorted_events if not event.get("until")]
    periods = [event for event in sorted_events if event.get("until") and event["until"] > time_axis.start]
    narrowest_width = min(across, MIN_PLOT_WIDTH_PX)  # the chart is responsive, so labels must also fit on a phone
    layers = [
        *(_render_period(period, time_axis, height) for period in periods),
        value_axis.render(),
        time_axis.render(height),
        value_axis.render_threshold(limit),
        plot.render_lines(segments),
        _render_markers(markers, narrowest_width, height),
    ]
    _, last_value = points[-1]
    if is_current and last_value is not None:
        layers.append(plot.render_point(segments[-1][-1]))

    facts = ["No current data" if last_value is None else f"Last value {format_quantity(last_value, unit)}"]
    facts.append(f"Peak {format_quantity(peak, unit)}")
    if limit is not None:
        facts.append(f"Threshold {format_quantity(limit, unit)}")
    if len(segments) > 1:
        facts.append("Some data is missing")
    facts += [marker.description for marker in markers]
    facts += map(_describe_period, periods)
    return render_chart(layers, id=id, title=title, description=". ".join(facts) + ".", height=height)


def sparkline(points: Sequence[Point], limit: float | None = None) -> SafeString:
    """Draw a small line without axes. Screen readers skip it, so show the current value next to it."""
    segments = _split_at_gaps(points, MAX_SPARKLINE_POINTS)
    if not segments:
        return SafeString()
    last_at, _ = points[-1]
    axis_peak = _choose_axis_peak(_find_peak(segments), limit)
    value_axis = ValueAxis(step=axis_peak, intervals=1, height=SPARKLINE_HEIGHT_PX, unit="")
    plot = Plot(_fit_time_axis(points, [], last_at), value_axis, limit)
    return format_html('<svg class="sparkline" aria-hidden="true">{}</svg>', plot.render_lines(segments))


def _split_at_gaps(points: Sequence[Point], max_points: int) -> list[list[Reading]]:
    """Return the unbroken segments of the series, downsampled to about `max_points` in total."""
    segments: list[list[Reading]] = [[]]
    for timestamp, value in points:
        if value is None:
            segments.append([])
        else:
            segments[-1].append(Reading(timestamp, value))
    bucket_size = math.ceil(len(points) / max_points)
    return [_downsample(segment, bucket_size) for segment in segments if segment]


def _downsample(readings: list[Reading], bucket_size: int) -> list[Reading]:
    """Keep both ends and the highest reading of each bucket, so that a short spike stays visible."""
    if bucket_size == 1:
        return readings
    buckets = (readings[start : start + bucket_size] for start in range(0, len(readings), bucket_size))
    peaks = [max(bucket, key=lambda reading: reading.value) for bucket in buckets]
    return [readings[0], *peaks, readings[-1]]


def _find_peak(segments: Sequence[Sequence[Reading]]) -> float:
    return max(reading.value for segment in segments for reading in segment)


def _choose_axis_peak(peak: float, threshold: float | None) -> float:
    """Return the value that the y-axis must reach, which is never zero."""
    return max(peak, threshold or 0) or 1


def _fit_time_axis(points: Sequence[Point], event_times: Sequence[datetime], now: datetime) -> TimeAxis:
    """Return an axis that covers the readings until `now`, and the events shortly before the first reading."""
    first_at, _ = points[0]
    last_at, _ = points[-1]
    end = max(now, last_at)
    start = min(first_at, end - MIN_TIME_SPAN)
    earliest_event_at = start - (end - start) * MAX_EVENT_LEAD
    recent_event_times = [at for at in event_times if at >= earliest_event_at]
    return TimeAxis(min([start, *recent_event_times]), end)


def _build_marker(event: Mapping[str, Any], time_axis: TimeAxis) -> Marker:
    name = formatting.visible(event["label"])
    full_text = f"{name} {event.get('rest', '')}".strip()
    label = full_text if len(full_text) <= MAX_LABEL_LENGTH else Truncator(name).chars(MAX_LABEL_LENGTH)
    time = times.format_timestamp(event["at"], "time", timezone.now())
    return Marker(time_axis.x(event["at"]), label, f"{full_text} at {time}", is_key_event=bool(event.get("dotted")))


def _describe_period(period: Mapping[str, Any]) -> str:
    start, end = (times.format_timestamp(period[key], "time", timezone.now()) for key in ("at", "until"))
    return f"{period['label']} from {start} to {end}"


def _render_period(period: Mapping[str, Any], time_axis: TimeAxis, height: int) -> SafeString:
    """Shade a period, and name it if its label fits inside on a phone."""
    left, right = (min(max(time_axis.x(period[key]), 0), 100) for key in ("at", "until"))
    fits = _estimate_width(period["label"]) <= (right - left) * MIN_PLOT_WIDTH_PX / 100
    return format_html(
        '<g><title>{}</title><rect class="chart-window" x="{}%" width="{}%" height="{}"/>'
        '<text x="{}%" y="14" text-anchor="middle">{}</text></g>',
        _describe_period(period),
        left,
        round(right - left, 2),
        height,
        round((left + right) / 2, 2),
        period["label"] if fits else "",
    )


def _place_labels(markers: Sequence[Marker], plot_width: float) -> list[LabelPlacement]:
    """Place at most two labels: the latest key event (or else the latest event), and one event to its left.

    `markers` are oldest first. Labels that fit in `plot_width`, the narrowest width, also fit in any wider plot.
    """
    if not markers:
        return []
    main_marker = max(markers, key=lambda marker: (marker.is_key_event, marker.x))
    main_placements = _list_placements(main_marker, plot_width)
    for marker in markers:
        if marker is main_marker:
            break  # only earlier events can be to its left
        for earlier, later in product(_list_placements(marker, plot_width), main_placements):
            if earlier.right + LABEL_GAP_PX <= later.left:
                return [earlier, later]
    return main_placements[:1]  # no second label fits


def _list_placements(marker: Marker, plot_width: float) -> list[LabelPlacement]:
    """Return the positions at which the label is inside the plot, best first."""
    width = _estimate_width(marker.label)
    placements = []
    for anchor, offset in ANCHOR_OFFSETS.items():
        left = marker.x * plot_width / 100 - width * offset
        if 0 <= round(left) <= round(plot_width - width):
            placements.append(LabelPlacement(marker, anchor, left, left + width))
    return placements


def _estimate_width(text: str) -> float:
    wide_characters = [letter for letter in text if letter.isupper() or letter in "mw" or not letter.isascii()]
    return CHARACTER_WIDTH_PX * (len(text) + 0.8 * len(wide_characters))


def _render_markers(markers: Sequence[Marker], plot_width: float, height: int) -> SafeString:
    """Render a line for each labelled event, and a dot on the top edge for the others. All have tooltips."""
    visible_markers = [marker for marker in markers if 0 <= marker.x <= 100]
    anchors = {placement.marker: placement.anchor for placement in _place_labels(visible_markers, plot_width)}
    fragments = []
    for marker in visible_markers:
        if marker in anchors:
            shape = format_html(
                '<line class="chart-event" x1="{x}%" x2="{x}%" y1="-4" y2="{height}"/>'
                '<text class="chart-label" x="{x}%" y="-9" text-anchor="{anchor}">{label}</text>',
                x=marker.x,
                height=height,
                anchor=anchors[marker],
                label=marker.label,
            )
        else:
            # A tick, because a dot would look like a measurement at the top of the scale.
            shape = format_html('<rect class="chart-marker" x="{}%" y="-3" width="1" height="7"/>', marker.x)
        fragments.append(format_html("<g><title>{}</title>{}</g>", marker.description, shape))
    return join_html(fragments)
