"""The service of the restore point scenario. It runs on the demo runner's simulated Compose project."""

from __future__ import annotations

from time import sleep

from django.conf import settings
from django.db import transaction

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.databases import reading, restore_points
from apps.demo.runner import COMPOSE_TARGET
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import lifecycle
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Runner
from apps.providers.runners.lifecycle import update_runner
from apps.releases import marking
from apps.releases.tracking.host_polling import poll_host_now
from apps.timeline.audit_log import SYSTEM
from rollback_portal.runner.protocol import JobKind
from rollback_portal.runner.system.state import create_target_directory
from rollback_portal.simulators.compose_runner import edit_project

SERVICE_NAME = "Crew directory"
TABLES = ["contacts", "crews", "sessions"]
MIGRATED_TABLES = ["contacts", "crews", "web_sessions"]
MAX_WAIT_SECONDS = 20


def get_or_create_environment(member: Person) -> Environment:
    organisation = member.organisation
    environments = Environment.objects.filter(organisation=organisation, service__slug=COMPOSE_TARGET)
    if environment := environments.filter(name="production").first():
        return environment
    runners = Runner.objects.filter(organisation=organisation, revoked_at=None)
    runner = runners.filter(inventory__compose__has_key=COMPOSE_TARGET).first()
    if runner is None:
        raise ApplicationError(
            "The demo's runner has not reported its Compose project. Try again in a minute, or restart with --fresh."
        )
    with transaction.atomic():
        service = lifecycle.create_service(organisation, by=SYSTEM, slug=COMPOSE_TARGET, name=SERVICE_NAME)
        environment = lifecycle.create_environment(service, by=SYSTEM, name="production", kind="production")
        update_runner(runner, by=SYSTEM, environments=[*runner.environments, f"{COMPOSE_TARGET}/production"])
        hosting = connections.add_connection(
            organisation,
            by=SYSTEM,
            name=f"Docker Compose ({SERVICE_NAME})",
            provider="compose",
            settings={"target": COMPOSE_TARGET},
            runner=runner.pk,
        )
        lifecycle.change_environment(environment, by=SYSTEM, connections={"hosting": hosting})
    return Environment.objects.get(pk=environment.pk)


def deploy_breaking_release(environment: Environment, commander: Person) -> Deployment:
    """Deploy a good release, then take a point and deploy one that migrates and fails. Return the good one."""
    directory = create_target_directory(settings.DATA_DIR / "runner", JobKind.COMPOSE, COMPOSE_TARGET)
    with edit_project(directory) as project:
        project.points, project.tables_by_point, project.last_swap = [], {}, None
        project.deploy(TABLES, is_broken=False)
    good_release = _observe_release(environment, project.current)
    marking.mark_good(good_release, by=commander, reason="It ran without a fault.")
    with edit_project(directory) as project:
        project.take_point()
        project.deploy(MIGRATED_TABLES, is_broken=True)
    bad_release = _observe_release(environment, project.current)
    marking.mark_unfit(bad_release, by=commander, reason="Every page fails since its migration.")
    restore_points.read_catalogues(Environment.objects.get(pk=environment.pk))
    return good_release


def _observe_release(environment: Environment, version: str) -> Deployment:
    """Read the host and the schema now, instead of waiting for the workers."""
    for _ in range(MAX_WAIT_SECONDS):
        environment = poll_host_now(Environment.objects.get(pk=environment.pk))
        if environment.live and environment.live.version == version and reading.check_now(environment):
            return environment.live
        sleep(1)
    raise ApplicationError("The demo's runner did not report the new release. Start the scenario again.")
