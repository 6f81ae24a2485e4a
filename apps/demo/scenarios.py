"""Starts an incident and a proposal for each kind of effect, in a service that nothing else in the demo uses.

Every start ends the previous scenario and resets the service's simulated accounts, so it can be repeated at any time.
"""

from __future__ import annotations

import fcntl
import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from hashlib import sha256
from pathlib import Path
from time import sleep
from typing import Any

from django.conf import settings
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.demo import access, compose_project
from apps.demo.faults import get_simulators, translate_simulator_errors
from apps.demo.history import services
from apps.demo.history.data import ENGINEER
from apps.demo.history.data import SCENARIO_SERVICE as SERVICE
from apps.demo.history.probes import seed_probe_history
from apps.demo.history.verification import Outage, verify_release
from apps.demo.simulator_info import get_account_url
from apps.demo.teams import TEAMS
from apps.deployments.models import Deployment, Environment
from apps.deployments.services.lifecycle import change_environment
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Playbook, Revision
from apps.providers import registry
from apps.providers.connections import lifecycle as connections
from apps.releases.tracking import host
from apps.releases.tracking.live_release import record_went_live
from apps.releases.tracking.registration import register_deployment
from apps.rollbacks import commands, proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.states import FINAL_STATES, RollbackState
from apps.timeline.audit_log import SYSTEM

logger = logging.getLogger(__name__)

TEAM = TEAMS[0]
COMMANDER = "incident-commander"
COMMANDER_EMAIL = f"{COMMANDER}@{TEAM.slug}.example"
PLAYBOOKS_DIR = Path(__file__).parent / "playbooks"
REFERENCE_PREFIX = f"dpl_{SERVICE.slug}"
RESTORE_POINT = "restore-point"  # the only scenario in another service
FLAG = "weather-forecast"
OLD_VARIABLES = {"PUBLIC_API_URL": f"https://api.{SERVICE.slug}.example/v1"}
MAX_OPENING_AGE = timedelta(minutes=30)  # half of the time until its approval request expires
MAX_CANCELLATION_SECONDS = 10
OUTAGE_DURATION = timedelta(minutes=20)  # longer than the main service's, so that dry runs default to that
HEALTHY_HISTORY = timedelta(minutes=30)  # as far back as an incident's chart reaches


@dataclass(frozen=True)
class Scenario:
    """An incident and the playbook that fixes it. `roles` are the connections it needs besides hosting and chat."""

    label: str
    title: str
    playbook: str
    roles: tuple[str, ...] = ()
    breaks_site: bool = False


SCENARIOS = {  # by kind of effect
    "release": Scenario("Roll back a release", "Shot lists do not load", "instant-rollback", breaks_site=True),
    "flags": Scenario("Turn off a feature", "Shot lists show the wrong weather", "shotlists-flags", ("flags",)),
    "data": Scenario("Restore data", "An import overwrote call times", "shotlists-restore", ("database",)),
    "configuration": Scenario("Revert a variable", "Shot lists show no crew contacts", "shotlists-variable"),
    "build": Scenario("Ship a hotfix", "Shot lists do not open", "shotlists-hotfix", ("code",), breaks_site=True),
    "other": Scenario("Clear a cache", "Shot lists show old call times", "shotlists-cache", ("cache",)),
    RESTORE_POINT: Scenario("Go back across a migration", "The crew directory does not open", "crew-rollback"),
}


def renew_opening(*, is_outdated: bool = False) -> None:
    """Replace an undecided release scenario that is old, or whose plan `is_outdated`, unless another followed it."""
    runs = Rollback.objects.filter(organisation__slug=TEAM.slug, service__slug=SERVICE.slug)
    run = runs.select_related("revision__playbook").order_by("number").last()
    if run is None or run.revision.playbook.slug != SCENARIOS["release"].playbook:
        return
    is_undecided = run.state in (RollbackState.AWAITING_APPROVAL, RollbackState.EXPIRED)
    if is_undecided and (is_outdated or run.proposed_at < timezone.now() - MAX_OPENING_AGE):
        start_opening()


def start_opening() -> None:
    """Start the release scenario. A failure is logged, so that start-up or sign-in continues."""
    try:
        start("release", seeds_history=True)
    except ApplicationError as error:
        logger.warning("The demo's opening rollback was not proposed. %s", error.message)


@contextmanager
def _lock_scenarios() -> Iterator[None]:
    """Serialize starts. They span several transactions, and a demo runs on one machine, so lock a file."""
    with (settings.DATA_DIR / "scenarios.lock").open("w") as lock_file:
        fcntl.flock(lock_file, fcntl.LOCK_EX)
        yield


