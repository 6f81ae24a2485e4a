"""Draws progress bars and timelines with SVG attributes, because the CSP forbids inline styles."""

from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from typing import Any, NamedTuple

from django.utils import timezone
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString, mark_safe

from apps.communications.status_labels import ALL_THE_TIME
from rollback_portal.templatetags import formatting, marks, times

HATCHED_FILL = mark_safe(' fill="url(#hatch-person)"')  # nosec B308 B703 # constant markup
Scale = Callable[[datetime], float]
LABEL_WIDTH, PHONE_LABEL_WIDTH = 9.0, 30.0  # in percent of the rail; closer labels would overlap


def clamp_percent(part: float, total: float) -> float:
    """Return `part` as a percentage of `total`, clamped to the range 0 to 100."""
    return round(min(100.0, max(0.0, 100.0 * part / total)), 2) if total > 0 else 0.0


def time_bar(
    state: object,
    elapsed: object = 0,
    typical: object = 0,
    timeout: object = 0,
    since: datetime | None = None,
    kind: str = "step",
) -> SafeString:
    """Draw elapsed against typical seconds; the full width is the timeout. With `since` the bar advances live."""
    elapsed_seconds, typical_seconds, limit_seconds = (
        formatting.to_seconds(value or 0) for value in (elapsed, typical, timeout)
    )
    limit_seconds = limit_seconds or max(elapsed_seconds, typical_seconds * 2, 1)
    if since:
        elapsed_seconds = max(elapsed_seconds, (timezone.now() - since).total_seconds())
    return format_html(
        '<time-bar class="time-bar" data-tone="{}"{} limit="{}"><svg width="100%" height="12" aria-hidden="true"'
        ' focusable="false"><rect class="track" y="2" width="100%" height="8" rx="2"/>'
        '<rect class="fill" y="2" width="{}%" height="8" rx="2"/>{}</svg></time-bar>',
        marks.get_mark(state, kind).tone,
        format_html(' since="{}"', times.format_iso(since)) if since else "",
        limit_seconds,
        clamp_percent(elapsed_seconds, limit_seconds),
        _render_typical_tick(typical_seconds, limit_seconds),
    )


def _render_typical_tick(typical: float, limit: float) -> SafeString | str:
    return (
        format_html('<rect class="tick" x="{}%" width="2" height="12"/>', clamp_percent(typical, limit))
        if typical
        else ""
    )


def clock_bar(since: datetime, until: datetime, then: datetime | None = None) -> SafeString:
    """Draw a countdown bar that empties from `since` to `until`, and then again until `then`."""
    remaining_percent = clamp_percent((until - timezone.now()).total_seconds(), (until - since).total_seconds())
    return format_html(
        '<time-bar class="clock-bar" since="{}" until="{}"{}><svg width="100%" height="8" aria-hidden="true"'
        ' focusable="false"><rect class="track" width="100%" height="8" rx="2"/>'
        '<rect class="fill" width="{}%" height="8" rx="2"/></svg></time-bar>',
        times.format_iso(since),
        times.format_iso(until),
        times.render_then_attribute(then),
        remaining_percent,
    )


def recovery_rail(
    start: datetime,
    end: datetime,
    now: datetime,
    target: datetime | None = None,
    healthy: datetime | None = None,
    marks: Iterable[Mapping[str, Any]] = (),
    now_label: str = "now",
) -> SafeString:
    """Draw the recovery window with elapsed time, projection, target and deadline, and a warning if late.

    `now_label` labels `now`, which is the time at which the clock stopped if it has.
    """
    to_percent = _build_scale(start, end)
    now_x, healthy_x = to_percent(now), to_percent(healthy) if healthy and healthy > now else None
    lateness = _describe_lateness(target, end, healthy or now)
    return format_html(
        '{}<svg class="rail" width="100%" height="58" role="img" aria-label="{}">'
        '<rect class="track" y="22" width="100%" height="12" rx="2"/>{}'
        '<rect class="spent" y="22" width="{}%" height="12" rx="2"/>{}{}{}{}</svg>',
        format_html('<p class="rail-late" data-tone="{}">{}</p>', *lateness) if lateness else "",
        _build_rail_aria_label(start, end, f"{now_label} {timezone.localtime(now):%H:%M}", target, healthy),
        _render_projection(now_x, healthy_x, lateness),
        now_x,
        _render_top_labels(now, healthy, now_x, healthy_x, now_label),
        _render_rail_marks(marks, to_percent),
        _render_target_tick(start, target, to_percent),
        _render_end_labels(start, end),
    )


