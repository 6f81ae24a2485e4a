"""The team is told of each use of break-glass, and the bypassed approvers acknowledge it."""

from datetime import timedelta

import pytest
from django.db import transaction

from apps.accounts.grants import create_group
from apps.accounts.models import Role
from apps.accounts.permission_codes import APPROVE, SEE, SEE_INTERNAL
from apps.approvals import events
from apps.approvals.break_glass.lifecycle import open_use
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.models import PendingAcknowledgement
from apps.approvals.requests.acknowledgements import get_pending_for_person, record_overdue
from apps.approvals.requests.handlers import DECISION_HANDLERS, DecisionHandlers
from apps.notifications.models import Notification
from apps.timeline.audit_log import record_event
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.accounts.support.scoped_permissions import grant
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.db_triggers import constraints_disabled
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

HISTORY_URL = "/approvals/break-glass/"
KIND = "deployment.redeploy"


@pytest.fixture
def incident(team, monkeypatch):
    handlers = DecisionHandlers(
        lambda request, by: None,
        emergency=lambda request, by: EmergencyAction(team.environment, request.incident_id),
    )
    monkeypatch.setitem(DECISION_HANDLERS, KIND, handlers)
    enable_break_glass(team.organisation)
    return IncidentFactory(environment=team.environment)


def act_alone(team, incident, **overrides):
    use = use_break_glass(team.request_approval(kind=KIND, incident=incident, **overrides), team.rae)
    consume_events()
    return use


def list_notified_names():
    """Return the recipient of each personal message other than the approval requests."""
    messages = Notification.objects.filter(approval_request=None, person__isnull=False)
    return sorted(messages.values_list("person__name", flat=True))


def test_whole_team_is_told_once_of_each_use(team, incident, provider_simulators):
    chat = ConnectionFactory(organisation=team.organisation, simulators=provider_simulators, provider="slack")
    team.environment.connections.create(organisation=team.organisation, role="chat", connection=chat)
    PersonFactory(organisation=team.organisation, roles=["admin"], name="Ida")
    PersonFactory(organisation=team.organisation, roles=["stakeholder"], name="Stella")

    use = act_alone(team, incident)
    act_alone(team, incident, title="Do more", losses=["Ten orders"])

    assert list_notified_names() == sorted(["Ada", "Ava", "Cleo", "Ida"] * 2)
    first, second = Notification.objects.filter(person__name="Ida").order_by("pk")
    assert first.link_url == use.get_absolute_url()
    assert "Ten orders" in second.text
    assert (
        Notification.objects.filter(connection=chat, person=None, deduplication_key__startswith="break-glass:").count()
        == 2
    )


def test_limited_user_learns_only_of_their_own_service(team, incident):
    shop = EnvironmentFactory(service=ServiceFactory(organisation=team.organisation, slug="shop"))
    role = Role.objects.create(organisation=team.organisation, slug="shop-team", name="Shop team")
    role.group = create_group(role)
    role.save()
    grant(role, SEE, SEE_INTERNAL, APPROVE, service=shop.service)
    sam = PersonFactory(organisation=team.organisation, roles=[role.slug], name="Sam")

    act_alone(team, incident, title="Restart billing")
    act_alone(team, incident, title="Lift the freeze on everything", environment=None)
    assert "Sam" not in list_notified_names()
    assert not sign_in(sam).get(HISTORY_URL).context["rows"]

    act_alone(team, incident, title="Restart shop", environment=shop)
    assert list_notified_names().count("Sam") == 1
    assert "Restart shop" in Notification.objects.get(person=sam).subject
    page = sign_in(sam).get(HISTORY_URL).text
    assert "Restart shop" in page
    assert "Restart billing" not in page
    assert incident.title not in page


def test_earlier_versions_use_without_a_request_is_listed_and_can_be_acknowledged(team, incident):
    with transaction.atomic():
        use = open_use(EmergencyAction(team.environment, incident.pk), by=team.rae, reason="Asleep")
        details = {"session": str(use.pk), "title": "Resume RB-1", "names": "a second user"}
        record_event(events.BREAK_GLASS_USED, team.request_approval(), by=team.rae, incident=incident, **details)

    for person, may_step_in in ((team.ava, True), (team.rae, False)):
        [row] = sign_in(person).get(HISTORY_URL).context["rows"]
        assert (row.requests[0].title, row.may_step_in) == ("Resume RB-1", may_step_in)


def test_acknowledging_or_reviewing_leaves_nothing_else_to_do(team, incident):
    first, second = act_alone(team, incident), act_alone(team, incident)
    browser = sign_in(team.ava)

    browser.post(f"{HISTORY_URL}{second.pk}/review/", {"review": "Justified"})
    row = browser.get(HISTORY_URL).context["rows"][0]
    assert row.use == first
    url = f"/approvals/pending-acknowledgements/{row.own_acknowledgement.pk}/acknowledgement/"
    page = browser.post(url, {"next": HISTORY_URL}, follow=True)

    assert "Justified" in page.text
    assert [(row.awaited_names, row.may_step_in) for row in page.context["rows"]] == [(["Cleo"], False)] * 2
    assert not get_pending_for_person(team.ava).exists()
    items = make_api_client(team.ava).get("/api/v1/break-glass").json()["items"]
    assert [bool(item["acknowledged_at"]) for item in items] == [True, True]


def test_series_of_uses_causes_one_overdue_message(team, incident):
    for _ in range(2):
        act_alone(team, incident)
    with constraints_disabled():
        backdate_rows(PendingAcknowledgement.objects.all(), timedelta(hours=2))
    record_overdue()
    consume_events()
    assert list_notified_names().count("Ava") == 3
