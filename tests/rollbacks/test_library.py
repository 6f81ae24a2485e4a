"""Every shipped playbook goes the whole way in the demo's world: proposed, agreed to, carried out, and seen outside.

The world is made once, by what `bin/demo` makes it with; each run has an environment of its own and fresh simulators.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command
from django.db import connection
from django.test import override_settings

from apps.accounts.models import Organisation, Person
from apps.approvals.models import Question
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests import self_approval
from apps.approvals.voters.voters import free_seats
from apps.demo import practice_environment, seed
from apps.demo.world import TEAMS
from apps.deployments import lifecycle
from apps.deployments.models import Environment
from apps.deployments.production import host_watch
from apps.deployments.targets.candidates import resolve_target
from apps.drills import lifecycle as drills
from apps.drills.models import Drill
from apps.incidents import lifecycle as incidents
from apps.playbooks.models import Playbook
from apps.playbooks.shipped import shipped
from apps.providers.models import Connection
from apps.providers.simulation import Simulators
from apps.rollbacks import lifecycle as run_lifecycle
from apps.rollbacks import proposals
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.rollbacks.lifecycle import vote
from apps.rollbacks.models import Rollback
from apps.rollbacks.verification import follow_up_checks
from apps.timeline.audit_log import SYSTEM
from apps.timeline.clock import database_now
from tests.playbooks.conftest import program
from tests.rollbacks.library_runs import RUNS, Run, live
from tests.rollbacks.passing_time import grow_older

AFTERWARDS = timedelta(minutes=15)
TEAM = {team.slug: team for team in TEAMS}


@pytest.fixture(scope="module")
def world(
    django_db_setup: None, django_db_blocker: Any, simulators_process: Simulators, tmp_path_factory: Any
) -> Iterator[Simulators]:
    """The demo's four organisations, made once for all runs."""
    simulators_process.reset()
    there = {
        "SIMULATORS_URL": f"http://127.0.0.1:{simulators_process.port}",
        "DATA_DIR": Path(tmp_path_factory.mktemp("demo")),
    }
    with pytest.MonkeyPatch.context() as patch, django_db_blocker.unblock(), override_settings(**there):
        patch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
        seed.seed()
        yield simulators_process
        call_command("flush", verbosity=0, interactive=False)
        connection.close()


@pytest.fixture
def db(world: Simulators) -> None:
    """Stands for pytest-django's fixture of this name, by which it knows that a database is needed; all share one."""


@pytest.fixture
def place(world: Simulators, db: None, quick_engine: None) -> Callable[[Run], Environment]:
    """Make an environment of a run's own, with the team's connections and releases, in a fresh outside."""
    world.reset()

    def make(run: Run) -> Environment:
        first = Environment.objects.select_related("service").get(organisation__slug=run.team, name=run.kind)
        made = lifecycle.create_environment(
            first.service,
            by=SYSTEM,
            name=str(run),
            kind=run.kind,
            public_url=first.public_url,
            serving=first.serving,
            connections={use.role: use.connection for use in first.connections.select_related("connection")},
        )
        described = world.describe()["vercel"]["organisations"][run.team]
        if run.kind == practice_environment.STAGING:  # with accounts of its own, which join the fresh outside again
            described = practice_environment.join(world, TEAM[run.team])["vercel"]
        hosted = described["objects"]["deployments"]
        seed.register_releases(TEAM[run.team], made, hosted)
        made.refresh_from_db()
        return made

    return make


def propose(run: Run, environment: Environment) -> Rollback:
    """Declare an incident and propose the playbook for it."""
    person = who(environment.organisation, run.by)
    incident = incidents.declare(
        environment.organisation, by=person, title="Something fails", severity=run.severity,
        service=environment.service, environment=environment, externally_visible=True,
    )  # fmt: skip
    revision = Playbook.objects.get(organisation=environment.organisation, slug=run.playbook).published
    target = resolve_target(environment, run.target, before=incident.started_at)
    wish, draft = proposals.prepare(incident, by=person, revision=revision, target=target, inputs=run.inputs)
    rollback = proposals.propose(wish, draft)
    if draft.ruling.nobody and rollback.state == "awaiting_approval":
        vote(
            rollback, by=person, decision="approve", plan_hash=rollback.plan_hash, accepts=draft.losses,
            confirm=draft.confirm,
        )  # fmt: skip
        rollback.refresh_from_db()
    return rollback


