"""A provider webhook wakes only the runs that use its connection."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.providers.connections import lifecycle
from apps.providers.models import Connection
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.providers.support.webhook_delivery import SECRET, create_connection, send_webhook
from tests.rollbacks.support.provider_faults import ONLY_HOSTING

pytestmark = pytest.mark.core


def test_webhook_wakes_run_that_uses_connection(scenario: Any) -> None:
    hosting = Connection.objects.get(organisation=scenario.organisation, provider="vercel")
    credentials = {**scenario.outside.describe()["vercel"]["credentials"], "webhook_secret": SECRET}
    lifecycle.replace_credentials(hosting, by=SYSTEM, credentials=credentials)
    unused_connection = create_connection(organisation=scenario.organisation, name="Unused")
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.run(rollback, until=lambda run: run.steps.filter(state="verifying").exists())
    future_wake_at = timezone.now() + timedelta(minutes=5)
    Rollback.objects.filter(pk=rollback.pk).update(wake_at=future_wake_at)

    assert send_webhook(unused_connection).json() == {"taken": True}
    rollback.refresh_from_db()
    assert rollback.wake_at == future_wake_at

    assert send_webhook(hosting).json() == {"taken": True}
    rollback.refresh_from_db()
    assert rollback.wake_at
    assert rollback.wake_at < future_wake_at - timedelta(minutes=4)
    assert scenario.run(rollback).state == "succeeded"


def test_webhook_does_not_wake_run_awaiting_approval(scenario: Any) -> None:
    hosting = Connection.objects.get(organisation=scenario.organisation, provider="vercel")
    credentials = {**scenario.outside.describe()["vercel"]["credentials"], "webhook_secret": SECRET}
    lifecycle.replace_credentials(hosting, by=SYSTEM, credentials=credentials)
    rollback = scenario.propose(ONLY_HOSTING)
    wake_at = rollback.wake_at
    assert send_webhook(hosting).json() == {"taken": True}
    rollback.refresh_from_db()
    assert (rollback.state, rollback.wake_at) == ("awaiting_approval", wake_at)
