"""The slash command, its modals and the message shortcut act as the linked person, under their permissions."""

from __future__ import annotations

import json
import threading
from datetime import timedelta

import pytest
from django.db import connection as db_connection
from django.utils import timezone

from apps.accounts.lifecycle import reactivate_person
from apps.accounts.models import Organisation
from apps.accounts.permissions import SCIM
from apps.approvals.models import ApprovalRequest
from apps.chat import incident_forms
from apps.communications.chat import commands, interactions
from apps.incidents.models import Incident, Note
from apps.notifications.models import ChatAccount
from apps.providers.connections import listeners
from apps.providers.connections.lifecycle import replace_credentials
from apps.status_pages.models import Update
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.adapters.slack.provider import Slack
from tests.accounts.factories import PersonFactory
from tests.accounts.support.scim import deprovision
from tests.adapters.support.slack_socket_mode import get_socket_state
from tests.communications.support.external_messages import cleo, rule
from tests.communications.workspace import MIA, TEAM, deliver, get_text_with_urls, list_button_actions
from tests.detection.factories import create_firing_alert
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.support.waiting import wait_until

__all__ = ["cleo", "rule"]

pytestmark = pytest.mark.usefixtures("linked_account")


@pytest.fixture
def mia(environment):
    return PersonFactory(organisation=environment.organisation, roles=["incident-commander"], name=MIA)


def test_modal_shows_errors_then_declares_once(slack, mia, environment):
    assert slack.run("declare Links &lt;b&gt; fail") == {}
    assert slack.inputs["title"]["initial_value"] == "Links <b> fail"
    assert list(slack.submit(title="x" * 201)["errors"]) == ["title"]
    assert not Incident.objects.exists()

    values = {"title": "Links fail", "severity": "P0", "summary": "Line 1\nLine 2", "externally_visible": "yes"}
    first_submission, second_submission = slack.fill(**values), slack.fill(title="Edited after a timeout")
    response = slack.submit(first_submission)
    assert response["response_action"] == "update"
    assert slack.submit(second_submission) == response
    incident = Incident.objects.get()
    assert (incident.title, incident.severity, incident.summary) == ("Links fail", "P0", "Line 1\nLine 2")
    assert (incident.commander, incident.environment) == (mia, environment)
    assert (incident.externally_visible, incident.privacy_at_risk) == (True, False)
    assert incident.get_absolute_url() in json.dumps(response)


def test_environment_is_typed_if_there_are_too_many_for_a_select(slack, environment, monkeypatch):
    monkeypatch.setattr(incident_forms, "MAX_OPTIONS", 1)
    other = create_production_environment(environment.organisation, slug="billing")
    slack.run("declare Invoices fail")
    assert list(slack.submit(environment="production")["errors"]) == ["environment"]
    slack.submit(environment="billing production")
    assert Incident.objects.get().environment == other


def test_resolving_asks_first_while_an_alert_fires(slack, incident):
    create_firing_alert(incident)
    slack.run("resolve Restarted the pods")
    assert "Checkout fails" in json.dumps(slack.submit())
    assert Incident.objects.active().exists()
    slack.submit()
    assert not Incident.objects.active().exists()
    assert incident.events.filter(kind="incident.firing_alerts_overridden").exists()
    assert incident.events.filter(details__note="Restarted the pods").exists()


@pytest.mark.parametrize("keeps", [False, True])
def test_resolving_withdraws_instructions_unless_they_are_kept(slack, incident, mia, keeps):
    update = post_update(incident, by=mia, audience="stakeholder", text="Links fail.", instructions="Use email.")
    create_firing_alert(incident)
    slack.run("resolve")
    slack.submit(keep_instructions="yes" if keeps else "")
    assert ("is still shown" if keeps else "were withdrawn") in json.dumps(slack.submit())
    update.refresh_from_db()
    assert update.incident.resolved_at
    assert bool(update.active_instructions) == keeps


def test_help_lists_every_subcommand(slack):
    for text in ("", "help", "frobnicate the database"):
        response = slack.run(text)
        assert response["response_type"] == "ephemeral"
        assert all(f"/rollback {name}" in response["text"] for name in commands.SUBCOMMANDS)
        assert text in response["text"]


