"""Data retention deletes expired rows and nothing else."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
import time_machine
from allauth.usersessions.models import UserSession
from django.contrib.sessions.models import Session
from django.core.cache import cache
from django.core.exceptions import ImproperlyConfigured
from django.db import connection
from django.utils import timezone

from apps.accounts.models import IdempotentResponse
from apps.core.clock import frozen_at
from apps.health.models import ProbeRound
from apps.portal.database.retention import delete_expired, get_retention_days
from apps.providers.connections.webhooks import receive_from_socket
from apps.providers.models import Delivery, Receipt
from apps.rollbacks import lifecycle
from apps.rollbacks.lease.call_log import LogLine
from apps.rollbacks.models import RowCount
from tests.checks.support.probing import probe_environment
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

PAST_RETENTION = timedelta(days=500)


def count_rows() -> list[int]:
    """Return the row count of each table with a retention period."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM django_cache")
        cache_rows = cursor.fetchone()[0]
    models = (Session, UserSession, IdempotentResponse, LogLine, Receipt, Delivery, ProbeRound, RowCount)
    return [*(model.objects.count() for model in models), cache_rows]


def deliver_webhook(scenario: Scenario) -> bool:
    """Deliver the same webhook again and return True if it was accepted as new."""
    return receive_from_socket(scenario.environment.connections.get(role="hosting").connection, b'{"id": "one"}').is_new


def test_only_expired_rows_are_deleted(scenario: Scenario) -> None:
    # Create a row in every table that has a retention period.
    sign_in(scenario.rae)
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    url, body = f"/api/v1/incidents/{scenario.incident.pk}/notes", {"text": "Look"}
    make_api_client(scenario.rae).post(url, body, content_type="application/json", headers={"Idempotency-Key": "one"})
    deliver_webhook(scenario)
    probe_environment(scenario.environment)
    scope, now = {"organisation": scenario.organisation, "environment": scenario.environment}, timezone.now()
    RowCount.objects.create(**scope, query_key="Obsolete query", counted_at=now, next_at=now)
    cache.set("tries", 3, 60)
    delete_expired()
    initial_counts = count_rows()
    assert all(initial_counts)

    with time_machine.travel(timezone.now() + PAST_RETENTION):  # only the host clock jumps, not the Postgres clock
        delete_expired()
    assert count_rows() == initial_counts

    # Once the Postgres clock passes the retention period, the rows go but the run's history stays.
    with frozen_at(timezone.now() + PAST_RETENTION):
        delete_expired()
    assert count_rows() == [0] * len(initial_counts)
    run.refresh_from_db()
    assert run.attempts.exists()
    assert run.approval_request.kind == lifecycle.START_APPROVAL_KIND


def test_webhook_is_deduplicated_after_payload_is_deleted(scenario: Scenario) -> None:
    assert deliver_webhook(scenario)
    # The payload has expired by now, but the delivery ID is kept for 400 days.
    with frozen_at(timezone.now() + timedelta(days=399)):
        delete_expired()
    assert not Receipt.objects.exists()
    assert not deliver_webhook(scenario)


def test_probe_with_skewed_clock_deletes_nothing(scenario: Scenario) -> None:
    first_round = probe_environment(scenario.environment)
    with time_machine.travel(timezone.now() + PAST_RETENTION):
        probe_environment(scenario.environment)
    assert first_round in ProbeRound.objects.all()


def test_custom_retention_period_is_applied(scenario: Scenario, settings: Any) -> None:
    deliver_webhook(scenario)
    probe_environment(scenario.environment)
    settings.RETENTION_DAYS = ["webhook-bodies=9999999999", "probes = 30"]
    for days, rounds in ((29, 1), (31, 0)):
        with frozen_at(timezone.now() + timedelta(days=days)):
            delete_expired()
        assert (Receipt.objects.count(), ProbeRound.objects.count()) == (1, rounds)


@pytest.mark.parametrize(
    ("setting", "expected_error"),
    [
        ("webhooks=3", "Valid names: sessions, rate-limit-counters"),
        ("probe-rounds=90", "there is no rule “probe-rounds”"),
        ("probes=forever", "expected name=days"),
        ("deliveries=1", "the minimum is 7"),
    ],
)
def test_invalid_retention_setting_is_rejected(settings: Any, setting: str, expected_error: str) -> None:
    settings.RETENTION_DAYS = [setting]
    with pytest.raises(ImproperlyConfigured, match=expected_error):
        get_retention_days()
