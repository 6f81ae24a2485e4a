"""Stores the rounds of synthetic checks that show an outage."""

from datetime import timedelta

from django.utils import timezone

from apps.deployments.models import Environment
from apps.health.models import ProbeRound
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


def report_outage(environment):
    """Give the environment a verified release and failing checks, and let the response loop report them."""
    DeploymentFactory(environment=environment, hours_ago=48)
    environment.deployments.update(verification_state="verified")
    Environment.objects.filter(pk=environment.pk).update(public_url="https://shop.example")
    store_rounds(environment, DOWN)
    respond(environment)
