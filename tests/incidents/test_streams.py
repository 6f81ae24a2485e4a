"""What the incident streams send to each audience."""

from __future__ import annotations

import json
import re

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from apps.accounts import lifecycle
from apps.incidents.timeline import notes, streams
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.live import topics
from apps.timeline.models import Event
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


@pytest.fixture
def new_events(incident, ian):
    """The events of an internal note and a public update, as the hub reads them."""
    notes.add_note(incident, by=ian, text="canary\nof two lines")
    post_update(incident, by=ian, audience="public", text="for all")
    return list(Event.objects.filter(incident=incident).exclude(kind="incident.declared").order_by("seq"))


def get_frames(incident, name, audience, events):
    topic = topics.Topic(incident.organisation_id, name, str(incident.pk), audience)
    return topics.build_frames(topic, events)


def test_api_stream_sends_each_event_once_as_single_line_json(incident, new_events):
    sent_frames = get_frames(incident, "incident-items", streams.INTERNAL, new_events)
    assert [seq for seq, _ in sent_frames] == [event.seq for event in new_events]
    assert all("\n" not in text for _, text in sent_frames)
    assert [json.loads(text)["kind"] for _, text in sent_frames] == ["incident.noted", "update.posted"]


def test_external_streams_omit_internal_events(incident, new_events):
    sent_frames = get_frames(incident, "incident-items-for-outsiders", streams.EXTERNAL, new_events)
    assert [json.loads(text)["kind"] for _, text in sent_frames] == ["update.posted"]
    (_, fragment), *extra_frames = get_frames(incident, "status", streams.EXTERNAL, new_events)
    html = fragment.diff({})
    assert "for all" in html
    assert "canary" not in html
    assert extra_frames == []


def test_note_sends_no_status_page_frame(incident, new_events):
    assert get_frames(incident, "status", streams.EXTERNAL, new_events[:1]) == []


def test_event_batch_renders_one_page_frame(incident, new_events):
    for name in ("incident", "incident-oldest-first"):
        ((seq, fragment),) = get_frames(incident, name, streams.INTERNAL, new_events)
        assert seq == new_events[-1].seq
        assert "canary" in fragment.diff({})


def test_production_panel_rerenders_only_on_relevant_events(incident, new_events):
    home_topic = topics.Topic(incident.organisation_id, "now", str(incident.organisation_id), streams.INTERNAL)
    environment_event = Event(kind="environment.changed", subject_kind="environment", seq=new_events[-1].seq + 1)
    # Render without, then with, an event that affects the production panel.
    rendered_ids, query_counts = [], []
    for batch in (new_events, [*new_events, environment_event]):
        with CaptureQueriesContext(connection) as captured:
            ((_, fragment),) = topics.build_frames(home_topic, batch)
        rendered_ids.append({re.search('"#(.+?)"', name)[1] for name in fragment.parts})
        query_counts.append(len(captured))
    assert rendered_ids[1] - rendered_ids[0] == {"now-production"}
    assert rendered_ids[0] == {"now-incidents", "now-news"}
    assert query_counts[0] < query_counts[1]


def test_events_of_another_incident_send_nothing(environment, incident, new_events):
    other = IncidentFactory(environment=environment)
    for name, audience in (
        ("incident", streams.INTERNAL),
        ("incident-items", streams.INTERNAL),
        ("status", streams.EXTERNAL),
    ):
        assert get_frames(other, name, audience, new_events) == []


def test_stream_ends_when_reader_loses_access(incident, ian, stella):
    has_internal_access, has_external_access = (
        streams.build_access_check(ian, streams.INTERNAL, incident),
        streams.build_access_check(stella, streams.EXTERNAL, incident),
    )
    assert has_internal_access()
    assert has_external_access()
    lifecycle.revoke_role(ian, ian.roles.get(), by=SYSTEM)
    lifecycle.deactivate_person(stella, by=SYSTEM)
    assert not has_internal_access()
    assert not has_external_access()
