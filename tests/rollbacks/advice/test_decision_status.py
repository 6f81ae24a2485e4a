"""Whether the response loop's stored decision is up to date."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments.models import Environment
from apps.readiness.decision_schema import get_status
from apps.rollbacks.diagnosis import (
    get_overdue_time,
)
from apps.rollbacks.models import EnvironmentResponse

pytestmark = pytest.mark.core


@pytest.mark.parametrize(
    ("decided_minutes_ago", "due_minutes_ago", "status"),
    [(0, 0, "current"), (0, None, "current"), (2, 0, "updating"), (2, None, "untracked"), (7, 6, "overdue")],
)
def test_decision_status(decided_minutes_ago, due_minutes_ago, status):
    now = timezone.now()
    environment = Environment(live_since=now - timedelta(minutes=1))
    decided_at = now - timedelta(minutes=decided_minutes_ago)
    due_at = None if due_minutes_ago is None else now - timedelta(minutes=due_minutes_ago)
    environment.response = EnvironmentResponse(decided_at=decided_at, next_check_at=due_at)

    assert get_status(environment) == status
    assert get_overdue_time(environment) == (decided_at if status == "overdue" else None)
