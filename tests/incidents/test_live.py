"""What the streams of incidents send, and to whom."""

from __future__ import annotations

import json
import re

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from apps.accounts import lifecycle
from apps.communications.updates.lifecycle import post_update
from apps.incidents import notes, streams
from apps.timeline.audit_log import SYSTEM
from apps.timeline.live import topics
from apps.timeline.models import Event
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


@pytest.fixture
def news(incident, ian):
    """An internal note and a public word, as the hub reads them."""
    notes.note(incident, by=ian, text="canary\nof two lines")
    post_update(incident, by=ian, audience="public", text="for all")
    return list(Event.objects.filter(incident=incident).exclude(kind="incident.declared").order_by("seq"))


def frames(incident, name, audience, news):
    topic = topics.Topic(incident.organisation_id, name, str(incident.pk), audience)
    return topics.frames_for(topic, news)


def test_programs_get_each_event_once_as_json_on_one_line(incident, news):
    sent = frames(incident, "incident-items", streams.INSIDE, news)
    assert [seq for seq, _ in sent] == [event.seq for event in news]
    assert all("\n" not in text for _, text in sent)
    assert [json.loads(text)["kind"] for _, text in sent] == ["incident.noted", "update.posted"]


def test_outsiders_streams_carry_nothing_internal(incident, news):
    sent = frames(incident, "incident-items-for-outsiders", streams.OUTSIDE, news)
    assert [json.loads(text)["kind"] for _, text in sent] == ["update.posted"]
    (_, fragment), *more = frames(incident, "status", streams.OUTSIDE, news)
    page = fragment.unlike({})
    assert "for all" in page
    assert "canary" not in page
    assert more == []


def test_a_note_does_not_even_wake_the_status_page(incident, news):
    assert frames(incident, "status", streams.OUTSIDE, news[:1]) == []


def test_many_events_at_once_are_one_frame_of_a_page(incident, news):
    for name in ("incident", "incident-oldest-first"):
        ((seq, fragment),) = frames(incident, name, streams.INSIDE, news)
        assert seq == news[-1].seq
        assert "canary" in fragment.unlike({})


def test_production_is_read_and_shown_anew_only_after_events_that_touch_it(incident, news):
    home = topics.Topic(incident.organisation_id, "now", str(incident.organisation_id), streams.INSIDE)
    moved = Event(kind="environment.changed", subject_kind="environment", seq=news[-1].seq + 1)
    shown, queries = [], []
    for some in (news, [*news, moved]):
        with CaptureQueriesContext(connection) as asked:
            ((_, fragment),) = topics.frames_for(home, some)
        shown.append({re.search('"#(.+?)"', name)[1] for name in fragment.parts})
        queries.append(len(asked))
    assert shown[1] - shown[0] == {"now-production"}
    assert shown[0] == {"now-incidents", "now-promised", "now-news"}
    assert queries[0] < queries[1]


def test_events_of_another_incident_send_nothing(environment, incident, news):
    other = IncidentFactory(environment=environment)
    for name, audience in (
        ("incident", streams.INSIDE),
        ("incident-items", streams.INSIDE),
        ("status", streams.OUTSIDE),
    ):
        assert frames(other, name, audience, news) == []


def test_a_stream_ends_when_its_reader_may_no_longer_see_the_inside(incident, ian, stella):
    inside, outside = streams.still(ian, streams.INSIDE, incident), streams.still(stella, streams.OUTSIDE, incident)
    assert inside()
    assert outside()
    lifecycle.take_role(ian, ian.roles.get(), by=SYSTEM)
    lifecycle.deactivate_person(stella, by=SYSTEM)
    assert not inside()
    assert not outside()
