"""Planned maintenance: status page display, subscriber emails, changes and approval."""

from __future__ import annotations

import re
from dataclasses import replace
from datetime import timedelta
from xml.etree import ElementTree

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import Visibility
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import get_facts
from apps.deployments.scheduling.windows import plan_window
from apps.deployments.services import archiving
from apps.notifications.models import Notification
from apps.status_pages import status_labels
from apps.status_pages.maintenance import lifecycle
from apps.status_pages.maintenance.publishing import Announcement
from apps.status_pages.models import Component, Maintenance, StatusPage
from apps.status_pages.status_page import public_page
from apps.status_pages.status_page.stakeholder_home import build_home
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.subscribers.maintenance_notifications import notify_of_maintenance
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.approvals.support.second_accounts import approve
from tests.communications.support.subscribing import ADA, deliver, list_emails
from tests.deployments.factories import EnvironmentFactory
from tests.errors import raises_code
from tests.incidents.factories import create_production_environment
from tests.providers.factories import ConnectionFactory

PAGE = "/status/motion/"
HOUR = timedelta(hours=1)


@pytest.fixture
def portal(environment, provider_simulators):
    """A component of an open status page that emails its subscribers."""
    amy = PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")
    mail = ConnectionFactory(
        organisation=environment.organisation, simulators=provider_simulators, provider="resend", name="Mail"
    )
    names = {environment.pk: "The portal"}
    public_page.configure(environment.organisation, by=amy, open=True, intro="", names=names, email_connection=mail)
    return Component.objects.get()


def build_announcement(component, starts_in=HOUR, **overrides):
    start = timezone.now() + starts_in
    defaults = {"title": "Upgrade", "text": "Links open slowly.", "starts_at": start, "ends_at": start + HOUR}
    return Announcement(**{**defaults, "component_ids": (component.pk,), **overrides})


def test_page_lists_active_upcoming_and_past_maintenance(client, portal, ian):
    for title, starts_in in (("Next week", 24 * HOUR), ("Just now", -HOUR / 2), ("Tomorrow", 12 * HOUR)):
        lifecycle.announce(portal.organisation, build_announcement(portal, starts_in, title=title), by=ian)
    past = Maintenance.objects.create(
        organisation=portal.organisation,
        title="Last week",
        starts_at=timezone.now() - 30 * HOUR,
        ends_at=timezone.now() - 29 * HOUR,
    )
    past.components.create(organisation=portal.organisation, component=portal)
    html = client.get(PAGE).content.decode()
    assert "Maintenance in progress" in html
    positions = [html.index(title) for title in ("Just now", "Tomorrow", "Next week", "Past incidents", "Last week")]
    assert positions == sorted(positions)
    assert client.get(f"{PAGE}banner.json").json()["state"] == "maintenance"


def test_subscribers_are_emailed_on_announce_change_and_cancel(portal, ian, provider_simulators, browser_for):
    subscriptions.confirm(subscriptions.request_subscription(portal.organisation, ADA))
    maintenance = lifecycle.announce(portal.organisation, build_announcement(portal), by=ian)
    # Repeating an identical announcement does not create a second one.
    assert (
        lifecycle.announce(portal.organisation, lifecycle.get_current_announcement(maintenance), by=ian) == maintenance
    )
    for action in (
        lambda: None,
        lambda: lifecycle.revise(maintenance, build_announcement(portal, 2 * HOUR), by=ian),
        lambda: lifecycle.cancel(maintenance, by=ian),
    ):
        action()
        notify_of_maintenance()
        notify_of_maintenance()  # a second sweep must not send duplicates
    deliver()
    # The first email is the subscription confirmation.
    subjects = [email["subject"] for email in list_emails(provider_simulators)[1:]]
    assert subjects == [
        "Scheduled maintenance: Upgrade",
        "Maintenance updated: Upgrade",
        "Maintenance cancelled: Upgrade",
    ]
    with raises_code("cancelled"):
        lifecycle.revise(maintenance, build_announcement(portal), by=ian)


