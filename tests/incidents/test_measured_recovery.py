"""When measurements may stand in for an open incident's resolution."""

from dataclasses import asdict

import pytest
import time_machine

from apps.core.clock import frozen_at
from apps.detection.alarms.user_reports import create_report
from apps.detection.models import UserReport
from apps.health.conditions import TriggerFigures
from apps.health.models import ConditionKind
from apps.incidents import lifecycle
from apps.incidents.impact import (
    BlindSpot,
    ImpactChange,
    add_environments,
    assess_recoveries,
    list_affected_environments,
    recovery,
    set_impacts,
)
from apps.incidents.impact.measured_recovery import DATA_OPERATIONS
from apps.incidents.lifecycle.merging import merge
from apps.incidents.models import Incident
from apps.playbooks.definition import EffectKind, Operation, Symptom
from apps.rollbacks.events import RECOVERY_OPTION_CHOSEN
from apps.timeline.audit_log import SYSTEM, record_event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.health.support.evidence import deploy, fail_verification, record_rounds, seconds_ago
from tests.incidents.support.recoveries import declare_earlier, store_failure, store_recovery
from tests.metrics.history_builder import HistoryBuilder
from tests.providers.factories import ConnectionFactory


@pytest.fixture
def commander(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin", "incident-commander"])


@pytest.fixture
def recovered(environment):
    deploy(environment, "v2", ago=9000)
    incident = declare_earlier(environment, ago=3600)
    store_failure(incident, ago=3595, until_ago=3000)
    return incident


def assess(incident, index=0):
    rows = list_affected_environments(Incident.objects.get(pk=incident.pk))
    return assess_recoveries(rows)[index]


def test_failure_ends_with_the_recovery_that_the_portal_records(environment):
    deploy(environment, "v1", ago=9000)
    record_rounds(environment, "xxxxxx", ago=400)
    incident = declare_earlier(environment, ago=420)
    with frozen_at(seconds_ago(400)), time_machine.travel(seconds_ago(400)):
        recovery.record_recoveries()
    assert (assess(incident).blind_spot, assess(incident).ended_at) == (None, None)

    record_rounds(environment, "........")
    recovery.record_recoveries()

    assert assess(incident).ended_at


@pytest.mark.parametrize(
    ("release_ago", "breach_ago", "blind_spot"),
    [(9000, 3400, None), (9000, 3000, BlindSpot.NOT_MEASURED), (3500, 3400, BlindSpot.NOT_MEASURED)],
)
def test_breach_must_closely_follow_the_declaration_under_one_release(environment, release_ago, breach_ago, blind_spot):
    deploy(environment, "v1", ago=release_ago)
    incident = declare_earlier(environment, ago=3600)
    store_failure(incident, ago=breach_ago, until_ago=1000)

    assert assess(incident).blind_spot == blind_spot
    assert bool(assess(incident).ended_at) is (blind_spot is None)


def test_failed_verification_without_a_breach_ends_when_its_release_is_replaced(environment):
    deploy(environment, "v1", ago=3700)
    fail_verification(environment, ago=3600)

    incident = declare_earlier(environment, ago=3600)
    assert (assess(incident).blind_spot, assess(incident).ended_at) == (None, None)

    deploy(environment, "v2", ago=3590)
    assert assess(incident).ended_at == environment.live_since

    recovery.withdraw_inferred(incident)
    assert assess(incident).blind_spot == BlindSpot.IMPACT_REPORTED


@pytest.mark.parametrize(("declared_ago", "blind_spot"), [(79_000, None), (60, BlindSpot.IMPACT_REPORTED)])
def test_early_start_does_not_make_a_long_ended_failure_the_incidents_own(environment, declared_ago, blind_spot):
    deploy(environment, "v1", ago=81_000)
    fail_verification(environment, ago=80_900)
    deploy(environment, "v2", ago=80_000)
    incident = declare_earlier(environment, ago=90_000)
    Incident.objects.filter(pk=incident.pk).update(declared_at=seconds_ago(declared_ago))

    assert assess(incident).blind_spot == blind_spot


@pytest.mark.parametrize(("declared_ago", "blind_spot"), [(8500, None), (3600, BlindSpot.NOT_MEASURED)])
def test_regression_ends_when_its_release_passes(environment, declared_ago, blind_spot):
    deploy(environment, "v1", ago=9000)
    fail_verification(environment, ago=8900)
    environment.live_periods.get().observations.create(
        organisation=environment.organisation,
        attempt=2,
        state="verified",
        created_at=seconds_ago(8000),
        started_at=seconds_ago(8000),
        finished_at=seconds_ago(7700),
    )
    incident = declare_earlier(environment, ago=declared_ago)
    deploy(environment, "v2", ago=600)

    assert assess(incident).blind_spot == blind_spot


def test_replaced_failure_has_not_ended_while_its_alert_fires(environment):
    deploy(environment, "v1", ago=3700)
    fail_verification(environment, ago=3600)
    incident = declare_earlier(environment, ago=3600)
    deploy(environment, "v2", ago=3590)
    source = ConnectionFactory(organisation=incident.organisation)
    incident.alerts.create(organisation=incident.organisation, connection=source, environment=environment, key="5xx")
    assert assess(incident).ended_at is None

    incident.alerts.update(ended_at=seconds_ago(0))

    assert assess(incident).ended_at


def test_alert_alone_is_not_measured(environment):
    incident = declare_earlier(environment, ago=3600)
    store_recovery(incident, seconds_ago(3000))

    assert assess(incident).blind_spot == BlindSpot.NOT_MEASURED


@pytest.mark.parametrize(
    ("is_warning", "counts_reports", "blind_spot"),
    [(False, False, None), (True, False, BlindSpot.NOT_MEASURED), (False, True, BlindSpot.NOT_MEASURED)],
)
def test_trigger_counts_only_if_it_measures_a_breach(environment, is_warning, counts_reports, blind_spot):
    incident = declare_earlier(environment, ago=3600)
    figures = TriggerFigures("5xx", "", is_warning=is_warning, counts_reports=counts_reports)
    environment.conditions.create(
        organisation=environment.organisation,
        kind=ConditionKind.TRIGGER,
        since=seconds_ago(3600),
        last_seen_at=seconds_ago(3100),
        until=seconds_ago(3000),
        figures=asdict(figures),
    )

    assert assess(incident).blind_spot == blind_spot


@pytest.mark.parametrize(("report_ago", "blind_spot"), [(3200, None), (2000, BlindSpot.IMPACT_REPORTED)])
def test_user_report_counts_only_outside_a_measured_failure(environment, recovered, commander, report_ago, blind_spot):
    create_report(environment, by=commander)
    UserReport.objects.update(reported_at=seconds_ago(report_ago))
    assert assess(recovered).blind_spot == blind_spot

    store_failure(recovered, ago=1000, until_ago=500)

    assert assess(recovered).blind_spot == blind_spot


@pytest.mark.parametrize(("severity", "blind_spot"), [("P0", BlindSpot.IMPACT_REPORTED), ("P2", None)])
def test_only_a_raised_severity_reports_impact(recovered, commander, severity, blind_spot):
    lifecycle.change_severity(recovered, by=commander, severity=severity)

    assert assess(recovered).blind_spot == blind_spot


def test_stated_impact_counts_only_in_its_environment(environment, recovered, commander):
    other = EnvironmentFactory(service=environment.service, name="eu")
    add_environments(recovered, [other], by=commander)
    set_impacts(recovered, [ImpactChange(other, impact="degraded")], by=commander)
    assert assess(recovered).ended_at
    assert assess(recovered, 1).blind_spot == BlindSpot.NOT_MEASURED

    set_impacts(recovered, [ImpactChange(environment, impact="degraded")], by=commander)

    assert assess(recovered).blind_spot == BlindSpot.IMPACT_REPORTED


def test_reopening_reports_impact(recovered, commander):
    lifecycle.resolve(recovered, by=commander)
    lifecycle.reopen(recovered, by=commander, reason="Exports are empty")

    assert assess(recovered).blind_spot == BlindSpot.IMPACT_REPORTED


def test_merged_duplicate_that_checks_never_saw_counts(environment, recovered, commander):
    survivor = merge(declare_earlier(environment, ago=2000), recovered, by=commander)
    store_failure(survivor, ago=1000, until_ago=500)

    assert assess(survivor).blind_spot == BlindSpot.NOT_MEASURED


@pytest.mark.parametrize(
    ("operation", "blind_spot"), [("restore_data", BlindSpot.DATA_OR_PRIVACY), ("roll_back", None)]
)
def test_approved_restore_concerns_data(environment, recovered, operation, blind_spot):
    HistoryBuilder(environment).rollback(recovered, operation=operation)

    assert assess(recovered).blind_spot == blind_spot


def test_every_operation_on_data_is_listed():
    assert set(DATA_OPERATIONS) == {operation for operation in Operation if operation.kind == EffectKind.DATA}


def test_latest_triage_answer_decides_whether_it_concerns_data(recovered):
    for symptom, blind_spot in [(Symptom.DATA, BlindSpot.DATA_OR_PRIVACY), (Symptom.ERRORS, None)]:
        answers = {"wrong": symptom, "percent": None, "fix": None, "workaround": None}
        details = {"name": "Roll back", "against": "", "reason": "Fastest", "answers": answers}
        record_event(RECOVERY_OPTION_CHOSEN, recovered, details, by=SYSTEM, incident=recovered)

        assert assess(recovered).blind_spot == blind_spot
