"""The databases of a Compose project are read through its hosting connection, while the runner offers them."""

import base64
import json
import zlib
from dataclasses import dataclass, field
from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.databases import exemptions, reading, schedule
from apps.databases.evidence import Gap, list_databases
from apps.databases.models import SchemaBaseline, SchemaSource
from apps.deployments.models import Environment
from apps.deployments.services.lifecycle import change_environment
from apps.providers.models import Runner
from apps.providers.runners import exchange, messages
from apps.providers.runners.channel import DatabaseChannel
from apps.readiness.checks import schema
from apps.readiness.context import CheckContext
from apps.releases.tracking.host_polling import poll_host_now
from apps.rollbacks.planning.repair_step import get_step_blocker
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from rollback_portal.runner.protocol import READ_SCHEMA_COMMAND, JobResult, JobStatus
from rollback_portal.sdk.shared.catalogue import reader
from tests.accounts.factories import PersonFactory
from tests.databases.conftest import REQUIRE_CURRENCY, Shop, list_breaking_names
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.runners.records import create_enrolled_runner
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

MAIN, QUEUE = "web:/data/shop.db", "web:/data/queue.db"


@dataclass
class Project(Shop):
    """Answers the jobs of a runner. `records` has each database's catalogue."""

    runner: Runner
    records: dict = field(default_factory=dict)
    releases: list = field(default_factory=list)
    problem: str = ""
    failure: JobResult | None = None

    def report(self, **description):
        self.runner.refresh_from_db()
        inventory = {"compose": {"shop": {"title": "Shop", **description}}}
        exchange.record_heartbeat(self.runner, messages.Poll(protocol=1, inventory=inventory))
        consume_events()
        reading.read_due()

    def offer(self, *names, engine="sqlite"):
        self.report(databases={name: {"engine": engine} for name in names})

    def migrate(self, *tables, database=MAIN):
        records = [["engine", ["sqlite"], "", {}], *(["table", ["public", name], "", {}] for name in tables)]
        self.records[database] = [json.dumps(record) for record in records]

    def start(self, version):
        created_at = timezone.now().isoformat()
        self.releases.insert(0, {"reference": version, "version": version, "available": True, "created_at": created_at})

    def poll(self):
        self.environment = poll_host_now(Environment.objects.get(pk=self.environment.pk), within_seconds=60)

    def release(self, version):
        self.start(version)
        self.poll()
        reading.read_due()
        return self.environment.live

    def run(self, job, attempt=None):
        assert job.read_only
        if job.operation == "status":
            current = self.releases[0]["reference"]
            data = {"current": current, "detail": "", "problem": self.problem, "releases": self.releases}
            return JobResult(JobStatus.FINISHED, exit_code=0, data=data)
        content = zlib.compress("\n".join(self.records[job.arguments["database"]]).encode())
        data = {"query_version": reader.QUERY_VERSION, "records": base64.b64encode(content).decode()}
        return self.failure or JobResult(JobStatus.FINISHED, exit_code=0, data=data)

    def get_fix(self, target):
        (result,) = schema.run(CheckContext(self.environment, target, None, timezone.now()))
        return result.fix

    def get_page(self):
        browser = sign_in(PersonFactory(organisation=self.environment.organisation, roles=["admin"]))
        return browser.get(reverse("schema:detail", args=[self.environment.service.slug, self.environment.name])).text


@pytest.fixture
def project(transactional_db, monkeypatch):
    environment = EnvironmentFactory(name="production", public_url="")
    runner = create_enrolled_runner(environment.organisation)
    host = ConnectionFactory(
        organisation=runner.organisation, provider="compose", settings={"target": "shop"}, runner=runner.pk
    )
    project = Project(change_environment(environment, by=SYSTEM, connections={"hosting": host}), runner)
    project.migrate("orders", "notes")
    monkeypatch.setattr(DatabaseChannel, "run", project.run)
    return project


def test_warnings_follow_the_runners_consent(project):
    project.offer()
    target = project.release("v1")
    assert not SchemaSource.objects.exists()

    project.offer(MAIN)
    project.migrate("orders")
    project.release("v2")
    assert list_breaking_names(project.assess(target)) == ["notes"]
    assert exemptions.has_database_connection(project.environment)
    assert "data-no-repair-sql" in project.get_page()
    assert reading.read_due() == 0

    project.offer()
    assert project.assess(target).compatibility == "unknown"
    assert not SchemaSource.objects.exists()
    assert project.get_fix(target).command == READ_SCHEMA_COMMAND
    assert READ_SCHEMA_COMMAND in project.get_page()

    project.offer(MAIN)
    assert list_breaking_names(project.assess(target)) == ["notes"]


