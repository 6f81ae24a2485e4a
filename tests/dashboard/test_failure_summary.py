"""The decision panel's Why: one sentence, and the failing signals before the release and now."""

from dataclasses import replace

import pytest
from django.utils import timezone

from apps.health.samples import CurrentErrors, ErrorSample
from apps.health.signals import Signal, Unit, list_error_signals
from apps.health.status import ERROR_RATE, Health, HealthWarning, Measurement, SourceKind
from apps.health.warning_kinds import WarningKind
from apps.rollbacks.diagnosis import FailureSummary, ProblemKind, StoredDecision
from apps.rollbacks.diagnosis.failure_summary import NO_DATA_TEXT, NO_FAILURE_TEXT, summarize_failure

NOW = timezone.now()
TOTAL, CHECKOUT = (
    Signal("Error rate", 50, checked_path=""),
    Signal("Errors on /checkout", 100, checked_path="/checkout"),
)
ERRORS = Measurement(
    50,
    1,
    "50% error rate",
    NOW,
    metric=ERROR_RATE,
    summary="The error rate is above the threshold",
    source=SourceKind.SYNTHETIC,
    signals=(TOTAL, CHECKOUT),
)
CRASHING = Measurement(1, 0, "worker is crashing", NOW, source=SourceKind.HOST)
TRIGGER = StoredDecision(
    ProblemKind.MET_TRIGGER, "High error rate", "High error rate. 4 reports (threshold: 3).", "", "", "", "", None, NOW
)


def summarize(*measurements, warnings=(), decision=None, failed_version=""):
    return summarize_failure(Health(measurements, warnings=warnings), decision, failed_version, lambda: {"": 0.5})


def measure_latency(path):
    signal = Signal(f"Latency on {path}", 900, Unit.MILLISECONDS, baseline=100)
    return Measurement(900, 300, f"900 ms latency on {path}", NOW, signals=(signal,))


def test_measured_failure_has_a_baseline_only_where_one_was_measured():
    assert summarize(ERRORS, CRASHING) == FailureSummary(
        "The error rate is above the threshold.", ("worker is crashing.",), (replace(TOTAL, baseline=0.5), CHECKOUT)
    )


def test_failed_verification_is_stated_once():
    warning = HealthWarning(WarningKind.VERIFICATION_FAILED, "v2 failed verification")

    summary = summarize(ERRORS, warnings=(warning,), decision=TRIGGER, failed_version="v2")

    assert (summary.headline, summary.details) == ("v2 failed verification.", ())


def test_trigger_states_its_reading_unless_a_signal_shows_it():
    assert summarize(ERRORS, decision=TRIGGER).headline == "The trigger “High error rate” fired."
    assert summarize(decision=TRIGGER) == FailureSummary(TRIGGER.details)


def test_failure_without_room_in_the_table_is_still_stated():
    summary = summarize(ERRORS, *map(measure_latency, ["/a", "/b", "/c"]))

    assert [signal.label for signal in summary.signals] == ["Error rate", "Latency on /a", "Latency on /b"]
    assert summary.details == ("900 ms latency on /c.",)


def test_downtime_of_a_deployment_is_not_called_a_failure():
    warning = HealthWarning(WarningKind.DEPLOYING, "A deployment is in progress")

    assert summarize(ERRORS, warnings=(warning,)).headline == "A deployment is in progress."


@pytest.mark.parametrize(
    ("measurement", "headline"),
    [(replace(ERRORS, stale=True), NO_DATA_TEXT), (replace(ERRORS, value=0), NO_FAILURE_TEXT)],
)
def test_missing_data_is_not_reported_as_health(measurement, headline):
    assert summarize(measurement) == FailureSummary(headline)


@pytest.mark.parametrize(
    ("total_failures", "labels"),
    [(100, ["Error rate"]), (50, ["Error rate", "Errors on /checkout"]), (5, ["Errors on /checkout"])],
)
def test_path_is_listed_only_if_the_total_does_not_show_it(total_failures, labels):
    errors = CurrentErrors(ErrorSample(100, total_failures, NOW), {"/checkout": ErrorSample(5, 5, NOW)}, False, {})

    assert [signal.label for signal in list_error_signals(errors, threshold_percent=10)] == labels