def who(organisation: Organisation, role: str) -> Person:
    """Return who holds a role in the demo."""
    return Person.objects.get(organisation=organisation, user__email=f"{role}@{organisation.slug}.example")


def agree(question: Question) -> None:
    """Let everybody whom a question needs agree to it, with every loss that it names."""
    while seats := free_seats(question):
        held = [role for role in seats[0].roles if role in TEAM[question.organisation.slug].people]
        voters = [who(question.organisation, role) for role in held]
        voters += Person.objects.filter(pk__in=seats[0].substitutes)
        questions.vote(
            question, by=next(one for one in voters if one != question.requester), decision="approve",
            content_hash=question.content_hash, accepts=question.losses, confirm=question.confirm,
        )  # fmt: skip
        question.refresh_from_db()


def start_alone(rollback: Rollback) -> None:
    """Start what nobody else must agree to, with every loss that it names."""
    question = rollback.question
    run_lifecycle.vote(
        rollback, by=question.requester, decision="approve", plan_hash=rollback.plan_hash, accepts=question.losses,
        confirm=question.confirm,
    )  # fmt: skip


def carry_out(rollback: Rollback, run: Run, world: Simulators) -> Rollback:
    """Let the engine go on, people do their steps, and time pass without waiting for it."""
    while True:
        loop.advance(rollback.pk)
        rollback.refresh_from_db()
        step = rollback.steps.exclude(state__in=["succeeded", "skipped"]).order_by("position").first()
        if rollback.state == "needs_operator" and step and step.kind == "human":
            run.by_hand.get(step.name, lambda outside: None)(world)
            requests.ask_to_adopt(rollback, step.position, by=rollback.requester, reason="Done", evidence="Seen")
        elif rollback.state == "running" and step and step.agreement == "asked" and step.question:
            agree(step.question)
        elif rollback.state not in {"queued", "running"}:
            return rollback
        pass_time(rollback, world)


def pass_time(rollback: Rollback, world: Simulators) -> None:
    """Let time pass at once, here and outside: until the next look, or a good part of what the step usually takes.

    Where a check has to go on holding, the whole of that time has passed.
    """
    if not rollback.wake_at:
        return
    ahead = max(rollback.wake_at - database_now(), timedelta())
    for step in rollback.steps.filter(state__in=["running", "verifying"]):
        ahead = max(ahead, timedelta(seconds=step.usual_seconds / 3))
        if step.holding:
            ahead = timedelta(seconds=step.holding["needed_seconds"] if step.holding["since"] else 60)
    grow_older(rollback, ahead)
    for step in rollback.steps.filter(holding__isnull=False):  # somebody has looked all the time
        step.holding["looked_at"] = database_now().isoformat()
        step.save(update_fields=["holding"])
    world.advance(ahead.total_seconds())
    Rollback.objects.filter(pk=rollback.pk).update(wake_at=database_now())


def proven_later(rollback: Rollback, world: Simulators) -> list[tuple[str, str, str]]:
    """Let the times after the run come to their end, and return what became of each that did not pass."""
    world.advance(AFTERWARDS.total_seconds())
    grow_older(rollback, AFTERWARDS)
    now = database_now()
    rollback.stages.update(begins_at=now - AFTERWARDS, ends_at=now, wake_at=now)
    while follow_up_checks.ask_due():
        pass
    return list(rollback.stages.exclude(state="passed").values_list("title", "state", "message"))


