"""Runs the response loop as a worker does."""

from apps.deployments.models import Environment
from apps.detection.response import wake
from apps.detection.response.loop import respond_to_due_environments
from apps.rollbacks.models import EnvironmentResponse


def respond(environment=None):
    """Wake the environment, or all of them, and run one pass. Return the environment's stored decision."""
    wake([environment] if environment else list(Environment.objects.all()))
    respond_to_due_environments()
    return EnvironmentResponse.objects.get(environment=environment) if environment else None
