"""Break-glass needs permission to propose in every production environment whose resources the plan changes."""

import pytest
from django.urls import reverse

from apps.accounts.lifecycle import assign_role, revoke_role
from apps.accounts.permissions import clear_permission_cache
from apps.approvals.break_glass.lifecycle import open_use
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Environment
from apps.deployments.services.archiving import archive_environment
from apps.deployments.services.lifecycle import change_environment
from apps.incidents.models import Incident
from apps.readiness.checks import approvers
from apps.readiness.context import build_context
from apps.rollbacks import proposals
from apps.rollbacks.advice.start_options import BREAK_GLASS_HINT, StartOptions
from apps.timeline.audit_log import SYSTEM
from tests.approvals.support.break_glass import use_break_glass
from tests.db_triggers import constraints_disabled
from tests.providers.factories import ConnectionFactory
from tests.readiness.breakages import use_playbook
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.fleet import get_member
from tests.rollbacks.support.shared_resources import (
    assert_database_refuses,
    assert_refused,
    create_responder,
    grant,
    share,
)
from tests.rollbacks.support.step_approvals import HOTFIX_PLAYBOOK, get_step_approval_request, is_awaiting_step_approval
from tests.rollbacks.support.two_person_rule import create_twin_environment, get_production_connection, propose_in
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core


def test_staging_responder_needs_permission_in_production(scenario):
    same_project = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside)
    staging = create_twin_environment(scenario, same_project)
    responder = create_responder(staging)
    rollback = propose_in(scenario, staging, ONLY_HOSTING)
    assert_refused(rollback.approval_request, responder)
    page = sign_in(responder).get(rollback.get_absolute_url()).text
    assert "data-break-glass-denial" in page
    assert str(scenario.environment) not in page
    options = StartOptions([ApprovalRequest.objects.get(pk=rollback.approval_request_id)])
    assert [BREAK_GLASS_HINT in options.add_hint("", person) for person in (responder, scenario.rae)] == [False, True]

    grant(responder, scenario.environment)
    use_break_glass(rollback.approval_request, responder)
    rollback.refresh_from_db()
    assert rollback.state == "queued"


def test_fix_proposed_by_an_earlier_version_is_checked_too(scenario):
    staging = create_twin_environment(scenario, get_production_connection(scenario))
    responder = create_responder(staging)
    playbook = ONLY_HOSTING.replace(".rollback", ".promote") + "kind: forward\n"
    approval_request = propose_in(scenario, staging, playbook).approval_request
    del approval_request.rule["decided_by"]
    with constraints_disabled():
        approval_request.save(update_fields=["rule"])
    assert_refused(approval_request, responder)
    assert use_break_glass(approval_request, scenario.rae).approval_requests.get().state == "granted"


def test_shared_connections_that_the_plan_does_not_change_need_no_permission(fleet):
    staging = change_environment(fleet.web, by=SYSTEM, kind="staging")
    flags = ConnectionFactory(organisation=fleet.organisation, simulators=fleet.outside, provider="launchdarkly")
    for environment in (staging, fleet.eu):
        change_environment(environment, by=SYSTEM, connections={"flags": flags})
    responder = create_responder(staging)
    incident = Incident.objects.get(pk=fleet.incident.pk)
    target = staging.deployments.get(version="v1.1.0")
    proposal = proposals.prepare(incident, by=responder, revision=fleet.revision, target=target, inputs={})
    approval_request = proposals.propose(*proposal).approval_request
    assert use_break_glass(approval_request, responder).approval_requests.get().state == "granted"


def test_production_responder_needs_no_permission_in_staging_or_an_archived_environment(scenario):
    share(scenario.environment, "hosting", name="staging", kind="staging")
    archive_environment(share(scenario.environment, "hosting"), by=SYSTEM)
    responder = create_responder(scenario.environment)
    approval_request = scenario.propose(ONLY_HOSTING).approval_request
    assert use_break_glass(approval_request, responder).approval_requests.get().state == "granted"


def test_permission_lost_during_a_run_stops_the_next_step_approval(scenario):
    responder = create_responder(scenario.environment)
    role = grant(responder, share(scenario.environment, "flags").service)
    rollback = scenario.propose(HOTFIX_PLAYBOOK)
    use_break_glass(rollback.approval_request, responder)
    gate = get_step_approval_request(scenario.run(rollback, until=is_awaiting_step_approval))

    revoke_role(responder, role, by=SYSTEM)
    clear_permission_cache(responder)
    assert_refused(gate, responder)
    assign_role(responder, role, by=SYSTEM)
    clear_permission_cache(responder)
    assert use_break_glass(gate, responder).approval_requests.get() == gate


def test_database_requires_permission_in_the_runs_own_environment(scenario):
    elsewhere = share(scenario.environment, "chat")
    action = EmergencyAction(elsewhere, scenario.incident.pk)
    session = open_use(action, by=create_responder(elsewhere), reason="Down")
    assert_database_refuses(scenario.propose(ONLY_HOSTING).approval_request, session)


def test_coordinated_rollback_counts_sharing_that_began_after_planning(fleet):
    responder = create_responder(fleet.web, fleet.eu.service)
    group = fleet.propose()
    other = share(fleet.us, "hosting")
    assert_refused(get_member(group, fleet.us).approval_request, responder)
    grant(responder, other)
    assert use_break_glass(get_member(group, fleet.web).approval_request, responder).approval_requests.count() == 3


@pytest.mark.parametrize(("shared_role", "is_covered"), [("hosting", False), ("flags", True)])
def test_pages_readiness_and_the_api_agree(scenario, shared_role, is_covered):
    environment = scenario.environment
    share(environment, shared_role)
    responder = create_responder(environment)
    use_playbook(scenario, ONLY_HOSTING.replace("client-success-lead", "cto"))
    browser = sign_in(responder)

    query = {"environment": environment.pk, "playbook": "only-hosting", "procedure": "only-hosting"}
    form = browser.get(reverse("rollbacks:new"), query, follow=True)
    preview, button = form.context["preview"], form.context["panel"].primary
    assert (preview.may_use_break_glass, button.is_disabled) == (is_covered, not is_covered)
    assert browser.get("/eligible-approvers/", query).context["may_use_break_glass"] == is_covered

    [result] = approvers.run(build_context(Environment.objects.get(pk=environment.pk)))
    [starters] = [note.message for note in result.notes if note.code == "starts_alone"]
    assert (scenario.rae.name in starters, responder.name in starters) == (True, is_covered)

    url = f"/api/v1/incidents/{scenario.incident.pk}/rollbacks"
    response = make_api_client(responder).post(url, {"playbook": "only-hosting"}, "application/json")
    assert response.json().get("code") == (None if is_covered else "nobody_can_approve")