def test_maintenance_follows_its_remaining_components(client, portal, ian, provider_simulators, api_client_for):
    organisation, admin = portal.organisation, PersonFactory(organisation=portal.organisation, roles=["admin"])
    europe = EnvironmentFactory(service=portal.environment.service, name="eu")
    second = Component.objects.create(organisation=organisation, environment=europe, name="Europe")
    subscriptions.confirm(subscriptions.request_subscription(organisation, ADA))
    lifecycle.announce(organisation, build_announcement(portal, component_ids=(portal.pk, second.pk)), by=ian)
    notify_of_maintenance()

    def list_announced():
        consume_events()
        (maintenance,) = api_client_for(ian).get("/maintenance").json()["items"]
        for path in ("", "banner.json", "feed.atom", "maintenance.ics"):
            assert ("Upgrade" in client.get(PAGE + path).text) == bool(maintenance["components"]), path
        return maintenance["components"]

    archiving.archive_environment(europe, by=admin)
    assert list_announced() == ["The portal"]
    public_page.configure(
        organisation,
        by=admin,
        open=True,
        intro="",
        names={},
        email_connection=StatusPage.objects.get().email_connection,
    )
    assert list_announced() == []
    archiving.restore_environment(europe, by=admin)
    assert list_announced() == ["Europe"]
    deliver()
    labels = [email["subject"].partition(":")[0] for email in list_emails(provider_simulators)[1:]]
    assert labels == [status_labels.MAINTENANCE, status_labels.WITHDRAWN, status_labels.MAINTENANCE]


def test_maintenance_appears_in_feed_and_calendar(client, portal, ian):
    lifecycle.announce(
        portal.organisation, build_announcement(portal, title="Upgrade; part 1, " + "long " * 20), by=ian
    )
    assert "Scheduled maintenance: Upgrade" in client.get(f"{PAGE}feed.atom").content.decode()
    calendar = client.get(f"{PAGE}maintenance.ics").content
    assert b"SUMMARY:Upgrade\\; part 1\\, long" in calendar
    assert max(len(line) for line in calendar.split(b"\r\n")) <= 75  # RFC 5545 line folding


def test_release_window_prefills_announcement(portal, ian, browser_for, api_client_for):
    start = timezone.now() + 24 * HOUR
    window = plan_window(portal.environment, by=SYSTEM, name="Portal 3", starts_at=start, ends_at=start + HOUR)
    form = browser_for(ian).get(reverse("status_pages:maintenance"), {"window": window.pk}).context["form"]
    assert (form.initial["title"], form.initial["parts"]) == ("Portal 3", [str(portal.pk)])
    response = api_client_for(ian).post("/maintenance", {"window": str(window.pk)})
    assert response.status_code == 201
    assert (response.json()["title"], response.json()["components"], response.json()["state"]) == (
        "Portal 3",
        ["The portal"],
        "ahead",
    )


def test_announcement_waits_for_external_message_approval(client, portal, ian):
    cleo = PersonFactory(organisation=portal.organisation, name="Cleo", roles=["client-success-lead"])
    Rule.objects.create(
        organisation=portal.organisation,
        name="Review external messages",
        kinds=["message.external"],
        required_approvers={"all_of": ["client-success-lead"]},
    )
    approval_request = lifecycle.announce(portal.organisation, build_announcement(portal), by=ian)
    assert isinstance(approval_request, ApprovalRequest)
    assert "Upgrade" not in client.get(PAGE).content.decode()
    assert "Links open slowly." in str(get_facts(approval_request))
    questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=cleo)
    assert "Upgrade" in client.get(PAGE).content.decode()
    assert Maintenance.objects.get().author == ian


def test_same_announcement_for_other_components_is_published(portal, ian):
    environment = create_production_environment(portal.organisation, slug="api")
    api = Component.objects.create(organisation=portal.organisation, environment=environment, name="The API")
    announcement = build_announcement(portal)
    lifecycle.announce(portal.organisation, announcement, by=ian)
    maintenance = lifecycle.announce(portal.organisation, replace(announcement, component_ids=(api.pk,)), by=ian)
    assert lifecycle.get_current_announcement(maintenance).component_ids == (api.pk,)


def test_maintenance_in_progress_is_not_displaced_by_upcoming_maintenance(client, portal, ian):
    lifecycle.announce(portal.organisation, build_announcement(portal, -HOUR / 2), by=ian)
    start = timezone.now() + HOUR
    Maintenance.objects.bulk_create(
        Maintenance(organisation=portal.organisation, title="Later", starts_at=start, ends_at=start + HOUR)
        for _ in range(60)
    )
    assert client.get(f"{PAGE}banner.json").json()["state"] == "maintenance"


