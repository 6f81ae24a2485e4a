"""What approvers see is what the host receives, once everyone whom the playbook asks for has approved.

The checks read only the approval page, the API and the simulator's journal. Set PLAN_SEEDS to a range to run more.
"""

from __future__ import annotations

import os
import re
from dataclasses import asdict

import pytest

from apps.deployments.models import Deployment
from apps.health.run_outcome import OutcomeVerdict, RunOutcome
from apps.rollbacks.models import Rollback
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory
from tests.plan_model.cases import (
    LIVE_VERSION,
    LOSS,
    MIGRATION,
    REFERENCES,
    ROLES_BY_VOTER,
    VERSIONS,
    generate_case,
    precedes,
)
from tests.rollbacks.conftest import scenario
from tests.story_model.markup import TreeBuilder
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

FIRST_SEED, _, LAST_SEED = os.environ.get("PLAN_SEEDS", "1-24").partition("-")
SEEDS = range(int(FIRST_SEED), int(LAST_SEED or FIRST_SEED) + 1)
VERSIONS_BY_REFERENCE = {reference: version for version, reference in REFERENCES.items()}


class Team:
    """Proposes, reads and approves runs as users do."""

    def __init__(self, scenario, case):
        self.scenario, self.case = scenario, case
        self.requester = make_api_client(scenario.rae)
        self.voters = {
            name: PersonFactory(organisation=scenario.organisation, name=name, roles=sorted(roles))
            for name, roles in ROLES_BY_VOTER.items()
        }

    def post(self, path, client=None, **body):
        response = (client or self.requester).post(f"/api/v1{path}", body, content_type="application/json")
        assert response.status_code == 201, response.content.decode()
        return response.json()

    def read_page(self, run):
        builder = TreeBuilder()
        builder.feed(sign_in(self.voters["Both"], force=True).get(run["html_url"]).content.decode())
        return builder.open_elements[0].find("main")

    def approve(self, run):
        """Let each voter approve whose vote the playbook still asks for. Only the last may start the run."""
        approvers = []
        for voter in self.case.voters:
            if self.case.count_missing_votes([*approvers, voter]) == self.case.count_missing_votes(approvers):
                continue
            assert run["state"] == "awaiting_approval", f"It started with the approval of only {approvers}."
            run = self.post(
                f"/rollbacks/{run['id']}/approvals",
                make_api_client(self.voters[voter]),
                decision="approve",
                plan_hash=run["plan_hash"],
                accepts=[*run["losses"], *run["risks"]],
                confirm=run["confirm"],
            )
            approvers.append(voter)
        assert run["state"] != "awaiting_approval", f"It still waits after the approval of {approvers}."
        assert len(run["approvals"]["given"]) == len(approvers)

    def execute(self, run):
        """Approve and finish the run. Return the versions that the host was told to serve, in order."""
        earlier_count = len(self.list_switches())
        self.approve(run)
        finished = self.scenario.run(Rollback.objects.get(pk=run["id"]), seconds=600)
        # A second switch finds that the first has changed production, and waits for an operator.
        assert finished.state == ("needs_operator" if finished.steps.filter(name="Switch 2") else "succeeded")
        return self.list_switches()[earlier_count:]

    def list_switches(self):
        effects = self.scenario.outside.effects("vercel")
        return [VERSIONS_BY_REFERENCE[effect["to"]] for effect in effects if effect["kind"] in ("rollback", "promote")]


def register_history(scenario, case):
    for age, version in enumerate(reversed(VERSIONS[:-2]), start=5):
        DeploymentFactory(
            environment=scenario.environment, reference=REFERENCES[version], version=version, hours_ago=age * 24
        )
    Deployment.objects.update(migrations_reported=True)
    migration = {"id": MIGRATION, "kind": "destructive", "reversible": False}
    Deployment.objects.filter(version=case.migrating_version).update(migrations=[migration])
    Deployment.objects.filter(version=case.lossy_version).update(losses=[LOSS])


def check_target(run, page, sent_versions):
    """A plan names a release only if its steps switch to exactly one."""
    summaries = [effect["summary"] for effect in run["planned_effects"] if effect["kind"] == "release"]
    headline = page.find("h1").text
    transition = page.find(**{"data-planned-effect": "release"}).text.rpartition(" to ")[2]
    expected = sent_versions if len(sent_versions) == 1 else []
    for text in (" ".join(summaries), headline, transition):
        assert re.findall(r"v2\.\d+\.\d+", text) == expected, f"“{text}” was shown, and {sent_versions} went live."
    if len(sent_versions) == 1:
        assert run["target"]["version"] == sent_versions[0]


def check_risks(case, run, page, sent_versions):
    """Approvers accept a migration or a loss exactly if the run goes back beyond the release that brought it."""
    for text in (" ".join([*run["losses"], *run["risks"]]), page.find(**{"data-part": "risks"}).text):
        for statement, release in ((MIGRATION, case.migrating_version), (LOSS, case.lossy_version)):
            is_expected = precedes(sent_versions, release)
            assert (statement in text) == is_expected, f"“{statement}” of {release}, and {sent_versions}: {text}"


@pytest.mark.parametrize("seed", SEEDS)
def test_approved_plan_is_what_runs(scenario, seed):
    case = generate_case(seed)
    print(f"PLAN_SEEDS={seed}: {case}")
    register_history(scenario, case)
    team = Team(scenario, case)
    scenario.publish(case.build_playbook())
    proposal = {"playbook": "generated", "inputs": case.inputs}
    if any(switch.source == "target" for switch in case.switches):
        proposal["target"] = case.selected_version

    run = team.post(f"/incidents/{scenario.incident.pk}/rollbacks", **proposal)
    page = team.read_page(run)
    sent_versions = team.execute(run)

    planned_versions = [switch.version for switch in case.switches]
    assert sent_versions == planned_versions[:1]
    check_target(run, page, planned_versions)
    check_risks(case, run, page, planned_versions)
    if not case.follow_up or len(case.switches) > 1:
        return

    if case.follow_up == "undo":
        outcome = RunOutcome(OutcomeVerdict.WORSE, "Every page fails.")
        Rollback.objects.filter(pk=run["id"]).update(stored_outcome=asdict(outcome), is_being_assessed=True)
    follow_up = team.post(f"/rollbacks/{run['id']}/{case.follow_up}")
    page = team.read_page(follow_up)
    sent_versions = team.execute(follow_up)

    assert sent_versions == ([LIVE_VERSION] if case.follow_up == "undo" else [])
    check_target(follow_up, page, sent_versions)
    check_risks(case, follow_up, page, sent_versions)
