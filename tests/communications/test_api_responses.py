"""Response bodies of the communications API."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.approvals.models import ApprovalRequest, Rule
from apps.notifications.outbox import enqueue
from apps.status_pages.models import Component, StatusPage
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory


@pytest.fixture
def api(api_client_for, environment):
    admin = PersonFactory(organisation=environment.organisation, roles=["admin", "incident-commander"])
    return api_client_for(admin, scopes=("read", "write", "admin"))


def test_mention_policy_returns_saved_severities(api):
    assert api.get("/mention-policy").json()["channel_severities"] == []
    policy = {"channel_severities": ["P0"], "here_severities": ["P1"]}
    assert api.put("/mention-policy", policy).json() == policy


def test_chat_groups_return_saved_mapping(api, chat):
    path = f"/connections/{chat.pk}/groups"
    mapping = {"groups": {"incident-commander": "S0614TZR7"}}
    assert api.put(path, mapping).json() == mapping
    assert api.get(path).json() == mapping


def test_channels_include_notification_rule(api, chat):
    body = {"name": "Partners", "audience": "public", "connection": str(chat.pk)}
    rule = api.post("/notification-rules", body).json()
    assert api.get("/notification-rules").json() == {"items": [rule], "next": None}
    [channel] = api.get("/channels").json()["items"]
    assert channel["connection_name"] == "Slack"
    assert any("Partners" in purpose for purpose in channel["contents"])


def test_messages_show_delivery_status(api, incident, chat):
    enqueue(chat, "Links fail.", deduplication_key="example", scopes=(), incident=incident)
    messages = api.get(f"/incidents/{incident.pk}/messages").json()["items"]
    [message] = [message for message in messages if message["text"] == "Links fail."]
    assert message["connection"] == "Slack"
    assert message["person"] is None


def test_edited_update_has_correction_time(api, incident):
    update = api.post(f"/incidents/{incident.pk}/updates", {"audience": "stakeholder", "text": "Lynx fail."}).json()
    assert update["corrected_at"] is None
    corrected = api.put(f"/updates/{update['id']}", {"text": "Links fail."}).json()
    assert corrected["text"] == "Links fail."
    assert corrected["corrected_at"].endswith("Z")


def test_status_page_exclusion_returns_reason(api, incident):
    incident.externally_visible = False
    incident.save(update_fields=["externally_visible"])
    exclusion = api.post(f"/incidents/{incident.pk}/status-page-exclusion", {"reason": "Staff only"}).json()
    assert exclusion["incident"] == str(incident.pk)
    assert exclusion["reason"] == "Staff only"


def test_incident_subscription_is_listed_as_subscriber(api, incident, provider_simulators):
    mail = ConnectionFactory(organisation=incident.organisation, simulators=provider_simulators, provider="resend")
    StatusPage.objects.create(organisation=incident.organisation, open=True, email_connection=mail)
    assert api.get("/status-page").json()["email_connection"] == str(mail.pk)
    subscription = api.post(f"/incidents/{incident.pk}/subscription").json()
    [subscriber] = api.get("/subscribers").json()["items"]
    assert subscriber["id"] == subscription["id"]
    assert subscriber["address"] == subscription["address"]


@pytest.fixture
def announcement(environment):
    StatusPage.objects.create(organisation=environment.organisation, open=True)
    Component.objects.create(organisation=environment.organisation, environment=environment, name="Portal")
    starts_at = timezone.now() + timedelta(days=1)
    return {
        "title": "Upgrade",
        "components": ["Portal"],
        "starts_at": starts_at,
        "ends_at": starts_at + timedelta(hours=1),
    }


def test_revised_maintenance_is_listed(api, announcement):
    maintenance = api.post("/maintenance", announcement).json()
    revised = api.put(f"/maintenance/{maintenance['id']}", {**announcement, "title": "Database upgrade"}).json()
    assert revised == {**maintenance, "title": "Database upgrade"}
    assert api.get("/maintenance").json()["items"] == [revised]


def test_maintenance_that_needs_approval_returns_the_request(api, announcement, environment):
    PersonFactory(organisation=environment.organisation, roles=["client-success-lead"])
    Rule.objects.create(
        organisation=environment.organisation,
        name="Review external messages",
        kinds=["message.external"],
        required_approvers={"all_of": ["client-success-lead"]},
    )
    response = api.post("/maintenance", announcement)
    assert response.status_code == 202
    assert response.json()["approval"] == str(ApprovalRequest.objects.get().pk)
