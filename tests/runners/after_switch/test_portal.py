"""Planning, approving and retrying a switch that has an after_switch command, and who sees its output."""

from __future__ import annotations

from dataclasses import asdict, replace

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Environment
from apps.providers.models import JobState, Runner, RunnerJob
from apps.providers.runners import exchange, messages
from apps.providers.runners.channel import DatabaseChannel
from apps.providers.runners.jobs import UNMASKED_OUTPUT_REASON
from apps.releases.tracking import host, host_polling
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.compose.provider import Compose
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig
from rollback_portal.sdk.runners import JobResult, JobStatus
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.db_triggers import constraints_disabled
from tests.runners.records import create_enrolled_runner
from tests.runners.team import RunnerTeam
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.slow
FAILS_ONCE = "echo password=hunter2; echo ran >> ../runs; [ -e ../failed ] || { : > ../failed; exit 3; }"
RISK = (
    "The after_switch command “{}” may change data. If it does not, set after_switch_changes_data = false in the "
    "runner's configuration."
)


@pytest.fixture
def team(shop, transactional_db, fast_engine, monkeypatch):
    """The shop runs 2.0. Jobs run in the test's thread, and are stored as a runner's would be."""
    team = RunnerTeam.create("", "shop")
    team.runner = create_enrolled_runner(team.organisation, "web-2")
    connection = team.connect("compose")

    def run(channel, job, attempt=None):
        try:
            result = shop.run_job(job.operation, **job.arguments)
        except JobRejectedError as error:
            result = JobResult(JobStatus.REJECTED, str(error))
        if attempt:
            now = timezone.now()
            RunnerJob.objects.create(
                organisation=team.organisation, runner=team.runner, connection=connection,
                attempt_id=attempt.attempt_id, kind=job.kind, target=job.target, operation=job.operation,
                read_only=False, timeout_seconds=60, state=JobState.FINISHED, result=asdict(result),
                expires_at=now, started_at=now, finished_at=now, collected_at=now,
            )  # fmt: skip
        return result

    monkeypatch.setattr(DatabaseChannel, "run", run)
    report(shop)
    for version in ("1.0", "2.0"):
        shop.deploy(version, {})
        host.clear_cache()
        host_polling.poll_host_now(Environment.objects.get())
    return team


def report(shop):
    Runner.objects.update(inventory={"compose": {"shop": shop.target.describe()}})


def propose(team, **fields):
    response = team.propose(target="1.0", reason="It served well", **fields)
    assert response.status_code == 201, response.text
    return response.json()


def approve(team, run):
    vote = {"decision": "approve", "plan_hash": run["plan_hash"], "confirm": "shop", "accepts": run["risks"]}
    response = team.post(f"/rollbacks/{run['id']}/approvals", vote, team.approver)
    assert response.status_code < 300, response.text
    return advance()


def advance():
    rollback = Rollback.objects.get()
    loop.advance(rollback.pk)
    rollback.refresh_from_db()
    return rollback


def count_runs(shop):
    return len((shop.directory.parent / "runs").read_text().splitlines())


@pytest.mark.parametrize("changes_data", [True, False])
def test_plan_shows_the_command_and_its_retry_follows_the_declaration(team, shop, changes_data):
    shop.write_script(FAILS_ONCE)
    shop.configure(after_switch_changes_data=changes_data)
    report(shop)
    run = propose(team)
    [note] = [finding for finding in run["findings"] if f"after_switch command: {shop.script}" in finding["text"]]
    assert note["level"] == ("ok" if changes_data else "warning"), "approvers see it either as a risk or as a warning"
    assert run["risks"] == ([RISK.format(shop.script)] if changes_data else [])

    rollback = approve(team, run)
    browser = sign_in(rollback.requester)
    assert (rollback.state, shop.web["version"]) == ("needs_operator", "1.0")
    page = browser.get(reverse("rollbacks:detail", args=[rollback.pk])).text
    assert "The containers were switched to 1.0, but the after_switch command exited with code 3." in page

    result = requests.retry(rollback, 1, by=rollback.requester, reason="The volume has space again")
    assert isinstance(result, ApprovalRequest) == changes_data
    if changes_data:
        assert (advance().state, count_runs(shop)) == ("needs_operator", 1)
        vote = team.post(f"/approvals/{result.pk}/votes", {"decision": "approve"}, team.approver)
        assert vote.status_code < 300, vote.text
    assert (advance().state, count_runs(shop)) == ("succeeded", 2)


