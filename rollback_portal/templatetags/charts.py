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
MAX_TIME_LABELS = 5
CHARACTER_WIDTH_PX = 6.6  # an estimate
LABEL_PADDING_PX = 8
MARKER_GAP_PX = 4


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
    """Draw an SVG line chart of `points`, which are `(timestamp, value or None)` pairs, oldest first.

    - `events` become vertical markers. Each has `at` and `label`, and optionally `rest` (text after the label), `short`
      (the label on phones) and `dotted` (the line style).
    - `limit` is a threshold line, and `upper` a fixed maximum for the y-axis.
    - `across` is the approximate width in pixels, used to keep labels from overlapping or being clipped.
    - `is_current` labels the last point with its value.
    """
    if not points:
        return mark_safe('<p class="note chart-none">No data yet.</p>')  # nosec B308 B703 # constant markup
    now = now or timezone.now()
    points = downsample(points)
    sorted_events = sorted(events, key=lambda event: event["at"])
    frame = build_frame(points, sorted_events, limit, now, max_value=upper)
    visible_events = [event for event in sorted_events if frame.start <= event["at"] <= frame.end]
    event_markers = _render_event_markers(visible_events, frame, chart_width=across)
    latest_value = _render_latest_value(points, frame, unit) if is_current else SafeString()
    last_reading_at, _ = points[-1]
    return format_html(
        '<figure class="chart" id="{id}">'
        '<svg width="100%" height="{height}" role="img" aria-labelledby="{id}-title {id}-desc">'
        '<title id="{id}-title">{title}</title><desc id="{id}-desc">{description}</desc>'
        "{future_area}{grid}{line}{limit}{time_axis}{event_markers}{latest_value}</svg>{table}</figure>",
        id=id,
        height=frame.height,
        title=title,
        description=_build_description(points, sorted_events, limit, unit),
        future_area=_render_future_area(frame, last_reading_at),
        grid=_render_grid(frame, unit, limit),
        line=_render_line(points, frame, limit),
        limit=_render_limit(frame, limit, unit),
        time_axis=_render_time_axis(frame),
        event_markers=event_markers,
        latest_value=latest_value,
        table=_render_table(points, sorted_events, unit, title),
    )


def _with_unit(number: str, unit: str) -> str:
    """Join a number and its unit: `33%`, `300 ms`."""
    return f"{number}%" if unit == "%" else f"{number} {unit}"


def _render_future_area(frame: ChartFrame, now: datetime) -> SafeString:
    """Shade the chart to the right of `now`, extending slightly above the plot."""
    overhang_px = 6
    return format_html(
        '<rect class="future" x="{x}%" y="{y}" width="{width}%" height="{height}"/>',
        x=frame.x(now),
        y=frame.top - overhang_px,
        width=round(100 - frame.x(now), 2),
        height=PLOT_HEIGHT + overhang_px,
    )


def _render_grid(frame: ChartFrame, unit: str, limit: float | None) -> SafeString:
    """Render the grid lines and their values, omitting a value that would overlap the limit's label."""
    lines = SafeString()
    for quarter in (1, 2, 3):
        value = frame.max_value * quarter / 4
        y = frame.y(value)
        overlaps_limit = limit is not None and abs(y - frame.y(limit)) < LINE_HEIGHT_PX
        label = "" if overlaps_limit else _with_unit(f"{value:g}", unit)
        lines += format_html(
            '<rect class="hairline" y="{y}" width="100%" height="1"/><text x="0" y="{label_y}">{label}</text>',
            y=y,
            label_y=y - 5,
            label=label,
        )
    return lines + format_html('<rect class="base" y="{}" width="100%" height="1"/>', frame.bottom)


def _render_line(points: Sequence[Point], frame: ChartFrame, limit: float | None) -> SafeString:
    """Render the line, broken where readings are missing, and shade the area above the threshold."""
    segments: list[list[tuple[float, float]]] = [[]]
    for timestamp, value in points:
        if value is None:
            segments.append([])
        else:
            x = round(frame.x(timestamp) * 10, 1)  # from percent to the view box's 1000 units
            segments[-1].append((x, value))

    line_path = ""
    area_path = ""
    for segment in segments:
        if segment:
            line_path += "M" + " ".join(f"{x} {frame.y(value)}" for x, value in segment)
        if limit is not None and len(segment) > 1:
            area_path += _build_area_path(segment, frame, limit)
    return format_html(
        '<svg y="0" width="100%" height="{height}" viewBox="0 0 1000 {height}" preserveAspectRatio="none">'
        '<path class="above" d="{area}"/><path class="line" d="{line}" vector-effect="non-scaling-stroke"/></svg>',
        height=frame.height,
        area=area_path,
        line=line_path,
    )


