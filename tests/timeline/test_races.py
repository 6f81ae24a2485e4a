"""Race tests for the audit log and tenant isolation: no unrecorded change, gap or cross-tenant reference.

Eight connections write 20 events each, or race for `ROUNDS` (12) rounds, two thirds of them overlapping
mid-transaction.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from threading import Event as ThreadEvent
from typing import Any

import pytest
from django.db import connection, transaction

from apps.accounts.models import Organisation
from apps.deployments.models import Environment, Service
from apps.incidents.events import IDENTIFIED
from apps.incidents.models import Incident
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import ChainHead, Event
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.racing import RacePool, collect_error_codes, race_pool
from tests.timeline.forging import get_noted_kind

ROUNDS = 12
WRITER_COUNT = 8
EVENTS_PER_WRITER = 20

# SQLSTATE codes. The RG codes are raised by triggers and listed in docs/architecture/invariants.md.
FOREIGN_KEY_VIOLATION = "23503"
IMMUTABLE = "RG011"
CHANGE_WITHOUT_EVENT = "RG012"


@pytest.fixture(scope="module")
def racer_pool(django_db_setup: None, django_db_blocker: Any) -> Iterator[RacePool]:
    """A pool of database connections: one per writer, plus one for a reader."""
    with django_db_blocker.unblock(), race_pool(WRITER_COUNT + 1) as pool:
        yield pool


@pytest.fixture
def teams(transactional_db: None) -> list[Organisation]:
    return [OrganisationFactory(), OrganisationFactory()]


class ForcedRollbackError(Exception):
    """Raised to roll back a transaction."""


def write_events(teams: list[Organisation], writer_id: int) -> int:
    """Write events for the organisations, always in the same order; roll back every fifth transaction."""
    committed = 0
    for number in range(EVENTS_PER_WRITER):
        try:
            with transaction.atomic():
                for team in teams:
                    record_event(get_noted_kind(), team, by=SYSTEM, what=f"{writer_id}.{number}")
                if number % 5 == 4:
                    raise ForcedRollbackError
            committed += 1
        except ForcedRollbackError:
            continue
    return committed


def poll_for_gaps(team: Organisation, done: ThreadEvent) -> int:
    """Until `done` is set, assert that visible sequence numbers have no gaps. Return the number of polls."""
    poll_count = 0
    while not done.is_set():
        with connection.cursor() as cursor:
            cursor.execute(
                "SELECT count(*), coalesce(max(seq), 0) FROM timeline_event WHERE organisation_id = %s", [team.pk]
            )
            count, max_seq = cursor.fetchone()
        assert count == max_seq, f"{count} entries are visible, but the highest sequence number is {max_seq}"
        poll_count += 1
    return poll_count


def test_concurrent_writers_leave_no_gaps_and_a_valid_chain(racer_pool: RacePool, teams: list[Organisation]) -> None:
    initial_counts = {team.pk: Event.objects.filter(organisation=team).count() for team in teams}
    done, active_writers = ThreadEvent(), list(range(WRITER_COUNT))

    def run_writer(writer_id: int) -> int:
        try:
            return write_events(teams, writer_id)
        finally:
            active_writers.remove(writer_id)
            if not active_writers:
                done.set()

    outcomes = racer_pool.run_simultaneously(
        partial(poll_for_gaps, teams[0], done), *(partial(run_writer, writer_id) for writer_id in range(WRITER_COUNT))
    )
    # An outcome is truthy if its action succeeded. The first is the reader's poll count; the rest are the writers'
    # commit counts.
    assert all(outcomes)
    assert outcomes[0].value > 1
    committed = sum(outcome.value for outcome in outcomes[1:])
    # Every fifth transaction was rolled back.
    assert committed == WRITER_COUNT * EVENTS_PER_WRITER * 4 // 5
    for team in teams:
        expected = initial_counts[team.pk] + committed
        seqs = list(Event.objects.filter(organisation=team).order_by("seq").values_list("seq", flat=True))
        assert seqs == list(range(1, expected + 1))
        assert ChainHead.objects.get(organisation=team).seq == expected
        assert verify_chain(team.pk) == (expected, None)


def test_audit_log_stays_valid_under_concurrent_tampering_and_writes(
    racer_pool: RacePool, teams: list[Organisation]
) -> None:
    team = teams[0]

    def attack(statement: str) -> None:
        with connection.cursor() as cursor:
            cursor.execute(statement, [team.pk])

    @transaction.atomic
    def forge() -> None:
        """Insert an event that supplies its own sequence number and hash."""
        event = record_event(get_noted_kind(), team, by=SYSTEM, what="first")
        Event.objects.create(
            organisation=team,
            kind="test.noted",
            text="x",
            subject_kind="x",
            subject_id="x",
            actor_name="x",
            occurred_at=event.occurred_at,
            seq=1,
            hash=b"forged",
            previous_hash=b"",
            body="{}",
            transaction=1,
        )

    attacks = [
        "UPDATE timeline_event SET text = 'nothing happened' WHERE organisation_id = %s",
        "UPDATE timeline_event SET seq = seq + 1 WHERE organisation_id = %s",
        "DELETE FROM timeline_event WHERE organisation_id = %s",
    ]
    for _ in range(ROUNDS):
        outcomes = racer_pool.run_simultaneously(
            *(partial(attack, sql) for sql in attacks), forge, *[partial(write_events, [team], 0)] * (WRITER_COUNT - 4)
        )
        # The three SQL statements are rejected. The forged insert and the writers succeed, and the chain stays valid.
        assert [outcome.error_code for outcome in outcomes] == [IMMUTABLE] * len(attacks) + [""] * (WRITER_COUNT - 3)
    count = Event.objects.filter(organisation=team).count()
    assert verify_chain(team.pk) == (count, None)


@transaction.atomic
def force_state(incident: Incident, state: str, *, audited: bool) -> None:
    """Set an incident's state, bypassing application checks, with or without an audit event."""
    Incident.objects.filter(pk=incident.pk).update(state=state)
    if audited:
        record_event(IDENTIFIED, incident, by=SYSTEM, incident=incident)


