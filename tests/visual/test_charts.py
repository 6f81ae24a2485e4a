"""The chart tags, without a browser."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

import pytest
import time_machine
from django.utils import timezone

from apps.metrics.chart_data import Column, ColumnChart, Series
from apps.portal.templatetags.charts import error_chart, sparkline
from apps.portal.templatetags.column_charts import bar_chart, line_chart

NOW = datetime(2026, 8, 18, 4, 14, 48, tzinfo=UTC)
SERIES = [Series("Succeeded", "series-soft"), Series("Failed", "series-danger")]


@pytest.fixture(autouse=True)
def frozen_sydney_time():
    with timezone.override("Australia/Sydney"), time_machine.travel(NOW, tick=False):
        yield


def build_points(*values):
    return [(NOW - timedelta(minutes=len(values) - index), value) for index, value in enumerate(values, start=1)]


def build_event(label, minutes_ago, **options):
    return {"at": NOW - timedelta(minutes=minutes_ago), "label": label, **options}


def get_path(html, series):
    return re.search(f'class="chart-line series-{series}" d="([^"]*)"', html)[1]


def list_labels(html):
    return re.findall(r'class="chart-label"[^>]*>([^<]*)', html)


def list_y_labels(html):
    return re.findall(r'<text x="-8"[^>]*>([^<]*)', html)


def test_chart_has_both_axes_and_a_text_alternative():
    html = error_chart(build_points(0.2, 36, 34.2), [build_event("v2.31.0", 1, rest="live")], 1.0, NOW)
    assert "Last value 34.2%. Peak 36%. Threshold 1%. v2.31.0 live at 14:13 AEST." in html
    assert list_y_labels(html) == ["0%", "20%", "40%"]
    assert ">14:14</tspan>" in html
    assert ' style="' not in html


def test_chart_of_several_days_is_labelled_with_dates():
    assert ">16 Aug<" in error_chart([(NOW - timedelta(days=4), 1), (NOW, 2)])


def test_line_is_red_only_above_the_threshold():
    html = error_chart(build_points(0, 0, 40, 0, 0), (), 1.0, NOW, height=100)
    assert get_path(html, "danger") == "M25,100 50,0 75,100"
    assert get_path(html, "neutral") == "M0,100 25,100M75,100 100,100"


@pytest.mark.parametrize("tag", [error_chart, sparkline])
def test_downsampling_keeps_gaps_and_spikes(tag):
    html = tag(build_points(*[0] * 5001, None, *[0] * 5001, 50, *[0] * 1000), limit=1.0)
    assert get_path(html, "neutral").count("M") == 3  # "M" starts a line, after the gap and after the spike
    assert get_path(html, "danger")
    assert len(html) < 8000


@pytest.mark.parametrize("values", [(), (None,), (0.0,), (100.0, 100.0), (None, None, 5.0)])
def test_edge_case_series_render(values):
    has_data = any(value is not None for value in values)
    assert ("<svg" in error_chart(build_points(*values))) == has_data
    assert ("<svg" in sparkline(build_points(*values))) == has_data


def test_two_events_are_labelled_and_all_have_tooltips():
    events = [
        build_event("v2.31.0", 20, rest="deployed"),
        build_event("Declared", 10),
        build_event("Rollback sent", 2, dotted=True),
        build_event("Completed", 1),
    ]
    html = error_chart(build_points(*[5] * 30), events, 1.0, NOW)
    assert list_labels(html) == ["v2.31.0 deployed", "Rollback sent"]
    assert html.count("<title>") == len(events)


def test_label_that_would_collide_is_omitted():
    html = error_chart(build_points(*[5] * 30), [build_event("v" * 200, 1), build_event("Declared", 0)], 1.0, NOW)
    assert list_labels(html) == ["Declared"]


def test_event_labels_are_escaped():
    assert list_labels(error_chart(build_points(1, 2), [build_event("<b>x", 0)])) == ["&lt;b&gt;x"]


def test_missing_last_reading_has_no_dot_and_keeps_events():
    html = error_chart(build_points(1, 2, None), [build_event("Deployed", 0)], 1.0, NOW)
    assert list_labels(html) == ["Deployed"]
    assert "No current data" in html
    assert "chart-point" not in html


def test_bar_chart_stacks_series_on_a_whole_number_axis():
    columns = [Column("Jul", [1, 1], "2 in July"), Column("Aug", [0, 0], "0 in August")]
    html = bar_chart(ColumnChart("Releases", SERIES, columns, "No releases"))
    assert re.findall(r'<rect[^>]* y="([\d]+)', html) == ["100", "0"]
    assert list_y_labels(html) == ["0", "1", "2"]
    assert "2 in July. 0 in August." in html


@pytest.mark.parametrize("tag", [bar_chart, line_chart])
def test_chart_without_columns_shows_its_empty_text(tag):
    assert "No releases" in tag(ColumnChart("Releases", SERIES, [], "No releases"))
