"""Draws progress bars and timelines with SVG attributes, because the CSP forbids inline styles."""

from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from typing import Any, NamedTuple

from django.utils import timezone
from django.utils.html import format_html
from django.utils.safestring import SafeString, mark_safe

from apps.communications.status_labels import ALL_THE_TIME
from rollback_portal.templatetags import formatting, marks, times

HATCHED_FILL = mark_safe(' fill="url(#hatch-person)"')  # nosec B308 B703 # constant markup
Scale = Callable[[datetime], float]
LABEL_WIDTH, PHONE_LABEL_WIDTH = 9.0, 30.0  # in percent of the rail; closer labels would overlap
TOP_LABEL_Y = 14  # in pixels from the top of the rail
BOTTOM_LABEL_Y = 52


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
    """Draw a progress bar of elapsed time, with a tick at the typical duration and the timeout as its full width.

    `state` and `kind` select its colour. With a start time in `since`, the browser keeps it advancing.
    """
    elapsed_seconds = formatting.to_seconds(elapsed or 0)
    typical_seconds = formatting.to_seconds(typical or 0)
    limit_seconds = formatting.to_seconds(timeout or 0)
    if not limit_seconds:  # without a timeout, leave room for twice the typical time
        limit_seconds = max(elapsed_seconds, typical_seconds * 2, 1)
    since_attribute = ""
    if since:
        elapsed_seconds = max(elapsed_seconds, (timezone.now() - since).total_seconds())
        since_attribute = format_html(' since="{}"', times.format_iso(since))
    return format_html(
        '<time-bar class="time-bar" data-tone="{tone}"{since_attribute} limit="{limit}">'
        '<svg width="100%" height="12" aria-hidden="true" focusable="false">'
        '<rect class="track" y="2" width="100%" height="8" rx="2"/>'
        '<rect class="fill" y="2" width="{elapsed_percent}%" height="8" rx="2"/>{typical_tick}</svg></time-bar>',
        tone=marks.get_mark(state, kind).tone,
        since_attribute=since_attribute,
        limit=limit_seconds,
        elapsed_percent=clamp_percent(elapsed_seconds, limit_seconds),
        typical_tick=_render_typical_tick(typical_seconds, limit_seconds),
    )


def _render_typical_tick(typical: float, limit: float) -> SafeString | str:
    if not typical:
        return ""
    return format_html('<rect class="tick" x="{}%" width="2" height="12"/>', clamp_percent(typical, limit))


def clock_bar(since: datetime, until: datetime, then: datetime | None = None) -> SafeString:
    """Draw a countdown bar that empties from `since` to `until`. It restarts if there is a second deadline, `then`."""
    remaining_seconds = (until - timezone.now()).total_seconds()
    total_seconds = (until - since).total_seconds()
    remaining_percent = clamp_percent(remaining_seconds, total_seconds)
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
    """Draw an incident's recovery timeline as a horizontal SVG bar, with a warning above it if recovery is late.

    - `end` is the deadline (RTO), and `target` an optional target recovery time.
    - `healthy` is the projected recovery time.
    - `marks` are events, each with `at` and `label`, drawn as ticks.
    - The bar is filled up to `now`. For a finished timeline, pass its end time and a matching `now_label`.
    """
    to_percent = _build_scale(start, end)
    now_x = to_percent(now)
    healthy_x = None
    if healthy and healthy > now:
        healthy_x = to_percent(healthy)

    lateness = _describe_lateness(target, end, healthy or now)
    warning = ""
    if lateness:
        warning = format_html('<p class="rail-late" data-tone="{}">{}</p>', lateness.tone, lateness.message)
    now_text = f"{now_label} {timezone.localtime(now):%H:%M}"
    return format_html(
        '{warning}<svg class="rail" width="100%" height="58" role="img" aria-label="{aria_label}">'
        '<rect class="track" y="22" width="100%" height="12" rx="2"/>{projection}'
        '<rect class="spent" y="22" width="{now_x}%" height="12" rx="2"/>'
        "{top_labels}{event_ticks}{target_tick}{end_labels}</svg>",
        warning=warning,
        aria_label=_build_rail_aria_label(start, end, now_text, target, healthy),
        projection=_render_projection(now_x, healthy_x, lateness),
        now_x=now_x,
        top_labels=_render_top_labels(now, healthy, now_x, healthy_x, now_label),
        event_ticks=_render_rail_marks(marks, to_percent),
        target_tick=_render_target_tick(start, target, to_percent),
        end_labels=_render_end_labels(start, end),
    )


def _build_scale(start: datetime, end: datetime) -> Scale:
    total_seconds = (end - start).total_seconds()
    return lambda timestamp: clamp_percent((timestamp - start).total_seconds(), total_seconds)


class _Lateness(NamedTuple):
    tone: str
    message: str


