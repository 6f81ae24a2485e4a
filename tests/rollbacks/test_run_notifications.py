"""Automatic notifications when a run starts, needs an operator or ends."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.core import mail
from django.db import transaction
from django.utils import timezone

from apps.approvals.requests.ballot import Ballot
from apps.chat.models import ChatGroup
from apps.communications.email_retries import is_outdated
from apps.communications.runs import stopped_runs
from apps.deployments.models import EnvironmentConnection
from apps.incidents.lifecycle import resolve
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.rollbacks import lifecycle
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import consume_events, get_latest_seq
from apps.timeline.events import CLOCK_CORRECTED
from tests.communications.support.worker import deliver_messages
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import sign_in

MAINTENANCE_PLAYBOOK = """
version: 1
slug: behind-the-page
name: Behind the page
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Page up, use: hosting.maintenance_on, with: {page: /maintenance.html}, turns_on: maintenance}
  - {name: Look at the data, human: Compare the newest rows.}
  - {name: Page down, use: hosting.maintenance_off, turns_off: maintenance}
"""


def list_chat_messages(key_prefix: str) -> list[str]:
    """Return the chat channel messages whose deduplication key has this prefix, excluding direct messages."""
    notices = Notification.objects.filter(deduplication_key__startswith=key_prefix, connection__provider="slack")
    return list(notices.order_by("created_at").values_list("text", flat=True))


@pytest.fixture
@shared_setup
def rollback(scenario: Scenario) -> Rollback:
    """A run that has turned on the maintenance page and waits at its manual step."""
    return scenario.run(scenario.approve(scenario.propose(MAINTENANCE_PLAYBOOK)))


def test_waiting_run_shows_the_manual_instructions(scenario: Scenario, rollback: Rollback) -> None:
    html = sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Compare the newest rows." in html.partition('data-open-step="manual"')[2].partition("</section>")[0]


def test_waiting_run_notifies_immediately_and_repeats_until_resolved(scenario: Scenario, rollback: Rollback) -> None:
    now = timezone.now()
    # Operators are notified immediately, after 5 minutes, and then at every multiple of 15 minutes.
    minutes = [0, 1, 5, 6, 14, 15, 29, 30, 45]
    notified_counts = [stopped_runs.notify_operators(now + timedelta(minutes=minute)) for minute in minutes]
    assert notified_counts == [1, 0, 1, 0, 0, 1, 0, 1, 1]
    first_message = list_chat_messages("stopped:")[0]
    assert "“maintenance” is on. Visitors will see the maintenance page until the run continues." in first_message
    assert "Step 2 must be done manually: Look at the data" in first_message
    assert f"/rollbacks/{rollback.pk}/#step-2" in first_message
    assert Notification.objects.filter(connection__provider="pagerduty").count() == 1, (
        "the paging provider repeats its own alerts"
    )
    assert Notification.objects.get(connection__provider="pagerduty").pager_state == "triggered"
    deliver_messages()
    assert scenario.rae.email in {email for message in mail.outbox for email in message.to}
    # Completing the manual step stops the reminders.
    requests.request_adoption(rollback, 2, by=scenario.rae, reason="Compared", evidence="The newest 20 rows")
    assert stopped_runs.notify_operators(now + timedelta(hours=1)) == 0


def test_reminders_keep_their_schedule_after_a_clock_correction(scenario: Scenario, rollback: Rollback) -> None:
    error = timedelta(hours=3)
    assert stopped_runs.notify_operators() == 1
    with transaction.atomic():
        details = {"first_seq": 1, "last_seq": get_latest_seq(rollback.organisation_id)}
        record_event(
            CLOCK_CORRECTED, rollback.organisation, details, by=SYSTEM, offset="3 h", offset_seconds=error.seconds
        )

    now = timezone.now() - error
    notified_counts = [stopped_runs.notify_operators(now + timedelta(minutes=minute)) for minute in (1, 5, 6, 15)]

    assert notified_counts == [0, 1, 0, 1]


def test_delayed_email_is_dropped_once_the_run_continues(scenario: Scenario, rollback: Rollback) -> None:
    stopped_runs.notify_operators()
    email = Notification.objects.get(deduplication_key__startswith="stopped:", person=scenario.rae, connection=None)
    email.last_error = "554 5.7.1 No"
    assert not is_outdated(email)
    requests.request_adoption(rollback, 2, by=scenario.rae, reason="Compared", evidence="The newest 20 rows")
    assert is_outdated(email)


def test_run_page_warns_when_no_one_was_notified(scenario: Scenario, settings: Any) -> None:
    settings.EMAIL_BACKEND = "django.core.mail.backends.filebased.EmailBackend"
    scenario.environment.connections.filter(role__in=["chat", "paging"]).delete()
    rollback = scenario.run(scenario.approve(scenario.propose(MAINTENANCE_PLAYBOOK)))
    assert stopped_runs.notify_operators() == 1
    page = sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "<b>No one was notified.</b> No chat, email or paging connection is configured." in page
    assert f"The run is waiting for {scenario.rae.name}." in page


def test_proposal_page_warns_when_no_channel_is_configured(scenario: Scenario, settings: Any) -> None:
    settings.EMAIL_BACKEND = "django.core.mail.backends.filebased.EmailBackend"
    scenario.environment.connections.filter(role__in=["chat", "paging"]).delete()
    browser = sign_in(scenario.rae)
    warning = "<b>Approvers cannot be notified.</b> No chat, email or push notification channel is configured. Call "
    scenario.publish(MAINTENANCE_PLAYBOOK)
    form = browser.get(f"/rollbacks/new/?incident={scenario.incident.pk}&playbook=behind-the-page").content.decode()
    assert warning in form
    assert warning in browser.get(f"/rollbacks/{scenario.propose(MAINTENANCE_PLAYBOOK).pk}/").content.decode()


def test_approver_is_not_told_to_call_themselves(scenario: Scenario, settings: Any) -> None:
    settings.EMAIL_BACKEND = "django.core.mail.backends.filebased.EmailBackend"
    scenario.environment.connections.filter(role__in=["chat", "paging"]).delete()
    rollback = scenario.propose(ONLY_HOSTING)
    for viewer, advice in ((scenario.rae, "Call Ava or Cleo."), (scenario.ava, "Call Cleo.")):
        for path in ("", "approval-form/"):
            assert advice in sign_in(viewer).get(f"/rollbacks/{rollback.pk}/{path}").content.decode()


def test_chat_is_notified_of_run_start_and_end(scenario: Scenario) -> None:
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.run(rollback, until=lambda run: run.steps.get().started_at is not None)
    consume_events()
    assert list_chat_messages("started:")[0].startswith("Started: Roll back portal")
    scenario.run(rollback)
    consume_events()
    assert "the deploy gate refuses everything except v2.30.4" in list_chat_messages("ended:")[0]


def test_approver_who_rejects_before_the_announcement_hears_of_the_resolution(scenario: Scenario) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    lifecycle.vote_on_run(rollback, Ballot("reject", rollback.plan_hash, note="Fix forward"), by=scenario.ava)
    resolve(scenario.incident, by=scenario.rae)
    consume_events()
    (notification,) = Notification.objects.exclude(person=None)
    assert notification.person == scenario.ava
    assert notification.deduplication_key.startswith("incident-outcome:")


def test_commander_and_proposer_are_emailed_when_run_fails(scenario: Scenario) -> None:
    resend = ConnectionFactory(organisation=scenario.organisation, provider="resend", simulators=scenario.outside)
    link_fields = {"organisation": scenario.organisation, "environment": scenario.environment, "connection": resend}
    EnvironmentConnection.objects.create(**link_fields, role="mail")
    failing_check = "  - {name: It answers, check: {path: /api/health, status: 299, within_seconds: 1}}\n"
    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING + failing_check)))
    assert rollback.state == "failed"
    consume_events()
    assert list_chat_messages("started:") == [], "it had ended by then"
    mail = Notification.objects.get(connection=resend, deduplication_key__startswith="ended:", person=scenario.rae)
    assert mail.subject == "portal production: rollback RB-1 failed"
    assert "Last seen live: v2.30.4" in mail.text
    assert "Changed, not undone: Put the previous version back" in mail.text


def test_run_that_switches_no_release_and_posts_in_chat_still_emails_its_outcome(scenario: Scenario) -> None:
    playbook = MAINTENANCE_PLAYBOOK.replace("  - {name: Look at the data, human: Compare the newest rows.}\n", "")
    rollback = scenario.approve(scenario.propose(playbook + "  - {name: Tell, use: chat.post, with: {text: Done}}\n"))
    consume_events()
    assert scenario.run(rollback).state == "succeeded"
    consume_events()
    assert list_chat_messages("ended:") == []
    emails = Notification.objects.filter(deduplication_key__startswith="ended:")
    assert sorted(emails.values_list("person__name", flat=True)) == ["Ava", "Cleo", "Rae"]
    assert emails[0].subject == "portal production: RB-1 completed. Took the service offline"
    assert "Its outcome has not been measured." in emails[0].text


def test_outcome_is_sent_only_for_a_cancelled_run_that_was_approved(scenario: Scenario) -> None:
    lifecycle.cancel(scenario.propose(ONLY_HOSTING), by=scenario.rae, reason="Wrong target")
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.run(lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out"))
    consume_events()
    email = Notification.objects.get(deduplication_key__startswith="ended:", person=scenario.ava)
    assert not Notification.objects.filter(person=scenario.rae).exists(), "she cancelled it"
    assert email.subject == "portal production: rollback RB-2 cancelled"
    assert "The fix is out" in email.text


def test_chat_step_mentions_playbook_role_but_not_role_in_incident_title(scenario: Scenario) -> None:
    chat = scenario.environment.connections.get(role="chat").connection
    for role, group in (("founder", "S0614TZR7"), ("client-success-lead", "S0614TZR8")):
        ChatGroup.objects.create(organisation=scenario.organisation, connection=chat, role=role, group=group)
    Incident.objects.filter(pk=scenario.incident.pk).update(title="@client-success-lead sees nothing")
    scenario.incident.refresh_from_db()
    step = '  - {name: Tell, use: chat.post, with: {text: "@founder look: {incident.title}"}}\n'
    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING + step)))
    assert rollback.state == "succeeded", rollback.reason
    slack_request = next(entry for entry in scenario.outside.journal("slack") if "look: " in str(entry["body"]))
    assert "<!subteam^S0614TZR7>" in str(slack_request["body"])
    assert "S0614TZR8" not in str(slack_request["body"])
