"""Versions before 0.10.0 stored no kind, which a migration derives from their fixed titles."""

from uuid import uuid4

import pytest

from apps.checklists.models import Checklist
from tests.incidents.factories import IncidentFactory
from tests.support.migrations import run_migration_sql


@pytest.mark.django_db
def test_migration_classifies_only_the_incidents_own_checklists_without_a_kind():
    incident = IncidentFactory()
    cases = [
        ("", None, "Tasks", "tasks"),
        ("", None, "Post-mortem action items", "action_items"),
        ("", None, "So that it does not happen again", "action_items"),
        ("", None, "External follow-ups", "external_follow_ups"),
        ("", None, "What those outside are owed", "external_follow_ups"),
        ("", None, "Tasks for later", "general"),
        ("", uuid4(), "Tasks", "general"),
        ("general", None, "Tasks", "general"),
        ("action_items", None, "Any title", "action_items"),
    ]
    expected = {}
    for kind, rollback_id, title, expected_kind in cases:
        checklist = Checklist.objects.create(
            organisation=incident.organisation, incident=incident, kind=kind, rollback_id=rollback_id, title=title
        )
        expected[checklist.pk] = expected_kind

    run_migration_sql("checklists.0007_backfill_kinds")

    assert dict(Checklist.objects.values_list("pk", "kind")) == expected
