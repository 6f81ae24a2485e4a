"""Status email subscriptions: double opt-in, unsubscribing, rate limits and resolution emails."""

from __future__ import annotations

import re
from datetime import timedelta
from uuid import uuid4

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.providers.connections.webhooks import hook_received
from apps.status_pages.models import Component, Subscription
from apps.status_pages.status_page import public_page, shared_links
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.subscribers.email_texts import get_subscription_token, get_subscription_url
from apps.status_pages.subscribers.mailing import email_subscribers
from apps.status_pages.updates.lifecycle import post_update
from apps.web.rest_api import RateLimitError
from tests.accounts.factories import PersonFactory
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
from tests.incidents.factories import IncidentFactory, create_production_environment

pytestmark = pytest.mark.core

__all__ = ["amy", "api_environment", "mail", "organisation"]

SUBSCRIBE_URL = "/status/motion/subscribe/"


@pytest.mark.django_db(transaction=True)
def test_double_opt_in_and_one_click_unsubscribe(client, organisation, incident, ian, provider_simulators, settings):
    settings.BASE_URL = "https://portal.example"
    assert 'href="/status/motion/subscribe/"' in client.get("/status/motion/").content.decode()
    response = client.post(SUBSCRIBE_URL, {"address": " Ada@agency.example "})
    assert "Check your email" in response.content.decode()
    # Before confirming, Ada gets only the confirmation email.
    post_update(incident, by=ian, audience="public", text="Posted before confirmation.")
    deliver()
    (confirmation_email,) = list_emails(provider_simulators)
    page = re.search(r"https://\S+(/subscriptions/\S+)", confirmation_email["text"])[1]
    assert "Confirm your subscription within 24 hours" in confirmation_email["text"]
    assert "Confirm subscription" in client.get(page).content.decode()
    assert not Subscription.objects.exclude(confirmed_at=None).exists()  # GET does not confirm
    assert client.post(f"{page}/confirmation").url == f"{page}?kept"
    # After confirming, she gets updates.
    post_update(incident, by=ian, audience="public", text="Some links fail.", next_update_minutes=15)
    deliver()
    update_email = list_emails(provider_simulators)[-1]
    assert update_email["subject"] == f"Investigating: {incident.title}"
    page = re.search(r"https://\S+(/subscriptions/\S+)", update_email["text"])[1]  # also names the incident
    for fragment in ("Motion Mavericks, ", "Some links fail.", "Next update by ", "/status/motion/#incident-"):
        assert fragment in update_email["text"]
    assert update_email["headers"]["List-Unsubscribe-Post"] == "List-Unsubscribe=One-Click"
    assert update_email["headers"]["List-Unsubscribe"].endswith(f"{page}>")
    # One-click unsubscribe (RFC 8058) deletes her address.
    assert "You have been unsubscribed" in client.post(page, {"List-Unsubscribe": "One-Click"}).content.decode()
    assert client.post(page).status_code == 200  # email clients may POST twice
    assert not Subscription.objects.exists()
    assert not Notification.objects.exclude(recipients=[]).exists(), "addresses are kept in subscriptions only"


def test_only_public_subscriptions_use_the_status_page_domain(organisation, incident, ian, settings):
    settings.BASE_URL, settings.STATUS_PAGE_URL = "https://portal.example", "https://status.example"
    link = shared_links.create_link(incident, by=ian, audience="stakeholder")
    assert get_subscription_url(Subscription()).startswith("https://status.example/")
    assert get_subscription_url(Subscription(link=link)).startswith("https://portal.example/")
    assert get_subscription_url(Subscription(person=ian)).startswith("https://portal.example/")


def test_subscribe_page_hides_incident_title_until_public_update(client, organisation, incident, ian):
    Incident.objects.filter(pk=incident.pk).update(externally_visible=True)
    (public_incident,) = client.get("/status/motion/banner.json").json()["incidents"]
    url = f"{SUBSCRIBE_URL}?incident={public_incident['id']}"
    assert client.get(url).status_code == client.post(url, {"address": ADA}).status_code == 404
    assert not Subscription.objects.exists()
    post_update(incident, by=ian, audience="public", text="Some pages fail to load.")
    assert incident.title in client.get(url).content.decode()


