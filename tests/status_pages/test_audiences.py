"""One post for several audiences, and one subscription for all incidents."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.communications.incidents.routes import create_route
from apps.core.exceptions import InvalidInputError
from apps.incidents import lifecycle
from apps.incidents.impact import add_environments
from apps.status_pages.models import PendingUpdate, Subscription, Update
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.subscribers.email_texts import get_subscription_token
from apps.status_pages.subscribers.mailing import list_followers
from apps.status_pages.subscribers.unsubscribing import unsubscribe
from apps.status_pages.updates.lifecycle import post_to_audiences, post_update
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.communications.support.external_messages import cleo, rule
from tests.communications.support.subscribing import amy, api_environment, create_subscriptions, mail, organisation
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory
from tests.incidents.support.scope import create_member

__all__ = ["amy", "api_environment", "cleo", "mail", "organisation", "rule"]
EVERYONE = ["internal", "stakeholder", "public"]


def test_team_does_not_wait_for_approval_and_no_one_is_notified_twice(
    incident, ian, cleo, rule, amy, mail, api_client_for
):
    routes = [
        create_route(
            incident.organisation, by=amy, connection=mail, name=name, audience=name, recipients=[f"{name}@a.example"]
        )
        for name in EVERYONE
    ]
    response = api_client_for(ian).post(f"/incidents/{incident.pk}/updates", {"audiences": EVERYONE, "text": "One"})
    assert (response.status_code, response.json()["audience"]) == (202, "public")
    consume_events()
    assert [route.notifications.exclude(update=None).count() for route in routes] == [1, 0, 0]

    request = PendingUpdate.objects.get().approval_request
    cast_vote(request, Ballot("approve", request.content_hash), by=cleo)
    consume_events()
    assert [route.notifications.exclude(update=None).count() for route in routes] == [1, 1, 1]


@pytest.mark.parametrize(
    ("audiences", "count"), [(["internal"], 0), (["stakeholder"], 2), (["public"], 3), (EVERYONE, 3)]
)
def test_preview_counts_the_addresses_that_are_notified(
    organisation, incident, ian, amy, stella, mail, browser_for, audiences, count
):
    create_subscriptions(organisation, "visitor@a.example")
    subscriptions.follow_incident(incident, by=stella)
    for timing, emails in {"at_once": [stella.email, "agency@a.example"], "by_hand": ["board@a.example"]}.items():
        create_route(
            organisation, by=amy, connection=mail, name=timing, audience="stakeholder", recipients=emails, timing=timing
        )
    browser, url = browser_for(ian), reverse("status_pages:compose", args=[incident.pk])
    fields = {"audience": audiences, "text": "Links <b>fail</b>."}
    preview = browser.post(url, {**fields, "show": "preview"}, headers={"HX-Request": "true"}).text
    assert f">{count or 'No'} recipients<" in preview
    assert ("data-no-recipients" in preview) == (count == 0)
    assert "Links &lt;b&gt;fail" in preview
    assert not Update.objects.exists()

    browser.post(url, fields)
    consume_events()
    notifications = incident.notifications.exclude(update=None)
    assert len({email for notification in notifications for email in notification.recipients}) == count


def test_composer_posts_to_the_selected_audiences(incident, ian, browser_for):
    fields = {"audience": ["internal", "stakeholder"], "text": "One"}
    browser_for(ian).post(reverse("status_pages:compose", args=[incident.pk]), fields)
    assert sorted(Update.objects.values_list("audience", flat=True)) == ["internal", "stakeholder"]


@pytest.mark.parametrize("audiences", [[], ["internal", "friends"], ["internal", "public"]])
def test_nothing_is_posted_if_one_audience_is_refused(incident, ian, audiences):
    lifecycle.start_recovery(incident)
    with pytest.raises(InvalidInputError):
        post_to_audiences(incident, audiences, by=ian, text="It is fixed.")  # premature, except for the team
    assert not Update.objects.exists()


def test_approved_resolution_is_not_attributed_to_the_resolver(incident, ian, cleo, rule):
    request = post_update(incident, by=ian, audience="stakeholder", text="One")
    cast_vote(request, Ballot("approve", request.content_hash), by=cleo)
    lifecycle.resolve(incident, by=ian)
    consume_events()
    request = PendingUpdate.objects.get(phase="resolved").approval_request
    cast_vote(request, Ballot("approve", request.content_hash), by=cleo)
    assert Update.objects.get(phase="resolved").author_name is None


def test_standing_subscription_covers_later_visible_incidents_once(organisation, environment, stella, browser_for):
    for _ in range(2):
        response = browser_for(stella).post(reverse("status_pages:follow_all"), follow=True)
    to_all = Subscription.objects.get()
    assert get_subscription_token(to_all) in response.text
    subscriptions.follow_incident(None, by=PersonFactory(organisation=organisation, roles=[]))
    [public] = create_subscriptions(organisation, stella.email)

    incident = IncidentFactory(environment=environment)
    assert [list_followers(incident, audience) for audience in EVERYONE] == [[], [to_all], [to_all]]
    single = subscriptions.follow_incident(incident, by=stella)
    assert list_followers(incident, "stakeholder") == [single]

    for subscription in (single, to_all):
        unsubscribe(get_subscription_token(subscription))
    assert [list_followers(incident, audience) for audience in EVERYONE] == [[], [], []]
    assert list_followers(IncidentFactory(environment=environment)) == [public]


def test_preview_accepts_the_browsers_line_endings(incident, ian, browser_for):
    fields = {"audience": "stakeholder", "text": "One\r\nTwo", "show": "preview"}
    url = reverse("status_pages:compose", args=[incident.pk])
    preview = browser_for(ian).post(url, fields, headers={"HX-Request": "true"}).text
    assert "Two" in preview
    assert "U+000D" not in preview


def test_preview_does_not_name_the_rules_of_a_hidden_service(organisation, incident, ian, amy, mail, browser_for):
    billing = EnvironmentFactory(service__organisation=organisation)
    add_environments(incident, [billing], by=ian)
    rule = {"name": "Billing partners", "audience": "internal", "recipients": ["partner@a.example"]}
    create_route(organisation, by=amy, connection=mail, service=billing.service, **rule)
    url = reverse("status_pages:compose", args=[incident.pk])
    fields = {"audience": "internal", "text": "One", "show": "preview"}
    full, scoped = (browser_for(person).post(url, fields).text for person in (ian, create_member(incident.service)))
    assert "Billing partners" in full
    assert "Billing partners" not in scoped
    assert "1 other notification rule" in scoped
