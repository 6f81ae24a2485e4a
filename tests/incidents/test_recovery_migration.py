"""The upgrade keeps every recovery time, and makes a condition only of a breach whose failed checks are stored."""

import json

import pytest

from apps.health.models import ProbeRound
from apps.incidents import lifecycle
from apps.incidents.causes import get_present_failure
from apps.incidents.impact import BlindSpot, assess_recoveries, get_recovery
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM
from tests.health.support.evidence import seconds_ago
from tests.incidents.support.recoveries import declare_earlier, get_row
from tests.support.migrations import run_migration_sql, run_sql


@pytest.fixture
def incident(environment):
    return declare_earlier(environment, ago=600)


def migrate(incident, affected_at, recovered_at, new_failures=None, **fields):
    entry = {"affected_at": affected_at, "recovered_at": recovered_at, "is_breached": False, **fields}
    stored = {str(incident.environment_id): entry, "new_failures": new_failures or {}}
    run_sql("ALTER TABLE incidents_incident ADD recovery_observations jsonb")
    try:
        run_sql("UPDATE incidents_incident SET recovery_observations = %s", [json.dumps(stored, default=str)])
        for constant in ("ADD_PRIMARY_ROWS", "COPY_RECOVERIES", "COPY_NEW_FAILURES", "COPY_BREACHES"):
            run_migration_sql("incidents.0020_recovery_columns", constant)
    finally:
        run_sql("ALTER TABLE incidents_incident DROP recovery_observations")
    return Incident.objects.get(pk=incident.pk)


def store_failed_rounds(environment, *agos):
    for ago in agos:
        ProbeRound.objects.create(
            organisation=environment.organisation, environment=environment, at=seconds_ago(ago), requests=1, failures=1
        )


@pytest.mark.parametrize("case", ["recovered", "in breach", "affected again"])
def test_resolved_incident_keeps_its_result(environment, incident, case):
    resolved_at, recovered_at = lifecycle.resolve(incident, by=SYSTEM).resolved_at, seconds_ago(300)
    store_failed_rounds(environment, 580, 570)
    affected_at = seconds_ago(590 if case == "recovered" else 200)
    incident = migrate(incident, affected_at, recovered_at, is_breached=case == "in breach")
    expected = {"recovered": recovered_at, "in breach": None, "affected again": resolved_at}
    assert get_recovery(incident).recovered_at == expected[case]
    assert not environment.conditions.filter(kind="checks").exists()


@pytest.mark.parametrize("has_list", [True, False])
@pytest.mark.parametrize(("failed_agos", "blind_spot"), [((580, 570), None), ((), BlindSpot.NOT_MEASURED)])
def test_open_incident_keeps_the_breach_that_its_checks_show(environment, incident, has_list, failed_agos, blind_spot):
    store_failed_rounds(environment, *failed_agos)
    since, until = seconds_ago(590), seconds_ago(300)
    incident = migrate(incident, since, until, **({"breaches": [[since, until]]} if has_list else {}))
    assert get_recovery(incident).recovered_at == until
    assert assess_recoveries([get_row(incident)])[0].blind_spot == blind_spot


def test_lasting_breach_and_new_failure_are_kept(environment, incident):
    store_failed_rounds(environment, 580, 570)
    since = seconds_ago(590)
    failures = {str(environment.pk): {"started_at": since, "detected_at": since}}
    incident = migrate(incident, since, None, failures, is_breached=True, breaches=[[since, None]])
    (recovery,) = assess_recoveries([get_row(incident)])
    assert (recovery.blind_spot, recovery.ended_at, get_present_failure(incident).started_at) == (None, None, since)
    assert not environment.conditions.get(kind="checks").has_recovered