@pytest.mark.django_db(transaction=True)
def test_subscriber_gets_selected_components_and_resolution_of_notified_incident(
    organisation, environment, api_environment, incident, ian, provider_simulators
):
    portal, api = Component.objects.order_by("pk")
    (ada,) = create_subscriptions(organisation, ADA)
    subscriptions.confirm(ada, [portal.pk])
    api_incident = IncidentFactory(environment=api_environment, title="The API is slow")
    post_update(api_incident, by=ian, audience="public", text="Not for Ada.")
    post_update(incident, by=ian, audience="stakeholder", text="For partners only.")
    post_update(incident, by=ian, audience="public", text="Some pages fail to load.")
    deliver()
    assert ["Some pages fail to load." in email["text"] for email in list_emails(provider_simulators)[1:]] == [True]
    # Ada was notified of this incident, so she gets its resolution even after she deselects it and the page closes.
    subscriptions.confirm(ada, [api.pk])
    public_page.configure(
        organisation,
        by=PersonFactory(organisation=organisation, roles=["admin"]),
        open=False,
        intro="",
        names={environment.pk: "The portal"},
        email_connection=public_page.get_open_page("motion").email_connection,
    )
    lifecycle.resolve(incident, by=ian)
    deliver()
    assert list_emails(provider_simulators)[-1]["subject"] == f"Resolved: {incident.title}"


@pytest.mark.django_db(transaction=True)
def test_shared_link_subscriber_gets_its_audience_updates_until_revoked(
    client, organisation, incident, ian, provider_simulators
):
    link = shared_links.create_link(incident, by=ian, audience="stakeholder")
    path = reverse("status_pages:link", args=[shared_links.get_token(link)])
    assert f"{path}/subscribe" in client.get(path).content.decode()
    assert client.post(f"{path}/subscribe", {"address": ADA}).status_code == 200
    subscriptions.confirm(Subscription.objects.get())
    for audience in ("internal", "stakeholder"):
        post_update(incident, by=ian, audience=audience, text=f"For {audience}.")
    deliver()
    assert ["For stakeholder." in email["text"] for email in list_emails(provider_simulators)] == [False, True]
    assert shared_links.get_url(link) in list_emails(provider_simulators)[-1]["text"]
    shared_links.revoke(link, by=ian)
    post_update(incident, by=ian, audience="stakeholder", text="Too late.")
    deliver()
    assert "Too late." not in str(list_emails(provider_simulators))


@pytest.mark.django_db(transaction=True)
def test_undeliverable_email_does_not_block_other_subscribers(organisation, incident, ian, provider_simulators):
    create_subscriptions(organisation, ADA, "bo@agency.example", "cy@agency.example")
    Notification.objects.all().delete()
    Subscription.objects.filter(email="bo@agency.example").update(email="bo agency")
    post_update(incident, by=ian, audience="public", text="Some pages fail to load.")
    deliver()
    deliver()
    assert len(list_emails(provider_simulators)) == len(list_emails(provider_simulators, "cy@agency.example")) == 1
    assert incident.events.filter(kind="notice.given_up").count() == 1
    assert "bo agency" not in str(list(incident.events.values("text", "details")))


@pytest.mark.django_db
def test_bounce_pauses_subscription_until_reconfirmed(organisation, mail):
    ada, bo = create_subscriptions(organisation, ADA, "bo@agency.example")
    for event, to in (("email.bounced", "Ada <ADA@agency.example>"), ("email.delivery_delayed", bo.email)):
        hook_received.send(None, connection=mail, delivery="1", event=event, payload={"data": {"to": [to]}})
    ada.refresh_from_db()
    bo.refresh_from_db()
    assert (ada.state, bo.state) == ("paused", "heard")  # "heard" means active
    assert subscriptions.confirm(ada).state == "heard"


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("bounce_type", "state"), [("Permanent", "paused"), ("Transient", "heard"), ("Undetermined", "heard")]
)
def test_only_permanent_bounce_pauses_subscription(organisation, mail, bounce_type, state):
    (ada,) = create_subscriptions(organisation, ADA)
    payload = {"data": {"to": [ADA], "bounce": {"type": bounce_type}}}
    hook_received.send(None, connection=mail, delivery="1", event="email.bounced", payload=payload)
    ada.refresh_from_db()
    assert ada.state == state


