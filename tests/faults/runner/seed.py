"""Creates and revokes the campaign's runners. Runs in a zygote fork."""

from __future__ import annotations

from datetime import timedelta

from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.deployments.services import lifecycle as deployments
from apps.incidents import lifecycle as incidents
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Runner
from apps.providers.runners import lifecycle as runners
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from tests.faults.runner.site import BAD_RELEASE, GOOD_RELEASE


def create_runners(*, organisation_slug: str, names: list[str]) -> list[str]:
    """Create a runner for each service name, and return the enrolment tokens."""
    organisation = Organisation.objects.get(slug=organisation_slug)
    return [runners.create_runner(organisation, by=SYSTEM, name=name, environments=[f"{name}/*"])[1] for name in names]


def create_services(*, commander_id: str, names: list[str]) -> list[str]:
    """Create a service that is hosted on each runner, and return the IDs of their incidents."""
    commander = Person.objects.get(pk=commander_id)
    return [_create_service(commander.organisation, commander, name) for name in names]


def revoke_runner(*, name: str) -> None:
    runners.revoke_runner(Runner.objects.get(name=name), by=SYSTEM)


def _create_service(organisation: Organisation, commander: Person, name: str) -> str:
    service = deployments.create_service(organisation, by=SYSTEM, slug=name, name=name)
    runner = Runner.objects.get(name=name)
    hosting = connections.add_connection(
        organisation, by=SYSTEM, name=name, provider="script", settings={"target": "shop"}, runner=runner.pk
    )
    environment = deployments.create_environment(
        service, by=SYSTEM, name="production", connections={"hosting": hosting}
    )
    for days_ago, release in ((2, GOOD_RELEASE), (1, BAD_RELEASE)):
        deployed_at = timezone.now() - timedelta(days=days_ago)
        register_deployment(
            environment, by=SYSTEM, reference=release, version=release, good=True, deployed_at=deployed_at
        )
    incident = incidents.declare(
        organisation, by=commander, title="High error rate", severity="P1", service=service, environment=environment
    )
    return str(incident.pk)
