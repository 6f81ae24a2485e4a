"""Readiness says who could act in an emergency, and names beforehand what would stop them."""

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils.html import escape

from apps.accounts import lifecycle as accounts
from apps.accounts.models import Person, User
from apps.accounts.permissions import FULL_VISIBILITY, clear_permission_cache
from apps.approvals.rule_lifecycle import create_rule
from apps.core.exceptions import ApplicationError
from apps.deployments.freezes import start_freeze
from apps.deployments.models import Environment
from apps.incidents.lifecycle import identify
from apps.incidents.models import Incident
from apps.people.users.duplicate_accounts import mark_distinct
from apps.readiness.checking import run_check
from apps.readiness.checks import approvers, playbook
from apps.readiness.context import build_context, build_offline_context
from apps.readiness.current import get_readiness
from apps.rollbacks import commands
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.playbooks.support.connections import connect
from tests.readiness import breakages
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.rollbacks.support.risks import RISK, declare_risk
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import sign_in

__all__ = ["scenario"]

FOUNDER_APPROVES = ONLY_HOSTING.replace(", client-success-lead", "")
LOSES_DATA = f"{ONLY_HOSTING}losses: [Orders placed since the release are lost.]\n"


@shared_setup
def use_hosting_playbook(scenario):
    breakages.use_playbook(scenario, ONLY_HOSTING)


@pytest.fixture
def team(scenario):
    use_hosting_playbook(scenario)
    return scenario


def check(team, module=approvers):
    (result,) = module.run(build_context(Environment.objects.get(pk=team.environment.pk)))
    return result


def get_notes(result):
    return {note.code: note.message for note in result.notes}


def add_rule(team, **fields):
    create_rule(team.organisation, by=SYSTEM, rule_input={"name": "Extra", "kinds": ["rollback.start"], **fields})


@pytest.mark.parametrize(("field", "state"), [("mismatches", "at_risk"), ("risks", "ready")])
def test_only_a_risk_that_the_target_does_not_fit_is_reported(team, monkeypatch, field, state):
    declare_risk(monkeypatch, field)

    result = check(team, playbook)

    assert (result.state, RISK in result.message) == (state, field == "mismatches")
    assert team.propose(ONLY_HOSTING + "\n# again\n").approval_request.risks == [RISK]


def test_mismatch_is_shown_with_the_target_until_a_check_no_longer_finds_it(team, monkeypatch):
    browser = sign_in(PersonFactory(organisation=team.organisation, roles=["incident-commander"]), force=True)
    options_url = reverse("rollbacks:advice", args=[team.incident.pk])
    identify(team.incident, by=SYSTEM, suspect=team.bad)
    with monkeypatch.context() as patch:
        declare_risk(patch, "mismatches")
        check(team, playbook)

    assert RISK in browser.get(team.incident.get_absolute_url()).context["situation"].panel.decision.note
    options = browser.get(options_url).text
    assert RISK in options

    check(team, playbook)
    options = browser.get(options_url).text
    assert RISK not in options


def test_users_without_a_replacement_are_named_on_the_page(team):
    PersonFactory(organisation=team.organisation, roles=["founder"])
    run_check(team.environment)
    results = get_readiness(team.environment, FULL_VISIBILITY).checks
    result = next(result for result in results if result.name == "approvers")

    assert result.state == "ready"
    assert set(get_notes(result)) == {
        "needs_second_user",
        "depends_on_one_user",
        "break_glass_off",
        "no_approver_for_impact",
    }
    assert "on Cleo and Rae being" in get_notes(result)["depends_on_one_user"]
    assert 'data-code="needs_second_user"' in sign_in(team.rae).get("/services/portal/").text


def test_missing_restore_approver_is_named_once_there_is_a_database(team):
    breakages.approver_left(team)
    assert "no_restore_approver" not in get_notes(check(team))
    connect(team.environment, database="neon")
    assert "no_restore_approver" in get_notes(check(team))
    breakages.assign_role(team.ava, "cto")
    assert "no_restore_approver" not in get_notes(check(team))


def test_team_of_two_with_break_glass_depends_on_neither(team):
    breakages.assign_role(team.ava, "incident-commander")
    breakages.approver_left(team)
    enable_break_glass(team.organisation)
    result = check(team)
    assert (result.state, set(get_notes(result))) == ("ready", {"starts_alone", "fix_covered"})
    assert "Ava or Rae" in get_notes(result)["starts_alone"]
    assert result.value == "Break-glass available"


def test_copied_invite_link_is_named_as_the_cause_until_the_accounts_are_separated(team):
    breakages.use_playbook(team, FOUNDER_APPROVES)
    breakages.approver_left(team)
    enable_break_glass(team.organisation)
    Person.objects.filter(pk=team.ava.pk).update(invite_link_copied_by=team.rae.pk)
    User.objects.filter(pk=team.ava.user_id).update(is_email_unverified=True)
    cause = "Ava and Rae cannot approve each other's requests, because their accounts have had access to the same"
    query = {"environment": team.environment.pk, "playbook": "only-hosting"}

    def count_on_form():
        return sign_in(team.rae).get(reverse("rollbacks:new"), query, follow=True).text.count(escape(cause))

    assert cause in check(team).message
    assert "“Mark as different people”" in check(team).message
    assert count_on_form() >= 2  # under Risks, and under "Why these approvers?"

    mark_distinct(team.rae, team.ava, by=SYSTEM)
    assert check(team).message == "A rollback needs approval, unless it is started with break-glass."
    assert count_on_form() == 0