def _build_scale(start: datetime, end: datetime) -> Scale:
    total_seconds = (end - start).total_seconds()
    return lambda timestamp: clamp_percent((timestamp - start).total_seconds(), total_seconds)


class _Lateness(NamedTuple):
    tone: str
    message: str


def _describe_lateness(target: datetime | None, end: datetime, healthy_at: datetime) -> _Lateness | None:
    """Return a warning if recovery is later than the RTO (`end`) or the target."""
    if healthy_at > end:
        return _Lateness("broken", f"Recovery time is about {formatting.duration(healthy_at - end)} over the RTO.")
    if target and healthy_at > target:
        return _Lateness(
            "person", f"Recovery time is about {formatting.duration(healthy_at - target)} over the target."
        )
    return None


def _render_projection(now_x: float, healthy_x: float | None, lateness: _Lateness | None) -> SafeString | str:
    """Render the hatched span from now to the projected recovery, coloured by how late it is."""
    if healthy_x is None:
        return ""
    tone = lateness.tone if lateness else "quiet"
    return format_html(
        '<rect class="projected" data-tone="{}" x="{}%" y="22.5" width="{}%" height="11" rx="1.5"'
        ' fill="url(#hatch-{})"/>',
        tone,
        now_x,
        round(healthy_x - now_x, 2),
        tone,
    )


def _render_text(x: float, y: int, content: SafeString, css: str = "", anchor: str = "") -> SafeString:
    """Render an SVG label at `x` percent. By default, labels near an edge are anchored so that they stay inside."""
    anchor = anchor or ("start" if x < LABEL_WIDTH / 2 else "end" if x > 100 - LABEL_WIDTH / 2 else "middle")
    return format_html('<text x="{}%" y="{}" text-anchor="{}" class="{}">{}</text>', x, y, anchor, css, content)


def _render_top_labels(
    now: datetime, healthy: datetime | None, now_x: float, healthy_x: float | None, now_label: str
) -> SafeString:
    """Render the "now" and "healthy" labels, with separate desktop and phone layouts if they are close together."""
    if healthy_x is None or healthy is None:
        return _render_now_label(now, now_x, label=now_label)
    if healthy_x - now_x >= PHONE_LABEL_WIDTH:
        return _render_now_label(now, now_x) + _render_text(healthy_x, 14, _format_healthy_label(healthy))
    wide, narrow = (
        _render_label_pair(now, healthy, now_x, healthy_x, label_width)
        for label_width in (LABEL_WIDTH, PHONE_LABEL_WIDTH)
    )
    return format_html('<g class="wide-only">{}</g><g class="phone-only">{}</g>', wide, narrow)


def _render_label_pair(
    now: datetime, healthy: datetime, now_x: float, healthy_x: float, label_width: float
) -> SafeString:
    """Render the "now" and "healthy" labels without overlap. `label_width` is in percent of the rail."""
    if healthy_x - now_x >= label_width:
        return _render_now_label(now, now_x) + _render_text(healthy_x, 14, _format_healthy_label(healthy))
    if now_x > label_width:
        start = min(healthy_x, 100 - label_width)
        now_label = _render_now_label(now, min(now_x, start - 1), anchor="end")
        return now_label + _render_text(start, 14, _format_healthy_label(healthy), anchor="start")
    start = max(healthy_x, now_x + label_width)
    now_label = _render_now_label(now, now_x, anchor="start")
    return now_label + _render_text(start, 14, _format_healthy_label(healthy), anchor="start")