def _describe_lateness(target: datetime | None, end: datetime, healthy_at: datetime) -> _Lateness | None:
    """Return a warning if recovery is later than the RTO (`end`) or the target."""
    # The tone selects a colour in the stylesheet: "broken" for an error and "person" for a warning.
    if healthy_at > end:
        overrun = formatting.duration(healthy_at - end)
        return _Lateness(tone="broken", message=f"Recovery time is about {overrun} over the RTO.")
    if target and healthy_at > target:
        overrun = formatting.duration(healthy_at - target)
        return _Lateness(tone="person", message=f"Recovery time is about {overrun} over the target.")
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
    if not anchor:
        edge_margin = LABEL_WIDTH / 2
        if x < edge_margin:
            anchor = "start"
        elif x > 100 - edge_margin:
            anchor = "end"
        else:
            anchor = "middle"
    return format_html('<text x="{}%" y="{}" text-anchor="{}" class="{}">{}</text>', x, y, anchor, css, content)


def _render_top_labels(
    now: datetime, healthy: datetime | None, now_x: float, healthy_x: float | None, now_label: str
) -> SafeString:
    """Render the labels for now and the projected recovery (`healthy`), with a phone variant if they would overlap."""
    if healthy_x is None or healthy is None:
        return _render_now_label(now, now_x, label=now_label)
    wide = _render_label_pair(now, healthy, now_x, healthy_x, LABEL_WIDTH)
    if healthy_x - now_x >= PHONE_LABEL_WIDTH:
        return wide
    narrow = _render_label_pair(now, healthy, now_x, healthy_x, PHONE_LABEL_WIDTH)
    return format_html('<g class="wide-only">{}</g><g class="phone-only">{}</g>', wide, narrow)


def _render_label_pair(
    now: datetime, healthy: datetime, now_x: float, healthy_x: float, label_width: float
) -> SafeString:
    """Render the labels for now and for the projected recovery time (`healthy`) so that they do not overlap.

    Positions and `label_width` are percentages of the timeline's width.
    """
    healthy_text = format_html("healthy {}", times.render_svg_time(healthy))
    if healthy_x - now_x >= label_width:
        return _render_now_label(now, now_x) + _render_text(healthy_x, TOP_LABEL_Y, healthy_text)

    if now_x > label_width:
        # There is room on the left, so "now" ends just before "healthy" starts.
        healthy_start_x = min(healthy_x, 100 - label_width)
        now_end_x = min(now_x, healthy_start_x - 1)
        now_label = _render_now_label(now, now_end_x, anchor="end")
    else:
        # "now" is at the left edge, so "healthy" moves right to make room.
        healthy_start_x = max(healthy_x, now_x + label_width)
        now_label = _render_now_label(now, now_x, anchor="start")
    return now_label + _render_text(healthy_start_x, TOP_LABEL_Y, healthy_text, anchor="start")


def _render_now_label(now: datetime, now_x: float, anchor: str = "", label: str = "now") -> SafeString:
    text = format_html("{} {}", label, times.render_svg_time(now))
    return _render_text(now_x, TOP_LABEL_Y, text, css="strong", anchor=anchor)


def _render_rail_marks(marks: Iterable[Mapping[str, Any]], to_percent: Scale) -> SafeString:
    """Render a labelled tick for each event, except those that would overlap the labels at either end."""
    ticks = SafeString()
    for mark in marks:
        x = to_percent(mark["at"])
        if LABEL_WIDTH <= x <= 100 - LABEL_WIDTH:
            text = format_html("{} {}", mark["label"], times.render_svg_time(mark["at"]))
            ticks += format_html(
                '<g class="wide-only"><rect class="small-tick" x="{x}%" y="34" width="1" height="6"/>{label}</g>',
                x=x,
                label=_render_text(x, BOTTOM_LABEL_Y, text),
            )
    return ticks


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
        _render_text(to_percent(target), BOTTOM_LABEL_Y, label),
    )


def _render_end_labels(start: datetime, end: datetime) -> SafeString:
    start_text = format_html("{} started", times.render_svg_time(start))
    start_label = _render_text(0, BOTTOM_LABEL_Y, start_text, anchor="start")
    end_label = _render_text(100, BOTTOM_LABEL_Y, times.render_svg_time(end), css="strong", anchor="end")
    return start_label + format_html(
        '<svg x="100%" overflow="visible"><rect class="tick" x="-2" y="18" width="2" height="20"/></svg>{}', end_label
    )


def _build_rail_aria_label(
    start: datetime, end: datetime, now_text: str, target: datetime | None, healthy: datetime | None
) -> str:
    """Describe the recovery timeline for screen readers. `end` is the deadline, `healthy` the projected recovery."""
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
    total_seconds = (end - start).total_seconds()
    descriptions = []
    rects = SafeString()
    for segment in segments:
        state = str(segment["state"])
        start_x = to_percent(segment["since"])
        end_x = to_percent(segment.get("until") or end)
        width_percent = end_x - start_x
        visible_seconds = width_percent / 100 * total_seconds
        descriptions.append(f"{state} for {formatting.duration(visible_seconds)}")
        rects += format_html(
            '<rect data-impact="{state}" x="{x}%" width="{width}%" height="12"{fill}/>',
            state=state,
            x=start_x,
            width=round(width_percent, 2),
            fill=HATCHED_FILL if state == "partly" else "",
        )
    return format_html(
        '<svg class="impact" width="100%" height="12" role="img" aria-label="{}">'
        '<rect class="track" width="100%" height="12"/>{}</svg>',
        "; ".join(descriptions) or ALL_THE_TIME,  # the label for "no downtime"
        rects,
    )
