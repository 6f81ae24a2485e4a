"""A monitored environment with a real database, for failures that the code did not cause."""

import pytest

from apps.databases import reading
from apps.rollbacks.models import Rollback
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve


@pytest.fixture
def database(calm_scenario, postgres):
    """A database whose last read succeeded."""
    postgres.connect(calm_scenario.environment)
    reading.read_now(calm_scenario.environment)
    return postgres


def trigger(scenario, watch):
    pre_approve(scenario, watch)
    file_reports(scenario)
    poll_watch_now(watch)
    return Rollback.objects.first()
