"""Chart geometry: the scales of both axes, and downsampling of readings for display."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

TOP_MARGIN, PLOT_HEIGHT, BOTTOM_MARGIN = 46.0, 126.0, 24.0  # px; the margins hold event and time labels
MAX_POINTS = 300
GRID_STEPS = [0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 25]  # percent between grid lines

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
    return [*points[:-1:step], points[-1]]


def build_frame(
    points: Sequence[Point],
    events: Sequence[Mapping[str, Any]],
    limit: float | None,
    now: datetime,
    max_value: float | None,
) -> ChartFrame:
    """Choose scales that fit the readings, limit and events. Events long before the readings are left out."""
    span = max(now - points[0][0], timedelta(minutes=2))
    event_times = [event["at"] for event in events if event["at"] >= points[0][0] - span * 0.4]
    start = min([points[0][0], *[timestamp - span * 0.02 for timestamp in event_times]])
    values = [value for _, value in points if value is not None]
    is_falling = bool(values) and values[-1] < 0.6 * max(values)
    peak = max([*values, (limit or 0) * 1.4, 0.3])
    step = next((step for step in GRID_STEPS if step * 4 >= peak), 25)
    right_padding = span * (0.15 if is_falling else 0.07)
    return ChartFrame(
        start=start,
        end=max(now, points[-1][0]) + right_padding,
        max_value=max_value or (100 if step == 25 else step * 4),  # the grid has four rows
        top=TOP_MARGIN if events else 16.0,
    )
