"""Leases exclude other workers, fence late results and keep a hung destination from delaying others."""

from __future__ import annotations

import threading
from datetime import timedelta

import pytest
from django.db import transaction
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.core.leases import Backoff, claim, process_per_destination
from apps.core.task_isolation import start_thread
from apps.people.users import invitations
from tests.accounts.factories import OrganisationFactory, PersonFactory

pytestmark = pytest.mark.core

FIELD = "invitation_due_at"
DURATION = timedelta(minutes=1)
TIMEOUT_SECONDS = 20


def claim_next():
    return claim(invitations.get_due_invitees(), FIELD, DURATION)


@pytest.mark.parametrize(
    ("failures", "retry_after", "seconds", "is_exhausted"),
    [(0, None, 2, False), (1, None, 2, False), (2, 1, 5, False), (2, 30, 30, False), (3, None, 5, True)],
)
def test_backoff(failures, retry_after, seconds, is_exhausted):
    backoff = Backoff(2, 5)
    assert backoff.get_delay(failures, retry_after) == timedelta(seconds=seconds)
    assert backoff.is_exhausted(failures) == is_exhausted


@pytest.mark.django_db(transaction=True)
def test_concurrent_workers_claim_different_rows():
    invitations.enqueue(PersonFactory.create_batch(2))
    with transaction.atomic():  # the first claim is still uncommitted
        first = claim_next()
        second = start_thread(claim_next, name="worker").result(TIMEOUT_SECONDS)
    assert first.row != second.row
    assert claim_next() is None


@pytest.mark.django_db
def test_lost_lease_can_neither_store_nor_renew():
    invitations.enqueue([PersonFactory()])
    stale = claim_next()
    stale.held.update(invitation_due_at=Now())  # the lease expires
    current = claim_next()
    assert (stale.held.update(invitation_due_at=None), stale.lock(), stale.renew()) == (0, None, False)
    assert current.renew()
    assert current.lock() == current.row


@pytest.mark.django_db(transaction=True)
def test_hung_destination_delays_only_its_own_rows():
    hung, healthy = OrganisationFactory.create_batch(2)
    invitations.enqueue(PersonFactory.create_batch(2, organisation=hung))
    invitations.enqueue(PersonFactory.create_batch(2, organisation=healthy))
    calls, is_overtaken = [], threading.Event()

    def call(lease):
        calls.append(lease.row.organisation_id)
        if calls.count(healthy.pk) == 2:
            is_overtaken.set()
        return lease.row.organisation_id == healthy.pk or is_overtaken.wait(TIMEOUT_SECONDS)

    due = invitations.get_due_invitees()
    assert process_per_destination(due, FIELD, DURATION, call, destination="organisation") == [True] * 4


@pytest.mark.django_db
@pytest.mark.parametrize("crashes", [False, True])
def test_invitation_is_sent_once_even_if_the_request_crashes(crashes, django_capture_on_commit_callbacks, monkeypatch):
    sent = []
    monkeypatch.setattr(Person, "is_invited", True)
    monkeypatch.setattr(invitations, "send_invitation", lambda person: sent.append(person) or True)
    person = PersonFactory()
    with django_capture_on_commit_callbacks(execute=not crashes):
        invitations.send_on_commit(person)
    Person.objects.exclude(invitation_due_at=None).update(invitation_due_at=Now())
    invitations.send_due()
    assert sent == [person]
