"""What polls record while a run switches the release, and after its switch has failed."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import pytest
from django.utils import timezone

from apps.approvals.requests import lifecycle as approval_requests
from apps.approvals.requests.ballot import Ballot
from apps.deployments.models import Deployment, Environment, EnvironmentConnection
from apps.providers.runners.channel import DatabaseChannel
from apps.releases.tracking import host, host_polling
from apps.releases.tracking.live_release import get_active_pin
from apps.releases.tracking.live_status import get_live_status
from apps.releases.tracking.live_sync import apply_host_report, apply_url_report
from apps.rollbacks import lifecycle
from apps.rollbacks.interventions import requests
from apps.rollbacks.outcomes import release_cause
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.hosting import LiveRelease
from tests.deployments.factories import DeploymentFactory
from tests.html import compact_html
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, deploy_externally
from tests.rollbacks.support.undo import COMPENSATING_PLAYBOOK
from tests.runners.in_process import InProcessRunner
from tests.runners.records import create_enrolled_runner, create_script_connection
from tests.support.clients import sign_in

ROLLBACK_EVENTS = ["deployment.went_live", "environment.held"]
LIVE_EVENTS = [*ROLLBACK_EVENTS, "deployment.seen_live", "deployment.served_after_run", "environment.pinned"]
RUNNER_CONFIG = """
[script.shop]
directory = "{directory}"
list = ["/bin/cat", "releases"]
current = ["/bin/cat", "current"]
rollback = ["/bin/sh", "-c", "echo $0 > current && [ ! -e broken ]", "{{release}}"]
"""


@dataclass
class Server:
    """Script hosting whose rollback command switches `current`, and then fails while the file `broken` exists."""

    scenario: Scenario
    directory: Path
    last_event_id: int = 0

    def poll(self) -> Environment:
        """Run a worker's next poll and return the reloaded environment."""
        Environment.objects.update(next_poll_at=None)
        host_polling.poll_due()
        return Environment.objects.get()

    def report(self, reference: str, **fields) -> Environment:
        """Apply a report that only other providers make."""
        report = host.HostReport("Host", timezone.now(), live=LiveRelease(reference, "the test", **fields))
        return apply_host_report(Environment.objects.get(), report)

    def list_live_events(self) -> list[str]:
        events = Event.objects.filter(kind__in=LIVE_EVENTS, id__gt=self.last_event_id)
        return list(events.order_by("id").values_list("kind", flat=True))


@pytest.fixture
def server(scenario, tmp_path, monkeypatch):
    runner = InProcessRunner(tmp_path)
    runner.configure(RUNNER_CONFIG.format(directory=tmp_path))
    monkeypatch.setattr(DatabaseChannel, "run", lambda channel, job, attempt=None: runner.run(job, attempt))
    (tmp_path / "releases").write_text(f"{scenario.bad.reference}\n{scenario.good.reference}\n")
    (tmp_path / "current").write_text(scenario.bad.reference)
    (tmp_path / "broken").touch()
    connection = create_script_connection(create_enrolled_runner(scenario.organisation))
    EnvironmentConnection.objects.filter(role="hosting").update(connection=connection)
    # Fast-forwarding backdates a run, which must still come after the bad release.
    Environment.objects.update(version_endpoint={}, live_since=timezone.now() - timedelta(hours=1))
    scenario.incident.refresh_from_db()
    script_server = Server(scenario, tmp_path)
    script_server.poll()
    script_server.last_event_id = Event.objects.latest("id").pk
    return script_server


@pytest.fixture
def failed_run(scenario, server):
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    assert run.state == "needs_operator"
    return run


def approve(approval_request, *people):
    for person in people:
        approval_requests.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)


def cancel(scenario, run):
    lifecycle.cancel(run, by=scenario.rae, reason="It does not work")
    return scenario.run(run, until=lambda current: current.state == "cancelled")


