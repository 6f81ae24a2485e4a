"""Correcting an update: readers see the new text and the audit log keeps the original."""

from __future__ import annotations

import re

import pytest

from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.chat import live_messages
from apps.communications.incidents.routes import create_route
from apps.incidents.lifecycle.corrections import correct as correct_incident
from apps.incidents.timeline.streams import EXTERNAL, get_visible_events
from apps.notifications.kinds import NotificationKind
from apps.notifications.outbox import enqueue
from apps.status_pages.models import Update
from apps.status_pages.updates.corrections import correct_update
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.support.second_accounts import approve
from tests.communications.support.paging_routes import deliver
from tests.errors import raises_code
from tests.providers.factories import ConnectionFactory

ORIGINAL_TEXT, CORRECTED_TEXT = "Northwind cannot see thier invoices.", "Some clients cannot see their invoices."


def test_external_readers_see_only_corrected_text(incident, ian, browser_for):
    update = post_update(incident, by=ian, audience="stakeholder", text=ORIGINAL_TEXT)
    path = f"/incidents/{incident.pk}/updates/{update.pk}/"
    assert browser_for(ian).post(path, {"text": CORRECTED_TEXT}).status_code == 302
    html = browser_for(ian).get(incident.status_url).content.decode()
    assert CORRECTED_TEXT in html
    assert "edited" in html
    assert "Northwind" not in html
    assert Event.objects.get(kind="update.posted").details["text"] == ORIGINAL_TEXT
    assert "Northwind" not in str([event.text for event in get_visible_events(incident.pk, EXTERNAL)])


def test_correcting_approved_update_requires_approval(incident, ian):
    cleo = PersonFactory(organisation=incident.organisation, name="Cleo", roles=["client-success-lead"])
    other_commander = PersonFactory(organisation=incident.organisation, name="Sam", roles=["incident-commander"])
    Rule.objects.create(
        organisation=incident.organisation,
        name="Review external messages",
        kinds=["message.external"],
        required_approvers={"all_of": ["client-success-lead"]},
    )
    approval_request = post_update(incident, by=ian, audience="public", text=ORIGINAL_TEXT)
    questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=cleo)
    correction_request = correct_update(Update.objects.get(), by=other_commander, text=CORRECTED_TEXT)
    assert isinstance(correction_request, ApprovalRequest)
    assert Update.objects.get().text == ORIGINAL_TEXT
    questions.cast_vote(correction_request, Ballot("approve", correction_request.content_hash), by=cleo)
    assert Update.objects.get().text == CORRECTED_TEXT


@pytest.mark.django_db(transaction=True)
def test_correction_reaches_original_destinations(incident, ian, slack, provider_simulators):
    amy = PersonFactory(organisation=incident.organisation, roles=["admin"])
    provider_simulators.update_settings("pagerduty", event_delay_seconds=0)
    pager = ConnectionFactory(organisation=incident.organisation, simulators=provider_simulators, provider="pagerduty")
    create_route(incident.organisation, by=amy, name="Team", audience="internal", connection=slack.connection)
    enqueue(
        pager,
        "P1 Portal: it is down",
        deduplication_key="alarm:1",
        kind=NotificationKind.ALERT,
        scopes=(),
        incident=incident,
    )
    update = post_update(incident, by=ian, audience="internal", text=ORIGINAL_TEXT)
    deliver()
    assert ORIGINAL_TEXT in str(slack.list_messages())
    # The PagerDuty incident appears shortly after its alert.
    provider_simulators.advance(60)
    correct_update(update, by=ian, text=CORRECTED_TEXT)
    correct_incident(incident, by=ian, title="Invoices are empty")
    deliver()
    live_messages.refresh_due()
    assert (ORIGINAL_TEXT in str(slack.list_messages()), CORRECTED_TEXT in str(slack.list_messages())) == (False, True)
    notes = [entry for entry in provider_simulators.journal("pagerduty") if entry["path"].endswith("/notes")]
    assert re.search(r"changed the title to \S+Invoices are empty", str(notes))


def test_approved_correction_does_not_undo_a_newer_one(incident, ian):
    cleo = PersonFactory(organisation=incident.organisation, roles=["client-success-lead"])
    update = post_update(incident, by=ian, audience="public", text=ORIGINAL_TEXT)
    Rule.objects.create(
        organisation=incident.organisation,
        name="Review external messages",
        kinds=["message.external"],
        required_approvers={"all_of": ["client-success-lead"]},
    )
    outdated = correct_update(update, by=ian, text="Northwind cannot see their invoices.")
    approve(correct_update(update, by=ian, text=CORRECTED_TEXT), cleo)
    with raises_code("stale_plan"):
        approve(outdated, cleo)
    approve(correct_update(update, by=ian, text="Invoices are unavailable."), cleo)
    assert Update.objects.get().text == "Invoices are unavailable."
