"""What is counted, from which moment to which, and what stays out of it."""

from __future__ import annotations

from datetime import UTC, date, datetime

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from apps.accounts.visibility import EVERYTHING, Sight
from apps.deployments import lifecycle
from apps.detection.models import Alarm
from apps.metrics.counts import cases
from apps.metrics.measures import BY_NAME
from apps.metrics.report import report
from apps.metrics.selection import Chosen, period
from apps.rollbacks.models import Stage
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Unacceptable

MAY, JUNE = datetime(2026, 5, 12, 8, tzinfo=UTC), datetime(2026, 6, 3, 8, tzinfo=UTC)


def chosen(past, **more):
    return Chosen(past.organisation, more.pop("sight", EVERYTHING), date(2026, 5, 1), date(2026, 6, 30), **more)


def values(figures):
    return {figure.measure.name: (figure.value, figure.counted.cases) for figure in figures}


def test_each_figure_goes_from_its_own_moment_to_its_own_moment(past):
    for noticed, decided, took, lasted in ((2, 1, 3, 10), (4, 3, 5, 20), (9, 8, 7, 60)):
        past.rollback(past.incident(MAY, noticed, lasted), decided, took)
    again = past.incident(JUNE, 1, 8)
    past.rollback(again, 1, 2, state="failed")
    past.rollback(again, 4, 3)
    found = report(chosen(past))
    assert values(found.months[0].figures) == {
        "notice": (4, 3), "decide": (3, 3), "recover": (5, 3), "close": (20, 3), "success": (100, 3),
        "false": (None, 0), "loss": (0, 3), "affected": (None, 0),
    }  # fmt: skip
    # Of the two rollbacks of June only the first was the decision, and only the second went back.
    assert values(found.months[1].figures) == {
        "notice": (1, 1), "decide": (1, 1), "recover": (3, 1), "close": (8, 1), "success": (50, 2),
        "false": (None, 0), "loss": (0, 2), "affected": (None, 0),
    }  # fmt: skip
    assert values(found.whole)["success"] == (80, 5)


def test_what_says_nothing_of_a_figure_is_left_out_of_it(past):
    past.incident(MAY, noticed=0, lasted=None)  # nobody named its beginning, and it goes on
    refused = past.incident(MAY)
    past.rollback(refused, state="cancelled", took=None)
    never_sent = past.rollback(past.incident(MAY), state="cancelled")
    type(never_sent).objects.filter(pk=never_sent.pk).update(first_call_at=None)
    assert values(report(chosen(past)).whole) == {
        "notice": (2, 2), "decide": (1, 2), "recover": (None, 0), "close": (12, 2), "success": (0, 1),
        "false": (None, 0), "loss": (0, 1), "affected": (None, 0),
    }  # fmt: skip


def test_a_rollback_whose_service_was_not_well_afterwards_did_not_succeed(past):
    for state in ("failed", "passed"):
        run = past.rollback(past.incident(MAY))
        Stage.objects.create(
            organisation=past.organisation, rollback=run, position=1, title="After", begins_at=MAY, ends_at=JUNE,
            state=state,
        )  # fmt: skip
    assert values(report(chosen(past)).whole)["success"] == (50, 2)


def test_a_false_alarm_is_one_that_somebody_judged_so(past):
    for right in (True, False, None):
        incident = past.incident(MAY)
        Alarm.objects.create(
            organisation=past.organisation, incident=incident, told="Errors", severity="P1", right=right
        )
    assert values(report(chosen(past)).whole)["false"] == (50, 2)
    assert [one.alarm.right for one in cases(chosen(past), BY_NAME["false"], missing=5)] == [False]


def test_losses_and_affected_users_are_counted(past):
    for share in (5.0, 20.0, 80.0):
        incident = past.incident(MAY)
        type(incident).objects.filter(pk=incident.pk).update(affected_users_percent=share)
    past.rollback(incident, question=past.agreed_to("Orders since noon are gone."))
    past.rollback(past.incident(MAY))
    found = {figure.measure.name: figure for figure in report(chosen(past)).whole}
    assert (found["loss"].value, found["loss"].state, found["affected"].value) == (50, "missed", 20)
    assert {one.took for one in cases(chosen(past), BY_NAME["affected"], missing=10)} == {20, 80}


