"""End-to-end runs of every built-in playbook on the demo data, verified against the simulators.

The data is seeded once, as `bin/demo` does. Each case gets a separate environment and reset simulators.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from django.db import connection
from django.test import override_settings

from apps.accounts.models import Organisation, Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests import self_approval
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.approvals.voters.voters import list_open_slots
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.demo import practice_environment, seed
from apps.demo.teams import TEAMS
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import lifecycle
from apps.drills import lifecycle as drills
from apps.drills.models import Drill
from apps.incidents import lifecycle as incidents
from apps.playbooks import library
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.editor import starters
from apps.playbooks.models import Playbook
from apps.playbooks.yaml_text.writer import emit
from apps.providers.models import Connection
from apps.releases.targets import get_by_identifier
from apps.releases.tracking import host_polling
from apps.rollbacks import lifecycle as run_lifecycle
from apps.rollbacks import proposals
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.rollbacks.lifecycle import vote_on_run
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import load_plan
from apps.rollbacks.planning.effects import needs_target
from apps.rollbacks.verification import follow_up_checks
from apps.timeline.audit_log import SYSTEM
from rollback_portal.simulators import Simulators
from tests.db_cleanup import delete_all_rows
from tests.db_triggers import constraints_disabled
from tests.playbooks.support.shipped import load_shipped
from tests.rollbacks.claims import Journal, assert_claims_match_journal, read_pages_before_approval
from tests.rollbacks.library_runs import PLAYBOOK_CASES, PlaybookCase, get_live_version, roll_back_at_vercel
from tests.rollbacks.time_travel import backdate_rows, backdate_run
from tests.support.clients import make_api_client
from tests.support.targets import get_default_target

FOLLOW_UP_DURATION = timedelta(minutes=15)
TEAMS_BY_SLUG = {team.slug: team for team in TEAMS}


@pytest.fixture(scope="module")
def world(
    django_db_setup: None, django_db_blocker: Any, simulators_process: Simulators, tmp_path_factory: Any
) -> Iterator[Simulators]:
    """Seed the demo's four organisations once for the module and return the simulators."""
    simulators_process.reset()
    overrides = {
        "SIMULATORS_URL": f"http://127.0.0.1:{simulators_process.port}",
        "DATA_DIR": Path(tmp_path_factory.mktemp("demo")),
    }
    with pytest.MonkeyPatch.context() as patch, django_db_blocker.unblock(), override_settings(**overrides):
        patch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
        seed.seed()
        yield simulators_process
        delete_all_rows(None)  # `flush` would renumber the permissions, to which shared rows refer
        connection.close()


@pytest.fixture
def db(world: Simulators) -> None:
    """Override pytest-django's `db` fixture: it still signals database use, but all tests share the data."""


@pytest.fixture
def environment_factory(world: Simulators, db: None, fast_engine: None) -> Callable[[PlaybookCase], Environment]:
    """Reset the simulators and return a factory for an environment with the team's connections and releases."""
    world.reset()
    with constraints_disabled():  # an earlier case's marks apply to the whole service, and would change the target
        Deployment.objects.update(rolled_back_by="", rolled_back_at=None)

    def create_environment(case: PlaybookCase) -> Environment:
        template = Environment.objects.select_related("service").get(
            organisation__slug=case.team, service__slug=TEAMS_BY_SLUG[case.team].service.slug, name=case.kind
        )
        environment = lifecycle.create_environment(
            template.service,
            by=SYSTEM,
            name=str(case),
            kind=case.kind,
            public_url=template.public_url,
            version_endpoint=template.version_endpoint,
            connections={link.role: link.connection for link in template.connections.select_related("connection")},
        )
        account = world.describe()["vercel"]["organisations"][case.team]
        if case.kind == practice_environment.STAGING:  # its separate accounts must be recreated after the reset
            account = practice_environment.create_simulator_accounts(world, TEAMS_BY_SLUG[case.team])["vercel"]
        deployments = account["objects"]["deployments"]
        seed.register_releases(TEAMS_BY_SLUG[case.team], environment, deployments)
        environment.refresh_from_db()
        return environment

    return create_environment


