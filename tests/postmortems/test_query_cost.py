"""Reading one incident's history does not read that of the others.

Postgres joins small tables differently, so these tests count the kinds of subquery in a plan instead of rows.
"""

from django.db import connection
from django.test.utils import CaptureQueriesContext

from apps.accounts.permissions import NO_VISIBILITY
from apps.incidents.duplicates import build_incident_filter
from apps.postmortems.timeline_selection import list_candidates
from apps.timeline.models import Event


def test_incident_filter_finds_the_duplicates_before_any_join(incident):
    query_plan = Event.objects.filter(build_incident_filter(incident.pk)).explain()

    assert query_plan.count("InitPlan 1\n") == 1


def test_timeline_candidates_are_not_found_by_testing_every_event(incident):
    with CaptureQueriesContext(connection) as queries:
        assert list_candidates(incident, selected=[1])

    with connection.cursor() as cursor:
        for query in queries.captured_queries:
            cursor.execute(f"EXPLAIN {query['sql']}")
            assert str(cursor.fetchall()).count("(id = (hashed SubPlan") == 0, query["sql"]


def test_hidden_incident_matches_nothing(incident):
    assert not Event.objects.filter(build_incident_filter(incident.pk, visibility=NO_VISIBILITY))
