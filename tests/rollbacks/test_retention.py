"""What has served its time goes, and nothing else."""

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

from apps.accounts.models import IdempotentAnswer
from apps.checks.models import ProbeRound
from apps.checks.probe import probe
from apps.providers.connections.webhooks import receive_over_line
from apps.providers.models import Delivery, Receipt
from apps.rollbacks import lifecycle
from apps.rollbacks.lease.call_log import LogLine
from apps.rollbacks.models import RowCount
from apps.timeline.clock import standing_at
from rollback_portal.retention import days_kept, throw_away
from tests.accounts.conftest import program, sign_in
from tests.rollbacks.conftest import ONLY_HOSTING, Stage

LATER = timedelta(days=500)


def left() -> list[int]:
    """Return how many there are of each sort."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM django_cache")
        tries = cursor.fetchone()[0]
    kinds = (Session, UserSession, IdempotentAnswer, LogLine, Receipt, Delivery, ProbeRound, RowCount)
    return [*(kind.objects.count() for kind in kinds), tries]


def delivered(stage: Stage) -> bool:
    """Let the host send the same once more, and say whether it was taken as new."""
    return receive_over_line(stage.environment.connections.get(role="hosting").connection, b'{"id": "one"}').new


def test_what_has_served_its_time_goes_and_the_rest_stays(stage: Stage) -> None:
    sign_in(stage.rae)
    run = stage.run(stage.approve(stage.propose(ONLY_HOSTING)))
    address, body = f"/api/v1/incidents/{stage.incident.pk}/notes", {"text": "Look"}
    program(stage.rae).post(address, body, content_type="application/json", headers={"Idempotency-Key": "one"})
    delivered(stage)
    probe(stage.environment)
    there, now = {"organisation": stage.organisation, "environment": stage.environment}, timezone.now()
    RowCount.objects.create(**there, question="Nobody asks it any more", counted_at=now, next_at=now)
    cache.set("tries", 3, 60)
    throw_away()
    before = left()
    assert all(before)

    with time_machine.travel(timezone.now() + LATER):  # the clock of this machine has jumped, and that of Postgres not
        throw_away()
    assert left() == before

    with standing_at(timezone.now() + LATER):
        throw_away()
    assert left() == [0] * len(before)
    run.refresh_from_db()
    assert run.attempts.exists()
    assert run.question.kind == lifecycle.KIND


def test_a_webhook_counts_once_long_after_its_bytes_have_gone(stage: Stage) -> None:
    assert delivered(stage)
    with standing_at(timezone.now() + timedelta(days=399)):
        throw_away()
    assert not Receipt.objects.exists()
    assert not delivered(stage)


def test_a_probe_whose_clock_has_jumped_throws_nothing_away(stage: Stage) -> None:
    first = probe(stage.environment)
    with time_machine.travel(timezone.now() + LATER):
        probe(stage.environment)
    assert first in ProbeRound.objects.all()


def test_a_time_of_ones_own_counts(stage: Stage, settings: Any) -> None:
    delivered(stage)
    probe(stage.environment)
    settings.KEEP_DAYS = ["delivered-bytes=9999999999", "probe-rounds = 30"]
    for days, rounds in ((29, 1), (31, 0)):
        with standing_at(timezone.now() + timedelta(days=days)):
            throw_away()
        assert (Receipt.objects.count(), ProbeRound.objects.count()) == (1, rounds)


@pytest.mark.parametrize(
    ("said", "told"), [("webhooks=3", "names are sessions, counted-tries"), ("deliveries=1", "The least is 7")]
)
def test_a_time_that_cannot_be_is_told(settings: Any, said: str, told: str) -> None:
    settings.KEEP_DAYS = [said]
    with pytest.raises(ImproperlyConfigured, match=told):
        days_kept()
