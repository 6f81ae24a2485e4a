"""Renders the error chart as SVG on the server. It needs no JavaScript, prints, and has a table fallback.

There are two layers. The line is in a stretched inner SVG (1000 units wide, non-scaling stroke). Labels and event
markers are positioned over it in percent, so text never stretches.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import product
from typing import Any, NamedTuple

from django.utils import timezone
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString, mark_safe

from rollback_portal.templatetags import times
from rollback_portal.templatetags.chart_frame import PLOT_HEIGHT, ChartFrame, Point, build_frame, downsample

MAX_TABLE_ROWS = 12
DEFAULT_WIDTH_PX = 640.0  # approximate; only used to keep labels apart
LINE_HEIGHT_PX = 13.0
LATEST_LABEL_WIDTH = 14.0  # percent of a phone's width, for the value and its unit
TIME_AXIS_STEPS = [60, 120, 300, 600, 900, 1800, 3600, 7200, 21600, 43200, 86400]  # seconds between labels


def error_chart(
    points: Sequence[Point],
    events: Iterable[Mapping[str, Any]] = (),
    limit: float | None = None,
    now: datetime | None = None,
    title: str = "Errors",
    unit: str = "%",
    upper: float | None = None,
    id: str = "error-chart",
    across: float = DEFAULT_WIDTH_PX,
    is_current: bool = True,
) -> SafeString:
    """Draw values over time with a limit and events. `points` are `(timestamp, value or None)`, oldest first.

    `across` is the approximate width in pixels, used to keep labels from overlapping or being clipped. An event is
    `{at, label, rest, short, kind, dotted}`; only `at` and `label` are required. The last point is labelled with its
    value only if it `is_current`.
    """
    if not points:
        return mark_safe('<p class="note chart-none">No data yet.</p>')  # nosec B308 B703 # constant markup
    now = now or timezone.now()
    points, sorted_events = downsample(points), sorted(events, key=lambda event: event["at"])
    frame = build_frame(points, sorted_events, limit, now, upper)
    return format_html(
        '<figure class="chart" id="{0}"><svg width="100%" height="{1}" role="img" aria-labelledby="{0}-title {0}-desc">'
        '<title id="{0}-title">{2}</title><desc id="{0}-desc">{3}</desc>{4}{5}{6}{7}{8}{9}</svg>{10}</figure>',
        id,
        frame.height,
        title,
        _build_description(points, sorted_events, limit, unit),
        _render_future_area(frame, points[-1][0]),
        _render_grid(frame, unit, limit),
        _render_line(points, frame, limit),
        _render_limit(frame, limit, unit),
        _render_time_axis(frame),
        _render_event_markers(
            [event for event in sorted_events if frame.start <= event["at"] <= frame.end], frame, across
        )
        + (_render_latest_value(points, frame, unit) if is_current else SafeString("")),
        _render_table(points, sorted_events, unit, title),
    )


def _with_unit(number: str, unit: str) -> str:
    """Join a number and its unit: `33%`, `300 ms`."""
    return f"{number}%" if unit == "%" else f"{number} {unit}"


def _render_future_area(frame: ChartFrame, now: datetime) -> SafeString:
    return format_html(
        '<rect class="future" x="{}%" y="{}" width="{}%" height="{}"/>',
        frame.x(now),
        frame.top - 6,
        round(100 - frame.x(now), 2),
        PLOT_HEIGHT + 6,
    )


def _render_grid(frame: ChartFrame, unit: str, limit: float | None) -> SafeString:
    """Render the grid lines and their values, omitting a value that would overlap the limit's label."""
    limit_y = frame.y(limit) if limit is not None else -LINE_HEIGHT_PX
    rows = []
    for quarter in (1, 2, 3):
        value = frame.max_value * quarter / 4
        y = frame.y(value)
        overlaps_limit = abs(y - limit_y) < LINE_HEIGHT_PX
        rows.append((y, y - 5, "" if overlaps_limit else _with_unit(f"{value:g}", unit)))
    lines = format_html_join(
        "", '<rect class="hairline" y="{}" width="100%" height="1"/><text x="0" y="{}">{}</text>', rows
    )
    return lines + format_html('<rect class="base" y="{}" width="100%" height="1"/>', frame.bottom)


