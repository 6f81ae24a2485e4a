"""Paging a user, a role or the on-call responder, and what counts as their answer."""

from smtplib import SMTPDataError

import pytest
from django.core import mail
from django.db.models import F
from django.test import Client
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permissions import FULL_VISIBILITY
from apps.checklists.lifecycle import assign_task
from apps.checklists.models import Item
from apps.dashboard.overview import Overview
from apps.drills.models import Drill
from apps.incidents.lifecycle import resolve, take_command
from apps.incidents.lifecycle.merging import merge
from apps.paging import lifecycle
from apps.paging.manual_paging import MAX_PAGES_PER_TARGET, RATE_LIMIT_WINDOW, send_page
from apps.paging.models import Page
from apps.people.users.erasure import erase
from apps.playbooks.models import Playbook
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.accounts.support.scim import deprovision
from tests.communications.support.paging import (
    get_link_path,
    list_paged_addresses,
    list_pagerduty_states,
    run_workers,
    skip_minutes,
)
from tests.communications.workspace import MIA
from tests.db_triggers import constraints_disabled
from tests.incidents.factories import IncidentFactory
from tests.incidents.support.scope import create_member


@pytest.fixture
def incident(team):
    return IncidentFactory(environment=team.environment, severity="P1")


@pytest.fixture
def api(team, api_client_for):
    return api_client_for(team.primary)


@pytest.fixture
def path(incident):
    return f"/incidents/{incident.pk}/pages"


def test_only_the_paged_user_can_answer(team, api, path):
    page = api.post(path, {"user": team.manager.email, "message": "Migration stuck"}).json()
    assert (page["outcome"], page["sender"], page["user"]) == ("waiting", "Pat Primary", str(team.manager.pk))
    run_workers()
    skip_minutes(30)
    run_workers()
    assert list_paged_addresses() == [team.manager.email]
    assert "Paged by Pat Primary: Migration stuck" in mail.outbox[0].body
    assert api.post(f"/pages/{page['id']}/acknowledgement", {}).status_code == 403
    Client().post(get_link_path(mail.outbox[0].body))
    (page,) = api.get(path).json()["items"]
    assert (page["outcome"], page["acknowledged_by"]) == ("acknowledged", "Pat Manager")


def test_acknowledgement_leaves_pages_to_other_people_open(team):
    alert_page = team.page()
    to_on_call, to_manager, to_admin = (
        send_page(alert_page.incident, by=team.primary, target=target) for target in (None, team.manager, team.admin)
    )
    lifecycle.acknowledge(to_admin, by=team.admin)
    assert set(Page.objects.triggered()) == {alert_page, to_on_call, to_manager}
    lifecycle.acknowledge(alert_page, by=team.admin)
    assert set(Page.objects.triggered()) == {to_on_call, to_manager}


def test_acknowledge_is_offered_only_to_those_who_can_answer(team, incident, browser_for):
    pages = [send_page(incident, by=team.primary, target=team.manager), send_page(incident, by=team.primary)]
    direct_url, on_call_url = (reverse("paging:acknowledge_page", args=[page.pk]) for page in pages)
    for url in ("/", incident.get_absolute_url()):
        sender, recipient, other = (
            browser_for(person).get(url).content.decode() for person in (team.primary, team.manager, team.admin)
        )
        assert direct_url in recipient
        assert direct_url not in sender + other
        assert on_call_url in other
        assert on_call_url not in sender


def test_role_page_reaches_the_other_members_once(team, api, path):
    first, second = (api.post(path, {"role": "incident-commander"}).json() for _ in range(2))
    run_workers()
    assert first["id"] == second["id"]
    assert sorted(list_paged_addresses()) == sorted([team.secondary.email, team.manager.email])
    assert api.post(path, {"role": "incident-commander", "message": "Still down"}).json()["id"] != first["id"]
    lifecycle.acknowledge(Page.objects.get(pk=first["id"]), by=team.manager)
    assert not Page.objects.triggered().exists()


def test_on_call_page_skips_the_sender_and_escalates_until_cancelled(team, api, path):
    page = api.post(path, {}).json()
    run_workers()
    skip_minutes(5)
    run_workers()
    assert api.post(f"/pages/{page['id']}/cancellation", {}).json()["outcome"] == "closed"
    skip_minutes(5)
    run_workers()
    assert list_paged_addresses() == [team.secondary.email, team.manager.email]
    assert api.post(f"/pages/{team.page().pk}/cancellation", {}).json()["code"] == "automatic_page"


