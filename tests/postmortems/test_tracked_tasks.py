"""A task is closed here when its issue is closed in the tracker: told by a webhook, or seen at the next look."""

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
from apps.communications.models import Notice
from apps.communications.notifications import delivery
from apps.deployments.models import EnvironmentConnection
from apps.incidents.commitments import ledger
from apps.postmortems import follow_ups, lifecycle, tracked_tasks
from apps.timeline.clock import database_now
from apps.timeline.models import Event
from tests.providers.factories import ConnectionFactory

SECRET = "a-secret-of-the-webhook"
REPOSITORY = "motion-mavericks/portal"


@pytest.fixture(params=["linear", "github", "jira"])
def slug(request: pytest.FixtureRequest) -> str:
    """The tracker."""
    return str(request.param)


@pytest.fixture
def task(slug, environment, incident, outside, ian) -> Item:
    """A task that has an issue in the tracker."""
    credentials = {**outside.account(slug)["credentials"], "webhook_secret": SECRET}
    tracker = ConnectionFactory(
        organisation=environment.organisation, simulators=outside, provider=slug, credentials=credentials
    )
    EnvironmentConnection.objects.filter(environment=environment, role="tracker").update(connection=tracker)
    written = lifecycle.begin(incident, by=ian)
    due = database_now().date()
    item = follow_ups.add_task(written, by=ian, text="Check the key", due_on=due, tracked=True)
    assert delivery.deliver_due() == 1
    return item


def name() -> str:
    """Return the number or key of the issue, as its page has it."""
    page = Notice.objects.get().external_url
    return page.partition("/issue/")[2].partition("/")[0] or page.rpartition("/")[2]


def close(outside, slug: str, *, dropped: bool = False) -> None:
    """Close the issue there."""
    if slug == "github":
        reason = "not_planned" if dropped else "completed"
        outside.do(slug, "close", repository=REPOSITORY, number=name(), reason=reason)
    elif slug == "jira":
        outside.do(slug, "move", issue=name(), status="Done", resolution="Won't Do" if dropped else "Done")
    else:
        outside.do(slug, "move", identifier=name(), status="Canceled" if dropped else "Done")


def told(slug: str) -> tuple[dict[str, Any], str]:
    """Return what the tracker sends when the issue is closed, and the header that signs it."""
    now = database_now().isoformat()
    if slug == "github":
        issue = {"number": int(name()), "state": "closed", "state_reason": "completed", "closed_at": now}
        return {"action": "closed", "issue": issue, "repository": {"full_name": REPOSITORY}}, "X-Hub-Signature-256"
    if slug == "jira":
        status = {"name": "Fertig", "statusCategory": {"key": "done"}}
        issue = {"key": name(), "fields": {"status": status, "resolutiondate": now}}
        return {"webhookEvent": "jira:issue_updated", "issue": issue}, "X-Hub-Signature"
    state = {"name": "Fertig", "type": "completed"}
    data = {"identifier": name(), "completedAt": now, "state": state}
    stamp = int(time.time() * 1000)
    return {"action": "update", "type": "Issue", "data": data, "webhookTimestamp": stamp}, "Linear-Signature"


def test_a_webhook_closes_the_task_at_once(slug, task, incident):
    connection = Notice.objects.get().through
    said, header = told(slug)
    body = json.dumps(said).encode()
    signature = hmac.new(SECRET.encode(), body, hashlib.sha256).hexdigest()
    signed = {header: signature if slug == "linear" else f"sha256={signature}"}
    answer = Client().post(f"/hooks/{slug}/{connection.pk}", body, content_type="application/json", headers=signed)
    assert answer.json()["taken"] is True
    task.refresh_from_db()
    assert (task.state, task.closed_outside) == ("done", True)
    (event,) = Event.objects.filter(kind="checklist.item_closed_outside")
    assert event.text.startswith(f"{connection.name} says “")
    (pledge,) = [one for one in ledger(incident) if one.what == "Check the key"]
    assert (pledge.kept_at, pledge.proof) == (event.occurred_at, Notice.objects.get().external_url)


def test_without_webhooks_it_is_seen_at_the_next_look(slug, task, outside):
    assert tracked_tasks.look_due() == 0
    close(outside, slug, dropped=True)
    assert tracked_tasks.look_due() == 0, "each issue is read once in ten minutes"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("apps.accounts.attempt_counter.counted", lambda key: 0)
        patch.setattr("apps.accounts.attempt_counter.count", lambda key, window: 1)
        assert tracked_tasks.look_due() == 1
    task.refresh_from_db()
    assert task.state == "not_applicable"


def test_who_reopens_it_here_has_the_last_word(slug, task, ian, outside):
    before = database_now()
    closing = {"result": "done", "source": "Tracker", "status": "Done", "url": ""}
    assert checklists.close_as_told(task, at=before, **closing)
    checklists.tick(task, by=ian, result="undone")
    assert not checklists.close_as_told(task, at=before, **closing)
    assert not checklists.close_as_told(task, at=None, **closing)
    task.refresh_from_db()
    assert task.state == "open"
    assert checklists.close_as_told(task, at=database_now() + timedelta(seconds=1), **closing), "closed there again"


def test_an_issue_of_another_repository_closes_nothing(task, slug):
    connection = Notice.objects.get().through
    said, _ = told(slug)
    if slug == "github":
        said["repository"]["full_name"] = "motion-mavericks/website"
    elif slug == "jira":
        said["issue"]["key"] = "MOT-999"
    else:
        said["data"]["identifier"] = "MOT-999"
    tracked_tasks.hear(None, connection=connection, told=said)
    task.refresh_from_db()
    assert task.state == "open"