@_lock_scenarios()
@translate_simulator_errors()
def start(kind: str, *, seeds_history: bool = False) -> Rollback:
    """Declare the scenario's incident and propose its fix. Call outside a transaction. Raises `ApplicationError`.

    `seeds_history` replaces the recent check results, so use it only if no visitor has acted on an earlier scenario.
    """
    scenario = SCENARIOS[kind]
    team = access.list_shared_people(TEAM.slug)
    if COMMANDER not in team or ENGINEER not in team:
        raise ApplicationError("Scenarios need the demo's commander and on-call engineer, whose accounts have changed.")
    engineer = team[ENGINEER]
    if kind == RESTORE_POINT:
        return start_restore(engineer, team[COMMANDER])
    environment = _get_or_create_environment(engineer)
    _end_previous_scenario(environment, team[COMMANDER])
    good_release = _deploy(environment, kind, engineer)
    environment = _get_or_create_environment(engineer)  # with its new live release
    assert environment.live is not None
    # The previous scenario's site may have failed until the reset, which is no part of this incident.
    started_at = environment.live.deployed_at if scenario.breaks_site else timezone.now()
    if seeds_history:
        seed_probe_history(environment, started_at - HEALTHY_HISTORY, Outage(started_at, 100))
    incident = incidents.declare(
        engineer.organisation,
        by=team[COMMANDER],
        title=scenario.title,
        severity="P2",
        service=environment.service,
        environment=environment,
        started_at=started_at,
    )
    inputs = {"moment": (started_at - OUTAGE_DURATION).isoformat(timespec="minutes")} if kind == "data" else {}
    revision = _get_or_publish_playbook(scenario.playbook, engineer)
    proposal = proposals.prepare(incident, by=engineer, revision=revision, target=good_release, inputs=inputs)
    return proposals.propose(*proposal, review_first=True)


def start_restore(engineer: Person, commander: Person) -> Rollback:
    """Start the restore point scenario. The caller holds the scenarios' lock."""
    scenario = SCENARIOS[RESTORE_POINT]
    environment = compose_project.get_or_create_environment(engineer)
    _end_previous_scenario(environment, commander)
    good_release = compose_project.deploy_breaking_release(environment, commander)
    environment = compose_project.get_or_create_environment(engineer)  # with its new live release
    incident = incidents.declare(
        engineer.organisation,
        by=commander,
        title=scenario.title,
        severity="P2",
        service=environment.service,
        environment=environment,
    )
    revision = _get_or_publish_playbook(scenario.playbook, engineer)
    proposal = proposals.prepare(
        incident, by=engineer, revision=revision, target=good_release, inputs={}, restore_database=True
    )
    return proposals.propose(*proposal, review_first=True)


@translate_simulator_errors()
def push_fix(run: Rollback) -> str:
    """Commit a fix to the branch that the run created, and return the commit's SHA."""
    step = next(step for step in load_plan(run)["steps"] if step.get("action") == "create_branch")
    repository = run.environment.connections.get(role=step["role"]).connection.settings["repository"]
    params = {
        "repository": repository,
        "branch": step["parameters"]["branch"],
        "message": f"Fix {run.incident.reference}: {run.incident.title}",
    }
    return str(get_simulators().run_action("github", "commit", **params)["sha"])


def _get_or_create_environment(member: Person) -> Environment:
    environments = Environment.objects.filter(organisation=member.organisation, name=services.MAIN_REGION)
    if environment := environments.select_related("service", "live").filter(service__slug=SERVICE.slug).first():
        return environment
    portal = environments.filter(service__slug=TEAM.service.slug).first()
    if portal is None:
        raise ApplicationError(f"Scenarios need the demo's {TEAM.service.name} production environment.")
    releases = [_describe_release(0, timezone.now(), member)]
    return services.create_production(SERVICE, services.MAIN_REGION, portal, get_simulators(), releases).environment


def _end_previous_scenario(environment: Environment, commander: Person) -> None:
    """Cancel the environment's runs and resolve its incidents. The next start resolves any that are still busy."""
    open_runs = Rollback.objects.filter(environment=environment).exclude(state__in=FINAL_STATES)
    for run in open_runs.all():
        with suppress(ApplicationError):  # it has just ended, or is being cancelled
            commands.cancel(run, by=commander, reason="Another demo scenario was started.")
    for _ in range(MAX_CANCELLATION_SECONDS):  # a worker completes the cancellation of a started run
        if open_runs.exists():
            sleep(1)
    for incident in Incident.objects.filter(environment=environment, resolved_at=None):
        with suppress(ApplicationError):
            incidents.resolve(incident, by=SYSTEM, anyway=True)