def resolve_case_target(environment, case, incident):
    if case.target:
        return get_by_identifier(environment, case.target)
    return get_default_target(environment, incident.started_at)


def publish_suggestion(case: PlaybookCase, environment: Environment) -> None:
    organisation = environment.organisation
    if not library.exists(organisation.pk, case.playbook):
        author = get_role_holder(organisation, case.by)
        fields = starters.build_playbook(case.playbook, case.starting_point, environment.service, author).fields
        playbooks.publish(
            playbooks.create_draft(organisation, by=SYSTEM, content=emit(fields)), by=SYSTEM, comment="New"
        )


def propose(case: PlaybookCase, environment: Environment) -> Rollback:
    """Declare an incident and propose the playbook for it."""
    person = get_role_holder(environment.organisation, case.by)
    incident = incidents.declare(
        environment.organisation,
        by=person,
        title="Something fails",
        severity=case.severity,
        service=environment.service,
        environment=environment,
        externally_visible=True,
    )
    revision = Playbook.objects.get(organisation=environment.organisation, slug=case.playbook).published
    target = environment.live
    if needs_target(library.get_definition(revision), environment):
        target = resolve_case_target(environment, case, incident)
    proposal_input, draft = proposals.prepare(incident, by=person, revision=revision, target=target, inputs=case.inputs)
    rollback = proposals.propose(proposal_input, draft)
    if draft.policy_decision.needs_no_approval and rollback.state == "awaiting_approval":
        vote_on_run(
            rollback,
            Ballot("approve", rollback.plan_hash, accepts=[*draft.losses, *draft.risks], confirm=draft.confirm),
            by=person,
        )
        rollback.refresh_from_db()
    return rollback


def get_role_holder(organisation: Organisation, role: str) -> Person:
    """Return the demo user who has this role."""
    return Person.objects.get(organisation=organisation, user__email=f"{role}@{organisation.slug}.example")


def approve_all(approval_request: ApprovalRequest) -> None:
    """Cast every required approval, accepting all losses."""
    while open_slots := list_open_slots(approval_request):
        staffed_roles = [
            role for role in open_slots[0].roles if role in TEAMS_BY_SLUG[approval_request.organisation.slug].people
        ]
        voters = [get_role_holder(approval_request.organisation, role) for role in staffed_roles]
        voters += Person.objects.filter(pk__in=open_slots[0].substitutes)
        questions.cast_vote(
            approval_request,
            Ballot(
                "approve",
                approval_request.content_hash,
                accepts=list_statements(approval_request),
                confirm=approval_request.confirmation_text,
            ),
            by=next(voter for voter in voters if voter != approval_request.requester),
        )
        approval_request.refresh_from_db()


def start_as_requester(rollback: Rollback) -> None:
    """Start a rollback that needs no other approver, accepting all losses."""
    approval_request = rollback.approval_request
    run_lifecycle.vote_on_run(
        rollback,
        Ballot(
            "approve",
            rollback.plan_hash,
            accepts=list_statements(approval_request),
            confirm=approval_request.confirmation_text,
        ),
        by=approval_request.requester,
    )


def run_to_completion(rollback: Rollback, case: PlaybookCase, world: Simulators) -> Rollback:
    """Advance the run, completing manual steps and approvals and skipping waits."""
    while True:
        loop.advance(rollback.pk)
        rollback.refresh_from_db()
        step = rollback.steps.exclude(state__in=["succeeded", "skipped"]).order_by("position").first()
        if rollback.state == "needs_operator" and step and step.kind == "human":
            case.manual_steps.get(step.name, lambda outside: None)(world)
            if perform := case.unavailable_steps.get(step.name):
                perform(world, load_plan(rollback)["steps"][step.position - 1])
            requests.request_adoption(rollback, step.position, by=rollback.requester, reason="Done", evidence="Seen")
        elif rollback.state == "running" and step and step.approval_state == "asked" and step.approval_request:
            approve_all(step.approval_request)
        elif rollback.state not in {"queued", "running"}:
            return rollback
        skip_wait(rollback, world)


