"""Readiness names on-call users and backup approvers who cannot do their duty, without changing its state."""

from datetime import timedelta

import pytest
from django.template.loader import render_to_string
from django.urls import reverse
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import Person, Role, Substitute
from apps.accounts.permission_codes import APPROVE, SEE, SEE_INTERNAL
from apps.deployments.models import Environment
from apps.people.on_call.rotations import create_override, set_rotation
from apps.people.roles.changes import set_substitutes
from apps.readiness.checks import approvers, drill, paging
from apps.readiness.context import build_offline_context
from apps.readiness.stored_results import merge_results, parse_results, serialize_results
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.communications.support.paging import Team
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.failed_verification import add_scoped_person
from tests.incidents.factories import IncidentFactory
from tests.readiness import breakages
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.support.clients import sign_in

__all__ = ["scenario"]

pytestmark = pytest.mark.django_db


def check(module, environment):
    """Return the state of the check's only result, and its notes on assignments."""
    (result,) = module.run(build_offline_context(Environment.objects.get(pk=environment.pk)))
    return result.state, [note.message for note in result.notes if note.code.startswith("ineligible")]


def add_user(environment, name, role):
    return PersonFactory(organisation=environment.organisation, name=name, roles=[role])


def put_on_call(environment, *people):
    """Create the primary schedule. The first person is on call now."""
    first_day = timezone.localdate() - timedelta(days=2)
    return set_rotation(environment.organisation, by=SYSTEM, duty="primary", people=people, first_day=first_day)


def get_role(environment, slug):
    return Role.objects.get(organisation=environment.organisation, slug=slug)


@pytest.fixture
def environment(monkeypatch):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    return EnvironmentFactory()


def test_user_in_a_schedule_and_an_override_is_named_once_until_they_have_a_role(environment):
    sam = add_user(environment, "Sam", "stakeholder")
    rotation = put_on_call(environment, add_user(environment, "Theo", "technical-lead"), sam)
    tomorrow = timezone.now() + timedelta(days=1)
    create_override(rotation, by=SYSTEM, person=sam, starts_at=tomorrow, ends_at=tomorrow + timedelta(hours=8))

    state, (note,) = check(paging, environment)
    assert state == "ready"
    assert note.startswith("Sam (primary schedule, primary override) cannot be on call here")

    lifecycle.assign_role(sam, get_role(environment, "on-call-engineer"), by=SYSTEM)
    assert list(paging.run(build_offline_context(environment))) == []


def test_user_limited_to_one_environment_is_named_only_in_the_others(environment):
    other = EnvironmentFactory(service=environment.service, name="eu")
    put_on_call(environment, add_scoped_person(environment, [SEE, SEE_INTERNAL, APPROVE], name="Lin"))

    assert list(paging.run(build_offline_context(environment))) == []
    assert check(paging, other)[1][0].startswith("Lin (primary schedule)")
    (result,) = paging.run(build_offline_context(other))
    row = render_to_string("readiness/_check.html", {"check": result})
    assert "Ineligible on-call user" in row
    assert 'data-mark="warning"' in row


def test_incident_says_who_is_on_call_but_cannot_be_paged(environment):
    other = EnvironmentFactory(service=environment.service, name="eu")
    put_on_call(environment, add_scoped_person(environment, [SEE, SEE_INTERNAL, APPROVE], name="Lin"))
    browser = sign_in(add_user(environment, "Theo", "technical-lead"))

    covered_page = browser.get(IncidentFactory(environment=environment).get_absolute_url(), {"details": 1}).text
    assert "Email Lin" in covered_page
    assert "cannot be paged" not in covered_page
    other_page = browser.get(IncidentFactory(environment=other).get_absolute_url(), {"details": 1}).text
    assert "Lin</a> has no access to this incident and cannot be paged" in other_page


@pytest.mark.parametrize("name", ["Lin", "Theo"])
def test_override_form_warns_only_of_limited_access(environment, name):
    theo = add_user(environment, "Theo", "technical-lead")
    people = {"Theo": theo, "Lin": add_scoped_person(environment, [SEE, SEE_INTERNAL, APPROVE], name="Lin")}
    put_on_call(environment, theo)
    day = timezone.localdate() + timedelta(days=2)
    data = {
        "person": people[name].pk,
        "starts_at": f"{day}T09:00",
        "ends_at": f"{day}T17:00",
    }
    page = sign_in(theo).post(reverse("people:create_override", args=["primary"]), data, follow=True).text
    assert f"Override added for {name}." in page
    assert (f"{name} can respond only in" in page) is (name == "Lin")


def test_playbook_that_never_ran_is_ready_without_a_green_mark(scenario):
    results = drill.run(build_offline_context(scenario.environment))
    (stored,) = parse_results(serialize_results(merge_results([], results, timezone.now())))
    assert (stored.result.state, stored.result.value) == ("ready", "Never")
    assert "status-neutral" in render_to_string("readiness/_check.html", {"check": stored.result})


def test_later_shifts_are_notes_and_the_unreachable_user_on_call_is_not_repeated(environment):
    team = Team.create(environment)
    team.schedule(primary=None)
    muted = add_user(environment, "Mo", "technical-lead")
    Person.objects.filter(pk=muted.pk).update(disabled_channels=["mail"])
    put_on_call(environment, team.primary, muted, add_user(environment, "Aud", "auditor"))

    state, notes = check(paging, environment)
    assert state == "ready"
    assert [note.split()[0] for note in notes] == ["Mo", "Aud"]

    team.schedule(primary=muted)
    assert check(paging, environment) == ("at_risk", [])


def test_backups_who_cannot_approve_are_named(scenario):
    breakages.use_playbook(scenario, ONLY_HOSTING.replace("lead]}", "lead], due_minutes: 5}"))
    environment = scenario.environment
    state, _ = check(approvers, environment)
    elsewhere = EnvironmentFactory(service=environment.service, name="eu")
    limited = add_scoped_person(elsewhere, [SEE, SEE_INTERNAL, APPROVE], name="Lin")
    sam, theo = add_user(environment, "Sam", "stakeholder"), add_user(environment, "Theo", "technical-lead")
    required_role, other_role = get_role(environment, "founder"), get_role(environment, "team-lead")

    set_substitutes(required_role, [theo], by=SYSTEM)
    set_substitutes(other_role, [limited], by=SYSTEM)
    assert check(approvers, environment) == (state, [])

    set_substitutes(required_role, [theo, limited], by=SYSTEM)
    set_substitutes(other_role, [limited, sam], by=SYSTEM)
    new_state, (note,) = check(approvers, environment)
    assert new_state == state == "ready"
    assert note.startswith("Lin (backup for Founder) and Sam (backup for Team Lead) cannot act as backup here")

    unreviewed = add_user(environment, "Una", "cto")
    Substitute.objects.create(organisation=environment.organisation, role=required_role, person=unreviewed, position=3)
    assert any(note.startswith("Una") and "review" in note for note in check(approvers, environment)[1])