def _deploy(environment: Environment, kind: str, author: Person) -> Deployment:
    """Reset the simulated accounts and deploy a good release, then a broken one if needed. Return the good one."""
    scenario = SCENARIOS[kind]
    now = timezone.now()
    earlier = environment.deployments.filter(reference__startswith=REFERENCE_PREFIX).order_by("deployed_at")
    past_times = list(earlier.values_list("deployed_at", flat=True))
    # Only the first releases can be backdated, and so be verified.
    new_times = [now - timedelta(seconds=1), now] if past_times else [now - timedelta(days=6), now - OUTAGE_DURATION]
    if not scenario.breaks_site:
        new_times.pop()
    releases = [_describe_release(index, time, author) for index, time in enumerate(past_times + new_times)]
    releases[-1]["broken"] = scenario.breaks_site
    if kind == "configuration":
        releases[-2]["variables"] = OLD_VARIABLES
    hosted_deployments = _reset_accounts(environment, scenario, releases)
    host.clear_cache()  # or planning would not find the new releases

    deployments = []
    for hosted, deployed_at in zip(hosted_deployments[len(past_times) :], new_times, strict=True):
        deployment = register_deployment(
            environment,
            by=SYSTEM,
            reference=hosted["id"],
            version=hosted["version"],
            commit=hosted["commit"],
            author=hosted["author"],
            summary=hosted["message"],
            deployed_at=deployed_at,
            good=True if past_times and not hosted["broken"] else None,
            preview_reviewed=True,
            flags=[FLAG] if kind == "flags" else [],
            migrations=[],
        )
        if past_times:  # an earlier rollback may have pinned production
            record_went_live(environment, deployment, by=SYSTEM, pinned=False)
        else:
            verify_release(deployment, Outage(deployed_at, 100) if hosted["broken"] else None)
        deployments.append(deployment)
    return deployments[0]


def _describe_release(index: int, deployed_at: datetime, author: Person) -> dict[str, object]:
    version = f"v4.{index}.0"
    return {
        "version": version,
        "commit": sha256(version.encode()).hexdigest()[:7],
        "author": author.name,
        "age": (timezone.now() - deployed_at).total_seconds(),
        "message": "Change the shot list layout",
    }


def _reset_accounts(
    environment: Environment, scenario: Scenario, releases: list[dict[str, object]]
) -> list[dict[str, Any]]:
    """Recreate the service's simulated accounts, connect those that are new, and return the hosted deployments."""
    simulators = get_simulators()
    params = {"organisation": SERVICE.slug, "releases": releases, "flags": {FLAG: True}}
    connected_roles = set(environment.connections.values_list("role", flat=True))
    for role, provider in TEAM.connections.items():
        is_connected = role in connected_roles
        is_used = role in scenario.roles or (is_connected and any(role in other.roles for other in SCENARIOS.values()))
        if not is_used:
            continue
        account = simulators.run_action(provider, "join", **params)
        if not is_connected:
            connection = connections.add_connection(
                environment.organisation,
                by=SYSTEM,
                name=f"{registry.get_provider(provider).name} ({SERVICE.name})",
                provider=provider,
                base_url=get_account_url(provider, simulators.account(provider)["base_url"], SERVICE.slug),
                settings=account["settings"],
                credentials=account["credentials"],
            )
            change_environment(environment, by=SYSTEM, connections={role: connection})
            connections.run_connection_check(connection, by=SYSTEM)
    deployments = simulators.run_action("vercel", "join", **params)["objects"]["deployments"]
    return [hosted for hosted in deployments if hosted["id"].startswith(REFERENCE_PREFIX)]  # not the runs' own builds


def _get_or_publish_playbook(slug: str, member: Person) -> Revision:
    """Return the playbook's published revision. A scenario's own playbook is published when it is first needed."""
    matches = Playbook.objects.filter(organisation=member.organisation, slug=slug)
    if not matches.exists():
        draft = playbooks.create_draft(
            member.organisation, by=SYSTEM, content=(PLAYBOOKS_DIR / f"{slug}.yaml").read_text()
        )
        playbooks.publish(draft, by=SYSTEM, comment="Demo scenario.")
    playbook = matches.get()
    if playbook.published is None or playbook.retired_at:
        raise ApplicationError(f"The scenario needs the playbook “{playbook.name}”, which is not published.")
    return playbook.published