def list_marked():
    marked = Environment.objects.get().deployments.exclude(rolled_back_by="")
    return {deployment.version: deployment.rolled_back_by.split()[0] for deployment in marked}


def assert_not_rolled_back(scenario, server):
    environment = server.poll()
    assert (environment.live, get_active_pin(environment)) == (scenario.bad, None)
    assert (list_marked(), server.list_live_events()) == ({}, [])


def assert_rolled_back(scenario, server, run):
    environment = server.poll()
    assert (environment.live, environment.live_problem, environment.desired) == (scenario.good, "", None)
    assert (list_marked(), server.list_live_events()) == ({"v2.31.0": run.reference}, ROLLBACK_EVENTS)


@pytest.mark.core
def test_failed_script_is_a_stuck_rollout_until_it_is_marked_as_done(scenario, server, failed_run, second_operator):
    assert_not_rolled_back(scenario, server)
    assert server.poll().stuck_release == scenario.good

    request = requests.request_adoption(failed_run, 1, by=scenario.rae, reason="Restarted it", evidence="Journal")
    approve(request, second_operator)
    server.poll()

    assert scenario.run(failed_run).state == "succeeded"
    assert_rolled_back(scenario, server, failed_run)


def test_skipped_switch_is_not_a_rollback(scenario, server, failed_run):
    approve(requests.request_skip(failed_run, 1, by=scenario.rae, reason="Not needed"), scenario.ava, scenario.cleo)

    assert scenario.run(failed_run).state == "succeeded"
    assert_not_rolled_back(scenario, server)


def test_cancelled_run_is_not_a_rollback_until_a_new_one_succeeds(scenario, server, failed_run, monkeypatch):
    cancel(scenario, failed_run)
    monkeypatch.setattr(release_cause, "SETTLE_WINDOW", timedelta())
    assert_not_rolled_back(scenario, server)

    (server.directory / "broken").unlink()
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING.replace("Only hosting", "Again"))))

    assert run.state == "succeeded"
    assert_rolled_back(scenario, server, run)


def test_public_url_confirms_a_switch_after_its_run_was_cancelled(scenario, server, failed_run, monkeypatch):
    server.poll()
    cancel(scenario, failed_run)
    monkeypatch.setattr(release_cause, "SETTLE_WINDOW", timedelta())

    apply_url_report(Environment.objects.get(), scenario.good.version, timezone.now())

    assert_rolled_back(scenario, server, failed_run)


def test_target_with_part_of_the_traffic_is_not_a_rollback(scenario, server, failed_run):
    good, bad = scenario.good.reference, scenario.bad.reference

    environment = server.report(bad, moving_to=good, shares={good: 25, bad: 75})

    assert (environment.live, list_marked(), server.list_live_events()) == (scenario.bad, {}, [])


@pytest.mark.core
def test_unhealthy_target_is_a_rollback_only_once_it_recovers(scenario, server, failed_run):
    environment = server.report(scenario.good.reference, problem="Service web is restarting.")
    assert (environment.live, list_marked()) == (scenario.good, {})
    assert server.list_live_events() == ["deployment.served_after_run"]

    server.report(scenario.good.reference)

    assert list_marked() == {"v2.31.0": failed_run.reference}
    assert server.list_live_events() == ["deployment.served_after_run", "environment.held"]


def test_poll_during_the_switch_leaves_the_timeline_to_the_run(scenario, server, monkeypatch):
    (server.directory / "broken").unlink()
    run_job, polled = DatabaseChannel.run, []

    def poll_during_job(channel, job, attempt=None):
        result = run_job(channel, job, attempt)
        if job.operation == "rollback":
            polled.append(server.report(scenario.good.reference, problem="A rollback is in progress."))
        return result

    monkeypatch.setattr(DatabaseChannel, "run", poll_during_job)
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))

    assert [(environment.live, environment.stuck_reason) for environment in polled] == [(scenario.bad, "")]
    assert_rolled_back(scenario, server, run)