@pytest.mark.django_db(transaction=True)
def test_subscribers_are_retried_after_an_exhausted_quota(organisation, incident, ian, provider_simulators):
    create_subscriptions(organisation, ADA, "bo@agency.example")
    Notification.objects.all().delete()
    provider_simulators.update_settings("resend", daily_quota=1)
    post_update(incident, by=ian, audience="public", text="Some pages fail to load.")
    deliver()
    assert list_emails(provider_simulators) == []
    provider_simulators.update_settings("resend", daily_quota=100)
    Notification.objects.filter(state="waiting").update(next_attempt_at=timezone.now() - timedelta(minutes=1))
    deliver()
    assert len(list_emails(provider_simulators)) == len(list_emails(provider_simulators, "bo@agency.example")) == 1


@pytest.mark.django_db
def test_subscription_requests_are_rate_limited(client, organisation, monkeypatch):
    # Limit per IP address.
    monkeypatch.setattr(subscriptions, "MAX_PER_IP", 3)
    statuses = [client.post(SUBSCRIBE_URL, {"address": f"a{number}@x.example"}).status_code for number in range(5)]
    assert statuses == [200, 200, 200, 429, 429]
    html = client.post(SUBSCRIBE_URL, {"address": "typed@x.example"}).content.decode()
    assert "Try again in an hour" in html
    assert "typed@x.example" in html  # input is preserved
    assert Subscription.objects.count() == 3
    # Repeating a request sends no second confirmation email.
    subscriptions.request_subscription(organisation, "a0@x.example")
    assert Notification.objects.filter(recipients=["a0@x.example"]).count() == 1
    # Limit per email address.
    for _ in range(subscriptions.MAX_PER_EMAIL):
        Subscription.objects.create(
            organisation=organisation,
            email=ADA,
            incident=IncidentFactory(environment=Component.objects.first().environment),
            requested_at=timezone.now(),
        )
    with pytest.raises(RateLimitError, match="for this email address"):
        subscriptions.request_subscription(organisation, ADA)
    # Limit on unconfirmed subscriptions.
    monkeypatch.setattr(subscriptions, "MAX_UNCONFIRMED", 3)
    with pytest.raises(RateLimitError, match="Too many subscription requests right now"):
        subscriptions.request_subscription(organisation, "new@x.example")


@pytest.mark.django_db
@pytest.mark.parametrize("address", [
    "ada", "ada@localhost", "a@x.example\nBcc: b@x.example", "a@x.example, b@x.example", "Ada <a@x.example>",
    "ad\u202ea@x.example", "a" * 300 + "@x.example", "",
])  # fmt: skip
def test_invalid_email_is_rejected_with_message(client, organisation, address):
    response = client.post(SUBSCRIBE_URL, {"address": address})
    assert response.status_code == 422
    assert 'role="alert"' in response.content.decode() or "error" in response.content.decode()
    with pytest.raises(InvalidInputError):
        subscriptions.request_subscription(organisation, address)
    assert not Notification.objects.exists()


@pytest.mark.django_db
def test_unconfirmed_subscriptions_are_purged(organisation, incident):
    unconfirmed = subscriptions.request_subscription(organisation, "silent@x.example")
    (ada,) = create_subscriptions(organisation, ADA)
    Subscription.objects.update(requested_at=timezone.now() - timedelta(days=2))
    assert subscriptions.delete_expired() == 1
    assert list(Subscription.objects.all()) == [ada]
    assert unconfirmed.state == "waiting"


@pytest.mark.django_db
def test_resubscribing_does_not_modify_existing_subscription(organisation):
    (ada,) = create_subscriptions(organisation, ADA)
    Subscription.objects.update(requested_at=timezone.now() - timedelta(hours=1))
    subscription = subscriptions.request_subscription(organisation, ADA, component_ids=[Component.objects.first().pk])
    assert (subscription.pk, subscription.state, subscription.components.count()) == (ada.pk, "heard", 0)
    assert "You are already subscribed" in Notification.objects.order_by("created_at").last().subject


@pytest.mark.django_db
def test_subscribing_requires_email_connection(client, organisation, environment, amy):
    public_page.configure(organisation, by=amy, open=True, intro="", names={environment.pk: "The portal"})
    html = client.get(SUBSCRIBE_URL).content.decode()
    assert "Email subscriptions are not enabled" in html
    assert 'href="/status/motion/feed.rss"' in html
    with pytest.raises(ApplicationError, match="Email subscriptions are not enabled"):
        subscriptions.request_subscription(organisation, ADA)


