"""A run's own maintenance page is not a failure, unless the run has left it on."""

import pytest
from django.utils import timezone

from apps.core.clock import frozen_at
from apps.deployments.models import Environment
from apps.health.samples import get_failure_rates
from apps.health.status import get_health
from apps.health.warning_kinds import WarningKind
from apps.incidents.impact.recovery import get_recovery, record_health
from apps.postmortems.charts import build_charts
from apps.releases.tracking import poll_host_now
from apps.rollbacks import commands
from apps.rollbacks.interventions import requests
from apps.rollbacks.progress.maintenance import MAX_MAINTENANCE_DURATION, get_tracked_environments, track_maintenance
from tests.checks.support.probing import probe_environment
from tests.rollbacks.conftest import deploy_externally
from tests.support.clients import sign_in

PLAYBOOK = """
version: 1
slug: behind-the-page
name: Behind the page
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Page up, use: hosting.maintenance_on, with: {page: /maintenance.html}, enables: closed}
  - {name: Restore the data, manual: Restore the backup.}
  - {name: Page down, use: hosting.maintenance_off, disables: closed}
"""
FAILING_CHECK = "{name: Check, check: {path: /api/health, status: 418, within_seconds: 1}, on_failure: ask}"


def start(scenario, playbook=PLAYBOOK):
    return scenario.run(scenario.approve(scenario.propose(playbook)))


def finish(scenario, run):
    requests.request_adoption(run, 2, by=scenario.rae, reason="Restored", evidence="The newest 20 rows")
    run = scenario.run(run)
    track_maintenance()
    assert run.state == "succeeded"
    return run


def reload(scenario):
    return Environment.objects.get(pk=scenario.environment.pk)


def probe_twice(scenario):
    for _ in range(2):
        probe_environment(reload(scenario))
    return get_health(reload(scenario))


@pytest.mark.core
def test_health_is_measured_from_the_end_of_maintenance(scenario):
    deploy_externally(scenario, "v2.29.1")  # a release that works
    poll_host_now(scenario.environment)
    scenario.incident.refresh_from_db()
    run = start(scenario)
    assert probe_twice(scenario).is_failing, "the maintenance has not been recorded yet"
    track_maintenance()
    health = probe_twice(scenario)
    assert (health.exceeds_threshold, health.has_warning(WarningKind.MAINTENANCE)) == (False, True)
    assert get_recovery(record_health(run.incident)).recovered_at is None

    run = finish(scenario, run)

    assert get_health(reload(scenario)).has_warning(WarningKind.AWAITING_CHECK)
    assert probe_twice(scenario).is_healthy
    assert not get_failure_rates([reload(scenario)], timezone.now())
    assert not get_tracked_environments()
    for subject in (run, run.incident):
        assert 'class="chart-window"' in sign_in(scenario.rae).get(subject.get_absolute_url()).text
    [chart] = build_charts(run.incident)
    assert [marker.until for marker in chart.markers if marker.until] == [run.steps.get(position=3).finished_at]


def test_site_that_still_fails_after_maintenance_is_failing(scenario):
    run = start(scenario)
    track_maintenance()
    finish(scenario, run)
    assert probe_twice(scenario).is_failing


def test_page_of_a_stopped_run_is_an_outage_until_the_run_continues(scenario):
    run = start(scenario, PLAYBOOK.replace("  - {name: Page down", f"  - {FAILING_CHECK}\n  - {{name: Page down"))
    track_maintenance()
    requests.request_adoption(run, 2, by=scenario.rae, reason="Restored", evidence="The newest 20 rows")
    run = scenario.run(run)
    track_maintenance()
    assert run.state == "needs_operator"
    assert probe_twice(scenario).is_failing

    commands.cancel(run, by=scenario.rae, reason="Giving up")
    track_maintenance()

    assert reload(scenario).is_under_maintenance
    assert scenario.environment.probe_rounds.filter(failures__gt=0).count() == 2


def test_forgotten_manual_step_stops_hiding_the_outage(scenario):
    start(scenario)
    track_maintenance()
    with frozen_at(timezone.now() + MAX_MAINTENANCE_DURATION):
        track_maintenance()
    assert not reload(scenario).is_under_maintenance


@pytest.mark.parametrize(("toggle", "is_maintenance"), [("maintenance", True), ("load-test", False)])
def test_other_steps_count_only_by_their_toggle(scenario, toggle, is_maintenance):
    steps = f"  - {{name: Up, manual: Do it., enables: {toggle}}}\n"
    steps += f"  - {{name: Down, manual: Undo it., disables: {toggle}}}\n"
    start(scenario, PLAYBOOK.partition("  - ")[0] + steps)
    track_maintenance()
    assert reload(scenario).is_under_maintenance is is_maintenance
