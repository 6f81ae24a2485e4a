"""For a run or a pre-approval, only the users who can propose or approve where it reaches end self-approval."""

from contextlib import suppress
from datetime import timedelta

import pytest
from django.db import DatabaseError, connection, transaction
from django.urls import reverse
from django.utils.html import escape

from apps.accounts.dual_control import record_change
from apps.accounts.lifecycle import deactivate_person, revoke_role
from apps.approvals.baseline.entries import ALL_ENTRIES, load_changes
from apps.approvals.requests import self_approval
from apps.approvals.rules import START_KIND, evaluate_policy, may_self_approve, shared_access
from apps.approvals.rules.self_approval import COLLEAGUE_IN_REACH_MESSAGE
from apps.core.exceptions import ApplicationError
from apps.deployments.models import ProductionAccount
from apps.deployments.services import change_environment
from apps.detection import pre_approvals
from apps.detection.models import Watch
from apps.detection.monitors import watches
from apps.detection.pre_approvals import status
from apps.detection.pre_approvals.changes import carry_over
from apps.people.roles.changes import change_role, set_grant
from apps.people.users.erasure import erase
from apps.providers.connections import get_target_accounts
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.readiness.checks import approvers
from apps.readiness.context import build_context
from apps.rollbacks.interventions import requests as step_requests
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.step_requests import ADOPT_KIND, SKIP_KIND
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.account_identity.account import Account
from tests.accounts.factories import PersonFactory
from tests.db_triggers import triggers_disabled
from tests.deployments.factories import EnvironmentFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now
from tests.errors import raises_code
from tests.providers.factories import ConnectionFactory
from tests.readiness.breakages import use_playbook
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.rollbacks.fleet import build_fleet, get_states
from tests.rollbacks.support.shared_resources import grant, restrict_proposing, share
from tests.rollbacks.support.step_approvals import HOTFIX_PLAYBOOK, get_step_approval_request, is_awaiting_step_approval
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.rollbacks.support.two_person_rule import get_production_connection
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

LOSES_DATA = ONLY_HOSTING.replace("steps:", "data_loss: [New links]\nsteps:")


@pytest.fixture
def solo(calm_scenario, settings):
    """A team of one with a pre-approved automatic rollback in production."""
    solo = make_team_of_one(calm_scenario)
    settings.EMAIL_BACKEND = "apps.portal.smtp.EmailBackend"  # notifications are only queued
    playbook = solo.publish(WATCHED_PLAYBOOK).playbook
    watches.start(
        playbook,
        solo.environment,
        by=solo.rae,
        severity="P1",
        terms=pre_approvals.PreApprovalTerms(accepts_unknown_migrations=True),
    )
    return solo


def create_environment(team, kind="staging", **fields):
    return EnvironmentFactory(service__organisation=team.organisation, name=kind, kind=kind, **fields)


def add_contractor(scope):
    contractor = PersonFactory(organisation=scope.organisation, name="Contractor", roles=[])
    grant(contractor, scope)
    return contractor


def copy_connection(team, original):
    return ConnectionFactory(
        organisation=team.organisation,
        provider=original.provider,
        base_url=original.base_url,
        settings=original.settings,
    )


def load_status():
    return status.load_status(Watch.objects.get())


def is_self_approval(environment, requester=None, kind=START_KIND):
    requester_id = str(requester.pk) if requester else ""
    decision = evaluate_policy(environment.organisation, kind=kind, environment=environment, requester_id=requester_id)
    return decision.is_self_approval


def database_allows(rollback, person):
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT may_self_approve_run(r, %s) FROM rollbacks_rollback r WHERE id = %s", [person.pk, rollback.pk]
        )
        return cursor.fetchone()[0]


def pass_days(days):
    with triggers_disabled("timeline_event") as cursor:
        cursor.execute("UPDATE timeline_event SET occurred_at = occurred_at - %s", [timedelta(days=days)])


@pytest.mark.parametrize("departure", [None, deactivate_person, erase, revoke_role])
def test_production_rolls_back_automatically_despite_a_staging_contractor(solo, departure):
    contractor = add_contractor(create_environment(solo))
    if departure:
        arguments = [contractor.roles.get()] if departure is revoke_role else []
        departure(contractor, *arguments, by=solo.rae)

    assert not may_self_approve(solo.rae)
    assert load_status().is_active
    file_reports(solo)
    poll_watch_now(Watch.objects.get())
    assert Rollback.objects.get().state == "queued"


def test_owner_renews_alone_but_not_with_a_token_that_cannot_approve(solo):
    add_contractor(create_environment(solo))
    watch = Watch.objects.get()
    renewal = (f"/api/v1/monitors/{watch.pk}/pre-approval", {}, "application/json")
    body = {"service": "portal", "environment": "production", "playbook": watch.playbook.slug, "pre_approval": {}}
    writer = make_api_client(solo.rae, "read", "write")
    assert writer.post(*renewal).status_code == 403
    assert writer.post("/api/v1/monitors", body, "application/json").status_code == 403

    previous = load_status().pre_approval
    assert make_api_client(solo.rae).post(*renewal).status_code == 201
    assert load_status().is_active
    assert load_status().pre_approval != previous


