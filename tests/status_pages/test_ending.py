"""Those who heard of an incident are told of its end once, and only when it has ended."""

import re

import pytest
from django.urls import reverse

from apps.approvals.models import Rule
from apps.communications.incidents.incident_notices import notify_past_recipients
from apps.incidents import lifecycle
from apps.status_pages.models import Component, PendingUpdate, StatusPage
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.updates import post_update
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.approvals.support.second_accounts import approve
from tests.communications.support.subscribing import (
    ADA,
    amy,
    api_environment,
    create_subscriptions,
    deliver,
    list_emails,
    mail,
    organisation,
)
from tests.editor_pages import read_post_forms
from tests.errors import raises_code
from tests.support.clients import make_api_client, sign_in

__all__ = ["amy", "api_environment", "mail", "organisation"]

OFFLINE = "Keep offline."


@pytest.fixture
def inbox(organisation, provider_simulators):
    """Run the worker's tasks, and return the emails about incidents that an address has received."""
    create_subscriptions(organisation, ADA)

    def read(address=ADA):
        deliver()
        notify_past_recipients()
        deliver()
        return [email for email in list_emails(provider_simulators, address) if "subscription" not in email["subject"]]

    return read


@pytest.fixture
def cleo(organisation):
    """The approver of all external updates."""
    approvers = {"all_of": ["client-success-lead"]}
    Rule.objects.create(
        organisation=organisation, name="Review", kinds=["message.external"], required_approvers=approvers
    )
    return PersonFactory(organisation=organisation, roles=["client-success-lead"])


def list_labels(emails):
    return [email["subject"].partition(":")[0] for email in emails]


def test_api_update_cannot_announce_the_end_of_an_open_incident(incident, ian, inbox):
    client = make_api_client(ian)
    body = {"audience": "public", "text": "Links open.", "phase": "resolved", "instructions": OFFLINE}
    response = client.post(f"/api/v1/incidents/{incident.pk}/updates", body, "application/json")
    assert (response.status_code, response.json()["phase"]) == (201, "investigating")
    assert OFFLINE in inbox()[0]["text"]
    client.post(f"/api/v1/incidents/{incident.pk}/resolution", {}, "application/json")
    emails = inbox()
    assert list_labels(emails) == ["Investigating", "Resolved"]
    assert OFFLINE not in emails[1]["text"]
    assert re.search(r"\d+ \w{3} \d{4}, \d\d:\d\d [A-Z]+", emails[1]["text"])


def test_composer_offers_to_resolve_with_the_text(incident, ian, inbox):
    browser = sign_in(ian)
    body = {"audience": "public", "text": "Links open.", "phase": "resolved", "instructions": "Reload the page."}
    response = browser.post(reverse("status_pages:compose", args=[incident.pk]), body)
    assert "data-resolution-offer" in response.text
    url = reverse("incidents:resolve", args=[incident.pk])
    [offer] = [form.data for form in read_post_forms(response.text) if "from_composer" in form.data]
    response = browser.post(url, offer)
    incident.refresh_from_db()
    assert (response.status_code, incident.resolved_at, inbox()) == (200, None, [])

    [resolution] = [form.data for form in read_post_forms(response.text) if "draft_text" in form.data]
    assert "1 subscriber will be emailed." in browser.post(url, resolution, follow=True).text
    [email] = inbox()
    assert email["subject"] == f"Resolved: {incident.title}"
    assert all(body[name] in email["text"] for name in ("text", "instructions"))


def test_stakeholder_gets_no_second_end_with_the_public(incident, ian, stella, inbox):
    subscriptions.follow_incident(incident, by=stella)
    post_update(incident, by=ian, audience="public", text="Links fail.")
    inbox()
    sign_in(ian).post(reverse("incidents:resolve", args=[incident.pk]), {"audience": "stakeholder", "text": "Done."})
    assert list_labels(inbox()) == list_labels(inbox(stella.email)) == ["Investigating", "Resolved"]


def test_update_that_is_approved_after_the_resolution_has_no_instructions(incident, ian, cleo, inbox):
    late = post_update(incident, by=ian, audience="public", text="Links fail.", instructions=OFFLINE)
    lifecycle.resolve(incident, by=ian)
    approve(late, cleo)
    consume_events()
    approve(PendingUpdate.objects.get(phase="resolved").approval_request, cleo)
    emails = inbox()
    assert list_labels(emails) == ["Investigating", "Resolved"]
    assert OFFLINE not in str(emails)


def test_late_approval_cannot_contradict_the_incident(incident, ian, cleo, inbox):
    approve(post_update(incident, by=ian, audience="public", text="Links fail."), cleo)
    late = post_update(incident, by=ian, audience="public", text="Links still fail.")
    url = reverse("incidents:resolve", args=[incident.pk])
    assert "needs approval before it is posted" in sign_in(ian).post(url, follow=True).text
    consume_events()
    first_end = PendingUpdate.objects.get(phase="resolved")
    lifecycle.reopen(incident, by=ian, reason="It fails again.")
    with raises_code("stale_plan"):
        approve(first_end.approval_request, cleo)

    lifecycle.resolve(incident, by=ian)
    consume_events()
    approve(PendingUpdate.objects.exclude(pk=first_end.pk).get(phase="resolved").approval_request, cleo)
    for outdated in (late, first_end.approval_request):
        with raises_code("stale_plan"):
            approve(outdated, cleo)
    assert list_labels(inbox()) == ["Investigating", "Resolved"]


def test_resolution_that_awaits_approval_for_stakeholders_does_not_replace_the_public_one(incident, ian, cleo):
    approve(post_update(incident, by=ian, audience="public", text="Links fail."), cleo)
    sign_in(ian).post(reverse("incidents:resolve", args=[incident.pk]), {"audience": "stakeholder", "text": "Done."})
    consume_events()
    resolutions = PendingUpdate.objects.filter(phase="resolved")
    assert sorted(resolutions.values_list("audience", flat=True)) == ["public", "stakeholder"]


def test_confirmation_says_why_a_public_update_reaches_no_one(organisation, incident, ian):
    def post(text):
        url = reverse("status_pages:compose", args=[incident.pk])
        return sign_in(ian).post(url, {"audience": "public", "text": text}, follow=True).text

    assert "Update posted. No subscribers will be emailed." in post("One")
    Component.objects.all().delete()
    assert "which lists no affected environment" in post("Two")
    StatusPage.objects.update(open=False, email_connection=None)
    assert "so customers cannot see it there. No subscribers will be emailed, because" in post("Three")


def test_home_announces_changes_and_shows_the_resolution(incident, ian, stella):
    reader = sign_in(stella)

    def read_announcement():
        return re.search(r'data-announce="([^"]*)"', reader.get(reverse("status_pages:home_poll")).text)[1]

    assert incident.title in read_announcement()
    post_update(incident, by=ian, audience="stakeholder", text="Links fail.", instructions=OFFLINE)
    assert all(text in read_announcement() for text in ("Links fail.", OFFLINE))
    sign_in(ian).post(reverse("incidents:resolve", args=[incident.pk]), {"text": "Links open again."})
    assert "<p data-resolution>Links open again.</p>" in reader.get("/").text
