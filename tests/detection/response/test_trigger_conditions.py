"""When a met trigger's condition opens and ends."""

import pytest

from apps.detection.monitors import watch_polling, watches
from apps.detection.monitors.trigger import OFF, MetricReading
from apps.health.conditions import list_open_conditions
from apps.releases.tracking import record_went_live
from apps.timeline.audit_log import SYSTEM
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now


def list_met(watch):
    return [row for row in list_open_conditions([watch.environment_id])[watch.environment_id] if row.kind == "trigger"]


@pytest.fixture
def condition(calm_scenario, watch):
    file_reports(calm_scenario)
    poll_watch_now(watch)
    (condition,) = list_met(watch)
    return condition


@pytest.mark.parametrize(("value", "has_recovered"), [(None, False), (0, True)])
def test_only_a_reading_within_the_threshold_is_a_recovery(watch, condition, monkeypatch, value, has_recovered):
    monkeypatch.setattr(watch_polling, "read_metric", lambda *args: MetricReading("A reading.", value, threshold=1))
    poll_watch_now(watch)
    condition.refresh_from_db()
    assert (condition.has_recovered, condition.is_open) == (has_recovered, not has_recovered)


@pytest.mark.parametrize("change", ["switched off", "monitoring ended", "release replaced"])
def test_condition_ends_without_waiting_for_a_reading(calm_scenario, watch, condition, change):
    if change == "switched off":
        watches.set_mode(watch, by=calm_scenario.rae, key=condition.subject.split(":")[1], mode=OFF)
    elif change == "monitoring ended":
        watches.end(watch, by=calm_scenario.rae)
    else:
        record_went_live(watch.environment, calm_scenario.good, by=SYSTEM, pinned=False)
    assert list_met(watch) == []
