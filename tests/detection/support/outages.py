"""Stores the rounds of synthetic checks that show an outage."""

from datetime import timedelta

from django.db import transaction
from django.utils import timezone

from apps.deployments.models import Environment
from apps.health.conditions import Sighting, record_conditions
from apps.health.models import ConditionKind, ProbeRound
from tests.deployments.factories import DeploymentFactory
from tests.detection.support.response import respond
from tests.health.support.rounds import save_rounds

INTERVAL = timedelta(seconds=10)
DOWN = "x" * 8


def store_rounds(environment, pattern, until=None):
    """Store a round every ten seconds. Those that `pattern` marks with "x" fail."""
    until = until or timezone.now()
    save_rounds(
        ProbeRound(
            organisation_id=environment.organisation_id,
            environment=environment,
            at=until - age * INTERVAL,
            requests=1,
            failures=int(mark == "x"),
        )
        for age, mark in enumerate(reversed(pattern))
    )


@transaction.atomic
def report_failing_store(environment, name, at):
    """Make the named data store the only one that is down, or none if the name is empty."""
    outages = [Sighting(name, at, {"name": name, "problem": "is down"})] if name else []
    record_conditions(environment, ConditionKind.DEPENDENCY, outages, at)


def report_outage(environment):
    """Give the environment a verified release and failing checks, and let the response loop report them."""
    DeploymentFactory(environment=environment, hours_ago=48)
    environment.deployments.update(verification_state="verified")
    Environment.objects.filter(pk=environment.pk).update(public_url="https://shop.example")
    store_rounds(environment, DOWN)
    respond(environment)
