"""On-call shifts in a personal calendar feed."""

from datetime import timedelta

import icalendar
from django.test import Client
from django.utils import timezone

from apps.drills import calendar_feed
from apps.people.on_call import rotations
from apps.people.on_call.calendar_events import iter_shift_events
from tests.people.on_call_fixtures import beth, rotation, theo
from tests.support.clients import sign_in

__all__ = ["beth", "rotation", "theo"]
HOUR, WEEK = timedelta(hours=1), timedelta(days=7)


def list_shifts(person, now):
    return [(event.uid, event.start, event.end, event.summary) for event in iter_shift_events(person, now)]


def test_feed_has_only_its_own_users_shifts(rotation, theo, beth, ada):
    assert "Create calendar feed" in sign_in(theo).get("/people/on-call/").text
    feeds = [Client().get(calendar_feed.build_url(calendar_feed.create(by=user, name="Phone"))) for user in (theo, ada)]
    own, other = (icalendar.Calendar.from_ical(feed.content).walk("VEVENT") for feed in feeds)

    assert {str(event["SUMMARY"]) for event in own} == {"On call: primary"}
    assert (len(own), len({event["UID"] for event in own}), other) == (27, 27, [])
    assert own[0].start <= timezone.now() < own[0].end == list_shifts(beth, timezone.now())[0][1]


def test_override_moves_part_of_a_shift_and_events_stay_the_same_while_they_run(rotation, theo, beth):
    now = timezone.now().replace(microsecond=0)
    _, shift_start, shift_end, _ = list_shifts(theo, now)[0]
    start, end = now + HOUR, now + 3 * HOUR
    rotations.create_override(rotation, by=theo, person=beth, starts_at=start, ends_at=end)

    before, after, *_ = list_shifts(theo, now)
    cover = list_shifts(beth, now)[0]
    assert (before[1:3], after[1:3]) == ((shift_start, start), (end, shift_end))
    assert cover[1:] == (start, end, "On call: primary (override)")
    assert list_shifts(beth, start + HOUR)[0] == cover
    assert list_shifts(theo, end + HOUR)[0] == list_shifts(theo, shift_end - HOUR)[0] == after


def test_override_across_a_handover_is_one_event(rotation, theo, ada):
    now = timezone.now()
    rotations.create_override(rotation, by=ada, person=ada, starts_at=now + HOUR, ends_at=now + 3 * WEEK)
    assert len(list_shifts(ada, now)) == 1
    assert list_shifts(ada, now + 2 * WEEK) == list_shifts(ada, now)


def test_edit_keeps_the_running_shifts_event(team, rotation, theo, beth, ada):
    running = list_shifts(theo, timezone.now())[0]
    rotations.set_rotation(team, by=ada, duty="primary", people=[beth], days=1)
    assert [(uid, end) for uid, _, end, _ in list_shifts(theo, timezone.now())] == [(running[0], running[2])]
