"""Manual steps, gates and monitoring periods are finished on the run's page."""

import pytest

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import get_facts
from apps.approvals.requests.lifecycle import cast_vote
from apps.communications.runs.run_messages import build_stopped_message
from apps.core.exceptions import ApplicationError
from apps.rollbacks.interventions.requests import request_skip
from apps.rollbacks.step_requests import withdraw_obsolete
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import deploy_externally
from tests.rollbacks.fleet import BOTH_APPROVERS, ROLLBACK_STEP, get_member
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.step_approvals import HOTFIX_PLAYBOOK, get_step_approval_request, run_to_gate
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

PLAYBOOK = "version: 1\nslug: steps\nname: Steps\napprovals: {all_of: [founder, client-success-lead]}\nsteps:\n  - "
MONITORING = PLAYBOOK + "{name: Monitor, check: {path: /api/health, stable_minutes: 15, within_seconds: 600}}"


def run_to_manual_step(scenario, evidence="false"):
    step = f"{{name: Check the orders, manual: Compare them., evidence: {evidence}}}"
    return scenario.run(scenario.approve(scenario.propose(PLAYBOOK + step)))


def submit(person, page_url, action, **data):
    """Post a form that the page offers, and check that it leads back to the page."""
    browser = sign_in(person)
    assert f'action="{action}"' in browser.get(page_url).text
    response = browser.post(action, {"next": page_url, **data}, follow=True)
    assert response.redirect_chain == [(page_url, 302)]
    return response


def vote(person, page_url, approval_request, **data):
    action = f"/approvals/{approval_request.pk}/votes/"
    return submit(person, page_url, action, content_hash=approval_request.content_hash, **data)


@pytest.fixture
@shared_setup
def rollback(scenario):
    """A run that waits at a manual step."""
    return run_to_manual_step(scenario)


@pytest.mark.parametrize(
    ("evidence", "note", "state"), [("false", "", "succeeded"), ("true", " ", "running"), ("true", "Same", "succeeded")]
)
def test_note_is_optional_unless_the_playbook_requires_evidence(scenario, evidence, note, state):
    rollback = run_to_manual_step(scenario, evidence)
    url = rollback.get_absolute_url()
    page = submit(scenario.rae, url, f"{url}steps/1/decision/", choice="adoption", evidence=note)
    assert rollback.steps.values_list("state", "message").get() == (state, note.strip())
    assert ("Enter evidence" in page.text) == (state == "running")
    assert page.context["failure"] is None


def test_user_who_may_not_complete_a_step_sees_who_can(scenario, rollback):
    url = rollback.get_absolute_url()
    browser = sign_in(scenario.ava)
    html = browser.get(url).text
    assert scenario.rae.name in html.partition("data-operators")[2].partition("</p>")[0]
    assert f"{url}steps/1/decision/" not in html
    assert browser.post(f"{url}steps/1/decision/", {"choice": "adoption"}).status_code == 403


def test_manual_step_is_completed_on_the_incidents_page(scenario, rollback):
    action = f"{rollback.get_absolute_url()}steps/1/decision/"
    submit(scenario.rae, scenario.incident.get_absolute_url(), action, choice="adoption")
    assert rollback.steps.get().state == "succeeded"


def test_reporting_a_problem_offers_to_skip_the_step_or_cancel(scenario, rollback):
    browser, url = sign_in(scenario.rae), rollback.get_absolute_url()
    (report,) = browser.get(url).context["step_controls"].manual_panel.secondary
    context = browser.get(report.url).context
    assert ([option.name for option in context["options"]], context["selected_option"]) == (
        ["skip", "cancellation"],
        "",
    )
    refusal = browser.post(f"{url}steps/1/decision/", {"choice": "skip"})
    assert (refusal.status_code, refusal.context["selected_option"]) == (422, "skip")

    browser.post(f"{url}steps/1/decision/", {"choice": "skip", "reason": "No access"})
    skip = ApprovalRequest.objects.get(kind="rollback.skip")
    for approver in (scenario.ava, scenario.cleo):
        vote(approver, scenario.incident.get_absolute_url(), skip, decision="approve")
    assert rollback.steps.get().state == "skipped"


def test_api_links_to_the_manual_step(scenario, rollback):
    step_url = rollback.steps.get().get_absolute_url()
    api, path = make_api_client(scenario.rae), f"/api/v1/rollbacks/{rollback.pk}"
    summary = api.get(path).json()["failure_summary"]
    assert summary["lines"] == [summary["headline"]]
    assert summary["html_url"].endswith(step_url)
    assert api.get(f"{path}/steps/1").json()["instructions"] == "Compare them."
    assert api.post(f"{path}/steps/1/mark-done", {}, "application/json").status_code == 202


