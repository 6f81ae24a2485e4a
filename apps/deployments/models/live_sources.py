"""The sources that report an environment's live release, and what the host reports against it."""

from __future__ import annotations

from datetime import datetime

from apps.deployments.models.environments import Environment

SOURCE_HOST, SOURCE_PUBLIC_URL, SOURCE_RUN, SOURCE_REGISTRATION = "host", "address", "run", "registration"


def list_crashing_processes(environment: Environment, now: datetime) -> list[str]:
    """Return the names of the live release's crashing processes, if the hosting provider reported them recently."""
    host = environment.host_state
    return host.crashing_processes if host.is_current(now) and not host.predates(environment.live_since) else []
