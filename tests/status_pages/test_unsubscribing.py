"""One click stops the emails that a message was about, whichever subscriptions the address has."""

from __future__ import annotations

import re

import pytest
from django.urls import reverse

from apps.communications.incidents.incident_notices import notify_past_recipients
from apps.incidents import lifecycle
from apps.incidents.lifecycle import merging
from apps.status_pages.models import Subscription
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.subscribers.email_texts import get_subscription_token
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.consumers import consume_events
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
from tests.incidents.factories import IncidentFactory

__all__ = ["amy", "api_environment", "mail", "organisation"]

pytestmark = pytest.mark.django_db(transaction=True)

ONE_CLICK = {"List-Unsubscribe": "One-Click"}
PAGE_REMAINS = "You still get the status page's emails"


def get_body(response):
    return response.text.split("<main")[1]


@pytest.fixture
def post(organisation, ian, provider_simulators):
    """Post a public update, and return the unsubscribe path of the address's email about it, if it got one."""

    def post_and_deliver(incident, address=ADA):
        text = f"Update number {incident.updates.count()} of {incident.reference}."
        post_update(incident, by=ian, audience="public", text=text)
        deliver()
        emails = [email for email in list_emails(provider_simulators, address) if text in email["text"]]
        if not emails:
            return None
        (email,) = emails
        path = re.search(r"/subscriptions/[\w.-]+", email["text"])[0]
        assert email["headers"]["List-Unsubscribe"].endswith(f"{path}>")
        return path

    return post_and_deliver


@pytest.fixture
def other_incident(environment):
    return IncidentFactory(environment=environment, title="Exports are slow")


@pytest.mark.parametrize("is_old_link", [False, True])
def test_incident_link_stops_that_incident_and_keeps_the_page(
    client, organisation, incident, other_incident, ian, post, provider_simulators, is_old_link
):
    create_subscriptions(organisation, ADA, "bo@agency.example")
    (single,) = create_subscriptions(organisation, ADA, incident=incident)
    path = post(incident)
    if is_old_link:
        path = reverse("status_pages:subscription", args=[get_subscription_token(single)])
    post_update(incident, by=ian, audience="public", text="Queued before the click.")
    consume_events()
    email_count = len(list_emails(provider_simulators))

    assert PAGE_REMAINS in client.post(path, ONE_CLICK).text
    assert client.post(path, ONE_CLICK).status_code == 200
    assert post(incident, "bo@agency.example")
    lifecycle.resolve(incident, by=ian)
    deliver()
    notify_past_recipients()
    deliver()
    assert len(list_emails(provider_simulators)) == email_count
    assert post(other_incident)


def test_page_link_stops_its_incident_although_it_was_followed_later(
    client, organisation, incident, other_incident, post
):
    create_subscriptions(organisation, ADA)
    path = post(incident)
    for followed in (incident, other_incident):
        create_subscriptions(organisation, ADA, incident=followed)
        assert post(followed)
    response = client.post(path, ONE_CLICK)
    assert "You still follow 1 other open incident." in response.text
    assert other_incident.title not in response.text
    assert not post(incident)
    assert post(other_incident)


def test_users_link_neither_reveals_nor_deletes_other_subscriptions(
    client, organisation, incident, other_incident, stella, post
):
    subscriptions.follow_incident(incident, by=stella)
    page_without_others = get_body(client.post(post(incident, stella.email)))

    remaining = {subscriptions.follow_incident(topic, by=stella) for topic in (None, other_incident)}
    remaining.update(create_subscriptions(organisation, stella.email))
    subscriptions.follow_incident(incident, by=stella)
    assert get_body(client.post(post(incident, stella.email))) == page_without_others
    assert set(Subscription.objects.all()) == remaining
    assert not post(incident, stella.email)
    assert post(other_incident, stella.email)

    assert subscriptions.get_unsubscribe_url(stella, incident) == ""
    subscriptions.follow_incident(incident, by=stella)
    assert post(incident, stella.email)


def test_visitors_link_neither_reveals_nor_deletes_a_users_subscriptions(client, organisation, incident, stella, post):
    create_subscriptions(organisation, stella.email)
    page_without_others = get_body(client.post(post(incident, stella.email)))

    create_subscriptions(organisation, stella.email)
    path = post(incident, stella.email)
    remaining = {subscriptions.follow_incident(topic, by=stella) for topic in (None, incident)}
    assert get_body(client.post(path)) == page_without_others
    assert set(Subscription.objects.all()) == remaining
    assert not post(incident, stella.email)
    subscriptions.follow_incident(incident, by=stella)
    assert post(incident, stella.email)


def test_old_link_to_all_incidents_stops_the_incidents_that_it_reported(
    client, organisation, incident, other_incident, stella, post
):
    page_subscription = subscriptions.follow_incident(None, by=stella)
    create_subscriptions(organisation, stella.email)
    post(incident, stella.email)
    client.post(reverse("status_pages:subscription", args=[get_subscription_token(page_subscription)]))
    assert not post(incident, stella.email)
    assert post(other_incident, stella.email)


@pytest.mark.parametrize("merges_first", [False, True])
def test_unsubscribing_follows_a_merge(client, organisation, incident, other_incident, ian, post, merges_first):
    create_subscriptions(organisation, ADA)
    create_subscriptions(organisation, ADA, incident=incident)
    path = post(incident)
    if merges_first:
        create_subscriptions(organisation, ADA, incident=other_incident)
        merging.merge(incident, other_incident, by=ian)
    client.post(path)
    if not merges_first:
        merging.merge(incident, other_incident, by=ian)
    assert not post(other_incident)
    create_subscriptions(organisation, ADA, incident=other_incident)
    assert post(other_incident)