def test_practice_is_counted_apart(past):
    staging = lifecycle.create_environment(past.environment.service, by=SYSTEM, name="staging", kind="staging")
    past.incident(MAY, noticed=3)
    past.elsewhere(staging).incident(MAY, noticed=7)
    assert values(report(chosen(past)).whole)["notice"] == (3, 1)
    assert values(report(chosen(past, practice=True)).whole)["notice"] == (7, 1)


def test_it_can_be_narrowed_and_grouped(past):
    past.rollback(past.incident(MAY, 3, severity="P0"), playbook="git-revert")
    past.rollback(past.incident(MAY, 5))
    past.incident(MAY, 7)
    assert values(report(chosen(past, severity="P0")).whole)["notice"] == (3, 1)
    assert values(report(chosen(past, playbook="back-again")).whole)["notice"] == (5, 1)
    assert values(report(chosen(past, service="another")).whole)["notice"] == (None, 0)
    by_playbook = report(chosen(past), "playbook").rows
    assert [(row.label, row.figures[0].value) for row in by_playbook] == [
        ("without a rollback", 7), ("back-again", 5), ("git-revert", 3),
    ]  # fmt: skip
    assert [row.group for row in report(chosen(past), "severity").rows] == ["P0", "P1"]


def test_who_sees_no_service_counts_nothing_of_it(past):
    past.rollback(past.incident(MAY))
    assert report(chosen(past, sight=Sight())).empty
    seen = Sight(services=frozenset({past.environment.service_id}))
    assert not report(chosen(past, sight=seen)).empty


def test_a_month_begins_where_the_organisation_is(past):
    past.organisation.time_zone = "Australia/Melbourne"
    past.incident(datetime(2026, 5, 31, 15, tzinfo=UTC))  # 1 June there
    months = report(chosen(past)).months
    assert [(row.label, row.cases) for row in months] == [("May 2026", 0), ("Jun 2026", 1)]


def test_the_target_of_a_chosen_playbook_comes_before_the_usual_one(past):
    past.rollback(past.incident(MAY, noticed=8))
    assert [figure.state for figure in report(chosen(past)).whole][:2] == ["missed", "met"]
    with_its_own = report(chosen(past, playbook="back-again")).whole
    assert [(one.aim.value, one.aim.whose, one.state) for one in with_its_own][:1] == [(10, "Back again", "met")]


def test_the_cases_behind_a_figure_are_those_that_were_counted(past):
    slow, quick = past.incident(MAY, noticed=9), past.incident(MAY, noticed=1)
    failed = past.rollback(slow, state="failed")
    past.rollback(quick)
    notice, success = BY_NAME["notice"], BY_NAME["success"]
    assert set(cases(chosen(past), notice)) == {slow, quick}
    assert list(cases(chosen(past), notice, missing=5)) == [slow]
    assert list(cases(chosen(past), success, missing=95)) == [failed]


def test_it_costs_the_same_however_many_there_are(past):
    def queries():
        with CaptureQueriesContext(connection) as asked:
            report(chosen(past), "service")
        return len(asked)

    past.rollback(past.incident(MAY))
    before = queries()
    for _ in range(20):
        past.rollback(past.incident(JUNE))
    assert queries() == before <= 8


def test_a_period_that_cannot_be_is_refused():
    today = date(2026, 6, 15)
    assert period(None, None, today) == (date(2025, 7, 1), today)
    for since, until in ((today, date(2026, 6, 1)), (date(1, 1, 1), None), (None, date(9999, 12, 31))):
        with pytest.raises(Unacceptable):
            period(since, until, today)


def test_what_took_less_than_no_time_meets_no_target(past):
    """A clock was set back meanwhile."""
    past.rollback(past.incident(MAY, 2, -170), 1, -180)
    found = values(report(chosen(past)).whole)
    assert (found["recover"], found["close"], found["success"]) == ((None, 0), (None, 0), (100, 1))
