"""A run that merges while a rollback blocks releases promotes its own build, and no other."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from apps.deployments.models import Environment, EnvironmentConnection, Pin
from apps.playbooks.definition import PromotionStep
from apps.playbooks.file_format.parser import parse
from apps.releases.tracking import get_active_pin, host_polling
from apps.rollbacks import proposals
from apps.rollbacks.engine import loop, worker
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_effects
from apps.rollbacks.planning import load_plan, promotion
from apps.rollbacks.planning.input_choices import fetch_choices, find_choice_sources
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import FIXED_VERSION, GOOD_VERSION
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.playbooks.factories import RevisionFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.library_runs import is_auto_promote_enabled, list_effect_kinds, send_to_vercel
from tests.rollbacks.support.hosts import HostedIncident
from tests.rollbacks.time_travel import backdate_run
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

OPEN = 'name: Open, use: code.revert_pull_request, with: {pull_request: "{inputs.number}"}'
MERGE = 'name: Merge, use: code.merge_pull_request, with: {reverts: "{inputs.number}"}'
REPLACED = 'name: Live, check: {use: hosting.replaced, with: {deployment: "{previous.reference}"}}'
PIPELINE = "name: Pipeline, check: {use: code.workflow_run, with: {workflow: deploy.yml}}"
MANUAL = "name: Confirm, manual: Confirm it."
GATE = "name: Approve, approvals: {all_of: [founder]}"
ROLL_BACK = 'name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}'


def build_playbook(*steps: str, approvers: str = "founder, client-success-lead") -> str:
    header = f"version: 1\nslug: revert\nname: Revert\napprovals: {{all_of: [{approvers}]}}\n"
    inputs = "inputs: {number: {title: Pull request, kind: number}}\n"
    return f"{header}{inputs}steps:\n" + "".join(f"  - {{{step}}}\n" for step in steps)


def connect_github(environment: Environment, simulators: Simulators) -> None:
    organisation = environment.organisation
    connection = ConnectionFactory(organisation=organisation, provider="github", simulators=simulators)
    EnvironmentConnection.objects.create(
        organisation=organisation, environment=environment, role="code", connection=connection
    )


def roll_back(scenario: Scenario) -> None:
    connect_github(scenario.environment, scenario.outside)
    scenario.outside.update_settings("github", run_seconds=1)
    scenario.outside.update_settings("vercel", build_seconds=1)
    scenario.environment.deployments.update(commit="", release=None)  # the host supplies the repository's commits
    host_polling.poll_host_now(scenario.environment)
    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    scenario.environment = host_polling.poll_host_now(scenario.environment)
    backdate_run(rollback, timedelta(hours=1))  # waits backdate the next run, which must stay the later one
    scenario.incident.refresh_from_db()


def test_revert_promotes_only_its_own_build_and_keeps_manual_promotion(scenario: Scenario) -> None:
    send_to_vercel(scenario.outside, "motion-mavericks", "PATCH", "", {"autoAssignCustomDomains": False})
    roll_back(scenario)
    scenario.outside.update_settings("vercel", build_seconds=3600)
    run = scenario.propose(build_playbook(OPEN, MERGE, REPLACED), number="47")
    assert load_plan(run)["new_release"]["approval"] == "redeployment"
    assert len(run.approval_request.risks) == 1

    scenario.run(scenario.approve(run), until=lambda run: bool(run.steps.get(position=3).readings))
    scenario.outside.run_action("vercel", "push", project="prj_portal", version="v2.32.0")
    backdate_run(run, timedelta(seconds=promotion.MIN_TIMEOUT_SECONDS))
    worker.write_heartbeat()
    assert "data-overrunning" in sign_in(scenario.rae, force=True).get(run.get_absolute_url()).text
    assert scenario.run(run).state == "needs_operator"
    assert not run.attempts.filter(position=3).exists()

    scenario.outside.advance(4000)
    requests.retry(run, 3, by=scenario.rae, reason="It is built")
    assert scenario.run(run).state == "succeeded", run.reason
    environment = Environment.objects.get(pk=run.environment_id)
    assert environment.live.commit == run.steps.get(position=2).baseline["merge_commit"]
    assert [(effect.operation, effect.outcome) for effect in get_effects(run)] == [("revert_pull_request", "done")]
    assert get_active_pin(environment) is None
    assert list(environment.deployments.exclude(rolled_back_by="")) == [scenario.bad]
    assert not is_auto_promote_enabled(scenario.outside)


def test_build_of_the_rolled_back_commit_is_not_promoted(scenario: Scenario) -> None:
    roll_back(scenario)
    scenario.bad.refresh_from_db()
    scenario.outside.run_action("vercel", "push", project="prj_portal", version="rebuilt", commit=scenario.bad.commit)
    run = scenario.propose(build_playbook(MERGE.replace("reverts", "pull_request")), number="47")
    assert scenario.run(scenario.approve(run)).state == "needs_operator"
    assert list(run.steps.values_list("state", flat=True)) == ["succeeded", "failed"]
    assert list_effect_kinds(scenario.outside, "vercel") == ["rollback"]


def test_revert_of_another_change_is_neither_suggested_nor_promoted(scenario: Scenario) -> None:
    roll_back(scenario)
    content = build_playbook(OPEN, MERGE, REPLACED)
    source = find_choice_sources(scenario.environment, parse(content))["number"]
    listing = fetch_choices(source, scenario.environment, by=scenario.rae, incident_started_at=None)
    assert "47" in listing.release_values
    assert "43" not in listing.release_values
    step = load_plan(scenario.propose(content, number="43"))["steps"][2]
    assert (step["kind"], step["action"]) == ("human", "promote")


@pytest.mark.usefixtures("transactional_db", "fast_engine")
@pytest.mark.parametrize("slug", ["netlify", "render"])  # Render builds nothing while it is pinned
def test_revert_finishes_on_other_hosts(slug: str, provider_simulators: Simulators) -> None:
    hosted = HostedIncident(slug, provider_simulators)
    driver, commander = hosted.driver, hosted.commander
    backdate_run(hosted.finish(hosted.propose(ROLL_BACK), timedelta(seconds=30)), timedelta(days=1))
    environment = host_polling.poll_host_now(hosted.incident.environment)
    connect_github(environment, provider_simulators)
    hosted.incident.refresh_from_db()
    content = build_playbook(OPEN, MERGE, approvers="technical-lead") + "keeps_release: true\n"
    revision = RevisionFactory(organisation=commander.organisation, content=content, published=True)
    options: dict[str, Any] = {"revision": revision, "target": environment.live, "inputs": {"number": "47"}}
    run = proposals.propose(*proposals.prepare(hosted.incident, by=commander, **options))
    assert hosted.finish(run, timedelta(minutes=11)).state == "needs_operator"
    assert driver.get_served_versions() == {GOOD_VERSION}

    driver.control("push", version=FIXED_VERSION, commit=run.steps.get(position=2).baseline["merge_commit"])
    if driver.host.simulator.builds_while_held:
        requests.retry(run, 3, by=commander, reason="It is built")
    else:
        driver.control("deploy_manually")
        requests.request_adoption(run, 3, by=commander, reason="Deployed", evidence="Seen in the dashboard")
    loop.advance(run.pk)
    driver.finish_rollout()
    loop.advance(run.pk)
    assert Rollback.objects.get(pk=run.pk).state == "succeeded"
    assert driver.get_served_versions() == {FIXED_VERSION}
    environment = host_polling.poll_host_now(environment)
    assert get_active_pin(environment) is None
    assert not environment.deployments.get(version=GOOD_VERSION).rolled_back_by


@pytest.mark.django_db
def test_blocked_build_is_promoted_or_warned_about() -> None:
    environment = EnvironmentFactory()
    organisation = environment.organisation
    connection = ConnectionFactory(organisation=organisation, provider="vercel")
    environment.connections.create(organisation=organisation, role="hosting", connection=connection)
    live = DeploymentFactory(environment=environment)

    def plan(*steps: str) -> list[int | str]:
        """Return the position of the promotion and the codes of the warnings."""
        definition = promotion.add_promotion_step(parse(build_playbook(*steps)), environment)
        positions = [index + 1 for index, step in enumerate(definition.steps) if isinstance(step, PromotionStep)]
        warnings = promotion.list_blocked_build_warnings(definition, environment)
        return [*positions, *(warning["code"] for warning in warnings)]

    assert plan(MERGE, REPLACED) == plan(ROLL_BACK, MERGE) == []
    assert plan(ROLL_BACK, MERGE, REPLACED) == ["releases_blocked"]

    Pin.objects.create(organisation=organisation, environment=environment, deployment=live, since=live.deployed_at)
    assert plan(MERGE, MANUAL) == [2]
    assert plan(MERGE, PIPELINE, GATE, MANUAL) == plan(MERGE, MANUAL, GATE, REPLACED) == [4]
    assert plan(MERGE, MANUAL, GATE) == plan(MANUAL, REPLACED) == ["releases_blocked"]
    assert plan(MERGE, "name: Promote, use: hosting.promote_build") == plan(MANUAL) == []

    environment.host_report = {"gitops_suspended": True}
    assert plan(MERGE, MANUAL) == ["releases_blocked"]

    environment.pins.update(is_enforced_by_provider=False)
    assert plan(MERGE, REPLACED) == []
