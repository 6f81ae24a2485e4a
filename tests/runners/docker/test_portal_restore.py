"""A team goes back across a breaking migration through the portal, on a real engine with a real runner and Postgres."""

import json

import pytest

from apps.providers.runners.channel import DatabaseChannel
from apps.timeline.models import Event
from rollback_portal.runner.config.loading import load_configuration
from rollback_portal.runner.protocol import JobResult, JobStatus
from tests.compose.engine_specs import CURRENT_DOCKER, SYSTEM_DOCKER
from tests.databases.compose_host import create_team, get_run
from tests.runners.docker.restore_points.shop import PASSWORD, SECRET, open_shop
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.engines(SYSTEM_DOCKER, CURRENT_DOCKER)


class RunnerBridge:
    """Hands the portal's jobs to the shop's runner process, in place of the simulated host."""

    def __init__(self, shop):
        self.shop = shop

    def describe(self):
        inventory = load_configuration(self.shop.runner.config_path).build_inventory()
        return json.loads(json.dumps(inventory))["compose"]["shop"]

    def run(self, job, attempt=None):
        assert job.read_only or attempt.permit()
        result = self.shop.run(job.operation, **job.arguments)
        fields = {name: result[name] for name in ("message", "exit_code", "output", "data")}
        return JobResult(JobStatus(result["status"]), **fields)


@pytest.fixture
def shop(engine):
    with open_shop(engine) as shop:
        shop.reset()
        yield shop


def test_breaking_migration_is_restored_and_undone(shop, transactional_db, fast_engine, monkeypatch, caplog):
    team = create_team()
    team.host = RunnerBridge(shop)
    monkeypatch.setattr(DatabaseChannel, "run", lambda channel, job, attempt=None: team.host.run(job, attempt))
    team.sync()
    first = team.environment.live
    team.environment.deployments.update(good=True)
    shop.upgrade()
    team.sync()
    team.declare()
    team.sync()
    assert team.get_next_step().advice == "restore_database"

    run = team.propose(target=str(first.pk))
    team.sync()
    assert shop.fetch_status()["restore_points"]["good_release"] == first.reference
    run = team.approve_and_run(run)
    assert run.state == "succeeded", run.steps.get().message
    assert shop.order("meanwhile") == "1"
    assert (shop.list_orders(), shop.list_tables()) == ({"before", "meanwhile"}, ["orders"])
    [safety_copy] = shop.list_extra_databases()
    assert shop.list_orders(safety_copy) == {"before", "after"}
    browser, api = sign_in(team.commander), make_api_client(team.commander)
    assert safety_copy in browser.get(run.get_absolute_url()).text

    undo = team.approve_and_run(get_run(team.request_undo(run)))
    assert undo.state == "succeeded", undo.steps.get().message
    assert shop.order("later") == "2"
    assert shop.list_orders() == {"before", "after", "later"}
    assert shop.list_orders(*shop.list_extra_databases()) == {"before", "meanwhile"}

    responses = [browser.get(team.incident.get_absolute_url()), api.get("/api/v1/services/shop")]
    for row in (run, undo):
        responses += [browser.get(row.get_absolute_url()), browser.get(f"{row.get_absolute_url()}log/")]
        responses += [api.get(f"/api/v1/rollbacks/{row.pk}{suffix}") for suffix in ("", "/plan", "/steps/1")]
    assert {response.status_code for response in responses} == {200}
    stored = str([*Event.objects.values_list("details"), team.environment.host_report])
    for text in (*(response.text for response in responses), stored, caplog.text, shop.runner.log):
        assert SECRET not in text
        assert PASSWORD not in text


def test_stopped_database_is_started_and_the_application_restarted(shop, transactional_db, fast_engine, monkeypatch):
    team = create_team()
    team.host = RunnerBridge(shop)
    monkeypatch.setattr(DatabaseChannel, "run", lambda channel, job, attempt=None: team.host.run(job, attempt))
    team.sync()
    team.declare()
    container_ids = shop.project.docker("ps", "--all", "--quiet")
    for service, verb in (("db", "start"), ("web", "start"), ("web", "restart")):
        if verb == "start":
            shop.project.docker("compose", "stop", "--timeout=1", service)
            team.sync()
            assert f"Start {service}" in sign_in(team.commander).get(team.incident.get_absolute_url()).text
        run = team.propose(playbook=f"{verb}-service", inputs={"service": service}, target=None, restore_database=False)
        assert team.approve_and_run(run).state == "succeeded", run.steps.get().message
        assert shop.order(f"{verb}-{service}") == "1"
    assert shop.project.docker("ps", "--all", "--quiet") == container_ids
