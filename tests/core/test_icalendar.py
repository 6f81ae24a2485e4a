"""Calendar files are valid without events."""

import icalendar

from apps.core.icalendar import render_calendar


def test_calendar_without_events_has_a_component() -> None:
    calendar = icalendar.Calendar.from_ical(render_calendar("Status", []))

    assert [component.name for component in calendar.walk()] == ["VCALENDAR", "VTIMEZONE", "STANDARD"]
    assert set(calendar.walk("STANDARD")[0]) == {"DTSTART", "TZOFFSETFROM", "TZOFFSETTO"}
