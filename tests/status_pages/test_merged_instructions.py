"""After a merge, an instruction still reaches whoever could read it, and no one else."""

import re

import pytest
from django.utils import timezone

from apps.accounts import grants
from apps.accounts.permission_codes import SEE
from apps.communications.incidents.routes import route_update, send_manually
from apps.incidents import lifecycle
from apps.incidents.lifecycle import merging
from apps.notifications.models import Notification
from apps.status_pages.models import Route, RouteTiming, Subscription
from apps.status_pages.status_page import shared_links
from apps.status_pages.subscribers import mailing, subscriptions
from apps.status_pages.updates import post_update
from apps.status_pages.updates.instructions import withdraw_instructions
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.support.clients import sign_in

pytestmark = pytest.mark.core


@pytest.fixture
def duplicate(incident):
    return IncidentFactory(environment=create_production_environment(incident.organisation, slug="api"))


def instruct(incident, by, name, audience="stakeholder"):
    return post_update(incident, by=by, audience=audience, text="Down.", instructions=f"do-{name}")


def find_instructions(text):
    return set(re.findall(r"\bdo-(\w+)", text))


def create_rule(chat, name, audience="stakeholder", **conditions):
    return Route.objects.create(
        organisation=chat.organisation, name=name, audience=audience, connection=chat, recipients=[name], **conditions
    )


def send_to_rules(incident, by, audience, text="Later."):
    update = post_update(incident, by=by, audience=audience, text=text)
    route_update(update)
    return {sent.route.name: find_instructions(sent.text) for sent in Notification.objects.filter(update=update)}


def create_reader(*incidents):
    """Return a user who can see only the environments of these incidents."""
    role = RoleFactory(organisation=incidents[0].organisation)
    role.group = grants.create_group(role)
    role.save()
    for incident in incidents:
        grant(role, SEE, environment=incident.environment)
    return PersonFactory(organisation=role.organisation, roles=[role.slug])


def list_warnings(duplicate, survivor, by):
    effects = merging.preview_merge(duplicate, survivor, by=by).duplicate_effects
    return [effect for effect in effects if effect.startswith("Warning:")]


def test_public_update_repeats_both_incidents_public_instructions(incident, ian, chat):
    create_rule(chat, "customers", "public")
    duplicate = IncidentFactory(environment=incident.environment)
    inherited = instruct(duplicate, ian, "duplicate", "public")
    instruct(duplicate, ian, "private")
    instruct(incident, ian, "survivor", "public")
    assert list_warnings(duplicate, incident, ian) == []
    incident = merging.merge(duplicate, incident, by=ian)
    assert send_to_rules(incident, ian, "public") == {"customers": {"duplicate", "survivor"}}

    inherited.refresh_from_db()
    withdraw_instructions(inherited, by=ian)
    assert send_to_rules(incident, ian, "public", "Still later.") == {"customers": {"survivor"}}


def test_reader_of_the_survivor_sees_only_the_public_instructions_of_a_hidden_duplicate(incident, duplicate, ian):
    reader = create_reader(incident)
    instruct(duplicate, ian, "public", "public")
    instruct(duplicate, ian, "private")
    merging.merge(duplicate, incident, by=ian)
    assert find_instructions(sign_in(reader).get(f"/status/{incident.pk}/").text) == {"public"}


def test_rules_keep_only_the_instructions_of_their_own_incident(incident, duplicate, ian, chat):
    create_rule(chat, "all")
    create_rule(chat, "survivor", service=incident.service)
    create_rule(chat, "duplicate", service=duplicate.service)
    create_rule(chat, "visible", customer_visible_only=True)
    for source, name, is_visible in ((incident, "survivor", False), (duplicate, "duplicate", True)):
        source.externally_visible = is_visible
        source.save(update_fields=["externally_visible"])
        route_update(instruct(source, ian, name))
    incident = merging.merge(duplicate, incident, by=ian)
    instruct(incident, ian, "new")
    assert send_to_rules(incident, ian, "stakeholder") == {
        "all": {"survivor", "duplicate", "new"},
        "survivor": {"survivor", "new"},
        "duplicate": {"duplicate", "new"},
        "visible": {"duplicate", "new"},
    }


def test_subscribers_keep_only_what_their_link_or_account_shows(incident, duplicate, ian, chat, monkeypatch):
    monkeypatch.setattr(subscriptions, "get_email_connection", lambda _: chat)

    def subscribe(name, **fields):
        now = timezone.now()
        Subscription.objects.create(
            organisation=incident.organisation,
            email=f"{name}@example.com",
            requested_at=now,
            confirmed_at=now,
            **fields,
        )

    for source, name in ((incident, "survivor"), (duplicate, "duplicate")):
        instruct(source, ian, name)
        link = shared_links.create_link(source, by=ian, audience="stakeholder")
        subscribe(name, incident=source, link=link)
        subscribe("both", incident=source, link=link)
    subscribe("member", incident=incident, person=create_reader(incident, duplicate))
    subscribe("limited", incident=incident, person=create_reader(incident))
    incident = merging.merge(duplicate, incident, by=ian)
    update = post_update(incident, by=ian, audience="stakeholder", text="Later.")
    mailing.email_subscribers(update)
    received = {
        email.removesuffix("@example.com"): find_instructions(sent.text)
        for sent in Notification.objects.filter(update=update)
        for email in sent.recipients
    }
    assert received == {
        "survivor": {"survivor"},
        "duplicate": {"duplicate"},
        "both": {"survivor", "duplicate"},
        "member": {"survivor", "duplicate"},
        "limited": {"survivor"},
    }


@pytest.mark.parametrize("is_resolved", [False, True])
def test_pages_keep_instructions_for_those_who_can_see_the_duplicate(incident, duplicate, ian, is_resolved):
    instruct(incident, ian, "survivor")
    instruct(duplicate, ian, "duplicate")
    incident = merging.merge(duplicate, incident, by=ian)
    if is_resolved:
        lifecycle.resolve(incident, by=ian, keep_instructions=True)
    member, limited = sign_in(create_reader(incident, duplicate)), sign_in(create_reader(incident))
    for url in ("/", incident.status_url):
        assert find_instructions(member.get(url).text) == {"survivor", "duplicate"}
        assert find_instructions(limited.get(url).text) == {"survivor"}


def test_preview_warns_about_users_who_cannot_see_the_survivor(incident, duplicate, ian):
    assert list_warnings(duplicate, incident, ian) == []
    instruct(duplicate, ian, "duplicate")
    (warning,) = list_warnings(duplicate, incident, ian)
    assert f"without access to {incident.environment}" in warning


def test_preview_warns_about_a_conditional_rule_until_it_has_the_update(incident, ian, chat):
    rule = create_rule(chat, "waiting", customer_visible_only=True, timing=RouteTiming.ASSESSED)
    duplicate = IncidentFactory(environment=incident.environment, externally_visible=True)
    update = instruct(duplicate, ian, "duplicate")
    (warning,) = list_warnings(duplicate, incident, ian)
    assert "1 notification rule" in warning
    send_manually(update, rule, by=ian)
    assert list_warnings(duplicate, incident, ian) == []


def test_preview_warns_about_the_links_of_earlier_duplicates(incident, ian):
    first, second = (IncidentFactory(environment=incident.environment) for _ in range(2))
    shared_links.create_link(first, by=ian, audience="stakeholder")
    second = merging.merge(first, second, by=ian)
    instruct(second, ian, "second")
    (warning,) = list_warnings(second, incident, ian)
    assert "share links" in warning
