"""What the pages of a rollback say, what they cost, and what they answer when something is missing or has changed."""

from __future__ import annotations

import re
from typing import Any

import pytest
from django.test import Client
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.models import Question
from apps.checks.models import ProbeRound
from apps.deployments import lifecycle as deployments
from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.playbooks import upkeep
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.progress.timeline import SHOWN, of_run
from apps.rollbacks.views import run_page
from apps.timeline.audit_log import SYSTEM
from tests.accounts.conftest import sign_in
from tests.accounts.factories import PASSWORD
from tests.approvals.conftest import stale
from tests.html import html_of
from tests.rollbacks.conftest import Stage
from tests.rollbacks.test_gates import HOTFIX, at_its_gate
from tests.unguarded import unguarded

MOST_QUERIES = 40

SMALL = """
version: 1
slug: small-rollback
name: Small rollback
approvals: {all_of: [founder, client-success-lead], due_minutes: 5}
steps:
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


def page_of(rollback: Rollback, tail: str = "") -> str:
    return f"/rollbacks/{rollback.pk}/{tail}"


def vote(browser: Client, rollback: Rollback, **given: Any) -> Any:
    """Press Approve, with everything ticked unless said otherwise."""
    wanted = {
        "decision": "approve",
        "plan_hash": rollback.plan_hash,
        "accepts": rollback.question.losses,
        "confirm": rollback.question.confirm,
    }
    return browser.post(page_of(rollback, "approval/"), {**wanted, **given})


@pytest.fixture
def planned(stage: Stage) -> Rollback:
    """A rollback that waits for two approvals."""
    return stage.propose()


def test_the_page_costs_few_queries_before_the_run_and_after_it(
    stage: Stage, planned: Rollback, django_assert_max_num_queries: Any
) -> None:
    browser = sign_in(stage.ava)
    browser.get(page_of(planned))
    with django_assert_max_num_queries(MOST_QUERIES):
        assert browser.get(page_of(planned)).status_code == 200
    stage.run(stage.approve(planned))
    assert planned.state != "awaiting_approval"
    with django_assert_max_num_queries(MOST_QUERIES):
        assert browser.get(page_of(planned)).status_code == 200
    with django_assert_max_num_queries(MOST_QUERIES):
        run_page.fragments(str(planned.pk), "inside")


def test_more_steps_and_attempts_do_not_cost_more_queries(
    stage: Stage, django_assert_num_queries: Any, django_assert_max_num_queries: Any
) -> None:
    small = stage.propose(SMALL)
    with django_assert_max_num_queries(MOST_QUERIES) as few:
        run_page.fragments(str(small.pk), "inside")
    large = stage.propose()
    with django_assert_num_queries(len(few)):
        run_page.fragments(str(large.pk), "inside")


def test_the_timeline_beside_a_run_is_short_and_tells_what_people_need(stage: Stage, planned: Rollback) -> None:
    done = stage.run(stage.approve(planned))
    assert done.state == "succeeded"
    told = run_page.told(Rollback.objects.all()).get(pk=done.pk)
    lines = of_run(told, run_page.context(told)["plan"])
    said = " ".join(f"{line.actor} {line.text}" for line in lines)
    assert len(lines) <= SHOWN
    for wanted in ("Ava approved", "Cleo approved", "Step 2 is done", "Succeeded: Roll back portal", "the gate lets"):
        assert wanted in said
    assert "asking" not in said
    assert "proving that it took effect" not in said


def test_a_form_that_is_sent_twice_asks_once(stage: Stage) -> None:
    playbook = stage.publish(SMALL).playbook.slug
    given = {"incident": stage.incident.pk, "playbook": playbook, "target": stage.good.pk}
    browser = sign_in(stage.rae)
    first, again = (browser.post("/rollbacks/new/", given).url for _ in range(2))
    asked = Rollback.objects.get()
    assert first == again == page_of(asked)
    lifecycle.cancel(asked, by=stage.rae, reason="Not yet")
    assert browser.post("/rollbacks/new/", given).url != first


def test_who_may_cancel_later_finds_the_dialog_on_the_page_that_is_open_already(stage: Stage) -> None:
    running = at_its_gate(stage)
    lifecycle.cancel(running, by=stage.rae, reason="The fix is out")
    browser = sign_in(stage.rae)
    page = browser.get(page_of(running)).content.decode()
    assert 'commandfor="cancel">' not in page.partition("<dialog")[0]
    assert 'id="cancel"' in page
    assert stage.run(running).state == "cancelled"
    assert 'id="cancel"' not in browser.get(page_of(running)).content.decode()


def test_after_an_event_a_reader_gets_the_buttons_of_the_page_for_a_third_of_its_queries(
    stage: Stage, stuck: Rollback, django_assert_max_num_queries: Any
) -> None:
    browser = sign_in(stage.rae)
    with django_assert_max_num_queries(MOST_QUERIES // 3):
        again = browser.get(page_of(stuck, "deeds/"))
    page, parts = (re.sub(r'value="\w{64}"', "", html_of(one)) for one in (browser.get(page_of(stuck)), again))
    assert "Review step 1" in parts
    assert [part for part in re.split(r"</?hx-partial[^>]*>", parts) if part.strip() not in page] == []


def test_a_step_that_is_still_to_come_says_what_it_does_and_not_how_to_undo_it(stage: Stage) -> None:
    page = html_of(sign_in(stage.rae).get(page_of(at_its_gate(stage, HOTFIX.replace(", reliability-partner", "")))))
    assert '<p class="step-line">Slack · text The hotfix goes out.</p>' in page


def test_what_is_not_known_of_a_release_leaves_no_comma_behind(stage: Stage, planned: Rollback) -> None:
    Deployment.objects.update(author="", commit="")
    browser = sign_in(stage.rae)
    for path in (page_of(planned), f"/rollbacks/new/?incident={stage.incident.pk}"):
        text = re.sub(r"<[^>]+>", "", browser.get(path).content.decode())
        assert re.findall(r"\n\s*,.*", text) == []


def test_whoever_is_called_late_reads_everywhere_that_their_answer_still_counts(
    stage: Stage, planned: Rollback
) -> None:
    with unguarded("approvals_question"):
        Question.objects.filter(pk=planned.question_id).update(due_at=timezone.now())
    browser = sign_in(stage.ava)
    page = html_of(browser.get(page_of(planned)))
    assert "You can still vote." in page
    assert page.count(">59:") == 2, "beside the votes and above the buttons of phones"
    assert "The vote is overdue, and still counts." in html_of(browser.get(stage.incident.get_absolute_url()))


def test_whoever_asked_reads_why_they_cannot_approve(stage: Stage, planned: Rollback) -> None:
    page = sign_in(stage.rae).get(page_of(planned)).content.decode()
    assert "You cannot approve your own request." in page
    assert "Update plan" in page
    assert "data-approve" not in page
    assert vote(sign_in(stage.rae), planned).status_code == 403


def test_a_missing_tick_and_a_wrong_name_keep_what_was_filled_in(stage: Stage) -> None:
    stage.bad.losses = ["Share links made since then stop opening"]
    stage.bad.save()
    rollback = stage.propose()
    browser = sign_in(stage.ava)
    answer = vote(browser, rollback, accepts=[], note="Agencies are calling")
    assert answer.status_code == 422
    assert "First accept this loss" in answer.content.decode()
    assert "Agencies are calling" in answer.content.decode()
    answer = vote(browser, rollback, confirm="checkout")
    assert answer.status_code == 422
    assert "Type the service name, portal" in answer.content.decode()
    assert 'value="checkout"' in answer.content.decode()
    assert rollback.question.votes.count() == 0


def test_an_old_sign_in_is_proved_with_the_vote_itself(stage: Stage, planned: Rollback) -> None:
    browser = sign_in(stage.ava)
    stale(browser)
    assert "Your password" in browser.get(page_of(planned)).content.decode()
    wrong = vote(browser, planned, password="no idea")
    assert (wrong.status_code, planned.question.votes.count()) == (422, 0)
    assert "Nothing was decided." in wrong.content.decode()
    assert vote(browser, planned, password=PASSWORD).status_code == 302
    assert planned.question.votes.count() == 1
    told = browser.get(page_of(planned)).content.decode()
    assert "You approved. 1 of 2; still missing: Cleo (Client Success Lead)." in told


def test_rejecting_needs_a_word(stage: Stage, planned: Rollback) -> None:
    browser = sign_in(stage.ava)
    assert vote(browser, planned, decision="reject").status_code == 422
    assert vote(browser, planned, decision="reject", note="The flags alone are enough").status_code == 302
    planned.refresh_from_db()
    assert planned.state == "rejected"
    assert "The flags alone are enough" in browser.get(page_of(planned)).content.decode()


def test_a_plan_that_changed_answers_409_with_the_difference(stage: Stage, planned: Rollback) -> None:
    read = planned.plan_hash
    stage.publish(SMALL)
    wish, draft = proposals.prepare_again(planned, by=stage.rae)
    changed = draft.canonical.replace(b"Clear cached share links", b"Clear every share link")
    object.__setattr__(draft, "canonical", changed)
    proposals.plan_again(planned, wish, draft)
    answer = vote(sign_in(stage.ava), planned, plan_hash=read)
    page = answer.content.decode()
    assert answer.status_code == 409
    assert "Nothing was approved" in page
    assert "Step 3 has changed" in page
    assert "Clear every share link" in page


def test_production_that_moved_answers_409_and_the_page_says_plan_again(stage: Stage, planned: Rollback) -> None:
    deployments.went_live(stage.environment, stage.good, by=SYSTEM, pinned=False)
    answer = vote(sign_in(stage.ava), planned)
    assert answer.status_code == 409
    assert "Live now is v2.30.4." in answer.content.decode()
    page = sign_in(stage.rae).get(page_of(planned)).content.decode()
    assert "Production has changed since this plan was made." in page


def test_one_vote_for_many_presses(stage: Stage, planned: Rollback) -> None:
    browser = sign_in(stage.ava)
    assert {vote(browser, planned).status_code for _ in range(3)} == {302}
    assert planned.question.votes.count() == 1


def test_a_step_that_needs_a_person_shows_what_the_provider_says_now(stage: Stage, planned: Rollback) -> None:
    stage.outside.do("vercel", "move", project="prj_portal", deployment=_older(stage))
    stuck = stage.run(stage.approve(planned))
    assert stuck.state == "needs_operator"
    browser = sign_in(stage.rae)
    page = html_of(browser.get(page_of(stuck, "steps/2/")))
    assert "What Vercel says now" in page
    assert "not as wanted" in page
    assert "Nothing has been sent for this step." in page
    assert 'value="look" checked' in page
    outsider = sign_in(stage.mallory).get(page_of(stuck, "steps/2/"))
    assert outsider.status_code == 403


def test_a_choice_needs_a_reason_and_does_what_it_says(stage: Stage, planned: Rollback) -> None:
    stage.outside.do("vercel", "move", project="prj_portal", deployment=_older(stage))
    stuck = stage.run(stage.approve(planned))
    browser, address = sign_in(stage.rae), page_of(stuck, "steps/2/decision/")
    assert browser.post(address, {"choice": "look"})["Location"].endswith("/steps/2/")
    refused = browser.post(address, {"choice": "retry", "reason": ""})
    assert refused.status_code == 422
    assert "Say why" in refused.content.decode()
    refused = browser.post(address, {"choice": "adoption", "reason": "Moved by hand", "evidence": ""})
    assert "Say how you know" in refused.content.decode()
    assert "Moved by hand" in refused.content.decode()
    assert browser.post(address, {"choice": "cancellation", "reason": "Enough"}).status_code == 302
    stuck.refresh_from_db()
    assert stuck.state == "cancelling"


def test_a_reading_that_hangs_does_not_hold_up_the_page(
    stage: Stage, planned: Rollback, monkeypatch: pytest.MonkeyPatch
) -> None:
    stage.outside.do("vercel", "move", project="prj_portal", deployment=_older(stage))
    stuck = stage.run(stage.approve(planned))
    monkeypatch.setattr("apps.rollbacks.interventions.diagnosis.ANSWER_WITHIN_SECONDS", 0.5)
    stage.outside.fault("hang_before", slug="vercel", reads=True, seconds=3, times=20)
    began = timezone.now()
    page = sign_in(stage.rae).get(page_of(stuck, "steps/2/")).content.decode()
    assert (timezone.now() - began).total_seconds() < 3
    assert "did not answer within" in page


def test_those_who_may_not_operate_read_why(stage: Stage, planned: Rollback) -> None:
    stage.outside.do("vercel", "move", project="prj_portal", deployment=_older(stage))
    stuck = stage.run(stage.approve(planned))
    page = html_of(sign_in(stage.ava).get(page_of(stuck, "steps/2/")))
    assert "Not offered:" in page
    assert 'value="retry" disabled' in page


@pytest.mark.parametrize("who", ["mallory"])
def test_outsiders_see_no_rollback(stage: Stage, planned: Rollback, who: str) -> None:
    person: Person = getattr(stage, who)
    assert sign_in(person).get(page_of(planned)).status_code == 403


def _older(stage: Stage) -> str:
    known = stage.outside.describe()["vercel"]["objects"]["deployments"]
    return next(one["id"] for one in known if one["version"] == "v2.29.1")


def test_what_is_seen_from_outside_is_read_again_while_the_incident_is_open(stage: Stage, planned: Rollback) -> None:
    browser, again = sign_in(stage.ava), page_of(planned, "seen/?state=awaiting_approval")
    assert again in html_of(browser.get(page_of(planned)))
    ProbeRound.objects.create(
        organisation=stage.organisation, environment=planned.environment, at=timezone.now(), requests=12, failures=3
    )
    assert "25 %" in html_of(browser.get(again))
    assert browser.get(page_of(planned, "seen/?state=running")).status_code == 204, "the stream has told more"
    with unguarded("incidents_incident"):
        Incident.objects.filter(pk=planned.incident_id).update(state="resolved", resolved_at=timezone.now())
    assert again not in html_of(browser.get(page_of(planned)))


def test_a_playbook_that_is_gone_meanwhile_is_replaced_by_no_other(stage: Stage) -> None:
    gone, other = stage.publish(SMALL).playbook, stage.publish().playbook
    form = {"incident": str(stage.incident.pk), "playbook": gone.slug, "target": str(stage.good.pk)}
    upkeep.retire(gone, by=SYSTEM, reason="Replaced")
    answer = sign_in(stage.rae).post("/rollbacks/new/", form)
    assert answer.status_code == 422
    assert "not offered here any more. Nothing was proposed." in html_of(answer)
    assert not Rollback.objects.exists()
    assert sign_in(stage.rae).post("/rollbacks/new/", form | {"playbook": other.slug}).status_code == 302


def test_a_moment_is_asked_for_in_the_zone_of_who_fills_it_in(stage: Stage) -> None:
    stage.rae.user.time_zone = "Australia/Melbourne"
    stage.rae.user.save()
    stage.publish(f"{SMALL}inputs: {{moment: {{title: Moment, kind: time}}}}\n")
    browser, form = sign_in(stage.rae), {"incident": str(stage.incident.pk), "playbook": "small-rollback"}
    assert "as clocks go in Australia/Melbourne" in html_of(browser.get("/rollbacks/new/", form))
    browser.post("/rollbacks/new/", form | {"target": str(stage.good.pk), "input-moment": "2026-07-01 09:05"})
    assert Rollback.objects.get().inputs == {"moment": "2026-06-30T23:05:00Z"}


def test_the_log_costs_the_same_queries_however_long_it_is(
    stage: Stage, django_assert_num_queries: Any, django_assert_max_num_queries: Any
) -> None:
    visitor = sign_in(stage.rae)
    lifecycle.cancel(stage.approve(stage.propose()), by=stage.rae, reason="Not yet")
    assert visitor.get("/rollbacks/log/?format=json").json()[0]["approved_by"] == "Ava, Cleo"
    with django_assert_max_num_queries(20) as first:
        visitor.get("/rollbacks/log/")
    lifecycle.cancel(stage.approve(stage.propose()), by=stage.rae, reason="Not yet")
    with django_assert_num_queries(len(first)):
        assert visitor.get("/rollbacks/log/").content.decode().count("Ava, Cleo") == 2
