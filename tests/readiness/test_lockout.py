"""A change that would leave the team unable to roll back warns first, and each remedy that is named works."""

import io
from urllib.parse import urlencode

import pytest
from django.core.management import call_command
from django.urls import reverse

from apps.accounts import lifecycle as accounts
from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import APPROVE, PROPOSE, SEE, SEE_INTERNAL
from apps.accounts.permissions import clear_permission_cache
from apps.approvals.break_glass.rule import load_rule
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests import Ballot, cast_vote
from apps.core.exceptions import ApplicationError
from apps.people.roles.changes import change_role, create_role, set_grant
from apps.people.users.erasure import erase
from apps.rollbacks.commands import submit_ballot
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.support.break_glass import enable_break_glass
from tests.readiness import breakages
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

PLAYBOOK = ONLY_HOSTING.replace(", client-success-lead", "")


@shared_setup
def leave_one_approver(scenario):
    breakages.use_playbook(scenario, PLAYBOOK)
    breakages.assign_role(scenario.rae, "admin")
    breakages.remove_roles(scenario.cleo)


@pytest.fixture
def team(scenario):
    """Rae administers and proposes, and only Ava can approve."""
    leave_one_approver(scenario)
    clear_permission_cache(scenario.rae)
    scenario.founder = Role.objects.get(organisation=scenario.organisation, slug="founder")
    return scenario


def get_codes(response):
    assert response.status_code == 200
    return [warning.code for warning in response.context["warnings"]]


@pytest.mark.parametrize("view", ["deactivate_person", "erase_person", "revoke_role", "update_role"])
def test_removing_the_last_approver_changes_nothing_until_it_is_confirmed(team, view):
    args, form_data = {
        "deactivate_person": ([team.ava.pk], {}),
        "erase_person": ([team.ava.pk], {"confirm": team.ava.email}),
        "revoke_role": ([team.ava.pk, "founder"], {}),
        "update_role": (["founder"], {"name": "Founder", "permission_codes": [SEE, SEE_INTERNAL]}),
    }[view]
    browser, approver_browser, url = sign_in(team.rae), sign_in(team.ava), reverse(f"people:{view}", args=args)
    approvers = Person.objects.filter(pk=team.ava.pk, active=True, roles__permission_codes__contains=[APPROVE])
    event_count = Event.objects.count()

    warning = browser.post(url, form_data)

    assert get_codes(warning) == ["waiting_period", "no_approver"]
    assert "Invite the replacement first" in warning.text
    assert (approvers.exists(), Event.objects.count()) == (True, event_count)
    assert approver_browser.get("/profile/").status_code == 200
    confirmation = urlencode(warning.context["hidden_fields"])
    assert browser.post(url, confirmation, content_type="application/x-www-form-urlencoded").status_code == 302
    assert not approvers.exists()


def test_break_glass_leaves_only_the_waiting_period(team):
    enable_break_glass(team.organisation)
    assert get_codes(sign_in(team.rae).post(f"/people/{team.ava.pk}/deactivation/")) == ["waiting_period"]


def test_no_warning_once_the_replacement_has_joined(team):
    PersonFactory(organisation=team.organisation, roles=["founder"])
    assert sign_in(team.rae).post(f"/people/{team.ava.pk}/deactivation/").status_code == 302


def test_api_removal_succeeds_and_is_not_blamed_on_the_next_change(team):
    assert make_api_client(team.rae).post(f"/api/v1/people/{team.ava.pk}/deactivation").status_code == 201
    assert sign_in(team.rae).post(f"/people/{team.mallory.pk}/deactivation/").status_code == 302


def test_removing_the_grant_that_lets_someone_approve_warns(team):
    change_role(team.founder, name="Founder", duties="", permission_codes=[SEE, SEE_INTERNAL, PROPOSE], by=SYSTEM)
    set_grant(team.founder, team.environment.service, permission_codes=[APPROVE], by=SYSTEM)
    approve_configuration()
    response = sign_in(team.rae).post("/people/roles/founder/grants/", {"scope": "portal"})
    assert "no_approver" in get_codes(response)


def test_only_a_rule_that_no_one_could_satisfy_warns(team):
    browser = sign_in(team.rae)
    rule = {"name": "Extra", "kinds": ["rollback.start"], "all_of": ["cto"]}
    for impacts, codes in (([], ["no_approver"]), (["many_users"], ["no_approver_for_impact"]), (["restore"], [])):
        assert get_codes(browser.post("/rules/additions/", {**rule, "impacts": impacts})) == [
            *codes,
            "unsatisfiable_rule",
        ]
    assert not Rule.objects.filter(name="Extra").exists()
    assert browser.post("/rules/additions/", {**rule, "all_of": ["founder"]}).status_code == 302


@pytest.mark.parametrize("removal", ["deactivation", "revocation", "erasure"])
def test_remedy_named_during_the_waiting_period_works(team, removal, monkeypatch):
    if removal == "revocation":
        accounts.revoke_role(team.ava, team.founder, by=team.rae)
    else:
        accounts.deactivate_person(team.ava, by=team.rae)
    if removal == "erasure":
        erase(team.ava, by=team.rae)
    with pytest.raises(ApplicationError) as proposal:
        team.propose(PLAYBOOK)
    with pytest.raises(ApplicationError) as invitation:
        accounts.add_person(team.organisation, email="noor@example.com", roles=["founder"], by=team.rae)
    for refusal in (proposal.value, invitation.value):
        assert "rollback-portal person create" in refusal.message
        assert ("reactivate" in refusal.message) == (removal == "deactivation")

    if removal == "deactivation":
        approver = accounts.reactivate_person(team.ava, by=team.rae)
    else:
        monkeypatch.setattr("sys.stdin", io.StringIO("a-harbour-for-72-lamps"))
        options = [f"--organisation={team.organisation.slug}", "--role=founder", "--password-stdin"]
        call_command("person", "create", "noor@example.com", *options)
        approver = Person.objects.get(email="noor@example.com")

    rollback = team.propose(PLAYBOOK)
    submit_ballot(rollback, Ballot("approve", rollback.plan_hash), by=approver)
    rollback.refresh_from_db()
    assert rollback.state == "queued"
    assert accounts.add_person(team.organisation, email="kim@example.com", roles=["founder"], by=team.rae).is_invited


def test_role_created_during_the_waiting_period_lets_the_operator_add_an_approver(team):
    for role in Role.objects.filter(permission_codes__contains=[APPROVE]):
        change_role(role, name=role.name, duties="", permission_codes=[SEE], by=team.rae)
    with pytest.raises(ApplicationError, match="create a role that can approve"):
        enable_break_glass(team.organisation, by=team.rae)

    role = create_role(team.organisation, name="Approver", permission_codes=[SEE, SEE_INTERNAL, APPROVE], by=team.rae)
    approver = accounts.add_person(
        team.organisation, email="noor@example.com", roles=[role.slug], password_hash=team.rae.user.password, by=SYSTEM
    )
    enable_break_glass(team.organisation, by=team.rae)
    request = ApprovalRequest.objects.get(state="open")
    cast_vote(request, Ballot("approve", request.content_hash), by=approver)
    assert load_rule(team.organisation.pk).enabled
