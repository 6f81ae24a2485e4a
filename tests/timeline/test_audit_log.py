"""The audit log is written atomically with the change, hash-chained, append-only and verifiable."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db import DatabaseError, connection, connections, transaction
from hypothesis import HealthCheck, given, settings, strategies

from apps.accounts.models import Organisation
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.timeline.forging import get_noted_kind


def test_recording_outside_a_transaction_raises(team: Organisation) -> None:
    with pytest.raises(RuntimeError):
        record_event(get_noted_kind(), team, by=SYSTEM, what="x")


def test_rolled_back_transaction_leaves_no_event(team: Organisation) -> None:
    initial_count = Event.objects.count()
    with pytest.raises(ZeroDivisionError), transaction.atomic():
        record_event(get_noted_kind(), team, by=SYSTEM, what="x")
        raise ZeroDivisionError
    assert Event.objects.count() == initial_count


def test_concurrent_writes_keep_sequence_gapless_and_chain_valid(team: Organisation) -> None:
    def write(number: int) -> None:
        try:
            with transaction.atomic():
                record_event(get_noted_kind(), team, by=SYSTEM, what=number)
                # Roll back every seventh transaction, which must not leave a gap.
                if number % 7 == 0:
                    raise ZeroDivisionError
        except ZeroDivisionError:
            pass
        finally:
            connections.close_all()

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(write, range(60)))
    seqs = list(Event.objects.filter(organisation=team).order_by("seq").values_list("seq", flat=True))
    assert seqs == list(range(1, len(seqs) + 1))
    assert verify_chain(team.pk).fault is None


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE timeline_event SET text = 'nothing happened'",
        "DELETE FROM timeline_event",
        "UPDATE timeline_event SET seq = seq + 1",
    ],
)
def test_audit_log_is_append_only(team: Organisation, statement: str) -> None:
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic(), connection.cursor() as cursor:
        cursor.execute(statement)
    # RG011 is the error code of the immutability triggers.
    assert exc_info.value.__cause__.sqlstate == "RG011"  # type: ignore[union-attr]


def test_audit_log_cannot_be_truncated(team: Organisation) -> None:
    with pytest.raises(DatabaseError), transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("ALTER TABLE timeline_event ENABLE TRIGGER event_is_never_truncated")
        cursor.execute("TRUNCATE timeline_event CASCADE")


def test_verify_reports_the_tampered_event(team: Organisation, capsys: Any) -> None:
    for number in range(5):
        with transaction.atomic():
            record_event(get_noted_kind(), team, by=SYSTEM, what=number)
    call_command("audit", "verify")
    tampered_event = Event.objects.filter(organisation=team).order_by("seq")[2]
    with connection.cursor() as cursor:
        cursor.execute("ALTER TABLE timeline_event DISABLE TRIGGER event_is_immutable")
        cursor.execute("UPDATE timeline_event SET text = 'forged' WHERE id = %s", [tampered_event.pk])
        cursor.execute("ALTER TABLE timeline_event ENABLE TRIGGER event_is_immutable")
    with pytest.raises(CommandError) as exc_info:
        call_command("audit", "verify")
    assert f"at entry {tampered_event.seq}." in str(exc_info.value)


@given(texts=strategies.lists(strategies.text(max_size=200), min_size=8, max_size=8))
@settings(max_examples=5, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
def test_arbitrary_text_can_be_recorded_and_verified(team: Organisation, texts: list[str]) -> None:
    for text in texts:
        with transaction.atomic():
            event = record_event(
                get_noted_kind(), team, by=SYSTEM, what=text, number=float("nan"), nested={"a\x00": [text]}
            )
        event.refresh_from_db()
        assert event.seq
    assert verify_chain(team.pk).fault is None