def test_later_external_rollback_is_not_attributed_to_the_run(scenario):
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    fix = scenario.outside.run_action("vercel", "push", project="prj_portal", version="v2.31.1")["deployment"]
    scenario.outside.run_action("vercel", "move", project="prj_portal", deployment=fix)
    scenario.outside.advance(30)
    assert host_polling.poll_host_now(Environment.objects.get()).live.reference == fix

    deploy_externally(scenario, "v2.30.4")
    host_polling.poll_host_now(Environment.objects.get())

    assert sorted(list_marked().values()) == [run.reference, "someone"]


def test_change_during_a_manual_step_belongs_to_the_run(scenario, server):
    playbook = ONLY_HOSTING.partition("  - ")[0] + "  - {name: Switch, manual: 'Deploy {target.version}.'}"
    run = scenario.approve(scenario.propose(playbook))
    scenario.run(run, until=lambda current: current.steps.get().state == "running")

    (server.directory / "current").write_text(scenario.good.reference)

    assert_rolled_back(scenario, server, run)


def test_providers_copy_of_the_target_belongs_to_the_run(scenario, server, failed_run):
    copy = DeploymentFactory(environment=Environment.objects.get(), version=scenario.good.version)

    environment = server.report(copy.reference)

    assert (environment.live, get_active_pin(environment).rollback_id) == (copy, failed_run.pk)
    assert (list_marked(), server.list_live_events()) == ({"v2.31.0": failed_run.reference}, ROLLBACK_EVENTS)


def test_undo_that_a_poll_sees_first_belongs_to_the_run(scenario):
    run = scenario.approve(scenario.propose(COMPENSATING_PLAYBOOK))
    scenario.run_first_step(run)
    aliases = scenario.outside.describe()["vercel"]["objects"]["aliases"]
    scenario.outside.update_settings("vercel", failing_aliases=list(aliases))
    assert scenario.run(run).state == "needs_operator"
    deploy_externally(scenario, scenario.bad.version)

    environment = host_polling.poll_host_now(Environment.objects.get())

    assert (environment.live, list_marked()) == (scenario.bad, {})
    assert not Event.objects.filter(kind="deployment.seen_live").exists()


@pytest.mark.parametrize(
    ("is_switching", "label"), [(True, "Deploying"), (None, "Deploying"), (False, "Switch incomplete")]
)
def test_target_is_deploying_only_while_the_host_may_be_switching(scenario, server, is_switching, label):
    server.report(scenario.bad.reference, moving_to=scenario.good.reference, is_switching=is_switching)
    page = compact_html(sign_in(scenario.rae).get("/services/portal/"))
    assert [text for text in ("Deploying", "Switch incomplete") if f">{text}<" in page] == [label]


def test_target_of_a_stopped_run_is_not_deploying(scenario, server, failed_run):
    server.report(scenario.bad.reference, moving_to=scenario.good.reference)
    page = compact_html(sign_in(scenario.rae).get("/services/portal/"))
    assert (">Switch incomplete<" in page, ">Deploying<" in page) == (True, False)


def test_release_is_not_called_live_while_that_is_in_doubt(scenario, server):
    Deployment.objects.filter(pk=scenario.bad.pk).update(good=False)
    browser, bad = sign_in(scenario.rae), scenario.bad.reference
    for reference, fields, words in (
        (bad, {"problem": "A rollback is in progress.", "is_switching": True}, "may still be"),
        (scenario.good.reference, {"problem": "The script failed.", "is_unconfirmed": True}, "may still be"),
        ("", {}, "may still be"),
        (bad, {"is_switching": False}, "is"),
    ):
        environment = server.report(reference, **fields)
        assert f"{scenario.bad} was marked as known bad." in browser.get("/").text
        if reference:
            assert get_live_status(environment).is_current is (words == "is")