def _build_area_path(segment: Sequence[tuple[float, float]], frame: ChartFrame, limit: float) -> str:
    """Return the SVG path of the area between a line segment and the threshold below it."""
    start_x, _ = segment[0]
    end_x, _ = segment[-1]
    limit_y = frame.y(limit)
    top_edge = []
    for x, value in segment:
        y = frame.y(max(value, limit))
        top_edge.append(f"{x} {y}")
    return f"M{start_x} {limit_y} {' '.join(top_edge)} {end_x} {limit_y}Z"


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
    total_seconds = (frame.end - frame.start).total_seconds()
    fitting_steps = [step for step in TIME_AXIS_STEPS if total_seconds / step <= MAX_TIME_LABELS]
    step_seconds = min(fitting_steps, default=max(TIME_AXIS_STEPS))
    midnight = timezone.localtime(frame.start).replace(hour=0, minute=0, second=0, microsecond=0)
    seconds_since_midnight = (frame.start - midnight).total_seconds()
    first_index = int(seconds_since_midnight // step_seconds) + 1

    labels = SafeString()
    candidate_count = MAX_TIME_LABELS + 2  # those outside the chart are skipped
    for index in range(first_index, first_index + candidate_count):
        tick_time = midnight + timedelta(seconds=step_seconds * index)
        x = frame.x(tick_time)
        is_clear_of_edges = 4 <= x <= 97  # percent
        if is_clear_of_edges:
            labels += format_html(
                '<text x="{x}%" y="{y}" text-anchor="middle">{time}</text>',
                x=x,
                y=frame.height - 6,
                time=times.render_svg_time(tick_time),
            )
    return labels


class _LabelPosition(NamedTuple):
    """The row (0 or 1) of an event's label, and its SVG text anchor."""

    row: int
    anchor: str


def _render_event_markers(events: Sequence[Mapping[str, Any]], frame: ChartFrame, chart_width: float) -> SafeString:
    """Render each event's marker, with the labels on two alternating rows. A label that does not fit is omitted."""
    free_from = [0.0, 0.0]  # for each row, the pixel at which its free space starts
    markers = []
    for index, event in enumerate(events):
        x = frame.x(event["at"])  # percent
        x_px = x * chart_width / 100
        label_width = _estimate_label_width(event)

        # Put the label to the left of its marker if it would otherwise run into the next event.
        is_last = index == len(events) - 1
        next_x = 200.0 if is_last else frame.x(events[index + 1]["at"])  # 200% is far beyond the right edge
        gap_px = (next_x - x) * chart_width / 100
        preferred_row = index % 2
        position = _place_label(
            x_px, label_width, preferred_row, free_from, chart_width, prefer_left=gap_px < label_width
        )
        if position:
            extends_right = position.anchor == "start"
            used_width = label_width if extends_right else MARKER_GAP_PX
            free_from[position.row] = x_px + used_width
        markers.append(_render_event_marker(event, x, position, frame))
    return mark_safe("".join(markers))  # noqa: S308  # nosec B308 B703 # joined from escaped pieces


def _estimate_label_width(event: Mapping[str, Any]) -> float:
    """Return the approximate width in pixels of an event's label, including its time."""
    suffix = event.get("rest", "")  # optional text after the label
    character_count = len(f"{event['label']} {suffix} 00:00")
    return CHARACTER_WIDTH_PX * character_count + LABEL_PADDING_PX


def _place_label(
    x: float, width: float, preferred_row: int, free_from: Sequence[float], chart_width: float, *, prefer_left: bool
) -> _LabelPosition | None:
    """Return the row (0 or 1) and SVG text anchor at which a label fits next to `x`, or None.

    `free_from[row]` is where that row's free space starts. All positions are in pixels.
    """
    anchors = ("end", "start") if prefer_left else ("start", "end")
    other_row = 1 - preferred_row
    for anchor, row in product(anchors, (preferred_row, other_row)):
        extends_right = anchor == "start"
        left_edge = x if extends_right else x - width
        overflows = extends_right and x + width > chart_width
        if left_edge >= free_from[row] and not overflows:
            return _LabelPosition(row, anchor)
    return None


def _render_event_marker(
    event: Mapping[str, Any], x: float, position: _LabelPosition | None, frame: ChartFrame
) -> SafeString:
    """Render an event's vertical line and, if it has a `position`, its label in long and phone-sized forms."""
    is_on_second_row = position is not None and position.row == 1
    label_y = 28 if is_on_second_row else 12
    line = format_html(
        '<line class="{css}" x1="{x}%" x2="{x}%" y1="{top}" y2="{bottom}"/>',
        css="event dotted" if event.get("dotted") else "event",
        x=x,
        top=label_y - 10,
        bottom=frame.bottom,
    )
    if position is None:
        return line

    suffix = event.get("rest", "")  # optional text after the label
    return line + format_html(
        '<text x="{x}%" y="{y}" dx="{dx}" text-anchor="{anchor}" class="event-word">'
        '<tspan class="strong wide-only">{label}</tspan><tspan class="strong phone-only">{short_label}</tspan>'
        '<tspan class="wide-only">{suffix} {time}</tspan></text>',
        x=x,
        y=label_y,
        dx=6 if position.anchor == "start" else -6,
        anchor=position.anchor,
        label=str(event["label"]),
        short_label=_get_short_label(event),
        suffix=f" {suffix}" if suffix else "",
        time=times.render_svg_time(event["at"]),
    )


def _get_short_label(event: Mapping[str, Any]) -> str:
    """Return an event's label for phones: a version in full, else its `short` form, else one word of its label."""
    label = str(event["label"])
    if label.startswith("v"):  # such as v2.31.0
        return label
    if event.get("short"):
        return str(event["short"])
    words = label.split(" ")
    # Events drawn with a dotted line have labels such as "Rollback sent", whose last word is the distinctive one.
    key_word = words[-1] if event.get("dotted") else words[0]
    return key_word.capitalize()


def _render_latest_value(points: Sequence[Point], frame: ChartFrame, unit: str) -> SafeString | str:
    """Render a dot and a value label for the latest reading, if it has a value."""
    timestamp, value = points[-1]
    if value is None:
        return ""
    x = frame.x(timestamp)
    y = frame.y(value)

    label_y = y
    fits_right = 100 - x > 10  # the label needs a tenth of the chart's width
    if fits_right:
        anchor = "start"
        dx, dy = 10, 4
    else:
        anchor = "end"
        dx, dy = -6, -12
        # Raise a label on the left above the part of the line that it would cover.
        for reading_at, reading in points:
            if reading is not None and frame.x(reading_at) > x - LATEST_LABEL_WIDTH:
                label_y = min(label_y, frame.y(reading))

    number = f"{value:.1f}".removesuffix(".0")
    return format_html(
        '<circle class="now" cx="{x}%" cy="{y}" r="4"/>'
        '<text class="strong now-word" x="{x}%" y="{label_y}" dx="{dx}" dy="{dy}" text-anchor="{anchor}">{text}</text>',
        x=x,
        y=y,
        label_y=label_y,
        dx=dx,
        dy=dy,
        anchor=anchor,
        text=_with_unit(number, unit),
    )


def _build_description(
    points: Sequence[Point], events: Sequence[Mapping[str, Any]], limit: float | None, unit: str
) -> str:
    """Return the chart's text alternative for screen readers."""
    facts = []
    _, last_value = points[-1]
    if last_value is None:
        facts.append("no current data")
    else:
        facts.append("last value " + _with_unit(f"{last_value:.1f}", unit))
    if limit is not None:
        facts.append("threshold " + _with_unit(f"{limit:g}", unit))
    facts += [f"{event['label']} at {timezone.localtime(event['at']):%H:%M}" for event in events]
    if events:
        zone_name = times.get_zone_name(events[0]["at"])
        facts.append(f"times are in {zone_name}")
    return "; ".join(facts) + "."


class _TableRow(NamedTuple):
    timestamp: datetime
    text: str


def _render_table(points: Sequence[Point], events: Sequence[Mapping[str, Any]], unit: str, title: str) -> SafeString:
    """Render the events and a sample of the readings, always including the latest, as a collapsed table."""
    step = max(1, len(points) // MAX_TABLE_ROWS)
    *earlier_points, latest_point = points
    sampled_points = [*earlier_points[::step], latest_point]
    rows = []
    for timestamp, value in sampled_points:
        text = "no data" if value is None else _with_unit(f"{value:.1f}", unit)
        rows.append(_TableRow(timestamp, text))
    for event in events:
        suffix = event.get("rest", "")  # optional text after the label
        rows.append(_TableRow(event["at"], f"{event['label']} {suffix}"))
    rows.sort(key=lambda row: row.timestamp)

    cells = [(times.render_timestamp(row.timestamp, "short"), row.text) for row in rows]
    body = format_html_join("", '<tr><th scope="row">{}</th><td>{}</td></tr>', cells)
    return format_html(
        '<details class="as-table"><summary>View as table</summary><table class="table">'
        '<caption class="visually-hidden">{}</caption><thead><tr><th scope="col">Time</th>'
        '<th scope="col">Value or event</th></tr></thead><tbody>{}</tbody></table></details>',
        title,
        body,
    )
