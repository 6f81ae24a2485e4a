"""Version 0.6.0 added endpoints with a cursor but no start, which a migration fills in."""

import pytest
from django.utils import timezone

from apps.timeline.models import Event, FailedEvent
from apps.webhooks.models import WebhookEndpoint
from tests.support.migrations import run_migration_sql, run_sql


def migrate(*, start_seq, cursor):
    WebhookEndpoint.objects.update(start_seq=start_seq)
    run_sql(f"ALTER TABLE webhooks_webhookendpoint ADD cursor bigint DEFAULT {cursor}")
    try:
        run_migration_sql("webhooks.0003_drop_cursor")
    finally:
        run_sql("ALTER TABLE webhooks_webhookendpoint DROP cursor")
    return WebhookEndpoint.objects.get().start_seq


@pytest.mark.parametrize(("start_seq", "expected"), [(0, 500), (7, 7)])
def test_only_an_endpoint_without_a_start_gets_its_cursor(receiver, start_seq, expected):
    assert migrate(start_seq=start_seq, cursor=500) == expected


def test_event_that_awaits_a_retry_stays_after_the_start(receiver, team):
    event = Event.objects.filter(organisation=team).latest("seq")
    FailedEvent.objects.create(organisation=team, handler="queue webhooks", event=event, next_attempt_at=timezone.now())
    assert migrate(start_seq=0, cursor=event.seq + 5) == event.seq - 1
