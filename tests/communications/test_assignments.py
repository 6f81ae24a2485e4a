"""Whoever is given command, a role or a task is told, and only those who can take it on are offered."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.lifecycle import assign_role, revoke_role
from apps.accounts.models import Role
from apps.accounts.permission_codes import DECLARE, FREEZE, SEE, SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility
from apps.checklists.lifecycle import add_item
from apps.checklists.models import ChecklistKind
from apps.dashboard.inbox import build_inbox
from apps.dashboard.overview import Overview
from apps.incidents import lifecycle
from apps.notifications.models import Notification
from apps.people.on_call.rotations import create_override, set_rotation
from apps.people.roles.changes import set_substitutes
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from apps.web.pickers import get_picker
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.failed_verification import add_scoped_person
from tests.incidents.factories import IncidentFactory
from tests.support.clients import sign_in

pytestmark = [pytest.mark.core, pytest.mark.django_db]


@pytest.fixture
def incident(monkeypatch):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    return IncidentFactory()


@pytest.fixture
def sender(incident):
    return PersonFactory(organisation=incident.organisation, roles=["admin", "incident-commander"])


@pytest.fixture
def recipient(incident):
    return PersonFactory(organisation=incident.organisation, roles=["technical-lead"])


def list_notified():
    consume_events()
    return [row.person for row in Notification.objects.filter(deduplication_key__startswith="assignment:")]


def load_inbox(person):
    return build_inbox(Overview(person.organisation_id, get_internal_visibility(person)), person, [])


def get_offered(name, person, context_key=""):
    return {choice.instance for choice in get_picker(name, person, context_key).plain_choices}


def test_handover_is_announced_and_listed_until_accepted(incident, sender, recipient):
    lifecycle.assign_command(incident, by=sender, commander=recipient)
    assert list_notified() == [recipient]
    assert [row.is_handover for row in load_inbox(recipient).incidents] == [True]
    assert not load_inbox(sender).incidents

    lifecycle.take_command(incident, by=recipient, if_unassigned=True)
    assert not load_inbox(recipient).incidents


def test_superseded_handover_is_not_announced_and_cannot_be_accepted(incident, sender, recipient):
    lifecycle.assign_command(incident, by=sender, commander=recipient)
    lifecycle.take_command(incident, by=sender)
    assert list_notified() == []
    assert lifecycle.take_command(incident, by=recipient, if_unassigned=True).commander == sender


def test_new_role_is_announced_and_listed_until_revoked(sender, recipient):
    role = Role.objects.get(organisation=sender.organisation, slug="stakeholder")
    count = load_inbox(recipient).count
    assign_role(recipient, role, by=sender)
    assert list_notified() == [recipient]
    assert load_inbox(recipient).count == count + 1

    revoke_role(recipient, role, by=sender)
    assert load_inbox(recipient).count == count


def test_follow_up_override_and_backup_duty_are_each_announced_once(incident, sender, recipient):
    now = timezone.now()
    add_item(incident, ChecklistKind.TASKS, by=sender, text="Add an alert", owner=recipient, due_at=now)
    rotation = set_rotation(sender.organisation, by=SYSTEM, duty="primary", people=[sender])
    create_override(rotation, by=sender, person=recipient, starts_at=now, ends_at=now + timedelta(days=1))
    for _ in range(2):
        set_substitutes(sender.roles.get(slug="incident-commander"), [recipient], by=SYSTEM)
    assert list_notified() == [recipient] * 3


def test_pickers_offer_only_eligible_choices(incident, sender):
    PersonFactory(organisation=incident.organisation, roles=["stakeholder"])
    scoped = add_scoped_person(incident.environment, [SEE, SEE_INTERNAL, DECLARE, FREEZE])
    elsewhere = IncidentFactory(environment=EnvironmentFactory(service=incident.service, name="eu"))

    assert get_offered("commanders", sender, incident.pk) == {sender, scoped}
    assert get_offered("drill-leaders", sender) == {sender}  # a drill cannot start in production
    assert (
        get_offered("commanders", sender, elsewhere.pk) == get_offered("task-owners", sender, incident.pk) == {sender}
    )
    assert get_offered("commanders", scoped, elsewhere.pk) == get_offered("commanders", sender, "malformed") == set()
    assert get_offered("places-to-freeze", scoped) == {incident.environment}

    lifecycle.resolve(elsewhere, by=sender)
    assert get_offered("merge-targets", sender, incident.number) == set()
    assert get_offered("merge-targets", sender, elsewhere.number) == {incident}


def test_ineligible_commander_is_refused_on_the_form(incident, sender):
    stakeholder = PersonFactory(organisation=incident.organisation, roles=["stakeholder"])
    url = reverse("incidents:update_commander", args=[incident.pk])
    assert "commander" in sign_in(sender).post(url, {"commander": stakeholder.pk}).context["form"].errors
