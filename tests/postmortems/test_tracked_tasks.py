"""A task closes when its tracker issue closes, detected by webhook or by polling."""

from __future__ import annotations

import hashlib
import hmac
import json
import time
from datetime import timedelta
from typing import Any

import pytest
from django.test import Client

from apps.checklists import lifecycle as checklists
from apps.checklists.models import Item
from apps.core.clock import database_now
from apps.deployments.models import EnvironmentConnection
from apps.incidents.follow_ups.commitments import list_follow_ups
from apps.notifications.models import Notification
from apps.postmortems import follow_ups, lifecycle, tracked_tasks
from apps.timeline.models import Event
from tests.communications.support.worker import deliver_messages
from tests.providers.factories import ConnectionFactory

WEBHOOK_SECRET = "a-secret-of-the-webhook"
REPOSITORY = "motion-mavericks/portal"


@pytest.fixture(params=["linear", "github", "jira"])
def slug(request: pytest.FixtureRequest) -> str:
    """The tracker provider's slug."""
    return str(request.param)


@pytest.fixture
def task(slug, environment, incident, provider_simulators, ian) -> Item:
    """A task that has an issue in the tracker."""
    credentials = {**provider_simulators.account(slug)["credentials"], "webhook_secret": WEBHOOK_SECRET}
    tracker = ConnectionFactory(
        organisation=environment.organisation, simulators=provider_simulators, provider=slug, credentials=credentials
    )
    EnvironmentConnection.objects.filter(environment=environment, role="tracker").update(connection=tracker)
    postmortem = lifecycle.start(incident, by=ian)
    due_on = database_now().date()
    item = follow_ups.add_task(postmortem, by=ian, text="Check the key", due_on=due_on, tracked=True)
    assert deliver_messages() == 1
    return item


def get_issue_key() -> str:
    """Return the issue's number or key, parsed from its URL."""
    issue_url = Notification.objects.get().external_url
    return issue_url.partition("/issue/")[2].partition("/")[0] or issue_url.rpartition("/")[2]


def close_issue(simulators, slug: str, *, dropped: bool = False) -> None:
    """Close the issue in the simulated tracker, as abandoned if `dropped` and otherwise as done."""
    if slug == "github":
        reason = "not_planned" if dropped else "completed"
        simulators.run_action(slug, "close", repository=REPOSITORY, number=get_issue_key(), reason=reason)
    elif slug == "jira":
        simulators.run_action(
            slug, "move", issue=get_issue_key(), status="Done", resolution="Won't Do" if dropped else "Done"
        )
    else:
        simulators.run_action(slug, "move", identifier=get_issue_key(), status="Canceled" if dropped else "Done")


def build_closed_webhook(slug: str) -> tuple[dict[str, Any], str]:
    """Return the tracker's issue-closed payload and signature header name.

    The status name is German to show that only the status category matters.
    """
    now = database_now().isoformat()
    if slug == "github":
        issue = {"number": int(get_issue_key()), "state": "closed", "state_reason": "completed", "closed_at": now}
        return {"action": "closed", "issue": issue, "repository": {"full_name": REPOSITORY}}, "X-Hub-Signature-256"
    if slug == "jira":
        status = {"name": "Fertig", "statusCategory": {"key": "done"}}
        issue = {"key": get_issue_key(), "fields": {"status": status, "resolutiondate": now}}
        return {"webhookEvent": "jira:issue_updated", "issue": issue}, "X-Hub-Signature"
    state = {"name": "Fertig", "type": "completed"}
    issue_data = {"identifier": get_issue_key(), "completedAt": now, "state": state}
    timestamp_ms = int(time.time() * 1000)
    return {
        "action": "update",
        "type": "Issue",
        "data": issue_data,
        "webhookTimestamp": timestamp_ms,
    }, "Linear-Signature"


def test_webhook_closes_task_immediately(slug, task, incident):
    connection = Notification.objects.get().required_connection
    payload, header = build_closed_webhook(slug)
    body = json.dumps(payload).encode()
    signature = hmac.new(WEBHOOK_SECRET.encode(), body, hashlib.sha256).hexdigest()
    headers = {header: signature if slug == "linear" else f"sha256={signature}"}
    response = Client().post(f"/hooks/{slug}/{connection.pk}", body, content_type="application/json", headers=headers)
    # "taken" means that the webhook was accepted.
    assert response.json()["taken"] is True
    task.refresh_from_db()
    assert (task.state, task.is_closed_externally) == ("done", True)
    (event,) = Event.objects.filter(kind="checklist.item_closed_outside")
    assert event.text.startswith(f"Closed in {connection.name} with status “")
    (follow_up,) = [entry for entry in list_follow_ups(incident) if entry.title == "Check the key"]
    assert (follow_up.completed_at, follow_up.evidence) == (event.occurred_at, Notification.objects.get().external_url)


def test_polling_detects_closed_issue(slug, task, provider_simulators):
    # poll_due_issues() returns the number of tasks that it closed.
    assert tracked_tasks.poll_due_issues() == 0
    close_issue(provider_simulators, slug, dropped=True)
    assert tracked_tasks.poll_due_issues() == 0, "each issue is polled at most once every ten minutes"
    # Bypass that rate limit.
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(tracked_tasks, "claim_first_attempt", lambda key, window: True)
        assert tracked_tasks.poll_due_issues() == 1
    task.refresh_from_db()
    assert task.state == "not_applicable"


@pytest.mark.parametrize("slug", ["linear"])  # the rule does not depend on the tracker
def test_reopened_task_ignores_earlier_tracker_close(slug, task, ian, provider_simulators):
    closed_at = database_now()
    close_kwargs = {"result": "done", "source": "Tracker", "status": "Done", "url": ""}
    assert checklists.close_from_tracker(task, closed_at=closed_at, **close_kwargs)
    checklists.set_item_result(task, by=ian, result="undone")
    assert not checklists.close_from_tracker(task, closed_at=closed_at, **close_kwargs)
    assert not checklists.close_from_tracker(task, closed_at=None, **close_kwargs)
    task.refresh_from_db()
    assert task.state == "open"
    assert checklists.close_from_tracker(task, closed_at=database_now() + timedelta(seconds=1), **close_kwargs), (
        "a later close in the tracker applies"
    )


def test_webhook_for_unrelated_issue_is_ignored(task, slug):
    connection = Notification.objects.get().required_connection
    payload, _ = build_closed_webhook(slug)
    if slug == "github":
        payload["repository"]["full_name"] = "motion-mavericks/website"
    elif slug == "jira":
        payload["issue"]["key"] = "MOT-999"
    else:
        payload["data"]["identifier"] = "MOT-999"
    tracked_tasks.handle_webhook(None, connection=connection, payload=payload)
    task.refresh_from_db()
    assert task.state == "open"
