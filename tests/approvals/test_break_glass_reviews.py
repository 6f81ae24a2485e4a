"""The team is told of each break-glass session once, and finds every session that awaits its review."""

import pytest
from django.db import transaction

from apps.accounts.grants import create_group
from apps.accounts.models import Role
from apps.accounts.permission_codes import APPROVE, SEE, SEE_INTERNAL
from apps.approvals.break_glass.bypass import record_use
from apps.approvals.break_glass.lifecycle import get_or_open_session
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.requests.acknowledgements import acknowledge, get_pending_for_person
from apps.approvals.requests.handlers import DECISION_HANDLERS, DecisionHandlers
from apps.notifications.models import Notification
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.accounts.support.scoped_permissions import grant
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in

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
    session = use_break_glass(team.request_approval(kind=KIND, incident=incident, **overrides), team.rae)
    consume_events()
    return session


def list_notified_names():
    """Return the recipient of each personal message other than the approval requests."""
    messages = Notification.objects.filter(approval_request=None, person__isnull=False)
    return sorted(messages.values_list("person__name", flat=True))


def test_whole_team_is_told_once_per_session(team, incident, provider_simulators):
    chat = ConnectionFactory(organisation=team.organisation, simulators=provider_simulators, provider="slack")
    team.environment.connections.create(organisation=team.organisation, role="chat", connection=chat)
    PersonFactory(organisation=team.organisation, roles=["admin"], name="Ida")
    PersonFactory(organisation=team.organisation, roles=["stakeholder"], name="Stella")

    session = act_alone(team, incident)
    act_alone(team, incident, title="Do more")

    assert list_notified_names() == ["Ada", "Ava", "Cleo", "Ida"]
    assert Notification.objects.get(person__name="Ida").link_url == session.get_absolute_url()
    assert Notification.objects.filter(connection=chat, deduplication_key=f"break-glass:{session.pk}").count() == 1


def test_approver_who_has_acknowledged_is_told_of_the_next_use(team, incident):
    act_alone(team, incident)
    acknowledge(get_pending_for_person(team.ava).get(), by=team.ava)

    act_alone(team, incident, title="Do more")

    assert list_notified_names() == ["Ada", "Ava", "Ava", "Cleo"]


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


def test_use_that_grants_no_request_is_announced_and_listed(team, incident):
    approval_request = team.request_approval(incident=incident)
    with transaction.atomic():
        session = get_or_open_session(EmergencyAction(team.environment, incident.pk), by=team.rae, reason="Asleep")
        record_use(session, approval_request, "Resume RB-1", [])
    consume_events()

    assert list_notified_names() == ["Ada", "Ava", "Cleo"]
    assert "Resume RB-1" in sign_in(team.ava).get(HISTORY_URL).text


def test_each_incident_has_its_own_review(team, incident):
    first, second = act_alone(team, incident), act_alone(team, IncidentFactory(environment=team.environment))
    browser = sign_in(team.ava)
    for url in ("/", "/approvals/", "/rollbacks/"):
        page = browser.get(url).text
        assert first.get_absolute_url() in page
        assert second.get_absolute_url() in page

    browser.post(f"{HISTORY_URL}{second.pk}/review/", {"review": "Justified"})

    assert browser.get("/approvals/").context["unreviewed_sessions"] == [first]
    assert [row.session for row in browser.get(HISTORY_URL).context["rows"]] == [first, second]
    assert get_pending_for_person(team.ava).get().incident == incident
    assert get_pending_for_person(team.cleo).count() == 2