def test_team_of_one_can_retry(team, shop):
    shop.write_script(FAILS_ONCE)
    colleagues = list(Person.objects.all())
    owner = PersonFactory(organisation=team.organisation, roles=["admin"])
    for colleague in colleagues:
        deactivate_person(colleague, by=SYSTEM)
    enable_break_glass(team.organisation, by=owner, covers_fix=False, covers_data_loss=False)
    team.requester = make_api_client(owner)
    propose(team, accepts=[RISK.format(shop.script)])
    rollback = advance()
    assert rollback.state == "needs_operator"

    requests.retry(rollback, 1, by=owner, reason="The volume has space again", in_browser=True)

    assert (advance().state, count_runs(shop)) == ("succeeded", 2)


def test_lost_result_of_a_failed_command_is_not_reconciled_as_a_success(team, shop, monkeypatch):
    shop.write_script("exit 3")
    run, run_job = propose(team), DatabaseChannel.run

    def lose_result(channel, job, attempt=None):
        result = run_job(channel, job)
        return JobResult(JobStatus.INTERRUPTED, "The runner was restarted.") if attempt else result

    monkeypatch.setattr(DatabaseChannel, "run", lose_result)
    monkeypatch.setattr(Compose, "actions", tuple(replace(action, settle_seconds=0) for action in Compose.actions))
    rollback = approve(team, run)

    attempt = rollback.steps.get().attempts.get()
    assert (rollback.state, attempt.state, shop.web["version"]) == ("needs_operator", "conflict", "1.0")
    assert "it is not safe to retry" in attempt.reconciliation_message


def test_hanging_command_is_a_partial_change(team, shop):
    shop.write_script("exec /bin/sleep 600")
    shop.engine.timeout_seconds = 0.2

    rollback = approve(team, propose(team))

    attempt = rollback.steps.get().attempts.get()
    assert (rollback.state, attempt.is_partial) == ("needs_operator", True)
    assert attempt.message.startswith(
        "The containers were switched to 1.0, but the after_switch command did not finish"
    )


def test_script_that_changes_after_the_approval_does_not_run(team, shop):
    run = propose(team)
    shop.write_script("echo ran >> ../runs")

    rollback = approve(team, run)

    assert (rollback.state, shop.web["version"]) == ("needs_operator", "2.0")
    assert "has changed since the rollback was planned" in rollback.steps.get().attempts.get().message
    assert not (shop.directory.parent / "runs").exists()
    step = team.requester.get(f"/api/v1/rollbacks/{rollback.pk}/steps/1").json()
    assert (step["state"], step["choices"][0]["title"]) == ("failed", "Retry step 1")

    shop.write_script("echo ran $ROLLBACK_TARGET_VERSION")
    requests.retry(rollback, 1, by=rollback.requester, reason="The approved script is back")
    assert (advance().state, shop.web["version"]) == ("succeeded", "1.0")


def test_refusal_after_a_failed_command_is_not_harmless(team, shop):
    shop.write_script("exit 3")
    rollback = approve(team, propose(team))
    shop.write_script("echo edited")
    request = requests.retry(rollback, 1, by=rollback.requester, reason="The script is corrected")
    team.post(f"/approvals/{request.pk}/votes", {"decision": "approve"}, team.approver)

    step = advance().steps.get()

    assert (step.attempts.count(), step.state) == (2, "unknown")
    assert requests.retry_may_duplicate(rollback, step)


def test_run_can_finish_after_its_failing_script_is_corrected(team, shop):
    shop.write_script("exit 3")
    shop.configure(after_switch_changes_data=False)
    rollback = approve(team, propose(team))
    shop.write_script("echo ran >> ../runs")

    requests.retry(rollback, 1, by=rollback.requester, reason="The script is corrected")
    assert advance().state == "needs_operator"
    assert "runner.pyz rollback" in rollback.steps.get().attempts.order_by("number").last().message
    assert shop.switch().exit_code == 0  # as that command does
    requests.retry(rollback, 1, by=rollback.requester, reason="It ran on the server")

    assert (advance().state, count_runs(shop)) == ("succeeded", 1)


def test_undo_of_the_step_is_bound_to_the_same_command(team, shop):
    propose(team)

    [step] = load_plan(Rollback.objects.get())["steps"]

    assert step["parameters"]["after_switch"] == shop.fingerprint
    assert step["compensation"][""]["parameters"]["after_switch"] == shop.fingerprint


