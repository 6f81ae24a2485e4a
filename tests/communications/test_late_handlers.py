"""A message handler that runs late asks for nothing that has been done meanwhile."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.utils import timezone

from apps.approvals.requests import acknowledgements
from apps.approvals.requests.lifecycle import request_approval
from apps.chat.models import MentionPolicy
from apps.communications.incidents.routes import create_route
from apps.deployments.scheduling import reservations
from apps.incidents import lifecycle
from apps.incidents.events import RESOLVED
from apps.incidents.lifecycle.merging import merge
from apps.notifications.models import Notification
from apps.status_pages.events import UPDATE_POSTED
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.consumers import consume_events, wake
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory


@pytest.mark.parametrize(("severities", "is_mentioned"), [(["P0"], True), (["P0", "P1"], True), (["P0", "P2"], False)])
def test_channel_is_mentioned_only_while_the_severity_calls_for_it(environment, ian, severities, is_mentioned):
    MentionPolicy.objects.create(organisation=environment.organisation, channel_severities=["P0", "P1"])
    incident = IncidentFactory(environment=environment, severity="P2")
    consume_events()
    for severity in severities:
        lifecycle.change_severity(incident, severity=severity, by=ian, reason="Reassessed")
    consume_events()
    assert incident.notifications.exclude(mentions=[]).exists() == is_mentioned


@pytest.mark.parametrize(("is_released", "expected_count"), [(False, 1), (True, 0)])
def test_holder_is_asked_only_for_a_reservation_that_they_still_have(
    environment, ian, mia, is_released, expected_count
):
    staging = EnvironmentFactory(service=environment.service, name="staging", kind="staging")
    reservation = reservations.reserve(staging, by=ian, reason="Review", until=timezone.now() + timedelta(hours=1))
    reservations.request_from_holder(staging, by=mia, reason="A hotfix")
    if is_released:
        reservations.release(reservation, by=ian)
    consume_events()
    assert Notification.objects.filter(person=ian).count() == expected_count


@pytest.mark.parametrize(("is_acknowledged", "expected_count"), [(False, 2), (True, 0)])
def test_user_is_asked_only_for_a_pending_acknowledgement(environment, ian, mia, is_acknowledged, expected_count):
    approval_request = request_approval(
        organisation=environment.organisation,
        kind="test",
        title="Roll back",
        url="/r/",
        subject=environment,
        requester=ian,
        content={},
        rule={"all_of": ["founder"]},
        environment=environment,
    )
    with transaction.atomic():
        (pending,) = acknowledgements.require_from_roles(
            approval_request, ["founder"], within_minutes=0, reason="Urgent"
        )
    assert acknowledgements.record_overdue() == 1
    if is_acknowledged:
        acknowledgements.acknowledge(pending, by=mia)
    consume_events()
    assert Notification.objects.filter(person=mia, deduplication_key__startswith="event:").count() == expected_count


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("is_merged", [False, True])
@pytest.mark.parametrize(("is_resolved", "expected_count"), [(False, 1), (True, 0)])
def test_waiting_rule_hears_only_of_an_ongoing_incident(incident, ian, slack, is_merged, is_resolved, expected_count):
    organisation = incident.organisation
    route = create_route(
        organisation,
        by=PersonFactory(organisation=organisation, roles=["admin"]),
        name="Clients",
        audience="stakeholder",
        connection=slack.connection,
        timing="assessed",
    )
    post_update(incident, by=ian, audience="stakeholder", text="Some pages fail to load.")
    consume_events()
    lifecycle.identify(incident, by=ian)
    if is_merged:
        incident = merge(incident, IncidentFactory(environment=incident.environment), by=ian)
    if is_resolved:
        lifecycle.resolve(incident, by=ian)
        for kind in (RESOLVED, UPDATE_POSTED):  # the request sends the resolution before the worker catches up
            wake(Event.objects.filter(kind=kind.name).latest("seq"))
    consume_events()
    assert route.notifications.count() == expected_count