def test_unlinked_user_gets_link_and_keeps_text(slack, incident):
    slack.run("declare")
    ChatAccount.objects.update(ended_at=timezone.now())
    assert slack.submit(title="Links fail")["response_action"] == "push", "the filled form stays underneath"
    response = slack.run("declare Links fail")
    assert "/rollback declare Links fail" in response["text"]
    assert "http" in get_text_with_urls(response)
    assert incident.title not in json.dumps(slack.run("status"))
    assert Incident.objects.count() == 1


def test_expired_trigger_keeps_text_and_can_be_retried(slack):
    command = slack.type("declare Links fail")
    slack.simulators.advance(61)
    response = json.loads(slack.send(command).content)
    assert "expired_trigger_id" in response["text"]
    assert "/rollback declare Links fail" in response["text"]
    (action,) = list_button_actions(response)
    slack.send(slack.act("press", message=response, channel="general", action=action, user=slack.user(MIA)))
    assert slack.inputs["title"]["initial_value"] == "Links fail"


def test_command_is_answered_if_slack_hangs(slack, monkeypatch):
    monkeypatch.setattr(interactions, "OPEN_DIALOG_TIMEOUT_SECONDS", 0.1)
    slack.simulators.inject_fault("hang_before", slug="slack", path="views.open")
    assert list_button_actions(slack.run("declare Links fail")) == ["command:declare"]


def test_overlong_command_is_rejected_with_its_text(slack, incident):
    assert "x" * 3001 in slack.run(f"update {'x' * 3001}")["text"]


def test_stakeholder_sees_no_internal_details_and_cannot_act(slack, incident, ian, stella):
    post_update(incident, by=ian, audience="stakeholder", text="We are investigating.", instructions="Use email.")
    post_update(incident, by=ian, audience="internal", text="The signing key leaked.", instructions="New signing key")
    response = slack.run(f"status {incident.reference}")
    assert "signing key" in response["text"]
    assert list_button_actions(response) == ["command:update", "command:propose", "command:page"]
    submissions = []
    for text in ("declare Forged", "update Forged"):
        slack.run(text)
        submissions.append(slack.fill())

    ChatAccount.objects.update(person=stella)
    response = slack.run("status")
    assert "We are investigating." in response["text"]
    assert "Use email." in response["text"]
    assert "signing key" not in json.dumps(response)
    assert list_button_actions(response) == []
    assert all(slack.run(text)["response_type"] == "ephemeral" for text in ("declare", "update", "propose"))
    assert all(json.loads(slack.send(payload).content)["response_action"] == "errors" for payload in submissions)
    assert (Incident.objects.count(), Update.objects.count()) == (1, 2)
    assert Event.objects.filter(kind="deed.refused", actor_id=stella.pk).count() == 2


@pytest.mark.parametrize(("block", "response_action"), [("deactivated", "push"), ("mfa", "errors")])
def test_blocked_person_can_neither_read_nor_submit(block, response_action, slack, incident, mia):
    slack.run("declare Links fail")
    if block == "mfa":
        founder = PersonFactory(organisation=mia.organisation, roles=["founder", "incident-commander"])
        ChatAccount.objects.update(person=founder)
        Organisation.objects.update(mfa_required_since=timezone.now())
    else:
        deprovision(mia, admin=PersonFactory(organisation=mia.organisation, roles=["admin"]))
    assert slack.submit()["response_action"] == response_action  # "push" asks an unlinked user to link their account
    assert incident.title not in json.dumps(slack.run("status"))
    assert Incident.objects.count() == 1


def test_reactivation_does_not_restore_the_chat_link(slack, incident, mia):
    admin = PersonFactory(organisation=mia.organisation, roles=["admin"])
    assert incident.title in json.dumps(slack.run("status"))
    deprovision(mia, admin=admin)
    assert reactivate_person(mia, by=admin).active
    assert incident.title not in json.dumps(slack.run("status"))
    assert Event.objects.get(kind="chat_account.ended").actor_name == SCIM.name


def test_references_to_another_organisation_are_rejected(slack, incident):
    foreign_incident = IncidentFactory(environment=create_production_environment())
    for text, field, foreign in (
        ("declare Forged", "environment", foreign_incident.environment),
        ("update Forged", "incident", foreign_incident),
    ):
        slack.run(text)
        payload = slack.fill()
        payload["view"]["state"]["values"][field][field]["selected_option"]["value"] = str(foreign.pk)
        assert list(slack.submit(payload)["errors"]) == [field]
    assert (Incident.objects.count(), Update.objects.count()) == (2, 0)


