"""Chart geometry: the scales of both axes, and downsampling of readings for display."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

TOP_MARGIN, PLOT_HEIGHT, BOTTOM_MARGIN = 46.0, 126.0, 24.0  # px; the margins hold event and time labels
MAX_POINTS = 300
GRID_STEPS = [0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 25]  # percent between grid lines
GRID_ROWS = 4
TOP_MARGIN_WITHOUT_EVENTS = 16.0
# Fractions of the time that the readings span.
MAX_EVENT_LEAD = 0.4  # how long before the first reading an event is still drawn
LEFT_PADDING = 0.02
RIGHT_PADDING = 0.07
RIGHT_PADDING_AFTER_FALL = 0.15

Point = tuple[datetime, float | None]


@dataclass(frozen=True)
class ChartFrame:
    """Maps times (`start` to `end`) and values (0 to `max_value`) to coordinates. `top` is in pixels."""

    start: datetime
    end: datetime
    max_value: float
    top: float

    @property
    def bottom(self) -> float:
        """The y coordinate of zero, in pixels from the top."""
        return self.top + PLOT_HEIGHT

    @property
    def height(self) -> float:
        """The height of the whole chart, in pixels."""
        return self.bottom + BOTTOM_MARGIN

    def x(self, timestamp: datetime) -> float:
        """Return the horizontal position of a timestamp, in percent from the left."""
        return round(100 * (timestamp - self.start) / (self.end - self.start), 2)

    def y(self, value: float) -> float:
        """Return the vertical position of a value, in pixels from the top."""
        return round(self.bottom - PLOT_HEIGHT * min(value, self.max_value) / self.max_value, 1)


def downsample(points: Sequence[Point]) -> list[Point]:
    """Reduce the readings to about MAX_POINTS, always keeping the latest."""
    step = max(1, len(points) // MAX_POINTS)
    *earlier_points, latest_point = points
    return [*earlier_points[::step], latest_point]


def build_frame(
    points: Sequence[Point],
    events: Sequence[Mapping[str, Any]],
    limit: float | None,
    now: datetime,
    max_value: float | None,
) -> ChartFrame:
    """Choose the chart's time and value ranges to fit the points, the threshold (`limit`) and the events."""
    first_reading_at, _ = points[0]
    last_reading_at, _ = points[-1]
    span = max(now - first_reading_at, timedelta(minutes=2))

    # Extend the time axis to the left for events shortly before the first reading. Older events are left out.
    start = first_reading_at
    earliest_event_at = first_reading_at - span * MAX_EVENT_LEAD
    for event in events:
        if event["at"] >= earliest_event_at:
            start = min(start, event["at"] - span * LEFT_PADDING)

    values = [value for _, value in points if value is not None]
    # Once the line has fallen well below its peak, leave room to label the latest value on its right.
    has_fallen = bool(values) and values[-1] < 0.6 * max(values)
    right_padding = RIGHT_PADDING_AFTER_FALL if has_fallen else RIGHT_PADDING
    return ChartFrame(
        start=start,
        end=max(now, last_reading_at) + span * right_padding,
        max_value=max_value or _choose_max_value(values, limit),
        top=TOP_MARGIN if events else TOP_MARGIN_WITHOUT_EVENTS,
    )


def _choose_max_value(values: Sequence[float], limit: float | None) -> float:
    """Return a round maximum for the y-axis, at most 100, that fits the values and is well above the threshold."""
    limit_with_headroom = limit * 1.4 if limit else 0
    peak = max([*values, limit_with_headroom])
    for step in GRID_STEPS:
        if step * GRID_ROWS >= peak:
            return step * GRID_ROWS
    return 100