def _render_line(points: Sequence[Point], frame: ChartFrame, limit: float | None) -> SafeString:
    """Render the line, broken where readings are missing, and shade the area above the threshold."""
    segments: list[list[tuple[float, float]]] = [[]]
    for timestamp, value in points:
        if value is None:
            segments.append([])
        else:
            segments[-1].append((round(frame.x(timestamp) * 10, 1), value))
    path = "".join("M" + " ".join(f"{x} {frame.y(value)}" for x, value in segment) for segment in segments if segment)
    area = (
        "".join(_build_area_path(segment, frame, limit) for segment in segments if len(segment) > 1)
        if limit is not None
        else ""
    )
    return format_html(
        '<svg y="0" width="100%" height="{0}" viewBox="0 0 1000 {0}" preserveAspectRatio="none">'
        '<path class="above" d="{1}"/><path class="line" d="{2}" vector-effect="non-scaling-stroke"/></svg>',
        frame.height,
        area,
        path,
    )


def _build_area_path(segment: Sequence[tuple[float, float]], frame: ChartFrame, limit: float | None) -> str:
    """Return the SVG path of the area between a line segment and the threshold below it."""
    floor = limit or 0
    edge = " ".join(f"{x} {frame.y(max(value, floor))}" for x, value in segment)
    return f"M{segment[0][0]} {frame.y(floor)} {edge} {segment[-1][0]} {frame.y(floor)}Z"


def _render_limit(frame: ChartFrame, limit: float | None, unit: str) -> SafeString | str:
    if limit is None:
        return ""
    y = frame.y(limit)
    return format_html(
        '<line class="limit" x1="0" x2="100%" y1="{0}" y2="{0}"/><text x="0" y="{1}">threshold {2}</text>',
        y,
        y - 5,
        _with_unit(f"{limit:g}", unit),
    )


