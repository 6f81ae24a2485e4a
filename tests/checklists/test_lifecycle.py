"""Checklist creation and item completion history."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import DatabaseError, connections, transaction

from apps.accounts.permissions import FULL_VISIBILITY
from apps.checklists import lifecycle
from apps.checklists.models import Checklist, Item, ItemCompletion
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.dashboard.due_items import get_open_items
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.checklists.conftest import ITEMS


def test_opening_checklist_is_idempotent(incident, checklist):
    reopened = lifecycle.create_checklist(incident, checklist.rollback_id, checklist.title, ITEMS, by=SYSTEM)
    assert reopened == checklist
    assert Checklist.objects.count() == 1
    assert [item.text for item in checklist.items.all()] == [item["text"] for item in ITEMS]


def test_latest_completion_wins_and_history_is_kept(item, ian, tess):
    lifecycle.set_item_result(item, by=ian, result="done", note="Same counts", evidence="https://counts.example/1")
    lifecycle.set_item_result(item, by=tess, result="undone", note="One table was missing")
    lifecycle.set_item_result(item, by=tess, result="not_applicable")
    item.refresh_from_db()
    assert item.state == "not_applicable"
    assert [tick.result for tick in item.completions.all()] == ["not_applicable", "undone", "done"]
    assert item.latest_completion.person == tess
    events = Event.objects.filter(kind__startswith="checklist.item").order_by("pk")
    assert [event.text for event in events] == [
        "Ian Commander completed: Compare row counts – Same counts",
        "Tess Technical reopened: Compare row counts – One table was missing",
        "Tess Technical marked as not applicable: Compare row counts",
    ]
    assert {event.incident_id for event in events} == {item.checklist.incident_id}


def test_double_click_records_one_completion(item, ian):
    lifecycle.set_item_result(item, by=ian, result="done")
    lifecycle.set_item_result(item, by=ian, result="done")
    assert ItemCompletion.objects.count() == 1


def test_completing_item_requires_permission(item, stella, mallory):
    # Stella is a stakeholder, and Mallory belongs to another organisation.
    for person in (stella, mallory):
        with pytest.raises(ForbiddenError):
            lifecycle.set_item_result(item, by=person, result="done")
    assert not ItemCompletion.objects.exists()


@pytest.mark.parametrize(
    "fields", [{"result": "perhaps"}, {"result": "undone"}, {"result": "done", "note": "x" * 5000}]
)
def test_invalid_completion_is_rejected(item, ian, fields):
    with pytest.raises(InvalidInputError):
        lifecycle.set_item_result(item, by=ian, **fields)
    item.refresh_from_db()
    assert item.state == "open"


def test_open_item_with_due_time_is_a_follow_up(item, ian, environment):
    follow_ups = get_open_items(environment.organisation_id, FULL_VISIBILITY)
    assert [follow_up.text for follow_up in follow_ups] == ["Compare row counts"]
    lifecycle.set_item_result(item, by=ian, result="done")
    assert not get_open_items(environment.organisation_id, FULL_VISIBILITY)


@pytest.mark.django_db(transaction=True)
def test_concurrent_completions_record_one_per_item(checklist, ian, tess):
    first, second, third = checklist.items.all()

    def complete_item(pair):
        """Complete the item in an (item, person) pair on this thread's own connection."""
        try:
            lifecycle.set_item_result(pair[0], by=pair[1], result="done")
        finally:
            connections.close_all()

    with ThreadPoolExecutor(6) as threads:
        list(threads.map(complete_item, [(item, person) for item in (first, second, third) for person in (ian, tess)]))
    assert ItemCompletion.objects.count() == 3
    assert set(Item.objects.values_list("state", flat=True)) == {"done"}


@pytest.mark.django_db(transaction=True)
def test_completions_are_immutable_in_database(item, ian):
    lifecycle.set_item_result(item, by=ian, result="done")
    with pytest.raises(DatabaseError, match="immutable"), transaction.atomic():
        ItemCompletion.objects.update(result="not_applicable")