@pytest.mark.parametrize("is_covered", [True, False])
def test_waiting_period_and_options_agree_with_the_operation(scenario, is_covered):
    breakages.use_playbook(scenario, LOSES_DATA)
    breakages.assign_role(scenario.rae, "admin")
    clear_permission_cache(scenario.rae)
    enable_break_glass(scenario.organisation, covers_fix=is_covered, covers_data_loss=is_covered)
    for leaver in (scenario.ava, scenario.cleo):
        accounts.deactivate_person(leaver, by=scenario.rae)

    result = check(scenario)

    if is_covered:
        assert result.state == "ready"
        assert set(get_notes(result)) >= {"starts_alone", "waiting_period", "data_loss_covered", "fix_covered"}
        assert use_break_glass(scenario.propose(LOSES_DATA).approval_request, scenario.rae)
    else:
        assert (result.state, result.code) == ("not_ready", "no_approver")
        assert set(get_notes(result)) == {
            "waiting_period",
            "data_loss_not_covered",
            "fix_not_covered",
            "no_approver_for_impact",
            "no_fix_approver",
        }
        with pytest.raises(ApplicationError) as refusal:
            scenario.propose(LOSES_DATA)
        assert refusal.value.code == "nobody_can_approve"


def test_team_of_one_needs_neither_option(scenario):
    breakages.use_playbook(scenario, LOSES_DATA)
    breakages.team_of_one(scenario)
    enable_break_glass(scenario.organisation, covers_fix=False, covers_data_loss=False)
    result = check(scenario)
    assert (result.state, result.value) == ("ready", "None needed")
    assert set(get_notes(result)) == {"starts_alone", "depends_on_one_user", "data_loss_covered", "fix_covered"}


def test_empty_role_for_personal_data_is_named_unless_break_glass_covers_it(team):
    result = check(team)
    assert (result.state, result.predicts_refusal) == ("ready", True)
    assert "Security Specialist" in get_notes(result)["no_approver_for_impact"]
    enable_break_glass(team.organisation)
    assert not check(team).predicts_refusal


def test_gate_that_applies_only_at_p0_is_checked(scenario):
    step = breakages.ROLLBACK_STEP.replace(
        "use:", "approvals: {any_of: [cto]}, only_if: 'incident.severity is P0', use:"
    )
    breakages.use_steps(scenario, breakages.ROLLBACK_STEP.replace("name:", "name: First"), step)
    result = check(scenario)
    assert (result.state, result.code) == ("at_risk", "no_approver")


def test_open_incident_that_suspends_a_waiver_is_named(scenario):
    breakages.use_playbook(scenario, f"{{version: 1, slug: custom, name: Custom, steps: [{breakages.ROLLBACK_STEP}]}}")
    add_rule(scenario, name="Waiver", severities=["P0"])
    PersonFactory(organisation=scenario.organisation, roles=["security-specialist"])
    approve_configuration()
    Incident.objects.update(severity="P0")
    assert "starts_alone" in get_notes(check(scenario))
    Incident.objects.update(privacy_at_risk=True)
    assert set(get_notes(check(scenario))) >= {"needs_second_user", "other_incident"}


def test_freezes_name_who_can_lift_them(team):
    for stops in ("rollbacks", "deployments"):
        start_freeze(team.organisation, by=team.rae, stops=stops, scope="organisation", reason="Audit")
    enable_break_glass(team.organisation, covers_fix=False)
    result = check(team, playbook)
    assert result.code == "freeze"
    assert "Rae can lift it alone" in result.message
    assert "Rae can request to lift it" in get_notes(check(team))["deployment_freeze"]


def test_stopped_run_is_at_risk_until_it_is_cancelled(team):
    rollback = team.approve(team.propose(ONLY_HOSTING))
    team.outside.inject_fault("status", slug="vercel", status=403, times=1)
    assert team.run(rollback).state == "needs_operator"
    result = check(team, playbook)
    assert (result.state, result.code, result.fix.url) == ("at_risk", "stopped_run", rollback.get_absolute_url())
    commands.cancel(rollback, by=team.rae, reason="No longer needed")
    team.run(rollback, until=lambda run: run.state == "cancelled")
    assert check(team, playbook).state == "ready"


def test_queries_do_not_grow_with_the_team(team):
    def count_queries():
        with CaptureQueriesContext(connection) as queries:
            list(approvers.run(build_offline_context(Environment.objects.get(pk=team.environment.pk))))
        return len(queries)

    enable_break_glass(team.organisation)
    initial_count = count_queries()
    PersonFactory.create_batch(5, organisation=team.organisation, roles=["incident-commander", "founder"])
    assert count_queries() <= initial_count


@pytest.mark.parametrize("has_approver", [True, False])
def test_waiting_period_is_named_if_several_users_are_left_without_an_approver(team, has_approver):
    administrator, _ = PersonFactory.create_batch(2, organisation=team.organisation, roles=["admin"])
    for leaver in (team.ava, team.cleo) if has_approver else (team.ava, team.cleo, team.rae):
        accounts.deactivate_person(leaver, by=administrator)

    result = check(team)

    assert result.code == "no_approver"
    assert ("waiting_period" in get_notes(result)) != has_approver
    assert ("rollback-portal person create" in result.fix.instruction) != has_approver
