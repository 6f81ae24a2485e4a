"""Trigger evaluation over successive polls."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.detection.monitors.measurement import is_readable, read_metric
from apps.detection.monitors.trigger import (
    MetricReading,
    TriggerState,
    evaluate_trigger,
    get_trigger_key,
    is_measurable,
)
from apps.health.models import ProbeRound
from apps.health.samples.error_rate import find_streak_start
from apps.playbooks.definition.guidance import Trigger
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import create_production_environment
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.core

START = datetime(2026, 8, 18, 3, tzinfo=UTC)
ERROR_RATE_TRIGGER = Trigger("Requests fail", "error_rate_percent", above=5, for_minutes=5)
MINUTE = timedelta(minutes=1)


def evaluate_readings(
    trigger: Trigger, values: Sequence[float | None], interval: timedelta = MINUTE
) -> list[TriggerState]:
    """Return the trigger's state after each of these one-minute readings."""
    states: list[TriggerState] = []
    for number, value in enumerate(values):
        reading = MetricReading("seen", value, 5.0, MINUTE)
        states.append(evaluate_trigger(trigger, reading, states[-1] if states else None, START + number * interval))
    return states


def test_value_must_exceed_threshold_for_whole_duration() -> None:
    # The trigger needs five consecutive one-minute readings above 5. A reading of exactly 5 restarts the count.
    assert [state.met for state in evaluate_readings(ERROR_RATE_TRIGGER, [6, 6, 6, 6, 6])] == [
        False,
        False,
        False,
        False,
        True,
    ]
    assert [state.met for state in evaluate_readings(ERROR_RATE_TRIGGER, [6, 6, 5, 6, 6, 6, 6, 6])] == [
        *[False] * 7,
        True,
    ]


def test_missing_reading_never_fires_and_long_gap_resets_streak() -> None:
    """The trigger needs five minutes above 5. None is a missing reading: one is tolerated; three reset the streak."""
    assert [state.met for state in evaluate_readings(ERROR_RATE_TRIGGER, [6, 6, 6, 6, None])] == [False] * 5
    assert [state.met for state in evaluate_readings(ERROR_RATE_TRIGGER, [6, 6, 6, None, 6])][-1]
    assert not any(state.met for state in evaluate_readings(ERROR_RATE_TRIGGER, [6, 6, None, None, None, 6, 6]))


def test_sparse_polls_do_not_meet_trigger() -> None:
    assert not any(
        state.met for state in evaluate_readings(ERROR_RATE_TRIGGER, [6, 6, 6], interval=timedelta(minutes=3))
    )


def test_windowed_count_fires_immediately_above_threshold() -> None:
    reports = Trigger("Users report it", "critical_reports", above=5, within_minutes=60)
    assert [state.met for state in evaluate_readings(reports, [5, 5.1])] == [False, True]


def test_trigger_state_round_trips_through_row() -> None:
    for state in evaluate_readings(ERROR_RATE_TRIGGER, [6, None, 4]):
        assert TriggerState.from_json(state.as_json()) == state


def test_trigger_key_depends_on_threshold_not_text() -> None:
    assert get_trigger_key(ERROR_RATE_TRIGGER) == get_trigger_key(
        Trigger("Different text", "error_rate_percent", above=5, for_minutes=5)
    )
    assert get_trigger_key(ERROR_RATE_TRIGGER) != get_trigger_key(
        Trigger("Requests fail", "error_rate_percent", above=6, for_minutes=5)
    )
    assert not is_measurable(Trigger("Nobody can sign in"))


def test_built_in_signals_are_measured_over_requested_window(db: None) -> None:
    environment, now = EnvironmentFactory(), timezone.now()
    assert read_metric(environment, Trigger("", "health_check_failures", above=3, within_minutes=5)).value is None
    for minutes in range(8):
        ProbeRound.objects.create(
            organisation_id=environment.organisation_id,
            environment=environment,
            at=now - minutes * MINUTE,
            requests=10,
            failures=5 if minutes in {0, 2, 7} else 0,
        )
    readings = [
        read_metric(environment, Trigger("", "health_check_failures", above=3, within_minutes=5)),
        read_metric(environment, Trigger("", "error_rate_percent", above=5, within_minutes=5)),
        read_metric(environment, Trigger("", "sign_in_failure_percent", above=1)),
        read_metric(environment, Trigger("", "error_rate_percent", above=5, use="errors.error_rate")),
    ]
    # In the last five minutes, 2 of 5 probes and 10 of 50 requests failed.
    assert [reading.value for reading in readings] == [2, 20, None, None]
    assert "No connection provides the metric" in readings[2].text
    assert "No errors connection" in readings[3].text


def test_connections_measure_payment_failures_and_database_health(provider_simulators: Any, db: None) -> None:
    organisation = OrganisationFactory(slug="motion-mavericks")
    connections = {
        role: ConnectionFactory(organisation=organisation, simulators=provider_simulators, provider=provider)
        for role, provider in {"payments": "stripe", "database": "supabase"}.items()
    }
    environment = create_production_environment(organisation, connections=connections)
    payment_trigger = Trigger("Payments fail", "payment_failure_percent", above=50)
    database_trigger = Trigger(
        "The database is down", use="database.health", parameters={"services": ["db"]}, for_minutes=2
    )
    assert is_readable(environment, payment_trigger)
    assert is_measurable(database_trigger)
    # By default, the simulators fail 5% of payments and report no unhealthy database service.
    assert (read_metric(environment, payment_trigger).value, read_metric(environment, database_trigger).value) == (5, 0)
    provider_simulators.update_settings("stripe", failing_payments_percent=60)
    assert read_metric(environment, payment_trigger).value == 60


def test_failure_streak_starts_before_trigger_is_met() -> None:
    # The failure 9 minutes ago is too long before the others to belong to the streak.
    failures = [START - n * MINUTE for n in (1, 2, 4, 9)]
    assert find_streak_start(failures, START) == START - 4 * MINUTE
    assert find_streak_start([], START) == START