def test_event_from_another_transaction_does_not_cover_a_change(
    racer_pool: RacePool, teams: list[Organisation]
) -> None:
    service = ServiceFactory(organisation=teams[0])
    environment = EnvironmentFactory(service=service)
    incidents = [IncidentFactory(environment=environment) for _ in range(WRITER_COUNT)]
    # Even-numbered writers record an event and succeed. Odd-numbered writers do not, and are rejected.
    for number in range(ROUNDS):
        target_states = ["investigating" if number % 2 else "identified", "identified"] * (WRITER_COUNT // 2)
        actions = [
            partial(force_state, incident, state, audited=index % 2 == 0)
            for index, (incident, state) in enumerate(zip(incidents, target_states, strict=True))
        ]
        outcomes = racer_pool.run_simultaneously(*actions)
        assert [outcome.error_code for outcome in outcomes] == ["", CHANGE_WITHOUT_EVENT] * (WRITER_COUNT // 2)
        states = [Incident.objects.get(pk=row.pk).state for row in incidents]
        assert states == [target_states[0], "investigating"] * (WRITER_COUNT // 2)
    # The same holds when the two transactions overlap.
    for number in range(ROUNDS):
        audited_outcome, unaudited_outcome = racer_pool.run_interleaved(
            number,
            partial(force_state, incidents[0], ("identified", "investigating")[number % 2], audited=True),
            partial(force_state, incidents[1], "identified", audited=False),
        )
        assert audited_outcome
        assert unaudited_outcome.error_code == CHANGE_WITHOUT_EVENT


def test_moving_a_row_never_creates_cross_tenant_reference(racer_pool: RacePool, teams: list[Organisation]) -> None:
    """Moving a row to another organisation races with creating a reference to it; exactly one fails."""
    home_org, other_org = teams
    win_counts = {"moved": 0, "referred": 0}
    for number in range(ROUNDS * 2):
        service = Service.objects.create(organisation=home_org, slug=f"s{number}", name="x")
        refer = partial(Environment.objects.create, organisation=home_org, service=service, name="production")
        move = partial(Service.objects.filter(pk=service.pk).update, organisation=other_org)
        refer_outcome, move_outcome = racer_pool.run_interleaved(number, refer, move)
        assert bool(refer_outcome) != bool(move_outcome)
        assert collect_error_codes([refer_outcome, move_outcome]) == {FOREIGN_KEY_VIOLATION}
        win_counts["moved" if move_outcome else "referred"] += 1
    # Both orders must have occurred often enough for the race to be tested.
    assert min(win_counts.values()) >= ROUNDS // 2, win_counts
    for environment in Environment.objects.select_related("service"):
        assert environment.organisation_id == environment.service.organisation_id


def test_concurrent_cross_tenant_references_are_all_rejected(racer_pool: RacePool, teams: list[Organisation]) -> None:
    home_org, other_org = teams
    service = ServiceFactory(organisation=home_org)
    foreign_service = ServiceFactory(organisation=other_org)
    environment = EnvironmentFactory(service=service)
    cross_tenant_writes = [
        partial(Environment.objects.create, organisation=other_org, service=service, name="stolen"),
        partial(Environment.objects.create, organisation=home_org, service=foreign_service, name="stolen"),
        partial(Environment.objects.filter(pk=environment.pk).update, service=foreign_service),
        partial(Environment.objects.filter(pk=environment.pk).update, organisation=other_org),
    ]
    for _ in range(ROUNDS):
        outcomes = racer_pool.run_simultaneously(*cross_tenant_writes * (WRITER_COUNT // len(cross_tenant_writes)))
        assert collect_error_codes(outcomes) == {FOREIGN_KEY_VIOLATION}
        assert not any(outcomes)
