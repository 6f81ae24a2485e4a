"""Context on the approval page: worker status, reminders and ways out."""

from __future__ import annotations

import json
from typing import Any

import pytest
from django.conf import settings
from django.urls import reverse
from django.utils import timezone

from apps.approvals.requests.reminders import remind_approvers
from apps.notifications.models import Notification
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback, Worker
from apps.rollbacks.planning.formatting import list_exit_options
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.communications.support.worker import deliver_messages
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import make_api_client, sign_in

LOSSY_PLAYBOOK = """
version: 1
slug: with-losses
name: With losses
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Turn off the flags of the release, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - name: Put the previous version back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
    losses: [{name: links, text: "Share links made by {release.version} stop opening"}]
"""


@pytest.fixture
@shared_setup
def pending_rollback(scenario: Scenario) -> Rollback:
    """A rollback that waits for two approvals."""
    return scenario.propose()


def test_page_warns_and_hides_approve_button_without_worker(scenario: Scenario, pending_rollback: Rollback) -> None:
    browser, path = sign_in(scenario.ava), f"/rollbacks/{pending_rollback.pk}/"
    page = browser.get(path).content.decode()
    assert "The background worker is not running." in page
    assert "because the background worker is not running." in page
    assert "data-approve" not in page
    assert "Reject" in page
    # The page polls with the worker count it last saw (`were`). 204 means no change.
    assert browser.get(f"{path}workers/?were=0").status_code == 204
    worker.write_heartbeat()
    refreshed_page = browser.get(f"{path}workers/?were=0").content.decode()
    assert "The background worker is not running." not in refreshed_page
    assert "data-approve" in browser.get(f"{path}actions/").text
    assert browser.get(f"{path}workers/?were=1").status_code == 204
    Worker.objects.update(heartbeat_at=timezone.now() - timezone.timedelta(minutes=1))
    assert "The background worker is not running." in browser.get(f"{path}workers/?were=1").content.decode()


def test_reminders_are_limited_to_one_per_minute(scenario: Scenario, pending_rollback: Rollback) -> None:
    consume_events()
    Notification.objects.all().delete()
    browser, path = sign_in(scenario.rae), f"/rollbacks/{pending_rollback.pk}/"
    assert 'form="ask-again"' in browser.get(path).content.decode()
    reminders_url = f"/approvals/{pending_rollback.approval_request_id}/reminders/"
    # Approver slot 1 is the founder's.
    assert browser.post(reminders_url, {"slot_position": "1"})["Location"] == path
    event = Event.objects.get(kind="question.asked_again", subject_id=str(pending_rollback.approval_request_id))
    assert (event.actor_name, event.details["missing"]) == ("Rae", "Founder")
    consume_events()
    reminders = Notification.objects.filter(
        deduplication_key=f"asked-again:{event.pk}", text__contains="Waiting for Founder to approve or reject by"
    )
    assert reminders.filter(person=None).count() == 1, "one channel message, in addition to the direct messages"
    page = browser.get(path).content.decode()
    assert "Reminded <" in page
    assert "Sending a reminder to Founder: " in page
    # The limit applies to the whole request, not to each slot.
    refusal = browser.post(reminders_url, {"slot_position": "2"})
    assert (refusal.status_code, refusal.text.count("Try again in")) == (429, 1)
    headers = {"Accept": "text/html", "Referer": settings.BASE_URL + path}
    assert browser.post(reminders_url, headers=headers)["Location"] == settings.BASE_URL + path
    assert "A reminder was sent less than a minute ago." in browser.get(path).text
    deliver_messages()
    assert Event.objects.filter(kind="question.asked_again").count() == 1


def test_api_reminders_follow_same_rules(scenario: Scenario, pending_rollback: Rollback) -> None:
    path = f"/api/v1/approvals/{pending_rollback.approval_request_id}/reminders"
    response = make_api_client(scenario.rae).post(path, {}, content_type="application/json")
    assert (response.status_code, response.json()["missing"]) == (201, "Founder and Client Success Lead")
    second_response = make_api_client(scenario.ava).post(path, {}, content_type="application/json")
    assert second_response.status_code == 429
    assert int(second_response.headers["Retry-After"]) <= 61
    assert make_api_client(scenario.mallory).post(path, {}, content_type="application/json").status_code == 403


def test_reminder_is_rejected_after_approval(scenario: Scenario, pending_rollback: Rollback) -> None:
    from apps.core.exceptions import ApplicationError

    scenario.approve(pending_rollback)
    with pytest.raises(ApplicationError, match="is closed"):
        remind_approvers(pending_rollback.approval_request, by=scenario.rae)


def test_options_page_points_to_an_open_run_and_recommends_no_other(scenario: Scenario) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    page = sign_in(scenario.rae).get(reverse("rollbacks:advice_poll", args=[scenario.incident.pk])).text
    assert (rollback.get_absolute_url() in page, "button-primary" in page) == (True, False)


def test_step_losses_are_shown_at_point_of_no_return(scenario: Scenario) -> None:
    rollback = scenario.propose(LOSSY_PLAYBOOK)
    plan: dict[str, Any] = json.loads(bytes(rollback.plan.canonical))
    assert plan["losses"] == plan["steps"][1]["losses"] == ["Share links made by v2.31.0 stop opening"]
    lines = {line["fact"]: line["text"] for line in list_exit_options(plan)}
    assert lines["From step 2"].startswith("changes cannot be undone. Share links made by v2.31.0 stop opening.")
    assert "Before step 2" in lines