def test_pages_follow_the_owners_self_approval(solo):
    contractor = add_contractor(create_environment(solo))
    browser, forms = (
        sign_in(solo.rae),
        [reverse("people:new_person"), reverse("people:person", args=[contractor.pk])],
    )
    list_path = reverse("detection:automatic_rollbacks")
    assert all("data-pre-approval-warning" in browser.get(path).text for path in forms)
    assert browser.get(list_path).context["self_approvable_ids"] == {Watch.objects.get().pk}

    grant(contractor, solo.environment)
    assert not any("data-pre-approval-warning" in browser.get(path).text for path in forms)
    assert browser.get(list_path).context["self_approvable_ids"] == set()


def test_owner_passes_the_gates_of_a_run_and_the_contractor_cannot(scenario):
    solo = make_team_of_one(scenario)
    contractor = add_contractor(create_environment(solo))
    rollback = solo.run(solo.start(solo.propose(HOTFIX_PLAYBOOK)), until=is_awaiting_step_approval)
    gate = get_step_approval_request(rollback)
    vote = (f"/api/v1/approvals/{gate.pk}/votes", {"decision": "approve"}, "application/json")
    assert make_api_client(contractor).post(*vote).status_code == 404
    assert not database_allows(rollback, contractor)
    assert make_api_client(solo.rae).post(*vote).status_code == 201
    assert solo.run(rollback).state == "succeeded"


@pytest.mark.parametrize(("shared_role", "is_alone"), [("cache", True), ("flags", False)])
def test_requests_about_a_step_count_only_the_plans_connections(scenario, shared_role, is_alone):
    solo = make_team_of_one(scenario)
    add_contractor(share(solo.environment, shared_role, name="staging", kind="staging"))
    rollback = solo.propose(HOTFIX_PLAYBOOK)

    assert load_plan(rollback)["steps"][1]["approvals"].get("self_approval", False) == is_alone
    assert database_allows(rollback, solo.rae) == is_alone
    for kind in (SKIP_KIND, ADOPT_KIND):
        assert step_requests.evaluate_policy(rollback, kind, 1, solo.rae).is_self_approval == is_alone


@pytest.mark.parametrize("kind", ["freeze.lift", "deployment.redeploy", "playbook.publish", "message.external"])
def test_other_requests_count_every_colleague(solo, kind):
    add_contractor(create_environment(solo))
    assert not is_self_approval(solo.environment, solo.rae, kind)


@pytest.mark.parametrize("kind", ["staging", "production"])
def test_contractor_never_self_approves_even_as_an_environments_only_user(solo, kind):
    environment = create_environment(solo, kind)
    add_contractor(environment)
    assert not is_self_approval(environment)

    restrict_proposing(solo.rae, solo.environment)
    assert not is_self_approval(environment)
    assert is_self_approval(solo.environment, solo.rae)


@pytest.mark.parametrize("scope", ["organisation", "service", "environment", "staging", "production"])
def test_colleague_in_reach_ends_self_approval_in_python_and_postgres(scenario, monkeypatch, scope):
    solo = make_team_of_one(scenario)
    add_contractor(create_environment(solo))
    rollback = solo.propose(LOSES_DATA)
    assert database_allows(rollback, solo.rae)

    if scope == "organisation":
        PersonFactory(organisation=solo.organisation, roles=["founder"])
    elif scope in ("service", "environment"):
        add_contractor(solo.environment.service if scope == "service" else solo.environment)
    else:
        add_contractor(share(solo.environment, "hosting", kind=scope))

    with raises_code("decided"):
        solo.start(rollback)
    monkeypatch.setattr(self_approval, "may_self_approve_request", lambda approval_request: True)
    with pytest.raises(DatabaseError, match="someone other than the requester"), transaction.atomic():
        solo.start(rollback)


def test_sharing_a_connection_that_the_plan_does_not_change_keeps_self_approval(scenario):
    solo = make_team_of_one(scenario)
    add_contractor(share(solo.environment, "flags", kind="staging"))
    assert solo.start(solo.propose(ONLY_HOSTING)).state == "queued"


def test_plan_says_why_the_owner_needs_break_glass(scenario):
    solo = make_team_of_one(scenario)
    add_contractor(share(solo.environment, "hosting", kind="staging"))
    page = sign_in(solo.rae).get(reverse("rollbacks:detail", args=[solo.propose(ONLY_HOSTING).pk]))
    assert escape(COLLEAGUE_IN_REACH_MESSAGE) in page.text


def test_refusals_name_the_shared_resources(solo):
    add_contractor(share(solo.environment, "hosting", kind="staging"))
    watch = Watch.objects.get()
    assert COLLEAGUE_IN_REACH_MESSAGE in load_status().reason
    assert COLLEAGUE_IN_REACH_MESSAGE in pre_approvals.get_request_blocker(
        watch, solo.rae, pre_approvals.evaluate_policy(watch)
    )
    use_playbook(solo, LOSES_DATA)
    [result] = approvers.run(build_context(watch.environment))
    assert (result.state, result.fix.instruction) == ("not_ready", COLLEAGUE_IN_REACH_MESSAGE)


