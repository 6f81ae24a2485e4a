"""Acknowledging a page from a message, a call, Slack, the incident and the API."""

import pytest
from django.core import mail
from django.test import Client
from django.urls import reverse

from apps.accounts.models import Person
from apps.notifications.models import Notification
from apps.paging.models import Page
from tests.accounts.support.scim import deprovision
from tests.communications.support.paging import get_link_path, list_paged_addresses, run_workers, skip_minutes
from tests.communications.workspace import MIA
from tests.providers.factories import ConnectionFactory


def test_emailed_link_acknowledges_without_signing_in(team):
    page = team.page()
    path = get_link_path(mail.outbox[0].body)
    visitor = Client(enforce_csrf_checks=True)
    assert page.title in visitor.get(path).content.decode()
    assert Page.objects.get().state == "triggered", "mail scanners open links"
    assert visitor.post(path, follow=True).status_code == 200
    assert Page.objects.get().acknowledged_by == team.primary
    skip_minutes(30)
    run_workers()
    assert list_paged_addresses() == [team.primary.email]
    assert path not in str(list(Notification.objects.values()))


def test_link_acknowledges_waiting_pages_but_not_later_ones(team):
    team.page("Payments are down")
    team.page("Orders are down")
    path = get_link_path(mail.outbox[0].body)
    Client().post(path)
    later_page = team.page("Search is down")
    Client().post(path)
    assert list(Page.objects.triggered()) == [later_page]


@pytest.mark.parametrize("problem", ["altered", "expired", "deactivated", "no_role"])
def test_invalid_link_shows_and_changes_nothing(team, problem):
    team.page()
    path = get_link_path(mail.outbox[0].body)
    if problem == "altered":
        path += "x"
    elif problem == "expired":
        skip_minutes(8 * 24 * 60)
    elif problem == "deactivated":
        deprovision(team.primary, admin=team.admin)
    else:
        team.primary.roles.clear()
    assert Client().get(path).status_code == 404
    assert Client().post(path).status_code == 404
    assert Client().post(f"{path}/keypress", {"Digits": "1"}).status_code == 404
    assert Page.objects.get().state == "triggered"


def test_pressing_one_during_call_acknowledges(team, provider_simulators, settings):
    settings.BASE_URL = "https://portal.example"
    twilio = ConnectionFactory(organisation=team.admin.organisation, simulators=provider_simulators, provider="twilio")
    team.connect("phone", twilio)
    Person.objects.filter(pk=team.primary.pk).update(phone="+491701234567")
    team.page()
    orders = {sid[:2]: order for sid, order in provider_simulators.state("twilio")["orders"].items()}
    assert Client().get(get_link_path(orders["SM"]["shown"]["body"])).status_code == 200
    path = get_link_path(orders["CA"]["said"]) + "/keypress"
    assert f'<Gather action="https://portal.example{path}"' in orders["CA"]["said"]
    Client().post(path, {"Digits": "2"})
    assert Page.objects.get().state == "triggered"
    assert Client().post(path, {"Digits": "1"})["Content-Type"] == "text/xml"
    assert Page.objects.get().acknowledged_by == team.primary


@pytest.mark.parametrize("channel", ["incidents", MIA])
def test_slack_button_acknowledges(team, chat, slack, mia, linked_account, channel):
    team.connect("chat", chat)
    team.schedule(primary=mia)
    team.page()
    slack.send(slack.press(slack.find_message("acknowledge_page", channel), "acknowledge_page", MIA))
    assert Page.objects.get().acknowledged_by == mia


def test_unlinked_slack_user_cannot_acknowledge(team, chat, slack):
    team.connect("chat", chat)
    team.page()
    slack.send(slack.press(slack.find_message("acknowledge_page"), "acknowledge_page", MIA))
    run_workers()
    assert Page.objects.get().state == "triggered"
    assert "/chat-accounts/new/" in slack.get_latest_ephemeral()


def test_first_responder_to_acknowledge_is_kept(team, stella, browser_for, api_client_for):
    page = team.page()
    path = reverse("paging:acknowledge_page", args=[page.pk])
    assert browser_for(stella).post(path).status_code == 403
    assert browser_for(team.manager).post(path).status_code == 302
    api = api_client_for(team.primary)
    acknowledged = api.post(f"/pages/{page.pk}/acknowledgement", {}).json()
    assert acknowledged["acknowledged_by"] == team.manager.name
    assert acknowledged["recipients"] == [{"name": team.primary.name, "level": "primary", "delivered": True}]
    assert api.get(f"/incidents/{page.incident_id}/pages").json()["items"] == [acknowledged]