def test_update_follows_approval_rules(slack, incident, environment, mia, rule, cleo):
    other_incident = IncidentFactory(environment=environment)
    assert all(active.reference in slack.run("status")["text"] for active in (incident, other_incident))
    slack.run("update 3 regions are down")
    assert "initial_option" not in slack.inputs["incident"], "the incident is ambiguous"
    slack.submit(incident=str(other_incident.pk), audience="internal")
    update = Update.objects.get()
    assert (update.incident, update.author, update.text) == (other_incident, mia, "3 regions are down")

    slack.run(f"update {incident.reference.lower()} We are investigating.")
    slack.submit(audience="public")
    approval_request = ApprovalRequest.objects.get(kind="message.external")
    assert (approval_request.requester, approval_request.incident, approval_request.state) == (mia, incident, "open")
    assert approval_request.needs_confirmation
    assert Update.objects.count() == 1


def test_shortcut_adds_message_to_timeline(slack, incident, mia):
    message = slack.act("say", channel="general", user=slack.user(MIA), text="5xx &gt; 30% <https://g.example|graph>")
    payload = slack.act("shortcut", ts=message["ts"], user=slack.user(MIA), callback_id="add_to_timeline")
    posted_at = (timezone.now() - timedelta(minutes=10)).replace(microsecond=0)
    payload["message"]["ts"] = f"{posted_at.timestamp():.6f}"
    slack.send(payload)
    slack.submit()
    note = Note.objects.get()
    assert (note.incident, note.author, note.occurred_at) == (incident, mia, posted_at)
    assert note.text.startswith(f"5xx > 30% graph (https://g.example)\nSource: Slack message from {MIA} https://")


def test_expired_shortcut_is_reported_by_direct_message(slack, incident):
    message = slack.act("say", channel="general", text="Errors are up")
    payload = slack.act("shortcut", ts=message["ts"], user=slack.user(MIA), callback_id="add_to_timeline")
    slack.simulators.advance(61)
    assert slack.send(payload).content == b""
    deliver()
    assert slack.find_message("expired_trigger_id", MIA)


def test_malformed_submission_gets_an_error(slack):
    slack.run("declare Links fail")
    for view in (
        {"callback_id": "unknown"},
        {"callback_id": "propose", "private_metadata": "[" * 1500},
        {"callback_id": "note", "private_metadata": '{"posted_at": 5}', "state": {"values": {"text": [1]}}},
        {"state": {"values": {"title": {"title": {"value": "\0"}}}}},
        {"state": None},
    ):
        payload = slack.fill()
        response = slack.send({**payload, "view": {**payload["view"], **view}})
        assert response.status_code == 422 or response.json()["response_action"] in ("errors", "push"), view
    assert not Incident.objects.exists()


@pytest.mark.django_db(transaction=True)
def test_declaring_works_over_socket_mode(slack, chat, monkeypatch):
    credentials = {**slack.simulators.account("slack")["credentials"], "app_token": f"xapp-simulated-{TEAM}"}
    replace_credentials(chat, by=SYSTEM, credentials=credentials)
    transaction_states, open_dialog = [], Slack.open_dialog

    def record_transaction_state(*args):
        transaction_states.append(db_connection.in_atomic_block)
        return open_dialog(*args)

    monkeypatch.setattr(Slack, "open_dialog", record_transaction_state)
    stop_event = threading.Event()
    listener = threading.Thread(target=listeners.run_listeners, args=(stop_event,))
    listener.start()
    try:
        wait_until(lambda: get_socket_state(slack.simulators)["open"], timeout=10)
        slack.type("declare", over_line=True)
        wait_until(lambda: slack.state.get("modals"), timeout=10)
        slack.act("submit", view=slack.modal["id"], values={"title": " "}, over_line=True)
        assert list(wait_until(lambda: slack.modal["errors"], timeout=10)) == ["title"]
        slack.act("submit", view=slack.modal["id"], values={"title": "Links fail"}, over_line=True)
        wait_until(lambda: not slack.inputs, timeout=10)
    finally:
        stop_event.set()
        listener.join()
    assert Incident.objects.get().title == "Links fail"
    assert transaction_states == [False]
