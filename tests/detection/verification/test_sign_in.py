"""The verdict on a release that rejects the secret headers."""

from datetime import timedelta

import pytest

from apps.checks.probe import run_due_probes
from apps.core.clock import frozen_at
from apps.deployments.models import MonitoringChange
from apps.deployments.services import change_environment


@pytest.mark.django_db(transaction=True)  # the sampling threads read the headers and the earlier rounds
@pytest.mark.parametrize(("status_before", "state"), [(200, "failed"), (401, "inconclusive")])
def test_release_fails_only_if_the_headers_worked_until_it(team, status_before, state):
    with frozen_at(team.now):
        change_environment(team.environment, by=team.admin, monitoring=MonitoringChange(headers={"X-Key": "4f53cda1"}))
    team.environment.refresh_from_db()
    team.run(team.deploy("v1"))
    team.site.status = status_before
    with frozen_at(team.now):
        assert run_due_probes() == 1
    team.now += timedelta(seconds=10)
    team.site.status = 401

    assert team.run(team.deploy("v2")).state == state