def test_approved_revision_does_not_undo_a_newer_one(portal, ian):
    cleo = PersonFactory(organisation=portal.organisation, roles=["client-success-lead"])
    original = build_announcement(portal)
    maintenance = lifecycle.announce(portal.organisation, original, by=ian)
    Rule.objects.create(
        organisation=portal.organisation,
        name="Review external messages",
        kinds=["message.external"],
        required_approvers={"all_of": ["client-success-lead"]},
    )
    renamed = replace(original, title="Migration")
    outdated = lifecycle.revise(maintenance, renamed, by=ian)
    approve(lifecycle.revise(maintenance, replace(original, ends_at=original.ends_at + HOUR), by=ian), cleo)
    with raises_code("stale_plan"):
        approve(outdated, cleo)
    approve(lifecycle.revise(maintenance, renamed, by=ian), cleo)
    assert Maintenance.objects.get().title == "Migration"


@pytest.mark.parametrize(
    ("page", "has_subscriber", "expected"),
    [
        ({}, True, "The public status page shows it. 1 subscriber will be emailed."),
        ({}, False, "The public status page shows it. No subscribers will be emailed."),
        ({"email_connection": None}, True, "because the status page has no email connection."),
        ({"open": False}, True, "so customers cannot see it there. No subscribers will be emailed."),
    ],
)
def test_confirmation_says_who_is_emailed(portal, ian, browser_for, page, has_subscriber, expected):
    if has_subscriber:
        subscriptions.confirm(subscriptions.request_subscription(portal.organisation, ADA))
    StatusPage.objects.update(**page)
    browser = browser_for(ian)
    start = timezone.now() + 48 * HOUR
    times = {"starts_at": f"{start:%Y-%m-%dT%H:%M}", "ends_at": f"{start + 3 * HOUR:%Y-%m-%dT%H:%M}"}
    data = {"title": "Upgrade", "parts": portal.pk, **times}
    url = reverse("status_pages:maintenance")
    assert expected in browser.post(url, data, follow=True).text
    assert "This was already saved." in browser.post(url, data, follow=True).text
    notify_of_maintenance()
    cancellation_url = reverse("status_pages:cancel_maintenance", args=[Maintenance.objects.get().pk])
    assert expected in browser.post(cancellation_url, follow=True).text
    notify_of_maintenance()
    assert Notification.objects.filter(subject__endswith=": Upgrade").count() == (2 if "1 sub" in expected else 0)


def test_feed_readers_see_each_change_and_the_end(client, portal, ian):
    def read_item():
        item = ElementTree.fromstring(client.get(f"{PAGE}feed.rss").text).find("channel/item")
        assert len(re.findall(r"\d+ \w{3} \d{4}, \d\d:\d\d [A-Z]+", item.findtext("description"))) == 2
        return item.findtext("guid"), item.findtext("title")

    maintenance = lifecycle.announce(portal.organisation, build_announcement(portal, -HOUR / 2), by=ian)
    items = [read_item(), read_item()]
    lifecycle.revise(maintenance, build_announcement(portal, -HOUR / 3), by=ian)
    items.append(read_item())
    Maintenance.objects.update(ends_at=timezone.now() - HOUR / 60)
    items.append(read_item())
    labels = [title.removesuffix(": Upgrade") for title in dict(items).values()]
    assert labels == ["Scheduled maintenance", "Maintenance updated", "Maintenance ended"]


def test_stakeholder_home_lists_upcoming_maintenance_of_visible_components(portal, ian, stella, browser_for):
    organisation = portal.organisation
    environment = create_production_environment(organisation, slug="api")
    api = Component.objects.create(organisation=organisation, environment=environment, name="The API")
    lifecycle.announce(organisation, build_announcement(portal, component_ids=(portal.pk, api.pk)), by=ian)
    lifecycle.announce(organisation, build_announcement(api, 2 * HOUR, title="Reindex"), by=ian)
    lifecycle.cancel(lifecycle.announce(organisation, build_announcement(portal, title="Dropped"), by=ian), by=ian)
    html = browser_for(stella).get("/").text
    assert [title for title in ("Upgrade", "Reindex", "Dropped") if title in html] == ["Upgrade", "Reindex"]
    [maintenance] = build_home(
        organisation, Visibility(services=frozenset({portal.environment.service_id}))
    ).maintenance
    assert [link.component for link in maintenance.components.all()] == [portal]