@pytest.mark.parametrize("run", RUNS, ids=str)
def test_a_shipped_playbook_does_what_it_says(run: Run, world: Simulators, place: Callable[[Run], Environment]) -> None:
    environment = place(run)
    run.before(world, environment)
    rollback = propose(run, environment)
    if self_approval.asks_nobody(rollback.question):
        start_alone(rollback)
    elif rollback.state == "awaiting_approval":
        agree(rollback.question)
    rollback = carry_out(rollback, run, world)
    told = [(step.name, step.state, step.message) for step in rollback.steps.order_by("position")]
    assert rollback.state == "succeeded", (rollback.reason, told)
    assert run.seen(world) == run.wanted
    environment = host_watch.look(environment)
    assert str(environment.live) == live(world, run.project)  # the portal claims nothing that is not so
    assert rollback.stages.count() == len(json.loads(bytes(rollback.plan.canonical)).get("verification", []))
    assert proven_later(rollback, world) == []


@pytest.fixture
def staging(world: Simulators, db: None, quick_engine: None) -> Environment:
    """Pulse's staging environment as the demo seeds it, with freshly reset simulators."""
    world.reset()
    practice_environment.join(world, TEAM["pulse"])
    return Environment.objects.select_related("service").get(organisation__slug="pulse", name="staging")


def start_chaos_drill(staging: Environment, leader: Person) -> Drill:
    """Start the demo's drill through the API."""
    body = {"playbook": "pulse-chaos-drill", "environment": str(staging.pk)}
    response = program(leader).post("/api/v1/drills/practice", body, content_type="application/json")
    assert response.status_code == 201, response.content
    return Drill.objects.get(pk=response.json()["id"])


def test_the_demo_drill_runs_on_staging_and_leaves_production_alone(world: Simulators, staging: Environment) -> None:
    production_before = (live(world, "prj_pulse"), world.state("http")["flags"]["pulse"])
    leader = who(staging.organisation, "incident-commander")
    drill = start_chaos_drill(staging, leader)
    playbook = drill.playbook
    flags_mid_drill: dict[str, Any] = {}
    run = Run(
        playbook.slug,
        "pulse",
        lambda outside: live(outside, "prj_pulsestaging"),
        "v1.2.2",
        by_hand={
            "Somebody notices by themselves": lambda outside: flags_mid_drill.update(outside.state("http")["flags"])
        },
    )
    target = resolve_target(staging, run.target, before=drill.incident.started_at)
    rollback = proposals.propose(
        *proposals.prepare(drill.incident, by=leader, revision=playbook.published, target=target, inputs={})
    )
    agree(rollback.question)
    assert carry_out(rollback, run, world).state == "succeeded"
    assert drills.close(drill, by=leader, outcome="worked", lessons="None").state == "held"

    assert run.seen(world) == run.wanted
    assert flags_mid_drill["pulsestaging"]["aiSummarization"] == {"enabled": False}
    assert world.state("http")["flags"]["pulsestaging"]["aiSummarization"] == {"enabled": True}
    assert flags_mid_drill["pulse"] == production_before[1]
    assert (live(world, "prj_pulse"), world.state("http")["flags"]["pulse"]) == production_before


@pytest.mark.parametrize("old_url", ["http://127.0.0.1:1/http.staging", None], ids=["new-port", "production-url"])
def test_the_demo_drill_starts_after_a_restart(world: Simulators, staging: Environment, old_url: str | None) -> None:
    flags = Connection.objects.filter(pk=staging.connections.get(role="flags").connection_id)
    flags.update(base_url=old_url or world.address("http"))
    seed.seed()
    assert flags.get().base_url == f"{world.address('http')}.staging"
    leader = who(staging.organisation, "incident-commander")
    drills.call_off(start_chaos_drill(staging, leader), by=leader, reason="Only the start is tested")


def test_every_shipped_playbook_is_carried_out_here() -> None:
    assert {run.playbook for run in RUNS} == {one.definition.slug for one in shipped()}
