"""Reads stored samples as totals, series and chart points."""

from apps.health.samples.current_errors import CurrentErrors, RecentRound
from apps.health.samples.error_rate import (
    MAX_FAILURE_GAP,
    MAX_WINDOW,
    MIN_RECOVERY_TIME,
    MIN_WINDOW,
    find_streak_start,
    get_max_failure_gap,
)
from apps.health.samples.readings import (
    FailureRate,
    Point,
    Readings,
    add_baseline,
    exceeds_threshold,
    get_current_errors,
    get_error_rate_series,
    get_failure_rates,
    get_readings,
    get_recent_error_rates,
    is_stale,
    list_latest_rounds,
)
from apps.health.samples.rounds import (
    RoundTotals,
    build_maintenance_round,
    build_round,
    filter_measured,
    get_current_totals,
    get_totals_before,
    list_failure_times,
    to_response_samples,
    to_samples,
)
from apps.health.samples.series import SeriesKey, count_errors, count_latest_errors, group_by_series
from apps.health.samples.source_changes import find_last_change, get_error_threshold_at, match_connection_changes
