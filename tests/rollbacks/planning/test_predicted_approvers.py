"""Check approvers names the users whom a real proposal then asks, and the rule behind each."""

import json
from random import Random

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.approvals.approver_preview import build_preview, parse_query
from apps.approvals.models import Rule
from apps.approvals.requests.handlers import get_predictor
from apps.approvals.rule_lifecycle import create_rule
from apps.approvals.rules import SEVERITIES, expand_slots
from apps.approvals.voters.voters import load_voter
from apps.deployments.freezes import start_freeze
from apps.deployments.models import Deployment, Environment
from apps.deployments.services.lifecycle import change_environment
from apps.incidents.models import Incident
from apps.playbooks.matrix import Symptoms
from apps.rollbacks import emergency, proposals
from apps.rollbacks.advice.advisor import assess_incident
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.planning import load_plan
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.deployments.factories import EnvironmentFactory
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory
from tests.playbooks.factories import RevisionFactory
from tests.rollbacks.support.shared_resources import create_responder
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.two_person_rule import create_twin_environment, get_production_connection
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

pytestmark = pytest.mark.core

ROLES = ["founder", "cto", "technical-lead", "engineering-lead"]
SWITCH = {"name": "Switch", "use": "hosting.rollback", "with": {"deployment": "{target.reference}"}}
GATE = {"name": "Founder decides", "approvals": {"all_of": ["founder"]}}
OPTIONAL_STEPS = [
    GATE,
    {"name": "Lead checks", "manual": "Check the queue.", "approvals": {"any_of": ["technical-lead", "cto"]}},
    {"name": "Drop jobs", "manual": "Drop the jobs.", "data_loss": ["Queued jobs are lost."]},
    {"name": "Restore", "manual": "Restore the dump.", "risk": "destructive", "restores_database": True},
    {"name": "Purge", "use": "cache.delete_prefix", "with": {"prefix": "share:"}},
    {"name": "Flush", "use": "cache.flush"},
]
CONDITIONS = ["incident.severity in [P0, P1]", "incident.externally_visible", "release.migrations"]


@pytest.fixture
def staging(scenario):
    """An environment on production's host and cache, in a team with two members of each role."""
    return create_team_and_staging(scenario)


@shared_setup
def create_team_and_staging(scenario):
    for role in [*ROLES, *ROLES, "security-specialist"]:
        PersonFactory(organisation=scenario.organisation, roles=[role])
    staging = create_twin_environment(scenario, get_production_connection(scenario))
    cache = scenario.environment.connections.get(role="cache").connection
    return change_environment(staging, by=SYSTEM, connections={"cache": cache})


def publish(scenario, steps, slug="generated", **fields):
    content = json.dumps({"version": 1, "slug": slug, "name": slug.title(), "steps": steps, **fields})
    revision = RevisionFactory(organisation=scenario.organisation, content=content, published=True)
    approve_configuration()
    return revision


def add_rule(scenario, name, **fields):
    return create_rule(
        scenario.organisation, by=SYSTEM, rule_input={"name": name, "kinds": ["rollback.start"], **fields}
    )


def check_approvers(environment, **params):
    environment = Environment.objects.get(pk=environment.pk)
    query = parse_query(environment.organisation, {"playbook": "generated", **params}, environment)
    return build_preview(environment.organisation, query, get_predictor(query.kind))


def generate_approvers(random):
    roles = random.sample(ROLES, random.randint(1, 2))
    return random.choice(
        [{"all_of": []}, {"all_of": roles}, {"any_of": roles, "needed": min(random.randint(1, 2), len(roles))}]
    )


def generate_configuration(random, scenario, staging):
    """Set up rules, releases, another incident and unreviewed changes. Return a playbook's revision."""
    Organisation.objects.update(has_legacy_approval_defaults=random.random() < 0.5)
    Incident.objects.update(severity=random.choice(SEVERITIES), externally_visible=random.random() < 0.3)
    migration = {"id": "0042", "kind": "destructive", "reversible": False}
    release = random.choice([{"losses": []}, {"losses": ["New links stop opening."]}, {"migrations": [migration]}])
    Deployment.objects.filter(version=scenario.bad.version).update(**release)
    if random.random() < 0.5:
        start_freeze(scenario.organisation, by=scenario.rae, stops="deployments", scope="organisation", reason="Sale")
    for number in range(random.randint(0, 4)):
        conditions = {
            "kinds": ["rollback.step"],
            "severities": random.sample(SEVERITIES, 2),
            "environment_kinds": [random.choice(["production", "staging"])],
            "impacts": [random.choice(["data_loss", "destructive", "externally_visible"])],
        }
        selected = dict(random.sample(list(conditions.items()), random.randint(0, 2)))
        rule = add_rule(scenario, f"Rule {number}", **selected, **generate_approvers(random))
        Rule.objects.filter(pk=rule.pk).update(environment=random.choice([None, None, scenario.environment, staging]))

    steps = [
        {"only_if": random.choice(CONDITIONS), **step} if random.random() < 0.6 else step
        for step in random.sample(OPTIONAL_STEPS, random.randint(0, 3))
    ]
    fields = {"approvals": generate_approvers(random)} if random.random() < 0.5 else {}
    if random.random() < 0.25:
        revision = publish(scenario, [*steps, {"name": "Ship", "manual": "Ship the fix."}], kind="forward", **fields)
    else:
        revision = publish(scenario, [*steps, SWITCH], **fields)
    if random.random() < 0.3:  # the baseline keeps the earlier version
        Rule.objects.filter(name="Rule 0").update(required_approvers=generate_approvers(random))
    return revision


def summarise(terms):
    return expand_slots(terms), terms["right"], terms["due_minutes"]


