"""The loop's latest decision, for pages and the API. All of it is internal information."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.utils import timezone

from apps.deployments.models import Environment
from apps.rollbacks.models import EnvironmentResponse

MAX_LOOP_DELAY = timedelta(minutes=5)


def get_overdue_time(environment: Environment) -> datetime | None:
    """Return when the environment was last evaluated, if no worker has made the next evaluation."""
    response = _get_response(environment)
    if response and response.next_check_at and response.next_check_at < timezone.now() - MAX_LOOP_DELAY:
        return response.decided_at
    return None


def find_response(environment: Environment) -> EnvironmentResponse | None:
    """Return the stored row, unless it is overdue or about an earlier release.

    One query, unless the environment was loaded with `select_related("response")`.
    """
    response = _get_response(environment)
    if response is None or response.decided_at is None or get_overdue_time(environment):
        return None
    return None if environment.live_since and response.decided_at < environment.live_since else response


def find_decision(environment: Environment) -> EnvironmentResponse | None:
    """Return the decision about the environment's problem, or None if none is known."""
    row = find_response(environment)
    return row if row and row.problem else None


def get_start_blocker(environment: Environment) -> str:
    """Return why a pre-approved rollback would not start, or ""."""
    response = find_response(environment)
    return response.start_blocker if response else ""


def _get_response(environment: Environment) -> EnvironmentResponse | None:
    return None if environment.archived_at else getattr(environment, "response", None)