def _render_now_label(now: datetime, now_x: float, anchor: str = "", label: str = "now") -> SafeString:
    return _render_text(now_x, 14, format_html("{} {}", label, times.render_svg_time(now)), css="strong", anchor=anchor)


def _format_healthy_label(healthy: datetime) -> SafeString:
    return format_html("healthy {}", times.render_svg_time(healthy))


def _render_rail_marks(marks: Iterable[Mapping[str, Any]], to_percent: Scale) -> SafeString:
    """Render a labelled tick for each event, except those that would overlap the labels at either end."""
    positioned = [(to_percent(mark["at"]), mark) for mark in marks]
    visible = [(position, mark) for position, mark in positioned if LABEL_WIDTH <= position <= 100 - LABEL_WIDTH]
    return format_html_join(
        "",
        '<g class="wide-only"><rect class="small-tick" x="{}%" y="34" width="1" height="6"/>{}</g>',
        (
            (
                position,
                _render_text(position, 52, format_html("{} {}", mark["label"], times.render_svg_time(mark["at"]))),
            )
            for position, mark in visible
        ),
    )


def _render_target_tick(start: datetime, target: datetime | None, to_percent: Scale) -> SafeString | str:
    if target is None:
        return ""
    label = format_html(
        '<tspan class="wide-only">{} </tspan>target {}',
        formatting.duration(target - start),
        times.render_svg_time(target),
    )
    return format_html(
        '<rect class="tick" x="{}%" y="18" width="2" height="20"/>{}',
        to_percent(target),
        _render_text(to_percent(target), 52, label),
    )


def _render_end_labels(start: datetime, end: datetime) -> SafeString:
    start_label = _render_text(0, 52, format_html("{} started", times.render_svg_time(start)), anchor="start")
    end_label = _render_text(100, 52, times.render_svg_time(end), css="strong", anchor="end")
    return start_label + format_html(
        '<svg x="100%" overflow="visible"><rect class="tick" x="-2" y="18" width="2" height="20"/></svg>{}', end_label
    )


def _build_rail_aria_label(
    start: datetime, end: datetime, now_text: str, target: datetime | None, healthy: datetime | None
) -> str:
    facts = [
        f"Started {timezone.localtime(start):%H:%M} {times.get_zone_name(start)}",
        now_text,
    ]
    if healthy:
        facts.append(f"healthy at about {timezone.localtime(healthy):%H:%M}")
    if target:
        facts.append(f"target {timezone.localtime(target):%H:%M}")
    return ", ".join([*facts, f"RTO {timezone.localtime(end):%H:%M}"])


def impact_bar(segments: Iterable[Mapping[str, Any]], start: datetime, end: datetime) -> SafeString:
    """Draw a component's status between two times. Each segment is `{state, since, until}`."""
    to_percent = _build_scale(start, end)
    spans = [
        (str(segment["state"]), to_percent(segment["since"]), to_percent(segment.get("until") or end))
        for segment in segments
    ]
    total_seconds = (end - start).total_seconds()
    descriptions = [
        f"{state} for {formatting.duration((end_x - start_x) / 100 * total_seconds)}" for state, start_x, end_x in spans
    ]
    rects = [
        (state, start_x, round(end_x - start_x, 2), HATCHED_FILL if state == "partly" else "")
        for state, start_x, end_x in spans
    ]
    return format_html(
        '<svg class="impact" width="100%" height="12" role="img" aria-label="{}">'
        '<rect class="track" width="100%" height="12"/>{}</svg>',
        "; ".join(descriptions) or ALL_THE_TIME,
        format_html_join("", '<rect data-impact="{}" x="{}%" width="{}%" height="12"{}/>', rects),
    )
