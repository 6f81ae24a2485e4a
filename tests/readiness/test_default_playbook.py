"""Publishing says when the default playbook changes, and readiness judges what the rollback form preselects."""

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.playbooks import defaults, lifecycle
from apps.playbooks.lifecycle.publication import lint_revision
from apps.playbooks.models import Playbook
from apps.readiness.context import build_offline_context
from apps.readiness.evaluation import evaluate
from apps.readiness.results import CheckName
from apps.rollbacks.states import StepKind
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory
from tests.readiness.support.evaluation import evaluate_check
from tests.rollbacks.conftest import ONLY_HOSTING, get_deployment_id, scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

RUNBOOK = """
version: 1
slug: runbook
name: Imported runbook
applies_to: {services: [portal]}
approvals: {all_of: [cto, team-lead]}
steps:
  - {name: Ask the agency to roll back, manual: Call them.}
"""
CHANGE = "from “Only hosting” to “Imported runbook”"


@pytest.fixture
def publisher(scenario):
    Playbook.objects.update(retired_at=timezone.now(), retirement_reason="Outdated")
    scenario.publish(ONLY_HOSTING)
    return PersonFactory(organisation=scenario.organisation, roles=["admin"])


def create_draft(scenario, content=RUNBOOK):
    return lifecycle.create_draft(scenario.organisation, by=SYSTEM, content=content)


def get_preselected_slug(scenario):
    response = sign_in(scenario.rae).get(f"/rollbacks/new/?environment={scenario.environment.pk}", follow=True)
    return response.context["selected_playbook"].playbook.slug


def test_page_announces_the_new_default_before_and_after_publishing(scenario, publisher):
    draft, browser = create_draft(scenario), sign_in(publisher)
    assert CHANGE in browser.get(reverse("playbooks:revision", args=["runbook", 1])).text
    data = {"comment": "Imported", "edits": draft.edits, "content_hash": draft.content_hash}
    assert CHANGE in browser.post(reverse("playbooks:publish", args=["runbook", 1]), data, follow=True).text
    assert get_preselected_slug(scenario) == "runbook"


def test_reviewer_is_told_of_the_new_default(scenario, publisher):
    create_draft(scenario, RUNBOOK + "reviewers: [founder]")
    path = "/api/v1/playbooks/runbook/revisions/1/publication"
    response = make_api_client(publisher).post(path, {}, content_type="application/json")
    assert (response.status_code, [CHANGE in text for text in response.json()["default_changes"]]) == (202, [True])
    for url in (
        reverse("approvals:detail", args=[response.json()["approval"]]),
        reverse("playbooks:revision", args=["runbook", 1]),
    ):
        assert CHANGE in sign_in(scenario.ava).get(url).text


@pytest.mark.parametrize(
    "content",
    [
        RUNBOOK.replace("[portal]", "[other]"),
        RUNBOOK + "  - {name: Restart, use: database.restart}",
        ONLY_HOSTING.replace("Only hosting", "Renamed"),
    ],
    ids=["other service", "missing connection", "revision of the default"],
)
def test_nothing_is_announced_if_the_default_stays(scenario, publisher, content):
    assert defaults.describe_publication(create_draft(scenario, content), publisher) == []


def test_push_reports_a_predicted_change_and_then_the_actual_one(scenario, publisher):
    def send(operation, **options):
        body = {"files": [{"path": "runbook.yaml", "content": RUNBOOK}], **options}
        path = f"/api/v1/playbook-files/{operation}"
        return make_api_client(publisher).post(path, body, content_type="application/json").json()["default_changes"]

    change = f"the default rollback playbook of {scenario.environment} {CHANGE}."
    assert send("comparison") == send("pushes") == [f"Publishing would change {change}"]
    assert send("pushes", publish=True, reason="Hiring") == [f"This push changed {change}"]
    assert send("comparison") == []


def test_every_empty_role_of_the_new_default_is_named(scenario, publisher):
    warnings = [finding.message for finding in lint_revision(create_draft(scenario)).warnings]
    assert all(any(role in message for message in warnings) for role in ("cto", "team-lead"))
    scenario.publish(RUNBOOK)
    [result] = evaluate_check(scenario.environment, CheckName.APPROVERS)
    assert result.state == "not_ready"
    assert all(role in result.message for role in ("CTO", "Team Lead"))


@pytest.mark.parametrize(("registered", "expected"), [("", "runbook"), ("gone", "runbook"), ("only-hosting",) * 2])
def test_readiness_judges_the_playbook_that_the_form_preselects(scenario, publisher, registered, expected):
    scenario.publish(RUNBOOK)
    Deployment.objects.update(playbook=registered)
    context = build_offline_context(Environment.objects.get(pk=scenario.environment.pk))
    assert context.definition.slug == get_preselected_slug(scenario) == expected


@pytest.mark.parametrize(("plan", "is_manual"), [("hobby", True), ("pro", False)])
def test_second_rollback_on_vercel_hobby_is_manual_and_at_risk(scenario, publisher, plan, is_manual):
    scenario.outside.update_settings("vercel", plan=plan)
    reference = get_deployment_id(scenario, "v2.29.1")
    older = DeploymentFactory(environment=scenario.environment, reference=reference, hours_ago=120, good=True)
    assert scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING))).state == "succeeded"

    results = evaluate(Environment.objects.get(pk=scenario.environment.pk))
    states = [result.state for result in results if result.cause.startswith("manual_switch")]
    assert states == (["at_risk"] if is_manual else [])
    scenario.environment.refresh_from_db()
    step = scenario.propose(ONLY_HOSTING, target=older).steps.get()
    assert step.kind == (StepKind.MANUAL if is_manual else StepKind.ACTION)