def _render_time_axis(frame: ChartFrame) -> SafeString:
    """Render up to about five time labels, at round times counted from local midnight."""
    seconds = (frame.end - frame.start).total_seconds()
    step = next((step for step in TIME_AXIS_STEPS if seconds / step <= 5), TIME_AXIS_STEPS[-1])
    midnight = timezone.localtime(frame.start).replace(hour=0, minute=0, second=0, microsecond=0)
    first_index = int((frame.start - midnight).total_seconds() // step) + 1
    tick_times = [midnight + timedelta(seconds=step * index) for index in range(first_index, first_index + 7)]
    visible_ticks = [timestamp for timestamp in tick_times if 4 <= frame.x(timestamp) <= 97]
    return format_html_join(
        "",
        '<text x="{}%" y="{}" text-anchor="middle">{}</text>',
        ((frame.x(tick), frame.height - 6, times.render_svg_time(tick)) for tick in visible_ticks),
    )


class _LabelPosition(NamedTuple):
    """The row (0 or 1) of an event's label, and its SVG text anchor."""

    row: int
    anchor: str


def _render_event_markers(events: Sequence[Mapping[str, Any]], frame: ChartFrame, chart_width: float) -> SafeString:
    """Render event markers with labels on two alternating rows. A label that does not fit is only in the table."""
    free_from, markers = [0.0, 0.0], []
    for index, event in enumerate(events):
        x, suffix = frame.x(event["at"]), event.get("rest", "")
        # Estimated label width in pixels: 6.6 per character, plus padding.
        width = 6.6 * len(f"{event['label']} {suffix} 00:00") + 8
        next_x = frame.x(events[index + 1]["at"]) if index + 1 < len(events) else 200.0
        x_px, prefer_left = x * chart_width / 100, (next_x - x) * chart_width / 100 < width
        position = _place_label(x_px, width, index % 2, free_from, chart_width, prefer_left=prefer_left)
        if position:
            free_from[position.row] = x_px + (width if position.anchor == "start" else 4)
        markers.append(_render_event_marker(event, x, position, frame))
    return mark_safe("".join(markers))  # noqa: S308  # nosec B308 B703 # joined from escaped pieces


def _place_label(
    x: float, width: float, preferred_row: int, free_from: Sequence[float], chart_width: float, *, prefer_left: bool
) -> _LabelPosition | None:
    """Return the position at which a label fits. `prefer_left` is set if the next event is close."""
    sides = ("end", "start") if prefer_left else ("start", "end")
    for side, row in product(sides, (preferred_row, 1 - preferred_row)):
        left_edge = x if side == "start" else x - width
        overflows = side == "start" and x + width > chart_width
        if left_edge >= free_from[row] and not overflows:
            return _LabelPosition(row, side)
    return None


def _render_event_marker(
    event: Mapping[str, Any], x: float, position: _LabelPosition | None, frame: ChartFrame
) -> SafeString:
    """Render an event's vertical line and, if it has a `position`, its label in long and phone-sized forms."""
    y = 28 if position and position.row == 1 else 12
    line = format_html(
        '<line class="event{0}" x1="{1}%" x2="{1}%" y1="{2}" y2="{3}"/>',
        " dotted" if event.get("dotted") else "",
        x,
        y - 10,
        frame.bottom,
    )
    if position is None:
        return line
    label, suffix = str(event["label"]), event.get("rest", "")
    short_label = event.get("short") or label.split(" ")[-1 if event.get("dotted") else 0].capitalize()
    label_html = format_html(
        '<tspan class="strong wide-only">{}</tspan><tspan class="strong phone-only">{}</tspan>'
        '<tspan class="wide-only">{} {}</tspan>',
        label,
        short_label if not label.startswith("v") else label,
        f" {suffix}" if suffix else "",
        times.render_svg_time(event["at"]),
    )
    return line + format_html(
        '<text x="{}%" y="{}" dx="{}" text-anchor="{}" class="event-word">{}</text>',
        x,
        y,
        6 if position.anchor == "start" else -6,
        position.anchor,
        label_html,
    )


def _render_latest_value(points: Sequence[Point], frame: ChartFrame, unit: str) -> SafeString | str:
    """Render a dot and a value label for the latest reading, if it has a value."""
    timestamp, value = points[-1]
    if value is None:
        return ""
    x, y = frame.x(timestamp), frame.y(value)
    fits_right = 100 - x > 10
    dx, dy, anchor = (10, 4, "start") if fits_right else (-6, -12, "end")
    # A label on the left goes above the line leading to the point, however steeply that has just fallen.
    line_ys = (
        []
        if fits_right
        else [
            frame.y(reading)
            for reading_at, reading in points
            if reading is not None and frame.x(reading_at) > x - LATEST_LABEL_WIDTH
        ]
    )
    return format_html(
        '<circle class="now" cx="{0}%" cy="{1}" r="4"/>'
        '<text class="strong now-word" x="{0}%" y="{6}" dx="{2}" dy="{3}" text-anchor="{4}">{5}</text>',
        x,
        y,
        dx,
        dy,
        anchor,
        _with_unit(f"{value:.1f}".removesuffix(".0"), unit),
        min(line_ys, default=y),
    )


def _build_description(
    points: Sequence[Point], events: Sequence[Mapping[str, Any]], limit: float | None, unit: str
) -> str:
    """Return the chart's text alternative for screen readers."""
    value = points[-1][1]
    facts = [f"last value {_with_unit(f'{value:.1f}', unit)}" if value is not None else "no current data"]
    if limit is not None:
        facts.append(f"threshold {_with_unit(f'{limit:g}', unit)}")
    facts += [f"{event['label']} at {timezone.localtime(event['at']):%H:%M}" for event in events]
    if events:
        facts.append(f"times are in {times.get_zone_name(events[0]['at'])}")
    return "; ".join(facts) + "."


def _render_table(points: Sequence[Point], events: Sequence[Mapping[str, Any]], unit: str, title: str) -> SafeString:
    step = max(1, len(points) // MAX_TABLE_ROWS)
    rows = [
        (timestamp, "no data" if value is None else _with_unit(f"{value:.1f}", unit))
        for timestamp, value in [*points[:-1:step], points[-1]]
    ]
    rows += [(event["at"], f"{event['label']} {event.get('rest', '')}") for event in events]
    body = format_html_join(
        "",
        '<tr><th scope="row">{}</th><td>{}</td></tr>',
        (
            (times.render_timestamp(timestamp, "short"), text)
            for timestamp, text in sorted(rows, key=lambda row: row[0])
        ),
    )
    return format_html(
        '<details class="as-table"><summary>View as table</summary><table class="table">'
        '<caption class="visually-hidden">{}</caption><thead><tr><th scope="col">Time</th>'
        '<th scope="col">Value or event</th></tr></thead><tbody>{}</tbody></table></details>',
        title,
        body,
    )
