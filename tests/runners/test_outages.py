"""An unavailable runner shows in the metrics and causes one notification per outage."""

from __future__ import annotations

from typing import Any

import pytest
from django.db.models import F
from django.test import Client

from apps.accounts.models import Person
from apps.communications.runner_outages import report_outages
from apps.notifications.models import Notification
from apps.providers import events
from apps.providers.models import Runner
from apps.providers.runners import lifecycle, outages
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.runners.records import create_enrolled_runner, create_script_connection, set_last_seen


@pytest.fixture
def admin(db: None, monkeypatch: pytest.MonkeyPatch) -> Person:
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    return PersonFactory(roles=["admin"])


@pytest.fixture
def runner(admin: Person) -> Runner:
    """An online runner that hosts an environment with a chat connection."""
    organisation = admin.organisation
    PersonFactory(organisation=organisation, roles=["founder"])
    runner = create_enrolled_runner(organisation)
    chat = ConnectionFactory(
        organisation=organisation, provider="slack", settings={"channel": "ops"}, credentials={"bot_token": "t"}
    )
    connections = {"hosting": create_script_connection(runner), "chat": chat}
    EnvironmentFactory(service=ServiceFactory(organisation=organisation), connections=connections)
    return runner


def wait_out_grace_period() -> None:
    """Notice outages, move them and the last polls into the past, and report them."""
    report_outages()
    shift = outages.GRACE_PERIOD * 1.1
    Runner.objects.exclude(outage_noticed_at=None).update(
        outage_noticed_at=F("outage_noticed_at") - shift, last_seen_at=F("last_seen_at") - shift
    )
    report_outages()


def list_recipients() -> list[str]:
    notifications = Notification.objects.filter(deduplication_key__startswith="runner-outage:")
    return sorted("chat" if item.person is None else item.person.email for item in notifications)


def test_each_outage_is_reported_once(admin: Person, runner: Runner) -> None:
    for outage_count in (1, 2):
        set_last_seen(runner, seconds_ago=600)
        wait_out_grace_period()
        wait_out_grace_period()
        assert list_recipients() == sorted(["chat", admin.email] * outage_count)
        set_last_seen(runner, seconds_ago=0)
        report_outages()
    assert Event.objects.filter(kind=events.RUNNER_RECONNECTED.name).count() == 2
    assert report_outages() == 0


def test_runner_that_reconnects_after_portal_downtime_is_not_reported(runner: Runner) -> None:
    set_last_seen(runner, seconds_ago=86_400)
    report_outages()
    set_last_seen(runner, seconds_ago=0)
    wait_out_grace_period()
    assert list_recipients() == []
    assert not Event.objects.filter(kind=events.RUNNER_RECONNECTED.name).exists()


def test_runners_that_fail_together_share_a_notification_and_unused_ones_are_ignored(
    admin: Person, runner: Runner
) -> None:
    create_script_connection(create_enrolled_runner(admin.organisation, "web-2", seconds_ago=600))
    create_enrolled_runner(admin.organisation, "spare", seconds_ago=600)
    lifecycle.revoke_runner(runner, by=admin)
    wait_out_grace_period()
    assert list_recipients() == ["chat", admin.email]
    text = Notification.objects.get(person=admin).text
    assert [name in text for name in ("web-1", "web-2", "spare")] == [True, True, False]


def test_metrics_report_runners_in_use(runner: Runner, client: Client, settings: Any) -> None:
    settings.METRICS_TOKEN = "metrics-token"
    create_enrolled_runner(runner.organisation, "spare")

    def get_values() -> list[str]:
        lines = client.get("/metrics", headers={"Authorization": "Bearer metrics-token"}).text.splitlines()
        return [line.split()[-1] for line in lines if line.startswith("portal_runner_up{")]

    assert get_values() == ["1.0"]
    set_last_seen(runner, seconds_ago=600)
    assert get_values() == ["0.0"]