def test_manual_step_has_its_own_label_in_lists_and_notifications(scenario, rollback):
    browser = sign_in(scenario.rae)
    for url in ("/rollbacks/", rollback.get_absolute_url(), scenario.incident.get_absolute_url()):
        html = browser.get(url).text
        assert "Manual step" in html
        assert "Action needed</span>" not in html
    assert build_stopped_message(rollback).subject.startswith("Manual step: ")


def test_gate_is_offered_only_to_its_approvers_and_can_be_rejected(scenario):
    lead = PersonFactory(organisation=scenario.organisation, roles=["technical-lead"])
    PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    rollback = run_to_gate(scenario, HOTFIX_PLAYBOOK)
    url, gate = rollback.get_absolute_url(), get_step_approval_request(rollback)
    html = sign_in(scenario.rae).get(url).text
    assert "Cancel flag change" in html
    assert f"/approvals/{gate.pk}/votes/" not in html
    assert vote(lead, url, gate, decision="reject", note="Untested").context["failure"].kind == "not_approved"


@pytest.mark.parametrize("is_alone", [False, True])
def test_monitoring_ends_early_with_the_plans_approvals(scenario, is_alone):
    deploy_externally(scenario, "v2.30.4")
    start = make_team_of_one(scenario).start if is_alone else scenario.approve
    rollback = scenario.run(start(scenario.propose(MONITORING)), until=lambda run: run.steps.get().hold_progress)
    url = rollback.get_absolute_url()
    page = submit(scenario.rae, url, f"{url}steps/1/decision/", choice="skip", reason="Stable", if_passing="true")
    approval_request = ApprovalRequest.objects.get(kind="rollback.skip")
    for approver in () if is_alone else (scenario.ava, scenario.cleo):
        assert rollback.steps.get().state == "running"
        page = vote(approver, url, approval_request, decision="approve")
    assert "Ended early" in page.text
    assert approval_request.title.startswith("End step 1 early")
    assert [fact.label for fact in get_facts(approval_request)] == ["Reason", "If you approve"]


def test_manual_steps_are_completed_on_the_coordinated_page_and_the_incidents(fleet):
    fleet.revision = fleet.publish("manual", BOTH_APPROVERS, f"{{name: Drain, manual: Drain it.}}, {ROLLBACK_STEP}")
    group = fleet.approve(fleet.propose([fleet.eu], [fleet.us]))
    for environment, page in ((fleet.eu, group), (fleet.us, group.incident)):
        url = fleet.run(group).get_absolute_url()
        context = sign_in(fleet.rae).get(url).context
        assert (list(context["failures"]), context["choices"]) == ([], None)
        assert "Manual step" in sign_in(fleet.rae).get("/rollbacks/").text
        action = f"{get_member(group, environment).get_absolute_url()}steps/1/decision/"
        submit(fleet.rae, page.get_absolute_url(), action, choice="adoption")
    assert fleet.run(group).state == "succeeded"


def test_ending_early_never_skips_a_check_that_has_started_to_fail(scenario):
    deploy_externally(scenario, "v2.30.4")
    rollback = scenario.approve(scenario.propose(MONITORING))
    rollback = scenario.run(rollback, until=lambda run: run.steps.get().hold_progress)
    url = rollback.get_absolute_url()
    assert 'name="if_passing"' in sign_in(scenario.rae).get(url).text
    early_end = request_skip(rollback, 1, by=scenario.rae, reason="Stable")
    cast_vote(early_end, Ballot("approve", early_end.content_hash), by=scenario.ava)
    assert withdraw_obsolete() == 0

    rollback.steps.update(hold_progress={**rollback.steps.get().hold_progress, "since": None})
    with pytest.raises(ApplicationError, match="no longer passing"):
        cast_vote(early_end, Ballot("approve", early_end.content_hash), by=scenario.cleo)
    assert withdraw_obsolete() == 1
    page = submit(scenario.rae, url, f"{url}steps/1/decision/", choice="skip", reason="Stable", if_passing="true")
    assert "it was not ended early" in page.text
    assert 'name="if_passing"' not in page.text

    skip = request_skip(rollback, 1, by=scenario.rae, reason="The check is wrong")
    assert skip.title.startswith("Skip step 1")
    assert withdraw_obsolete() == 0
    for approver in (scenario.ava, scenario.cleo):
        cast_vote(skip, Ballot("approve", skip.content_hash), by=approver)
    assert rollback.steps.values_list("state", "hold_progress").get() == ("skipped", None)