def test_only_on_call_pages_use_the_external_pager(team, incident, pagerduty, provider_simulators):
    team.connect("paging", pagerduty)
    send_page(incident, by=team.primary)
    send_page(incident, by=team.primary, target=team.manager)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["triggered"]
    assert list_paged_addresses() == [team.manager.email]


def test_page_without_a_recipient_is_refused(team, api, path, stella):
    deprovision(team.manager, admin=team.admin)
    Person.objects.filter(pk__in=[team.secondary.pk, team.admin.pk]).update(disabled_channels=["mail"])
    outsider = create_member(team.add_environment("billing").service)
    users = [{"user": str(person.pk)} for person in (team.primary, team.secondary, team.manager, stella, outsider)]
    for body in [*users, {"role": "technical-lead"}, {"role": "stakeholder"}, {}]:
        assert api.post(path, body).json()["code"] == "no_recipient", body
    for user in (str(PersonFactory().pk), "nonsense"):
        assert api.post(path, {"user": user}).json()["code"] == "unknown_reference"
    assert not Page.objects.exists()


def test_only_responders_can_page_and_cancel(team, incident, path, stella):
    page = send_page(incident, by=team.primary)
    for token, status in (
        (TokenFactory(person=stella), 403),
        (TokenFactory(person=team.primary, scopes=["read"]), 403),
        (TokenFactory(person=PersonFactory(roles=["admin"])), 404),
    ):
        for url in (path, f"/pages/{page.pk}/cancellation"):
            assert Client(headers=token.header).post(f"/api/v1{url}", {}, "application/json").status_code == status
    assert Page.objects.get().state == "triggered"


def test_failed_delivery_is_shown(team, incident, api, path, browser_for, monkeypatch):
    def reject(message):
        raise SMTPDataError(550, b"Rejected")

    monkeypatch.setattr(mail.EmailMessage, "send", reject)
    send_page(incident, by=team.primary, target=team.manager)
    run_workers()
    (page,) = api.get(path).json()["items"]
    assert (page["outcome"], len(page["recipients"])) == ("undelivered", 1)
    assert b"Could not deliver" in browser_for(team.primary).get(incident.get_absolute_url()).content


def test_direct_page_continues_until_the_incident_is_resolved(team, incident, api, path):
    send_page(incident, by=team.primary)
    direct_page = send_page(incident, by=team.primary, target=team.manager)
    api.post(f"/incidents/{incident.pk}/severity", {"severity": "P3", "reason": "Few users"})
    run_workers()
    survivor = IncidentFactory(environment=team.environment, severity="P3")
    merge(incident, survivor, by=team.primary)
    assert list(Page.objects.triggered().filter(incident=survivor)) == [direct_page]
    assert api.post(path, {}).json()["code"] == "incident_merged"
    resolve(survivor, by=team.primary)
    run_workers()
    assert not Page.objects.triggered().exists()
    assert api.post(f"/incidents/{survivor.pk}/pages", {}).json()["code"] == "incident_resolved"


def test_move_closes_direct_pages_only_if_the_recipient_loses_access(team, incident, api):
    billing = team.add_environment("billing")
    send_page(incident, by=team.primary, target=create_member(team.environment.service))
    send_page(incident, by=team.primary, target=team.manager)
    api.patch(f"/incidents/{incident.pk}", {"service": "billing", "environment": billing.name})
    run_workers()
    page = Page.objects.triggered().get(sender=team.primary)
    assert (page.target_person, page.environment) == (team.manager, billing)


def test_erasure_removes_the_name(team, incident, api):
    send_page(incident, by=team.primary, target=team.manager, message="Pat Manager knows the schema")
    send_page(incident, by=team.manager)
    run_workers()
    erase(team.manager, by=team.admin)
    for name in ("pages", "messages", "timeline"):
        assert "Pat Manager" not in str(api.get(f"/incidents/{incident.pk}/{name}").json()["items"])


def test_slack_command_pages(team, incident, chat, slack, mia, linked_account):
    team.connect("chat", chat)
    slack.run("page Migration stuck")
    assert list(slack.submit(message="x" * 301)["errors"]) == ["message"]
    slack.submit(target=f"user:{team.manager.pk}", message="Migration stuck")
    page = Page.objects.get()
    assert (page.sender, page.target_person, page.message) == (mia, team.manager, "Migration stuck")
    page = send_page(incident, by=team.primary, target=mia)
    run_workers()
    slack.send(slack.press(slack.find_message("acknowledge_page", MIA), "acknowledge_page", MIA))
    assert Page.objects.get(pk=page.pk).acknowledged_by == mia