def skip_wait(rollback: Rollback, world: Simulators) -> None:
    """Fast-forward the run and the simulators to the next poll, or by a third of the step's typical duration.

    For a check with a hold time, the whole hold time is skipped.
    """
    if not rollback.wake_at:
        return
    skipped_time = max(rollback.wake_at - database_now(), timedelta())
    for step in rollback.steps.filter(state__in=["running", "verifying"]):
        skipped_time = max(skipped_time, timedelta(seconds=step.typical_seconds / 3))
        if step.hold_progress:
            skipped_time = timedelta(
                seconds=step.hold_progress["needed_seconds"] if step.hold_progress["since"] else 60
            )
    backdate_run(rollback, skipped_time)
    for step in rollback.steps.filter(hold_progress__isnull=False):  # simulate continuous polling
        step.hold_progress["looked_at"] = database_now().isoformat()
        step.save(update_fields=["hold_progress"])
    world.advance(skipped_time.total_seconds())
    Rollback.objects.filter(pk=rollback.pk).update(wake_at=database_now())


def run_follow_up_checks(rollback: Rollback, world: Simulators) -> list[tuple[str, str, str]]:
    """Fast-forward to the end of the follow-up stages and return those that did not pass."""
    world.advance(FOLLOW_UP_DURATION.total_seconds())
    backdate_run(rollback, FOLLOW_UP_DURATION)
    with constraints_disabled():  # or the releases would have gone live after the run
        backdate_rows(rollback.environment.live_periods.all(), FOLLOW_UP_DURATION)
    now = database_now()
    rollback.stages.update(begins_at=now - FOLLOW_UP_DURATION, ends_at=now, wake_at=now)
    while follow_up_checks.run_due_checks():
        pass
    return list(rollback.stages.exclude(state="passed").values_list("title", "state", "message"))


@pytest.mark.parametrize("case", PLAYBOOK_CASES, ids=str)
def test_built_in_playbook_produces_expected_state(
    case: PlaybookCase, world: Simulators, environment_factory: Callable[[PlaybookCase], Environment]
) -> None:
    environment = environment_factory(case)
    world.update_settings("vercel", plan=case.vercel_plan)
    if case.starting_point:
        publish_suggestion(case, environment)
    if case.rolled_back_to:
        roll_back_at_vercel(world, environment, case)
    case.setup(world, environment)
    journal = Journal(world, case.manual_effects)
    rollback = propose(case, environment)
    converted = {step["name"] for step in load_plan(rollback)["steps"] if "unavailable_reason" in step}
    assert converted - case.manual_steps.keys() == set(case.unavailable_steps)
    pages = read_pages_before_approval(rollback)
    if self_approval.needs_no_approvers(rollback.approval_request):
        start_as_requester(rollback)
    elif rollback.state == "awaiting_approval":
        approve_all(rollback.approval_request)
    rollback = run_to_completion(rollback, case, world)
    step_states = [(step.name, step.state, step.message) for step in rollback.steps.order_by("position")]
    assert rollback.state == "succeeded", (rollback.reason, step_states)
    assert case.read_state(world) == case.expected
    environment = host_polling.poll_host_now(environment)
    assert str(environment.live) == get_live_version(world, case.project)  # the portal matches the provider
    assert_claims_match_journal(rollback, journal, pages, get_role_holder(environment.organisation, "stakeholder"))
    assert rollback.stages.count() == len(json.loads(bytes(rollback.plan.canonical)).get("verification", []))
    assert run_follow_up_checks(rollback, world) == []