@pytest.mark.django_db
def test_tampered_subscription_link_returns_404(client, organisation):
    token = get_subscription_token(create_subscriptions(organisation, ADA)[0])
    for changed in (token[:-1] + ("A" if token[-1] != "A" else "B"), token.partition(".")[0], "x"):
        path = reverse("status_pages:subscription", args=[changed])
        assert client.get(path).status_code == client.post(path).status_code == 404
    assert Subscription.objects.count() == 1


@pytest.mark.django_db
def test_admins_can_list_export_and_erase_subscribers(browser_for, api_client_for, client, organisation, amy, ian):
    create_subscriptions(organisation, ADA, "=bo@agency.example")
    path = reverse("status_pages:subscribers")
    assert browser_for(ian).get(path).status_code == 403
    browser = browser_for(amy)
    assert "<dt>Active</dt><dd>2</dd>" in browser.get(path).content.decode()
    assert "=bo@" not in browser.get(path, {"find": "ADA"}).content.decode()
    csv_text = browser.get(path, {"format": "csv"}).content.decode()
    assert f"{ADA},all components,heard," in csv_text
    assert "'=bo@agency.example" in csv_text  # prevents CSV formula injection
    ada = Subscription.objects.get(email=ADA)
    assert browser.post(reverse("status_pages:erase_subscriber", args=[ada.pk])).status_code == 302
    api = api_client_for(amy, ("read", "admin"))
    (bo,) = api.get("/subscribers").json()["items"]
    assert bo["address"] == "=bo@agency.example"
    assert client.delete(f"/api/v1/subscribers/{bo['id']}", headers=api.headers).status_code == 204
    assert not Subscription.objects.exists()
    with pytest.raises(ForbiddenError):
        subscriptions.erase(ada, by=ian)


def test_removing_a_component_does_not_subscribe_its_followers_to_others(
    client, organisation, api_environment, incident, amy, ian, mail
):
    api = Component.objects.get(environment=api_environment)
    subscription = subscriptions.confirm(subscriptions.request_subscription(organisation, ADA), [api.pk])
    names = {incident.environment_id: "The portal"}
    public_page.configure(organisation, by=amy, open=True, intro="", names=names, email_connection=mail)
    assert email_subscribers(post_update(incident, by=ian, audience="public", text="Links fail.")) == 0
    # The subscriber can opt in to the remaining components.
    path = reverse("status_pages:subscription", args=[get_subscription_token(subscription)])
    assert "Subscribe to all components" in client.get(path).content.decode()
    client.post(f"{path}/confirmation")
    assert email_subscribers(post_update(incident, by=ian, audience="public", text="Links still fail.")) == 1


@pytest.mark.parametrize("remaining_count", [0, 1, 2])
def test_stale_forms_do_not_subscribe_to_all_components(
    client, organisation, environment, api_environment, amy, mail, remaining_count
):
    api = Component.objects.get(environment=api_environment)
    subscription = subscriptions.request_subscription(organisation, ADA, component_ids=[api.pk])
    remaining = [environment, create_production_environment(organisation, slug="search")][:remaining_count]
    names = {environment.pk: environment.service.slug for environment in remaining}
    public_page.configure(organisation, by=amy, open=True, intro="", names=names, email_connection=mail)

    path = reverse("status_pages:subscription", args=[get_subscription_token(subscription)])
    confirmation = client.post(f"{path}/confirmation", {"parts": api.pk})
    new_request = client.post(SUBSCRIBE_URL, {"address": "bo@agency.example", "parts": api.pk})
    for response in (confirmation, new_request):
        assert response.status_code == 422
        assert response.context["form"].has_error("parts", "invalid_choice")
    assert Subscription.objects.get().confirmed_at is None
    assert not Subscription.objects.filter(subscriptions.build_component_filter(Component.objects.all()))


def test_component_removed_after_validation_leaves_an_empty_selection(organisation):
    subscriptions.confirm(subscriptions.request_subscription(organisation, ADA), [uuid4()])
    assert not Subscription.objects.filter(subscriptions.build_component_filter(Component.objects.all()))