def test_declaration_pages_the_other_member_of_a_team_of_two(transactional_db, environment, browser_for):
    browser = browser_for(PersonFactory(organisation=environment.organisation, roles=["admin"]))
    url = reverse("incidents:new")
    assert b"No one will be paged" in browser.get(url).content
    colleague = PersonFactory(organisation=environment.organisation, roles=["technical-lead"])
    option = browser.get(url).context["paging"]
    assert (option.names, option.is_checked) == (colleague.name, True)
    values = {"title": "Down", "environment": environment.pk, "page_on_call": option.value}
    for severity in ("P3", "P0", "P0"):  # without JavaScript, and with a double submit
        assert browser.post(url, {**values, "severity": severity}).status_code == 302
    run_workers()
    assert Page.objects.get().severity == "P0"
    assert list_paged_addresses() == [colleague.email]
    assert Event.objects.get(kind="page.routed").details["level"] == "fallback"
    assert "Repeats in" in Client().get(get_link_path(mail.outbox[-1].body)).text


def test_declaration_option_follows_the_severity_until_the_user_changes_it(team, browser_for):
    browser = browser_for(team.primary)

    def is_checked(**values):
        response = browser.get(reverse("paging:paging_option"), {"environment": team.environment.pk, **values})
        return response.context["paging"].is_checked

    assert is_checked(severity="P0")
    assert not is_checked(severity="P2", page_on_call="if_urgent", paging_preselected="on")
    assert not is_checked(severity="P0", paging_preselected="on")
    assert is_checked(severity="P3", page_on_call="always")
    assert not is_checked(severity="P0", resolved_at="2026-01-01T10:00")
    team.schedule(secondary=None, manager=None)
    assert not is_checked(severity="P0")


def test_taking_command_leaves_calls_for_help_open(team, incident):
    send_page(incident, by=team.manager, target=None)
    send_page(incident, by=team.primary, target=team.secondary)
    take_command(incident, by=team.manager)
    run_workers()
    assert Page.objects.triggered().count() == 2


def test_page_says_whether_it_is_a_drill(team, incident):
    send_page(incident, by=team.primary, target=team.manager)
    run_workers()
    playbook = Playbook.objects.create(organisation=incident.organisation, slug="restore", name="Restore")
    with constraints_disabled():
        Drill.objects.create(organisation=incident.organisation, playbook=playbook, day="2027-01-04", incident=incident)
    send_page(incident, by=team.primary)
    run_workers()
    assert list_paged_addresses() == [team.manager.email, team.secondary.email]
    assert ["This is a drill." in message.body for message in mail.outbox] == [False, True]


def test_erasure_removes_a_one_word_name_from_pages_and_tasks(team, incident):
    person = PersonFactory(organisation=incident.organisation, name="Zofia", roles=["technical-lead"])
    send_page(incident, by=team.primary, message="Ask Zofia")
    assign_task(incident, by=team.primary, owner=team.manager, text="Ask Zofia")
    erase(person, by=team.admin)
    person.refresh_from_db()
    assert Page.objects.get().message == Item.objects.get().text == f"Ask {person.name}"


def test_inbox_shows_the_message_and_reloads_on_delivery(team, incident, browser_for):
    send_page(incident, by=team.primary, target=team.manager, message="Migration stuck")
    digest = Overview(incident.organisation_id, FULL_VISIBILITY).inbox_digest
    run_workers()
    assert Overview(incident.organisation_id, FULL_VISIBILITY).inbox_digest != digest
    inbox = browser_for(team.manager).get(reverse("incidents:pending_actions"))
    assert "Paged by Pat Primary: Migration stuck" in inbox.text


def test_rate_limit_applies_to_one_sender_and_target_across_incidents(team, incident, api, path):
    other_incident = IncidentFactory(environment=team.environment)
    for number in range(MAX_PAGES_PER_TARGET):
        send_page(other_incident, by=team.primary, target=team.manager, message=f"Attempt {number}")

    assert api.post(path, {"user": team.manager.email}).status_code == 429
    assert api.post(path, {"user": team.admin.email}).status_code == 201
    assert send_page(incident, by=team.admin, target=team.manager).sender == team.admin
    Page.objects.update(triggered_at=F("triggered_at") - RATE_LIMIT_WINDOW)
    assert api.post(path, {"user": team.manager.email}).status_code == 201