@pytest.fixture
def staging(world: Simulators, db: None, fast_engine: None) -> Environment:
    """Pulse's staging environment as the demo seeds it, with freshly reset simulators."""
    world.reset()
    practice_environment.create_simulator_accounts(world, TEAMS_BY_SLUG["pulse"])
    return Environment.objects.select_related("service").get(organisation__slug="pulse", name="staging")


def start_chaos_drill(staging: Environment, leader: Person) -> Drill:
    """Start the demo's drill through the API."""
    body = {"playbook": "pulse-chaos-drill", "environment": str(staging.pk)}
    response = make_api_client(leader).post("/api/v1/drills/start", body, content_type="application/json")
    assert response.status_code == 201, response.content
    return Drill.objects.get(pk=response.json()["id"])


def test_demo_drill_runs_on_staging_without_affecting_production(world: Simulators, staging: Environment) -> None:
    production_before = (get_live_version(world, "prj_pulse"), world.state("http")["flags"]["pulse"])
    leader = get_role_holder(staging.organisation, "incident-commander")
    drill = start_chaos_drill(staging, leader)
    playbook = drill.playbook
    flags_mid_drill: dict[str, Any] = {}
    case = PlaybookCase(
        playbook=playbook.slug,
        team="pulse",
        read_state=lambda outside: get_live_version(outside, "prj_pulsestaging"),
        expected="v1.2.2",
        manual_steps={"Wait for detection": lambda outside: flags_mid_drill.update(outside.state("http")["flags"])},
    )
    target = resolve_case_target(staging, case, drill.incident)
    rollback = proposals.propose(
        *proposals.prepare(drill.incident, by=leader, revision=playbook.published, target=target, inputs={})
    )
    approve_all(rollback.approval_request)
    assert run_to_completion(rollback, case, world).state == "succeeded"
    assert drills.close(drill, by=leader, outcome="worked", lessons="None").state == "held"

    assert case.read_state(world) == case.expected
    # The drill disables a staging flag and then restores it. Production is never touched.
    assert flags_mid_drill["pulsestaging"]["aiSummarization"] == {"enabled": False}
    assert world.state("http")["flags"]["pulsestaging"]["aiSummarization"] == {"enabled": True}
    assert flags_mid_drill["pulse"] == production_before[1]
    assert (get_live_version(world, "prj_pulse"), world.state("http")["flags"]["pulse"]) == production_before


@pytest.mark.parametrize("old_url", ["http://127.0.0.1:1/http.staging", None], ids=["new-port", "production-url"])
def test_demo_drill_starts_after_restart(world: Simulators, staging: Environment, old_url: str | None) -> None:
    """Reseeding repairs a staging connection that has a stale port or points at production."""
    flags = Connection.objects.filter(pk=staging.connections.get(role="flags").connection_id)
    flags.update(base_url=old_url or world.get_url("http"))
    seed.seed()
    assert flags.get().base_url == f"{world.get_url('http')}.staging"
    leader = get_role_holder(staging.organisation, "incident-commander")
    drills.cancel(start_chaos_drill(staging, leader), by=leader, reason="Only the start is tested")


def test_mistyped_migration_is_rejected_while_planning(
    environment_factory: Callable[[PlaybookCase], Environment],
) -> None:
    case = next(case for case in PLAYBOOK_CASES if case.playbook == "pulse-database-rollback")
    case = replace(case, variant="mistyped", inputs={"migration": "20250181_split_view"})
    with pytest.raises(InvalidInputError, match="20250181_split_view") as rejection:
        propose(case, environment_factory(case))
    assert rejection.value.code == "precondition_failed"


def test_every_built_in_playbook_has_a_case() -> None:
    covered = {case.playbook for case in PLAYBOOK_CASES} | {"resume-gitops"}  # runs in tests/adapters/cluster
    covered |= {"start-service", "restart-service"}  # run in tests/databases/test_service_starts.py
    suggested = {f"new-{starting_point}" for starting_point in starters.STARTERS}
    assert covered == {playbook.definition.slug for playbook in load_shipped()} | suggested