@pytest.mark.parametrize("edit", ["detach", "detach_copy", "repoint_copy"])
def test_owner_cannot_exclude_a_colleague_by_editing_their_environment(solo, edit):
    hosting = get_production_connection(solo)
    shared = hosting if edit == "detach" else copy_connection(solo, hosting)
    staging = create_environment(solo, connections={"hosting": shared})
    add_contractor(staging)
    assert not load_status().is_active

    if edit == "repoint_copy":
        connections.update(shared, by=solo.rae, settings={**shared.settings, "project_id": "prj_another"})
    else:
        change_environment(staging, by=solo.rae, connections={"hosting": None})
    assert not load_status().is_active

    record_change(solo.organisation.pk, SYSTEM, *ALL_ENTRIES)
    assert load_status().is_active


def test_account_that_another_production_has_used_counts_until_it_is_released(solo):
    other = create_environment(solo, "production")
    add_contractor(other)
    assert load_status().is_active

    hosting = get_production_connection(solo)
    accounts = [account.as_json() for account in get_target_accounts(hosting)]
    ProductionAccount.objects.create(
        organisation=solo.organisation, environment=other, connection=copy_connection(solo, hosting), accounts=accounts
    )

    assert not load_status().is_active


def test_shared_credential_counts_until_it_is_marked_as_separate(solo, monkeypatch):
    role = Account.from_names("AWS role", arn="deployer")
    monkeypatch.setattr(shared_access, "list_ambient_credentials", lambda connection: (role,))
    hosting = ConnectionFactory(
        organisation=solo.organisation, provider="vercel", settings={"project_id": "prj_another"}
    )
    add_contractor(create_environment(solo, connections={"hosting": hosting}))
    assert not load_status().is_active

    Connection.objects.filter(pk=hosting.pk).update(separate_version=hosting.version)
    assert load_status().is_active


def test_unreviewed_connection_counts_the_users_of_every_production_environment(solo):
    add_contractor(create_environment(solo))
    hosting = ConnectionFactory(
        organisation=solo.organisation, provider="vercel", settings={"project_id": "prj_another"}
    )
    change_environment(solo.environment, by=solo.rae, connections={"hosting": hosting})
    assert is_self_approval(solo.environment)

    add_contractor(create_environment(solo, "production"))
    assert not is_self_approval(solo.environment)
    record_change(solo.organisation.pk, SYSTEM, *ALL_ENTRIES)
    assert is_self_approval(solo.environment)


@pytest.mark.parametrize("narrowing", ["role", "service", "environment", "assignment", "deactivation"])
def test_narrowing_a_colleagues_scope_starts_the_waiting_period(solo, narrowing):
    colleague = add_contractor(create_environment(solo))
    scope = solo.environment.service if narrowing == "service" else solo.environment
    role = grant(colleague, scope)
    if narrowing == "role":
        set_grant(role, scope, permission_codes=[], by=SYSTEM)
        change_role(role, name=role.name, duties="", permission_codes=["propose"], by=SYSTEM)
        change_role(role, name=role.name, duties="", permission_codes=[], by=solo.rae)
    elif narrowing == "assignment":
        revoke_role(colleague, role, by=solo.rae)
    elif narrowing == "deactivation":
        deactivate_person(colleague, by=solo.rae)
    else:
        set_grant(role, scope, permission_codes=["see"], by=solo.rae)

    pass_days(6)
    assert not is_self_approval(solo.environment)
    assert "Self-approval is suspended until" in load_status().reason
    pass_days(1)
    assert is_self_approval(solo.environment)


def test_removal_that_an_earlier_version_recorded_counts_everywhere(solo):
    deactivate_person(add_contractor(create_environment(solo)), by=solo.rae)
    with triggers_disabled("timeline_event") as cursor:
        cursor.execute("UPDATE timeline_event SET details = details - 'lost_by_scope'")
    assert not is_self_approval(solo.environment)


def test_owners_edit_of_a_connection_keeps_the_automatic_rollback(solo):
    add_contractor(create_environment(solo))
    hosting = get_production_connection(solo)
    with transaction.atomic(), carry_over(hosting, solo.rae.pk, lambda: None):
        connections.update(hosting, by=solo.rae, settings={**hosting.settings, "team_id": "team_other"})

    assert load_changes(solo.organisation.pk)
    file_reports(solo)
    poll_watch_now(Watch.objects.get())
    assert Rollback.objects.get().state == "queued"


def test_group_is_self_approved_only_while_no_member_has_a_colleague(transactional_db, provider_simulators):
    fleet = make_team_of_one(build_fleet(provider_simulators))
    contractor = add_contractor(create_environment(fleet))
    group = fleet.propose([fleet.web], [fleet.eu])
    role = grant(contractor, fleet.eu)
    for person in (fleet.rae, fleet.rae, contractor):
        with suppress(ApplicationError):
            fleet.vote(group, person)
    assert get_states(group) == ["awaiting_approval"] * 2

    revoke_role(contractor, role, by=SYSTEM)
    fleet.vote(group, fleet.rae)
    assert "awaiting_approval" not in get_states(group)