def assert_matches_run(preview, run):
    approval_request = run.approval_request
    assert preview.policy_decision.as_plan() == load_plan(run)["approvals"]
    assert [(step.step_name, summarise(step.policy_decision.as_plan())) for step in preview.steps] == [
        (step["name"], summarise(step["approvals"])) for step in load_plan(run)["steps"] if "approvals" in step
    ]
    voters = [load_voter(person) for person in Person.objects.select_related("user")]
    for predicted, slot in zip(preview.slots, approval_request.slots.all(), strict=True):
        assert {candidate.person for candidate in predicted.candidates if candidate.can_vote} == {
            voter.person for voter in voters if voter.match_slot(approval_request, slot, timezone.now())
        }
    action, predicted = emergency.describe_run(run, run.requester), preview.run.action
    assert (predicted.deploys_fix, predicted.loses_data) == (action.deploys_fix, action.loses_data)
    assert predicted.reach.scopes == action.reach.scopes


@pytest.mark.parametrize("seed", [*range(14), 45, 53, 61, 63])
def test_predicted_approvers_equal_those_of_the_real_request(scenario, staging, seed):
    random = Random(seed)
    revision = generate_configuration(random, scenario, staging)
    for environment in Environment.objects.order_by("name"):
        severity = random.choice(SEVERITIES)
        impacts = [impact for impact in ("externally_visible", "privacy") if random.random() < 0.3]
        preview = check_approvers(environment, severity=severity, impacts=impacts)
        assert all(slot.sources for approval in preview.requests for slot in approval.slots)

        with transaction.atomic():
            incident = IncidentFactory(
                environment=environment,
                severity=severity,
                externally_visible="externally_visible" in impacts,
                privacy_at_risk="privacy" in impacts,
            )
            selection = {"revision": revision, "target": environment.deployments.get(good=True), "inputs": {}}
            # Unreviewed changes never prevent a proposal.
            required = preview.steps if preview.policy_decision.awaits_review else preview.requests
            if all(
                approval.is_satisfiable and scenario.rae not in approval.blocking_requesters for approval in required
            ):
                assert_matches_run(
                    preview, proposals.propose(*proposals.prepare(incident, by=scenario.rae, **selection))
                )
            else:
                with raises_code("nobody_can_approve"):
                    proposals.prepare(incident, by=scenario.rae, **selection)
            transaction.set_rollback(True)


def test_gate_that_another_incident_keeps_is_predicted(scenario):
    publish(scenario, [{**GATE, "only_if": CONDITIONS[0]}, SWITCH])
    [step] = check_approvers(scenario.environment, severity="P3").steps
    assert (step.step_name, step.slots[0].voter_names) == (GATE["name"], "Ava")

    Incident.objects.update(severity="P3")
    assert check_approvers(scenario.environment, severity="P3").steps == ()


@pytest.mark.parametrize(("inputs", "gate_count"), [({}, 1), ({"count": "many"}, 1), ({"count": "2"}, 0)])
def test_gate_is_kept_while_its_input_is_unknown(scenario, inputs, gate_count):
    steps = [{**GATE, "only_if": "inputs.count in [1]"}, SWITCH]
    revision = publish(scenario, steps, inputs={"count": {"kind": "number", "required": True}})
    preview = ProposalPreview(scenario.incident, scenario.environment, revision, None, inputs, scenario.rae)
    assert len(preview.assessment.step_policies) == gate_count


def test_incomplete_draft_is_predicted_in_an_empty_environment(scenario):
    step = {"name": "Restore", "use": "code.restore_branch", "data_loss": ["{previous.version} {now.error_rate}"]}
    content = json.dumps({"version": 1, "slug": "draft", "name": "Draft", "steps": [step]})
    draft = RevisionFactory(organisation=scenario.organisation, content=content)
    environment = EnvironmentFactory(service__organisation=scenario.organisation)
    assert ProposalPreview(scenario.incident, environment, draft, None, {}, scenario.rae).assessment.loses_data


def test_settings_start_with_the_default_rollback_and_the_rule_behind_each_approval(scenario, staging):
    add_rule(scenario, "Releases", all_of=["cto"])
    publish(scenario, [SWITCH], approvals={"all_of": ["founder"]})
    preview = sign_in(scenario.rae).get("/rules/", {"impacts": "privacy"}).context["preview"]
    assert preview.run.target_version == scenario.good.version
    assert {slot.roles: [source.name for source in slot.sources] for slot in preview.slots} == {
        "CTO": ["Releases"],
        "Founder": ["Generated, revision 1"],
        "Security Specialist": ["Personal data and compliance"],
    }


def test_rule_of_a_reached_environment_counts_but_is_not_named(scenario, staging):
    rule = add_rule(scenario, "Hidden launch", all_of=["cto"])
    Rule.objects.filter(pk=rule.pk).update(environment=scenario.environment)
    publish(scenario, [SWITCH])
    responder = create_responder(staging)

    page = sign_in(responder).get("/rules/")
    response = make_api_client(responder).get(
        "/api/v1/eligible-approvers?playbook=generated&service=portal&environment=twin"
    )

    assert [slot.roles for slot in page.context["preview"].slots] == ["CTO"]
    assert response.json()["all_of"] == ["cto"]
    assert rule.name not in page.text + response.text


def test_advice_needs_no_query_per_playbook(scenario):
    query_counts = []
    for slugs in (["first"], ["second", "third"]):
        for slug in slugs:
            publish(scenario, [{**GATE, "only_if": CONDITIONS[0]}, SWITCH], slug)
        incident = Incident.objects.with_related().get()
        with CaptureQueriesContext(connection) as queries:
            options = assess_incident(incident, Symptoms()).options
        assert set(slugs) <= {option.offer.playbook for option in options}
        query_counts.append(len(queries))
    assert query_counts[1] <= query_counts[0]
