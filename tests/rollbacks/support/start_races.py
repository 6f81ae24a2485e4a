"""Helpers shared by `races/test_start_races.py` and related tests."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from functools import partial
from typing import Any
from uuid import uuid4

import pytest
from django.db import transaction

from apps.accounts.models import Person
from apps.approvals.models import Vote
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.core.clock import database_now
from apps.rollbacks import events, lifecycle
from apps.rollbacks.models import Plan, Rollback
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.racing import RaceOutcome, RacePool, race_pool
from tests.rollbacks.support.shared_setup import shared_setup

ROUNDS = 3  # one for each interleaving of `RacePool.run_interleaved`
EXPIRY_ROUNDS = 10  # a race against the clock cannot be forced into an order
RACER_COUNT = 50
TWO_APPROVER_RULE = {"all_of": ["founder", "client-success-lead"]}
EVENT_DETAILS = {"title": "x", "role": "x", "note": "", "reason": "x"}


@pytest.fixture(scope="module")
def racer_pool(django_db_setup: None, django_db_blocker: Any) -> Iterator[RacePool]:
    with django_db_blocker.unblock(), race_pool(RACER_COUNT) as pool:
        yield pool


@pytest.fixture
@shared_setup
def proposed_rollback(scenario: Any) -> Rollback:
    return scenario.propose()


@transaction.atomic
def clone_rollback(original: Rollback, number: int, rule: Mapping[str, Any], expires_minutes: float = 60) -> Rollback:
    """Copy a proposed rollback with a new plan and approval request, without calling the providers."""
    content = f'{{"losses":[],"number":{number},"steps":[]}}'.encode()
    plan = Plan.objects.create(organisation_id=original.organisation_id, canonical=content)
    approval_request = questions.request_approval(
        organisation=original.organisation,
        kind=lifecycle.START_APPROVAL_KIND,
        title="x",
        url="/x",
        subject=plan,
        content=content,
        requester=original.requester,
        rule=rule,
        expires_minutes=expires_minutes,
        incident=original.incident,
    )
    clone = Rollback.objects.get(pk=original.pk)
    clone.pk, clone.number, clone.plan, clone.approval_request, clone.plan_hash = (
        uuid4(),
        number,
        plan,
        approval_request,
        load_plan_hash(plan),
    )
    clone.state = "awaiting_approval"
    clone.save(force_insert=True)
    record_event(events.PROPOSED, clone, by=SYSTEM, incident=clone.incident_id, **EVENT_DETAILS)
    return clone


def load_plan_hash(plan: Plan) -> str:
    plan.refresh_from_db(fields=["hash"])
    return plan.hash


@transaction.atomic
def force_state(rollback: Rollback, state: str) -> datetime:
    """Set the run's state, bypassing application checks, and log it. Return the database time."""
    Rollback.objects.filter(pk=rollback.pk).update(state=state)
    record_event(events.APPROVED, rollback, by=SYSTEM, incident=rollback.incident_id, **EVENT_DETAILS)
    return database_now()


def make_approve_action(rollback: Rollback, person: Person) -> Callable[[], Vote]:
    """Return a callable that approves the rollback's current plan as `person`."""
    return partial(lifecycle.vote_on_run, rollback, Ballot("approve", rollback.plan_hash), by=person)


def get_latest_seq(kind: str, subject: Any) -> int:
    """Return the sequence number of the subject's latest event of this kind."""
    event = Event.objects.filter(kind=kind, subject_id=str(subject.pk)).order_by("-seq").first()
    assert event
    return event.seq or 0


def assert_only_cleo_is_counted(scenario: Any, rollback: Rollback, outcome: RaceOutcome) -> None:
    """Assert that ava's invalid vote was dropped, and that cleo's was kept or rejected with an explicit error."""
    counted_votes = set(rollback.approval_request.votes.values_list("person_id", "consumed_at"))
    assert counted_votes == ({(scenario.cleo.pk, None)} if outcome else set())
    assert outcome or outcome.error_code == "votes_missing"


def run_at(timestamp: datetime, action: Callable[[], Any]) -> Any:
    """Busy-wait until the database clock reaches `timestamp`, then call `action`."""
    while database_now() < timestamp:
        continue
    return action()
