"""What follows a run for people: the next playbook where it has failed, where to write it down, whom to tell."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from apps.approvals.models import Debt, Question
from apps.approvals.requests import escalation
from apps.checklists.models import Checklist
from apps.rollbacks.models import Rollback
from apps.timeline.clock import database_now
from apps.timeline.models import Event
from tests.accounts.conftest import program, sign_in

RECOVERY = """
version: 1
slug: disaster-recovery
name: Disaster recovery
approvals: {all_of: [founder, client-success-lead]}
inputs: {impact: {title: Impact}, reason: {title: Why}, copy: {title: Which copy}}
steps:
  - {name: Restore it by hand, human: Restore it.}
"""
FAILS = """
version: 1
slug: shop-rollback
name: Shop rollback
owner: Client success lead
approvals: {all_of: [founder, client-success-lead]}
inputs: {impact: {title: Impact}}
steps:
  - name: Put the previous version back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
    %s
%s
checklists:
  - {title: Before it starts, when: before, items: [Call the shop]}
  - {title: Meanwhile, when: during, items: [Watch the orders]}
records: [The change log]
"""
NOBODY_AT_P1 = """
version: 1
slug: at-once
name: At once
approvals:
  all_of: [founder]
  by_severity: {P1: {all_of: [], told_after: [founder, client-success-lead]}}
steps: [{name: Look at it, human: Look.}]
"""
CALLS = """
version: 1
slug: calls
name: Calls
approvals: {all_of: [founder], ladder: [{minutes: 10, roles: [client-success-lead]}]}
steps: [{name: Look at it, human: Look.}]
"""


@pytest.mark.parametrize(
    ("of_the_step", "of_the_playbook", "because"),
    [
        ("if_it_fails: disaster-recovery", "", "Step 1 has not worked"),
        ("", "if_it_fails: disaster-recovery", "This run has not worked"),
        ("if_it_fails: there-is-none", "", None),
    ],
)
def test_after_a_failure_the_page_and_the_api_go_on_with_the_planned_playbook(
    stage: Any, of_the_step: str, of_the_playbook: str, because: str | None
) -> None:
    stage.publish(RECOVERY)
    rollback = stage.approve(stage.propose(FAILS % (of_the_step, of_the_playbook), impact="Nobody can pay"))
    stage.outside.fault(kind="status", slug="vercel", status=422, times=9)
    assert stage.run(rollback).state == "failed"
    offered = program(stage.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()["go_on_with"]
    if because is None:
        assert offered is None
        return
    assert (offered["playbook"], offered["because"]) == ("disaster-recovery", because)
    browser = sign_in(stage.rae)
    assert "Propose Disaster recovery" in browser.get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Propose Disaster recovery" in browser.get(stage.incident.get_absolute_url()).content.decode()
    form = browser.get(offered["html_url"]).context
    assert (form["incident"], form["chosen"][0].slug) == (stage.incident, "disaster-recovery")
    filled = {one["wanted"].name: one["value"] for one in form["inputs"]}
    assert filled == {"impact": "Nobody can pay", "reason": rollback.reason, "copy": ""}


def test_what_people_tick_is_opened_before_during_and_after_a_run(stage: Any) -> None:
    def titles() -> list[str]:
        return list(Checklist.objects.order_by("position").values_list("title", flat=True))

    rollback = stage.propose(FAILS % ("", ""))
    assert titles() == ["Before it starts"]
    stage.approve(rollback)
    assert titles() == ["Before it starts", "Meanwhile"]
    stage.outside.fault(kind="status", slug="vercel", status=422, times=9)
    stage.run(rollback)
    written = Checklist.objects.get(title="Write it down").items.all()
    assert [(item.text, item.role) for item in written] == [
        ("The change log", ""),
        ("Review the playbook “Shop rollback”, revision 1: what was missing or wrong?", "client-success-lead"),
    ]


def test_who_was_not_asked_owes_it_to_read_of_it(stage: Any) -> None:
    rollback = stage.propose(NOBODY_AT_P1)
    assert rollback.state == "queued"
    told = Debt.objects.filter(question=rollback.question).order_by("person__name")
    assert [debt.person for debt in told] == [stage.ava, stage.cleo]


def test_the_playbooks_own_ladder_is_climbed(stage: Any) -> None:
    rollback: Rollback = stage.propose(CALLS)
    assert escalation.climb() == 0
    Question.objects.filter(pk=rollback.question_id).get().rungs.update(at=database_now() - timedelta(seconds=1))
    assert escalation.climb() == 1
    called = Event.objects.get(kind="question.rung_reached", subject_id=str(rollback.question_id))
    assert called.details["people"] == [str(stage.cleo.pk)]