def test_each_database_has_its_own_snapshots(project, django_assert_num_queries):
    project.offer(MAIN)
    target = project.release("v1")
    project.migrate("jobs", database=QUEUE)
    project.offer(MAIN, QUEUE)
    project.migrate("tasks", database=QUEUE)
    project.release("v2")
    assert list_breaking_names(project.assess(target)) == ["jobs"]
    with django_assert_num_queries(1):
        assert [database.name for database in list_databases(project.environment.pk)] == [QUEUE, MAIN]
    project.offer(MAIN)
    assert project.assess(target).compatibility == "safe"
    assert SchemaSource.objects.get().hosted_name == MAIN


def test_invalid_offer_is_never_due(project):
    target = project.release("v1")
    project.release("v2")
    for description in ({"databases": [MAIN]}, {"databases": MAIN}, {"databases": None}, {}):
        project.report(**description)
        assert not schedule.get_changed_bindings().exists()
        assert list_databases(project.environment.pk) == []
    assert project.get_fix(target).command.endswith("install --read-schema")


def test_manually_installed_runner_is_not_told_to_run_the_installer(project):
    target = project.release("v1")
    project.release("v2")
    project.report(program="/opt/runner.pyz")
    fix, page = project.get_fix(target), project.get_page()
    assert (fix.command, "runner.toml" in fix.instruction) == ("", True)
    assert fix.instruction in page
    assert ">Add connection</a></p>" not in page


def test_failed_read_shows_the_runners_remedy_and_is_no_outage(project):
    project.offer(MAIN)
    target = project.release("v1")
    project.failure = JobResult(JobStatus.FINISHED, "Start the service.", reader.CONNECTION_FAILED_EXIT_CODE)
    project.release("v2")
    assert project.assess(target).evidence.gap == Gap.READ_FAILED
    assert project.get_fix(target).instruction.endswith(f"”: {project.failure.message}")
    assert not project.environment.conditions.filter(kind="dependency").exists()


@pytest.mark.parametrize("has_health_check", [True, False])
def test_startup_migration_belongs_to_its_release_even_in_an_incident(project, has_health_check):
    project.offer(MAIN)
    first = project.release("v1")
    project.declare_incident()
    if has_health_check:
        project.problem = "Service web has not passed its health check yet."
    else:
        Environment.objects.update(public_url="https://shop.example.com")
    second = project.release("v2")
    assert SchemaSource.objects.get().next_read_at < timezone.now() + timedelta(seconds=10)
    project.migrate("orders", "half_done")
    project.read()
    project.migrate("orders")
    project.problem = ""
    project.poll()
    project.environment.probe_rounds.create(organisation=first.organisation, at=timezone.now(), requests=1, failures=0)
    project.read()
    project.release("v3")
    assert list_breaking_names(project.assess(first)) == ["notes"]
    assert project.assess(second).compatibility == "safe"


def test_migration_of_a_release_that_was_not_polled_yet_is_not_its_predecessors(project):
    project.offer(MAIN)
    project.release("v1")
    project.start("v2")
    project.migrate("orders")
    project.read()
    assert SchemaBaseline.objects.get().candidate_id is None


def test_migration_ahead_of_the_next_release_still_warns(project):
    project.offer(MAIN)
    target = project.release("v1")
    project.migrate("orders")
    project.read()
    project.release("v2")
    assert list_breaking_names(project.assess(target)) == ["notes"]


def test_consent_keeps_the_verdict_and_repair_of_a_database_connection(project, postgres):
    connection = postgres.connect(project.environment, role="database")
    target = project.release("v1")
    postgres.migrate(REQUIRE_CURRENCY)
    project.release("v2")
    before = project.assess(target)
    with postgres.connection.transaction():
        postgres.connection.execute(reader.SETTINGS_STATEMENTS)
        project.records["db:shop"] = [record for (record,) in postgres.connection.execute(reader.CATALOGUE_QUERY)]
    project.offer("db:shop", engine="postgres")
    after = project.assess(target)
    assert [database.name for database in after.evidence.databases] == [connection.name, "db:shop"]
    assert after.as_json() == before.as_json()
    assert get_step_blocker(project.environment, after) == get_step_blocker(project.environment, before)
