"""The metrics pages, CSV export and API return the same numbers."""

from __future__ import annotations

import csv
import io
from datetime import timedelta

import pytest
from django.test import Client
from django.utils import timezone

from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.metrics.metric_targets import get_effective_targets, set_targets
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory

pytestmark = pytest.mark.core


def test_empty_page_explains_metrics(browser_for, ian, environment):
    figures = browser_for(ian).get("/incident-metrics/").context["figures"]
    assert [figure.label for figure in figures[:3]] == ["No data"] * 3
    text = browser_for(ian).get("/incident-metrics/performance/").text
    assert "Time from the start of the incident until it was declared" in text


def test_page_shows_met_and_missed_targets_and_lists_cases(browser_for, ian, history):
    now = timezone.now()
    # Minutes to detect and to decide: the medians are 3 and 6.
    for noticed, decided in ((2, 4), (3, 6), (4, 9)):
        history.rollback(history.incident(now, noticed), decided)
    browser = browser_for(ian)
    report = browser.get("/incident-metrics/performance/").context["report"]
    # The default targets are 5 minutes to detect and 2 minutes to decide.
    assert "On target: time to declare" in report.verdict
    assert "Off target: time to decide" in report.verdict
    assert (report.overall[1].value_label, report.overall[1].state) == ("6m", "missed")
    # `missing=1` lists only the cases that missed the target, each with its "RB-" reference.
    cases_html = browser.get("/incident-metrics/decide/", {"missing": 1}).content.decode()
    assert cases_html.count("RB-") == 3
    assert "Target: 2m" in cases_html


def test_preset_is_compared_with_the_previous_period(browser_for, ian, history):
    for days_ago, minutes in ((1, 2), (2, 4), (45, 5), (70, 60)):
        history.rollback(history.incident(timezone.now() - timedelta(days=days_ago)), took=minutes)
    context = browser_for(ian).get("/incident-metrics/", {"period": "30d"}).context
    duration = context["figures"][1]
    assert (duration.label, duration.change_label, duration.has_improved) == ("3m", "2m", True)
    assert [column.total for column in context["severity_chart"].columns] == [0, 2, 0, 0]
    assert [column.values[1] for column in context["rollback_chart"].columns] == [4, 2]


@pytest.mark.parametrize(
    "query",
    [
        "period=never",
        "since=soon",
        "since=2000-01-01&until=2000-01-01",
        "until=0001-01-01",
        "service=none",
        "of=practice",
    ],
)
def test_unusual_selection_still_renders(browser_for, ian, environment, query):
    browser = browser_for(ian)
    for path in ("", "performance/", "recover/"):
        assert browser.get(f"/incident-metrics/{path}?{query}").status_code == 200


def test_csv_and_api_return_same_metrics(browser_for, api_client_for, ian, history):
    # Detected after 2.5 minutes and recovered in 4; by default, deciding takes 1 minute and closing 12.
    history.rollback(history.incident(timezone.now(), noticed=2.5), took=4)
    rows = list(
        csv.DictReader(io.StringIO(browser_for(ian).get("/incident-metrics/", {"format": "csv"}).content.decode()))
    )
    assert {row["figure"]: row["value"] for row in rows if row["group"] == "whole period"} == {
        "Time to detect": "2.5",
        "Time to decide": "1",
        "Time to recover": "4",
        "Time to close": "12",
        "Rollback success rate": "100",
        "False positive rate": "",
        "Rollbacks with data loss": "0",
        "Affected users": "",
    }
    body = api_client_for(ian).get("/metrics", by="severity").json()
    # The same metrics in the same order as the CSV; None means no data.
    assert [row["value"] for row in body["metrics"]] == [2.5, 1, 4, 12, 100, None, 0, None]
    assert [row["group"] for row in body["groups"]] == ["P1"]
    assert api_client_for(ian).get("/metrics/notice/samples").json()["items"][0]["minutes"] == 2.5
    assert api_client_for(ian).get("/metrics", since="2026-02-01", until="2026-01-01").status_code == 422
    assert api_client_for(ian).get("/metrics/nothing/samples").status_code == 404


def test_stakeholder_cannot_view_metrics(browser_for, stella, environment):
    for path in (
        "/incident-metrics/",
        "/incident-metrics/performance/",
        "/incident-metrics/notice/",
        "/incident-metrics/targets/",
    ):
        assert browser_for(stella).get(path).status_code == 403


def test_api_sets_every_target_that_it_lists(api_client_for, environment):
    rae = PersonFactory(organisation=environment.organisation, roles=["reliability-partner"])
    api = api_client_for(rae, ("read", "admin"))

    def put_targets(values):
        response = Client().put("/api/v1/targets", values, content_type="application/json", headers=api.headers)
        assert response.status_code == 200, response.content
        return {name: target["value"] for name, target in response.json().items()}

    defaults = {name: target["value"] for name, target in api.get("/targets").json().items()}
    assert defaults["loss"] == 0
    for values in (dict.fromkeys(defaults, 7), defaults):
        assert put_targets(values) == values


def test_setting_targets_requires_publish_permission(browser_for, ian, environment):
    organisation = environment.organisation
    rae = PersonFactory(organisation=organisation, roles=["reliability-partner"])
    with pytest.raises(ForbiddenError):
        # "notice" is the time to detect, in minutes; "success" is a percentage, so 101 is invalid.
        set_targets(organisation, by=ian, targets={"notice": 3})
    with pytest.raises(InvalidInputError):
        set_targets(organisation, by=rae, targets={"success": 101})
    browser_for(rae).post("/incident-metrics/targets/", {"notice": "3", "success": ""})
    targets = get_effective_targets(organisation)
    # The source is "yours" for the organisation's own target and "usual" for the default.
    assert (targets["notice"].value, targets["notice"].source, targets["success"].source) == (3, "yours", "usual")
    assert (
        Event.objects.get(kind="targets.changed").text == f"{rae.name} updated the metric targets: time to declare 3m"
    )
