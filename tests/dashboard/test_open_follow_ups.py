"""The list of the open follow-ups of all incidents."""

import re
from copy import copy
from datetime import timedelta
from uuid import uuid4

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts.models import RoleAssignment
from apps.approvals.requests.acknowledgements import require_from_holders
from apps.checklists import lifecycle as checklists
from apps.checklists.models import Item, ItemKind
from apps.core.list_pages import PAGE_SIZE
from apps.drills.models import Drill
from apps.incidents import lifecycle
from apps.incidents.follow_ups import list_open_follow_ups
from apps.incidents.lifecycle import merging
from apps.playbooks.models import Playbook
from apps.status_pages.updates import post_update
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.db_triggers import constraints_disabled
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory, create_responder_for
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.support.clients import sign_in

URL = "/incidents/follow-ups/"


def add_item(incident, text, *, hours=None, rollback_id=None, **fields):
    due_at = None if hours is None else timezone.now() + timedelta(hours=hours)
    items = [{"text": text, "due_at": due_at, **fields}]
    return checklists.create_checklist(incident, rollback_id, "Review", items, by=SYSTEM, key=text).items.get()


def get_rows(client, **params):
    return [row for rows in client.get(URL, params).context["sections"].values() for row in rows]


def list_follow_ups(client, **params):
    return [follow_up for row in get_rows(client, **params) for follow_up in row.group.follow_ups]


def list_titles(client, **params):
    return [follow_up.title for follow_up in list_follow_ups(client, **params)]


@transaction.atomic
def add_acknowledgement(incident, run, person):
    approval_request = copy(run.approval_request)
    approval_request.incident = incident
    holders = RoleAssignment.objects.filter(person=person)
    (acknowledgement,) = require_from_holders(approval_request, holders, within_minutes=180, reason="Break-glass")
    return acknowledgement


@pytest.fixture
def billing_incident(scenario):
    service = ServiceFactory(organisation=scenario.organisation, slug="billing")
    return IncidentFactory(environment=EnvironmentFactory(service=service), title="Invoices fail")


def test_list_agrees_with_each_incident_and_is_ordered_by_due_time(scenario, billing_incident):
    incident = scenario.incident
    undated = add_item(incident, "Undated")
    overdue = add_item(billing_incident, "Overdue", hours=-1)
    later = add_item(billing_incident, "Later", hours=9)
    acknowledgement = add_acknowledgement(incident, scenario.propose(ONLY_HOSTING), scenario.ava)
    post_update(incident, by=scenario.rae, audience="stakeholder", text="Links fail.", next_update_minutes=15)
    update = post_update(incident, by=scenario.rae, audience="stakeholder", text="No change.", next_update_minutes=30)
    post_update(billing_incident, by=scenario.rae, audience="stakeholder", text="Failing.", next_update_minutes=15)
    lifecycle.resolve(billing_incident, by=scenario.rae)

    listed = list_follow_ups(sign_in(scenario.rae))

    summary = Item.objects.get(kind=ItemKind.SUMMARY_UPDATE)  # due a day after the resolution
    assert [row.pk for row in listed] == [row.pk for row in (overdue, update, acknowledgement, later, summary, undated)]
    assert set(listed) == {*list_open_follow_ups(incident), *list_open_follow_ups(billing_incident)}


def test_duplicate_is_listed_once_under_its_survivor_and_a_drill_is_omitted(scenario, billing_incident):
    run = scenario.propose(ONLY_HOSTING)
    duplicate = IncidentFactory(environment=scenario.environment)
    add_item(duplicate, "Inherited")
    add_acknowledgement(duplicate, run, scenario.ava)
    merging.merge(duplicate, scenario.incident, by=scenario.rae)
    add_item(billing_incident, "Practice")
    with constraints_disabled():
        Drill.objects.create(
            organisation=scenario.organisation,
            playbook=Playbook.objects.first(),
            day=timezone.localdate(),
            incident=billing_incident,
        )
    assert [row.incident for row in get_rows(sign_in(scenario.rae))] == [scenario.incident] * 2


def test_hidden_incidents_and_runs_are_omitted(scenario, billing_incident):
    hidden_run = scenario.propose(ONLY_HOSTING)
    add_item(scenario.incident, "Hidden incident")
    add_item(billing_incident, "Hidden run", rollback_id=hidden_run.pk)
    add_acknowledgement(billing_incident, hidden_run, scenario.ava)
    post_update(scenario.incident, by=scenario.rae, audience="stakeholder", text="Links fail.", next_update_minutes=15)
    add_item(billing_incident, "Visible")
    assert list_titles(sign_in(create_responder_for(billing_incident.service))) == ["Visible"]
    assert len(list_titles(sign_in(scenario.rae))) == 5


def test_items_can_be_checked_off_only_with_permission(scenario, billing_incident):
    add_item(billing_incident, "Call")
    disabled_box_re = re.compile(r'role="checkbox"[^>]*disabled')
    assert disabled_box_re.search(sign_in(create_responder_for(billing_incident.service)).get(URL).text)
    assert not disabled_box_re.search(sign_in(scenario.rae).get(URL).text)


def test_completed_item_stays_long_enough_to_be_reopened(scenario, monkeypatch):
    item = add_item(scenario.incident, "Call")
    client = sign_in(scenario.rae)
    response = client.post("/checklist-items/completions/", {"completion": f"{item.pk}:done", "next": URL})
    assert f'value="{item.pk}:undone"' in client.get(response.url).text
    monkeypatch.setattr("apps.dashboard.open_follow_ups.KEEP_IN_PLACE", timedelta())
    assert list_titles(client) == []


def test_list_is_filtered_by_owner_and_by_text(scenario, billing_incident):
    add_item(scenario.incident, "Assigned", hours=1, owner=scenario.rae)
    add_item(scenario.incident, "By role", hours=2, role="incident-commander")
    colleague = PersonFactory(organisation=scenario.organisation, roles=["technical-lead"])
    add_item(billing_incident, "Delegated", hours=3, owner=colleague)
    client = sign_in(scenario.rae)
    assert list_titles(client, mine=1) == ["Assigned", "By role"]
    assert list_titles(client, find="invoices") == ["Delegated"]


def test_pages_keep_a_checklist_together_at_a_constant_query_count(scenario):
    client = sign_in(scenario.rae)

    def count_queries():
        client.get(URL)  # fills the caches
        with CaptureQueriesContext(connection) as queries:
            client.get(URL)
        return len(queries)

    add_item(scenario.incident, "First", hours=0, owner=scenario.rae)
    query_count = count_queries()
    for number in range(1, PAGE_SIZE - 1):
        add_item(IncidentFactory(environment=scenario.environment), f"Task {number}", hours=number, owner=scenario.rae)
    items = [{"text": "Check", "due_at": timezone.now() + timedelta(days=2)}] * 4
    checklists.create_checklist(scenario.incident, uuid4(), "Data integrity", items, by=SYSTEM)
    add_item(scenario.incident, "Last")

    assert count_queries() == query_count
    assert [len(row.group.follow_ups) for row in get_rows(client)] == [1] * (PAGE_SIZE - 1) + [4]
    assert list_titles(client, page=2) == ["Last"]
