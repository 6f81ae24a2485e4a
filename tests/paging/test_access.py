"""Who can read and acknowledge a page, and where its title and secret link may appear."""

from smtplib import SMTPDataError

import pytest
from django.core import mail
from django.test import Client
from django.urls import reverse

from apps.accounts.models import Grant
from apps.detection.models import AlertRule
from apps.incidents.impact.scope import add_environments
from apps.incidents.lifecycle.merging import merge
from apps.notifications.models import Notification
from apps.paging import lifecycle
from apps.paging.models import Page
from apps.people.users.erasure import erase
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.communications.support.paging import get_link_path, list_paged_addresses, run_workers, skip_minutes
from tests.incidents.factories import IncidentFactory
from tests.incidents.support.scope import create_member


@pytest.mark.parametrize("scope", ["service", "environment"])
def test_page_of_hidden_environment_is_hidden_everywhere(team, pagerduty, browser_for, api_client_for, scope):
    member = create_member(team.environment.service)
    if scope == "environment":
        Grant.objects.filter(service=team.environment.service).update(service=None, environment=team.environment)
    billing = team.add_environment("billing", paging=pagerduty)
    incident = IncidentFactory(environment=team.environment, severity="P0")
    merge(team.page("Ledger is slow", billing).incident, incident, by=team.primary)
    page = team.page("Ledger is down", billing)
    assert page.incident == incident

    def list_paths_with_title(person):
        browser = browser_for(person)
        api = api_client_for(person)
        paths = [incident.get_absolute_url(), reverse("communications:delivery_log", args=[incident.pk])]
        responses = {path: browser.get(path) for path in paths}
        responses |= {name: api.get(f"/incidents/{incident.pk}/{name}") for name in ("pages", "messages", "timeline")}
        assert {response.status_code for response in responses.values()} == {200}
        return [path for path, response in responses.items() if page.title in response.content.decode()]

    assert api_client_for(member).post(f"/pages/{page.pk}/acknowledgement", {}).status_code == 404
    assert page.title not in browser_for(member).get(incident.get_absolute_url()).content.decode()
    lifecycle.acknowledge(page, by=team.primary)
    run_workers()
    assert len(list_paths_with_title(team.primary)) == 5
    assert list_paths_with_title(member) == []


def test_minor_alert_of_hidden_environment_is_hidden(team, chat, api_client_for):
    member = create_member(team.environment.service)
    billing = team.add_environment("billing", chat=chat)
    AlertRule.objects.update(severity="P2")
    incident = IncidentFactory(environment=team.environment, severity="P2")
    add_environments(incident, [billing], by=team.primary)
    team.send_alert("Ledger is slow", billing)
    run_workers()
    for name in ("messages", "timeline"):
        path = f"/incidents/{incident.pk}/{name}"
        assert b"Ledger is slow" in api_client_for(team.primary).get(path).content
        assert b"Ledger is slow" not in api_client_for(member).get(path).content


def test_only_responders_can_acknowledge(team, stella):
    page = team.page()

    def request_as(token):
        api = Client(headers=token.header)
        listing = api.get(f"/api/v1/incidents/{page.incident_id}/pages")
        acknowledgement = api.post(f"/api/v1/pages/{page.pk}/acknowledgement")
        return [listing.status_code, acknowledgement.status_code]

    service_token = TokenFactory(person=None, organisation=page.organisation, scopes=["read", "write"])
    assert request_as(service_token) == [200, 403]
    assert request_as(TokenFactory(person=stella)) == [403, 403]
    assert request_as(TokenFactory(person=PersonFactory(roles=["admin"]))) == [404, 404]
    assert request_as(TokenFactory(person=team.primary, scopes=["read"])) == [200, 403]
    assert Page.objects.get().state == "triggered"
    assert request_as(TokenFactory(person=create_member(team.environment.service))) == [200, 200]


def test_secret_link_is_masked_in_delivery_errors(team, monkeypatch):
    paths = []

    def reject(message):
        paths.append(get_link_path(message.body))
        raise SMTPDataError(550, f"5.7.1 Blocked URL {paths[-1]}".encode())

    monkeypatch.setattr(mail.EmailMessage, "send", reject)
    team.page()
    error = Notification.objects.get(person=team.primary).last_error
    assert "Blocked URL" in error
    assert paths[0] not in error


def test_page_of_erased_user_escalates_without_their_name(team, api_client_for):
    page = team.page()
    erase(team.primary, by=team.admin)
    assert Client().post(get_link_path(mail.outbox[0].body)).status_code == 404
    skip_minutes(5)
    run_workers()
    assert list_paged_addresses()[-1] == team.secondary.email
    for name in ("pages", "messages", "timeline"):
        response = api_client_for(team.secondary).get(f"/incidents/{page.incident_id}/{name}")
        assert "Pat Primary" not in str(response.json()["items"])
