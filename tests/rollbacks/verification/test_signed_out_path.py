"""A rollback's pages, outcome and recovery, while the secret header of one monitored path has expired."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.health.models import ProbeRound
from apps.incidents.impact.recovery import get_recovery, record_recoveries
from apps.incidents.models import Incident
from apps.rollbacks.outcomes import effectiveness
from tests.deployments.factories import EnvironmentFactory
from tests.health.support.rounds import save_round
from tests.incidents.factories import IncidentFactory, record_probe_round
from tests.rollbacks.support.outcomes import FAULTY, HEALTHY, assess_at, store_rounds
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback
from tests.support.clients import make_api_client, sign_in

SIGNED_OUT = {"status": 401, "fingerprint": None, "detail": "The secret headers were rejected.", "is_signed_out": True}


def add_signed_out_path(environment):
    """Add the path to every round, and to the other paths a key that only a newer version knows."""
    rounds = list(environment.probe_rounds.all())
    for row in rounds:
        for entry in (*row.paths.values(), *row.responses.values()):
            entry["added_later"] = 1
        row.responses["/orders"] = SIGNED_OUT
        row.detail = SIGNED_OUT["detail"]
    ProbeRound.objects.bulk_update(rounds, ["paths", "responses", "detail"])


@pytest.mark.parametrize(("statuses", "has_helped"), [(HEALTHY, True), (FAULTY, False)])
def test_other_paths_decide_the_outcome_and_the_pages_open(scenario, statuses, has_helped):
    run = finish_hosting_rollback(scenario, create_approved_run(scenario))
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 10, 1200, statuses)
    add_signed_out_path(scenario.environment)

    run = assess_at(run, 1200)

    assert effectiveness.has_helped(run) is has_helped
    browser, api = sign_in(scenario.rae), make_api_client(scenario.rae)
    for url in (run.get_absolute_url(), scenario.incident.get_absolute_url(), "/"):
        assert browser.get(url).status_code == 200, url
    for url in (f"/api/v1/rollbacks/{run.pk}", f"/api/v1/incidents/{scenario.incident.pk}"):
        assert api.get(url).status_code == 200, url


def test_other_paths_decide_the_recovery(db):
    environment = EnvironmentFactory()
    incident = IncidentFactory(environment=environment, started_at=timezone.now() - timedelta(minutes=10))

    for failures in (10, 0):
        record_probe_round(environment, failures)
        save_round(environment, at=timezone.now(), requests=20, failures=failures)
        add_signed_out_path(environment)
        record_recoveries()
        recovery = get_recovery(Incident.objects.with_related().get(pk=incident.pk))
        assert (recovery.recovered_at is None) is bool(failures)
