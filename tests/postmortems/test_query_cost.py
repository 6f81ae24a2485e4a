"""Reading one incident's history does not read that of the others."""

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from apps.accounts.permissions import NO_VISIBILITY
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.events import NOTE_ADDED
from apps.postmortems.timeline_selection import list_candidates
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.db_scans import EVENTS, count_scanned_rows
from tests.incidents.factories import IncidentFactory

OTHER_EVENT_COUNT = 200


@pytest.fixture
def busy_log(incident, environment):
    """Add another incident's events, and make Postgres plan as for a large log: with indexes and hash joins."""
    other = IncidentFactory(environment=environment)
    for _ in range(OTHER_EVENT_COUNT):
        record_event(NOTE_ADDED, other, by=SYSTEM, incident=other, note="Restarted the workers.")
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL enable_seqscan = off")
        cursor.execute("SET LOCAL enable_nestloop = off")


def test_incident_filter_needs_no_join(incident, busy_log):
    with count_scanned_rows() as scanned_rows:
        assert list(Event.objects.filter(build_incident_filter(incident.pk)))

    assert scanned_rows[EVENTS] < OTHER_EVENT_COUNT


def test_timeline_candidates_are_not_found_by_testing_every_event(incident):
    with CaptureQueriesContext(connection) as queries:
        assert list_candidates(incident)

    with connection.cursor() as cursor:
        for query in queries.captured_queries:
            cursor.execute(f"EXPLAIN {query['sql']}")
            assert str(cursor.fetchall()).count("(id = (hashed SubPlan") == 0, query["sql"]


def test_hidden_incident_matches_nothing(incident):
    assert not Event.objects.filter(build_incident_filter(incident.pk, visibility=NO_VISIBILITY))
