"""A responder takes over from the run's, the group's or the incident's page while the requester is away."""

import re
from datetime import timedelta
from html import unescape

import pytest

from apps.accounts.lifecycle import deactivate_person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import void_request
from apps.deployments.models import Deployment
from apps.releases.tracking import poll_host_now
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import loop
from apps.rollbacks.groups import lifecycle as groups
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.db_triggers import constraints_disabled
from tests.errors import raises_code
from tests.rollbacks.conftest import ONLY_HOSTING, deploy_externally
from tests.rollbacks.fleet import BOTH_APPROVERS, ROLLBACK_STEP, get_member
from tests.rollbacks.support.step_approvals import HOTFIX_PLAYBOOK, get_step_approval_request, is_awaiting_step_approval
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import sign_in


def find_replacement_url(person, page_url):
    link = re.search(r'href="([^"]+)" data-propose-again', sign_in(person).get(page_url).text)
    return link and unescape(link[1])


def expire_approvals():
    with constraints_disabled():
        backdate_rows(Rollback.objects.all(), timedelta(hours=2))


@pytest.fixture
def paused_run(scenario):
    rollback = scenario.approve(scenario.propose())
    scenario.run(rollback, until=lambda run: run.steps.filter(state="succeeded").exists())
    scenario.run(lifecycle.pause(rollback, by=scenario.rae, reason="Look first"))
    expire_approvals()
    return rollback


@pytest.mark.parametrize("cause", ["release", "rule", "bad target"])
def test_colleague_replaces_an_outdated_proposal(scenario, second_operator, cause):
    enable_break_glass(scenario.organisation)
    rollback = scenario.propose(ONLY_HOSTING)
    assert not find_replacement_url(second_operator, rollback.get_absolute_url())
    if cause == "release":
        deploy_externally(scenario, "v2.29.1")
        poll_host_now(scenario.environment)
    elif cause == "rule":
        void_request(rollback.approval_request, by=SYSTEM, reason="a rule changed")
    else:
        Deployment.objects.filter(pk=rollback.target_id).update(good=False)

    url = find_replacement_url(second_operator, rollback.get_absolute_url())
    assert url
    incident_url = find_replacement_url(second_operator, f"/incidents/{scenario.incident.pk}/")
    assert incident_url == (None if cause == "release" else url), "after a new release, it shows the present state"
    assert ("again=" in url) == (cause != "bad target")
    assert sign_in(second_operator).get(url).status_code == 200
    auditor = PersonFactory(organisation=scenario.organisation, roles=["auditor"])
    assert not find_replacement_url(auditor, rollback.get_absolute_url())


def test_colleague_replaces_an_outdated_coordinated_rollback(fleet):
    enable_break_glass(fleet.organisation)
    group = fleet.propose()
    fleet.rae = PersonFactory(organisation=fleet.organisation, roles=["incident-commander", "founder"])
    fleet.deploy_externally(fleet.eu)
    fleet.eu = poll_host_now(fleet.eu)

    assert re.search(r'show-modal"[^>]*>Withdraw request<', sign_in(fleet.rae).get(group.get_absolute_url()).text)
    groups.cancel(group, by=fleet.rae, reason="Out of date")
    url = sign_in(fleet.rae).get(group.get_absolute_url()).context["propose_again"]["url"]
    form = sign_in(fleet.rae).get(url).context["form"]
    assert {member.environment for member in form.selected} == {fleet.web, fleet.eu, fleet.us}
    replacement = fleet.propose([fleet.web], [fleet.us])
    use_break_glass(get_member(replacement, fleet.web).approval_request, fleet.rae)
    assert fleet.run(replacement).state == "succeeded"


def test_gate_is_shown_on_the_run_and_the_incident(scenario, second_operator):
    enable_break_glass(scenario.organisation)
    rollback = scenario.propose(HOTFIX_PLAYBOOK)
    use_break_glass(rollback.approval_request, scenario.rae)
    gate = get_step_approval_request(scenario.run(rollback, until=is_awaiting_step_approval))
    browser = sign_in(scenario.rae)
    for url in (rollback.get_absolute_url(), f"/incidents/{scenario.incident.pk}/"):
        assert f"/approvals/{gate.pk}/break-glass/" in browser.get(url).text
    assert sign_in(second_operator).get(f"/approvals/{gate.pk}/").context["can_approve"]


def test_resumption_is_linked_from_the_run_and_the_incident(scenario, paused_run):
    enable_break_glass(scenario.organisation)
    lifecycle.resume(paused_run, by=scenario.rae, reason="Still needed")
    request_url = f"/approvals/{ApprovalRequest.objects.get(kind='rollback.resume').pk}/"
    browser = sign_in(scenario.rae)
    for url in (paused_run.get_absolute_url(), f"/incidents/{scenario.incident.pk}/"):
        assert request_url in browser.get(url).text
    assert f"{request_url}break-glass/" in browser.get(request_url).text


def test_resumption_is_linked_from_the_group(fleet):
    revision = fleet.publish("checked", BOTH_APPROVERS, f"{ROLLBACK_STEP}, {{name: Check, human: Open the site.}}")
    group = fleet.approve(fleet.propose([MemberRequest(fleet.web, revision)], [fleet.eu]))
    loop.advance(get_member(group, fleet.web).pk)
    fleet.run(groups.pause(group, by=fleet.rae, reason="Look first"))
    expire_approvals()
    groups.resume(group, by=fleet.rae, reason="Still needed")

    approval_request = ApprovalRequest.objects.get(kind="rollback.resume")
    assert f"/approvals/{approval_request.pk}/" in sign_in(fleet.rae).get(group.get_absolute_url()).text


def test_resume_is_not_offered_when_the_waiting_period_refuses_it(scenario, paused_run):
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    for colleague in (scenario.rae, scenario.ava, scenario.cleo):
        deactivate_person(colleague, by=admin)
    with raises_code("others_removed"):
        lifecycle.resume(paused_run, by=admin, reason="Still needed")
    actions = sign_in(admin).get(paused_run.get_absolute_url()).context["actions"]
    assert not actions["resume"]
    assert "reactivate that user" in actions["resume_notice"]

    enable_break_glass(scenario.organisation)
    assert sign_in(admin).get(paused_run.get_absolute_url()).context["actions"]["resume"]
