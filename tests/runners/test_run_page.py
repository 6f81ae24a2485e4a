"""An unavailable runner in the plan, and a silent job and its late result on the run page and in the API."""

from __future__ import annotations

from dataclasses import asdict
from datetime import timedelta
from typing import Any

import pytest
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.deployments.models import EnvironmentConnection
from apps.providers.models import Connection, JobState, RunnerJob
from apps.providers.runners import jobs, late_results
from apps.providers.runners.channel import DatabaseChannel
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.runner_availability import FINDING_CODE
from rollback_portal.sdk.runners import Job, JobResult, JobStatus
from tests.accounts.support.visibility import create_shop_only_person, shop
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, scenario
from tests.runners.records import create_enrolled_runner, create_script_connection, set_last_seen
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario", "shop"]

OUTPUT = "Stopping shop\n<script>alert(1)</script>\n"


@pytest.fixture
def connection(scenario: Scenario) -> Connection:
    """Script hosting in place of the scenario's hosting provider."""
    connection = create_script_connection(create_enrolled_runner(scenario.organisation))
    EnvironmentConnection.objects.filter(environment=scenario.environment, role="hosting").update(connection=connection)
    return connection


@pytest.fixture
def silent_run(scenario: Scenario, connection: Connection, monkeypatch: pytest.MonkeyPatch) -> Rollback:
    """A run whose job went silent. The channel is replaced, because a real one waits 30 seconds for that."""
    releases = [{"reference": release.reference, "available": True} for release in (scenario.bad, scenario.good)]
    status = {"current": scenario.bad.reference, "detail": "Shop runs v2.31.0.", "releases": releases}

    def run(channel: DatabaseChannel, job: Job, attempt: Any = None) -> JobResult:
        if job.read_only:
            return JobResult(JobStatus.FINISHED, exit_code=0, data=status)
        result, earlier = (
            JobResult(JobStatus.SILENT, "The runner stopped responding."),
            timezone.now() - timedelta(minutes=1),
        )
        RunnerJob.objects.create(
            organisation=connection.organisation, runner=connection.runner, connection=connection,
            attempt_id=attempt.attempt_id, kind=job.kind, target=job.target, operation=job.operation, read_only=False,
            timeout_seconds=60, state=JobState.SILENT, result=asdict(result), output=OUTPUT,
            expires_at=earlier, started_at=earlier, last_contact_at=earlier,
        )  # fmt: skip
        return result

    monkeypatch.setattr(DatabaseChannel, "run", run)
    return scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))


@transaction.atomic
def deliver_late_result() -> None:
    jobs.finish(RunnerJob.objects.all(), asdict(JobResult(JobStatus.FINISHED, exit_code=0, output="Started\n")), "")
    late_results.record_late_result(RunnerJob.objects.get())


def test_plan_shows_an_offline_runner_until_it_reconnects(scenario: Scenario, connection: Connection) -> None:
    set_last_seen(connection.runner, seconds_ago=600)
    run = scenario.propose(ONLY_HOSTING)
    browser, api = sign_in(scenario.ava), make_api_client(scenario.ava)
    payload = api.get(f"/api/v1/rollbacks/{run.pk}").json()
    assert payload["findings"][0]["code"] == FINDING_CODE
    assert [(runner["state"], runner["positions"]) for runner in payload["unavailable_runners"]] == [("offline", [1])]
    assert 'data-runner-state="offline"' in browser.get(reverse("rollbacks:detail", args=[run.pk])).text
    set_last_seen(connection.runner, seconds_ago=0)
    assert "data-runner-state" not in browser.get(reverse("rollbacks:detail", args=[run.pk])).text


def test_silent_job_and_its_late_result_are_shown(scenario: Scenario, silent_run: Rollback) -> None:
    browser, api = sign_in(scenario.rae), make_api_client(scenario.rae)
    urls = [reverse("rollbacks:detail", args=[silent_run.pk])]
    urls += [reverse(f"rollbacks:{name}", args=[silent_run.pk, 1]) for name in ("decision", "job")]
    assert silent_run.state == "needs_operator"
    for page in (browser.get(url).text for url in urls):
        assert 'data-job-state="silent"' in page
        assert "&lt;script&gt;alert(1)" in page
        assert 'id="job-1-poll' in page

    deliver_late_result()
    for page in (browser.get(url).text for url in urls):
        assert "data-late-result" in page
        assert 'id="job-1-poll' not in page
    job = api.get(f"/api/v1/rollbacks/{silent_run.pk}").json()["steps"][0]["runner_job"]
    assert (job["late"], job["result"]["exit_code"]) == (True, 0)
    assert OUTPUT in api.get(f"/api/v1/rollbacks/{silent_run.pk}/steps/1").json()["runner_jobs"][0]["output"]
    output = browser.get(reverse("rollbacks:job_output", args=[silent_run.pk, 1]))
    assert (output["Content-Type"], OUTPUT in output.text) == ("text/plain; charset=utf-8", True)
    assert silent_run.reference in browser.get(reverse("providers:runner", args=[job["runner"]])).text


def test_user_who_sees_another_service_gets_no_jobs_or_targets(
    scenario: Scenario, shop: Any, silent_run: Rollback
) -> None:
    person, runner_id = (
        create_shop_only_person(scenario, shop, {SEE_INTERNAL}, "reader"),
        RunnerJob.objects.get().runner_id,
    )
    browser, api = sign_in(person), make_api_client(person, "read")
    for name in ("job", "job_output"):
        assert browser.get(reverse(f"rollbacks:{name}", args=[silent_run.pk, 1])).status_code == 404
    context = browser.get(reverse("providers:runner", args=[runner_id])).context
    assert (context["jobs"], context["targets"]) == ([], [])
    payload = api.get(f"/api/v1/runners/{runner_id}").json()
    assert (payload["environments"], payload["targets"]) == (None, None)
    assert api.get(f"/api/v1/runners/{runner_id}/jobs").json()["items"] == []
