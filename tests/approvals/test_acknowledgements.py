"""Pending acknowledgements for actions taken without prior approval."""

from __future__ import annotations

from typing import Any

import pytest
from django.db import DatabaseError, transaction

from apps.accounts.models import Person
from apps.approvals import events
from apps.approvals.models import PendingAcknowledgement
from apps.approvals.requests import acknowledgements, expiry
from apps.core.clock import database_now
from apps.core.exceptions import ForbiddenError
from apps.incidents import lifecycle
from apps.timeline.audit_log import record_event
from apps.timeline.models import Event
from tests.html import compact_html
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core


def test_database_allows_only_audited_acknowledgement(team: Any) -> None:
    # An empty rule grants the request at once, leaving the founder to acknowledge it afterwards.
    (acknowledgement,) = team.request_approval({}, acknowledgement_roles=["founder"]).pending_acknowledgements.all()
    # RG011: the row is immutable and cannot be deleted.
    changes: list[dict[str, Any]] = [{"person": team.cleo}, {"due_at": database_now()}, {"reason": "x"}]
    for change in changes:
        with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
            PendingAcknowledgement.objects.filter(pk=acknowledgement.pk).update(**change)
        assert getattr(exc_info.value.__cause__, "sqlstate", "") == "RG011"
    with pytest.raises(DatabaseError), transaction.atomic():
        acknowledgement.delete()
    # RG012: acknowledging requires an audit event in the same transaction.
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        PendingAcknowledgement.objects.filter(pk=acknowledgement.pk).update(acknowledged_at=database_now())
    assert getattr(exc_info.value.__cause__, "sqlstate", "") == "RG012"
    with transaction.atomic():
        record_event(
            events.ACKNOWLEDGEMENT_REQUIRED, acknowledgement.approval_request, by=team.ava, names="x", title="x"
        )
        PendingAcknowledgement.objects.filter(pk=acknowledgement.pk).update(acknowledged_at=database_now())
    # An acknowledgement cannot be undone.
    with pytest.raises(DatabaseError), transaction.atomic():
        PendingAcknowledgement.objects.filter(pk=acknowledgement.pk).update(acknowledged_at=None)


def create_acknowledgements(team: Any, **overrides: Any) -> list[PendingAcknowledgement]:
    """Create an auto-granted request that the founder and client success lead must acknowledge."""
    return list(
        team.request_approval(
            {}, acknowledgement_roles=["founder", "client-success-lead"], **overrides
        ).pending_acknowledgements.order_by("person__name")
    )


def test_acknowledging_is_owner_only_and_idempotent(team: Any) -> None:
    ava_ack, cleo_ack = create_acknowledgements(team)
    assert [acknowledgement.pk for acknowledgement in acknowledgements.get_pending_for_person(team.ava)] == [ava_ack.pk]
    with pytest.raises(ForbiddenError):
        acknowledgements.acknowledge(cleo_ack, by=team.ava)
    acknowledged_at = acknowledgements.acknowledge(ava_ack, by=team.ava).acknowledged_at
    assert acknowledgements.acknowledge(ava_ack, by=team.ava).acknowledged_at == acknowledged_at
    assert not acknowledgements.get_pending_for_person(team.ava).exists()
    assert acknowledgements.get_pending_for_person(team.cleo).get() == cleo_ack
    audit_events = Event.objects.filter(kind=events.ACKNOWLEDGED.name, subject_id=str(ava_ack.approval_request_id))
    assert [event.actor_name for event in audit_events] == ["Ava"]


def test_overdue_event_is_recorded_once_for_active_people(team: Any) -> None:
    ava_ack, cleo_ack = create_acknowledgements(team, acknowledgement_minutes=0.0001)
    Person.objects.filter(pk=team.cleo.pk).update(active=False)
    # process_deadlines() returns how many deadlines it handled: Ava's on the first call, then none. Cleo is inactive.
    assert [expiry.process_deadlines(), expiry.process_deadlines()] == [1, 0]
    (event,) = Event.objects.filter(kind=events.ACKNOWLEDGEMENT_OVERDUE.name)
    assert event.text == "Acknowledgement from Ava is overdue: Do it"
    cleo_ack.refresh_from_db()
    assert cleo_ack.overdue_recorded_at is None


def test_incident_shows_pending_acknowledgement_count(team: Any) -> None:
    incident = lifecycle.declare(
        team.organisation,
        by=team.rae,
        title="Down",
        severity="P0",
        environment=team.environment,
        service=team.environment.service,
    )
    first_ack, _ = create_acknowledgements(team, incident=incident)
    browser = sign_in(team.rae)
    page = compact_html(browser.get(incident.get_absolute_url()))
    assert "2 pending acknowledgements" in page
    acknowledgements.acknowledge(first_ack, by=team.ava)
    assert "1 pending acknowledgement" in compact_html(browser.get(incident.get_absolute_url()))


def test_page_lists_own_acknowledgements_until_confirmed(team: Any) -> None:
    own_ack, other_ack = create_acknowledgements(team)
    browser = sign_in(team.ava)
    page = browser.get("/approvals/").content.decode()
    assert "Pending acknowledgements" in page
    assert f"/approvals/pending-acknowledgements/{own_ack.pk}/" in page
    assert str(other_ack.pk) not in page
    assert browser.post(f"/approvals/pending-acknowledgements/{other_ack.pk}/acknowledgement/").status_code == 403
    assert browser.post(f"/approvals/pending-acknowledgements/{own_ack.pk}/acknowledgement/").status_code == 302
    assert "Pending acknowledgements" not in browser.get("/approvals/").content.decode()


def test_api_lists_and_confirms_only_own_acknowledgements(team: Any) -> None:
    own_ack, other_ack = create_acknowledgements(team)
    client = make_api_client(team.ava, "write")
    body = client.get("/api/v1/pending-acknowledgements").json()
    assert [(item["id"], item["acknowledged_at"]) for item in body["items"]] == [(str(own_ack.pk), None)]
    assert client.post(f"/api/v1/pending-acknowledgements/{other_ack.pk}/acknowledgement").status_code == 403
    response = client.post(f"/api/v1/pending-acknowledgements/{own_ack.pk}/acknowledgement")
    assert (response.status_code, response.json()["acknowledged_at"] is None) == (201, False)
    assert client.get("/api/v1/pending-acknowledgements").json()["items"] == []