@pytest.mark.parametrize("has_command", [True, False])
def test_failed_preflight_keeps_the_risk_and_ignores_a_playbooks_fingerprint(team, shop, monkeypatch, has_command):
    if not has_command:
        shop.configure(after_switch=None)
        report(shop)
    monkeypatch.setattr(DatabaseChannel, "run", lambda *_: JobResult(JobStatus.SILENT, "It did not respond."))
    channel = DatabaseChannel(Environment.objects.get().connections.get().connection)
    access = ConnectionConfig("", {"target": "shop"}, {}, runner=channel)

    resolved = Compose().resolve_parameters(access, ActionCall("promote", {"deployment": "1.0", "after_switch": "x"}))

    assert resolved.parameters == {"after_switch": shop.fingerprint if has_command else ""}
    assert bool(resolved.risks) == resolved.is_unsafe_to_retry == has_command


def test_only_users_who_may_propose_see_the_output(team, shop):
    shop.write_script(FAILS_ONCE)
    rollback = approve(team, propose(team))
    reader = PersonFactory(organisation=team.organisation, roles=["client-success-lead"])  # may only approve
    output_url = reverse("rollbacks:after_switch_output", args=[rollback.pk, 1])
    step_url = f"/api/v1/rollbacks/{rollback.pk}/steps/1"

    assert "password=hunter2" in sign_in(rollback.requester).get(output_url).text
    assert team.requester.get(step_url).json()["runner_jobs"][0]["after_switch_output"] == "password=hunter2"
    browser, api = sign_in(reader), make_api_client(reader)
    assert browser.get(output_url).status_code == 403
    assert api.get(step_url).json()["runner_jobs"][0]["after_switch_output"] is None
    urls = [reverse(f"rollbacks:{name}", args=[rollback.pk]) for name in ("detail", "run_log")]
    urls += [reverse(f"rollbacks:{name}", args=[rollback.pk, 1]) for name in ("decision", "job", "job_output")]
    responses = [browser.get(url) for url in (*urls, reverse("providers:runner", args=[team.runner.pk]))]
    responses += [api.get(f"/api/v1/{path}") for path in (f"rollbacks/{rollback.pk}", f"runners/{team.runner.pk}/jobs")]
    assert [(response.status_code, "hunter2" in response.text) for response in responses] == [(200, False)] * 8


def test_stored_output_that_an_older_runner_did_not_mask_is_withheld(team, shop):
    rollback = approve(team, propose(team))
    job = RunnerJob.objects.get()
    with constraints_disabled():
        RunnerJob.objects.update(result={**job.result, "data": {"after_switch_output": "password=hunter2"}})

    page = sign_in(rollback.requester).get(reverse("rollbacks:after_switch_output", args=[rollback.pk, 1]))
    step = team.requester.get(f"/api/v1/rollbacks/{rollback.pk}/steps/1")

    assert UNMASKED_OUTPUT_REASON in page.text
    assert step.json()["runner_jobs"][0]["after_switch_withheld_reason"] == UNMASKED_OUTPUT_REASON
    assert "hunter2" not in page.text + step.text


def test_output_that_an_older_runner_did_not_mask_is_not_stored(transactional_db):
    team = RunnerTeam.create("", "shop")
    now = timezone.now()
    job = RunnerJob.objects.create(
        organisation=team.organisation, runner=create_enrolled_runner(team.organisation, "web-2"), kind="compose",
        target="shop", operation="rollback", read_only=False, timeout_seconds=60, state=JobState.STARTED,
        expires_at=now, started_at=now, last_contact_at=now,
    )  # fmt: skip
    result = JobResult(JobStatus.FINISHED, exit_code=3, data={"changed": True, "after_switch_output": "hunter2"})

    exchange.store_result(job, messages.Result(**asdict(result), claim=""))

    job.refresh_from_db()
    assert job.result["data"] == {"changed": True, "after_switch_output_withheld": UNMASKED_OUTPUT_REASON}


def test_plan_warns_that_an_older_runner_may_miss_an_edited_file(team, shop):
    Runner.objects.update(version="0.11.0")

    warnings = [finding["text"] for finding in propose(team)["findings"] if finding["level"] == "warning"]

    assert any("too old to bind approvals to every file" in text for text in warnings)
