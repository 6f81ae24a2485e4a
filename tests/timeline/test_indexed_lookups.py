"""Lookups in the audit log read the events about their subject, however many others there are."""

import pytest
from django.db import connection

from apps.accounts.lifecycle import is_past_undo_window
from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.defaults import list_unstaffed_rules
from apps.approvals.rules.standard_rules import create_missing_rules
from apps.incidents import events
from apps.status_pages.status_page.stakeholder_home import get_incidents
from apps.timeline.audit_log import record_event
from tests.accounts.factories import PersonFactory
from tests.db_scans import EVENTS, count_scanned_rows
from tests.incidents.factories import IncidentFactory

UNRELATED_EVENTS = 200
LOOKUPS = {
    "default rules": lambda person: list_unstaffed_rules(person.organisation),
    "stakeholders' incidents": lambda person: list(get_incidents(person.organisation, FULL_VISIBILITY)),
    "deactivations": is_past_undo_window,
}


@pytest.mark.parametrize("lookup", LOOKUPS.values(), ids=LOOKUPS)
def test_lookup_skips_unrelated_events(db, lookup):
    incident = IncidentFactory()
    person = PersonFactory(organisation=incident.organisation)
    create_missing_rules(person.organisation)
    for _ in range(UNRELATED_EVENTS):
        record_event(events.NOTE_ADDED, incident, by=person, incident=incident, note="Restarted the workers.")
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL enable_seqscan = off")  # which Postgres prefers for a table as small as this

    with count_scanned_rows() as scanned_rows:
        lookup(person)

    assert scanned_rows[EVENTS] < UNRELATED_EVENTS
