"""Who may read container logs, where pages offer them, and that the portal keeps none of their text."""

from __future__ import annotations

import json
import logging
from dataclasses import asdict, dataclass, field, replace

import pytest
from django.db import connection as database
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from apps.accounts import grants
from apps.accounts.models import Grant
from apps.accounts.permission_codes import PROPOSE, SCOPED_PERMISSIONS
from apps.accounts.standard_roles import STANDARD_ROLES
from apps.deployments.models import Environment
from apps.providers import encryption
from apps.providers.models import Runner, RunnerJob
from apps.providers.runners import exchange, jobs, messages
from apps.providers.runners.job_waiter import JobWaiter
from apps.rollbacks import events
from apps.rollbacks.progress import container_logs
from apps.timeline.models import Event
from rollback_portal.distribution import VERSION
from rollback_portal.runner.protocol import (
    STANDARD_INSTALLATION,
    ContainerLog,
    JobResult,
    JobStatus,
    LogLine,
    ProjectLogs,
)
from tests.accounts.factories import OrganisationFactory, PersonFactory, RoleFactory
from tests.approvals.baseline import approve_configuration
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory, create_live_deployment
from tests.providers.factories import ConnectionFactory
from tests.runners.records import create_enrolled_runner, set_last_seen
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.django_db

CANARY = "jane-doe-logged-in"
AT = "2026-01-01T00:00:00.123456789Z"


def build_result(*texts, at=AT):
    container = ContainerLog("web-1", "shop:2.0", True, AT, "", [LogLine(at, text) for text in texts], "")
    return JobResult(JobStatus.FINISHED, exit_code=0, data=asdict(ProjectLogs("release-2", "2.0", [container], 0, [])))


@dataclass
class Host:
    """A runner that answers each job with `result`. `snapshots` has what a backup could show of each job's row."""

    runner: Runner
    environment: Environment
    result: JobResult
    snapshots: list[str] = field(default_factory=list)

    @property
    def url(self):
        return reverse("rollbacks:container_logs", args=[self.environment.pk])

    def report(self, **description):
        Runner.objects.update(inventory={"compose": {"shop": {"directory": "/srv/shop", **description}}})

    def sign_in(self, role="incident-commander"):
        return sign_in(PersonFactory(organisation=self.runner.organisation, roles=[role]), force=True)

    def answer(self, job_id):
        (message,) = exchange.deliver_jobs(self.runner, [], is_final=True)["jobs"]
        assert set(message) == {"payload", "signature"}
        result = messages.parse(messages.Result, json.dumps(asdict(self.result)).encode())
        exchange.store_result(exchange.get_job(self.runner, job_id), result)
        row = RunnerJob.objects.get(pk=job_id)
        assert row.encrypted_payload == ""
        self.snapshots.append(
            f"{vars(row)} {encryption.decrypt(row.encrypted_response, jobs.get_encryption_context(row))}"
        )


@pytest.fixture
def host(monkeypatch):
    organisation = OrganisationFactory()
    service = ServiceFactory(organisation=organisation, slug="shop")
    runner = create_enrolled_runner(organisation)
    hosting = ConnectionFactory(
        organisation=organisation, provider="compose", settings={"target": "shop"}, runner=runner.pk
    )
    environment = EnvironmentFactory(service=service, connections={"hosting": hosting})
    Environment.objects.update(host_report={"host": "Docker Compose"})
    host = Host(runner, environment, build_result(CANARY))
    host.report(read_logs=True)
    wait = JobWaiter.wait

    def answer_and_wait(waiter, changed):
        host.answer(waiter.job.pk)
        return wait(waiter, changed)

    monkeypatch.setattr(JobWaiter, "wait", answer_and_wait)
    return host


def test_only_roles_that_may_propose_are_offered_logs_and_can_read_them(host):
    incident = IncidentFactory(environment=host.environment)
    for role in STANDARD_ROLES:
        set_last_seen(host.runner, seconds_ago=0)
        client, may_propose = host.sign_in(role.slug), PROPOSE in role.permissions
        response = client.get(host.url)
        assert (response.status_code, CANARY in response.text) == (200 if may_propose else 403, may_propose), role.slug
        for path in (incident.get_absolute_url(), "/services/shop/"):
            assert (host.url in client.get(path, follow=True).text) == may_propose, (role.slug, path)


def test_state_panel_offers_logs_without_reading_them(host):
    incident, client = IncidentFactory(environment=host.environment), host.sign_in()
    for path in (
        incident.get_absolute_url(),
        reverse("incidents:next_step", args=[incident.pk]),
        reverse("incidents:service_state", args=["shop"]),
    ):
        assert host.url in client.get(path).text.partition('id="state-logs"')[2], path
    assert not RunnerJob.objects.exists()


def test_tokens_visitors_and_other_organisations_get_nothing(host):
    commander = PersonFactory(organisation=host.runner.organisation, roles=["admin", "incident-commander"])
    outsider = sign_in(PersonFactory(roles=["admin", "incident-commander"]), force=True)
    statuses = [client.get(host.url).status_code for client in (make_api_client(commander), Client(), outsider)]
    assert (statuses, host.snapshots) == ([302, 302, 404], [])


def test_shared_project_needs_permission_in_each_of_its_environments(host):
    organisation = host.runner.organisation
    role = RoleFactory(organisation=organisation)
    role.group = grants.create_group(role)
    role.save()
    Grant.objects.create(
        organisation=organisation, role=role, permission_codes=sorted(SCOPED_PERMISSIONS), environment=host.environment
    )
    approve_configuration()
    grants.sync_permissions([role])
    client = host.sign_in(role.slug)
    assert CANARY in client.get(host.url).text

    other = EnvironmentFactory(service=ServiceFactory(organisation=organisation))
    hosting = host.environment.connections.get().connection
    other.connections.create(organisation=organisation, role="hosting", connection=hosting)
    assert client.get(host.url).status_code == 403
    assert CANARY in host.sign_in().get(host.url).text

    other_url = reverse("rollbacks:container_logs", args=[other.pk])
    assert host.sign_in().get(other_url).context["refusal"].code == "environment_not_allowed"


def test_text_is_in_no_table_no_backup_and_no_log(host, caplog):
    caplog.set_level(logging.DEBUG)
    client = host.sign_in()
    with CaptureQueriesContext(database) as queries:
        response = client.get(host.url)
    assert CANARY in response.text
    assert "no-store" in response["Cache-Control"]
    assert len(host.snapshots) == 1
    assert CANARY not in f"{queries.captured_queries} {host.snapshots} {caplog.text}"
    assert not RunnerJob.objects.exists()
    assert Event.objects.filter(kind=events.LOGS_VIEWED.name).count() == 1


def test_incident_page_runs_no_query_for_the_offer(host):
    path = IncidentFactory(environment=host.environment).get_absolute_url()
    for role in ("incident-commander", "founder"):
        client, counts = host.sign_in(role), []
        for host_name in ("Vercel", "Vercel", "Docker Compose"):  # the first request fills caches
            Environment.objects.update(host_report={"host": host_name})
            with CaptureQueriesContext(database) as queries:
                response = client.get(path)
            counts.append(len(queries))
            assert host_name != "Vercel" or host.url not in response.text
        assert counts[1] == counts[2]
    assert host.snapshots == []


def test_lines_stay_text_and_carry_the_registered_version(host):
    create_live_deployment(host.environment, "v2.0", minutes_ago=5, reference="2.0")
    host.result = build_result("<script>alert(1)</script>\x1b[2J\u202e\0\ud800", "x" * 100_000)
    response = host.sign_in().get(host.url, headers={"HX-Request": "true"})
    assert "&lt;script&gt;alert(1)" in response.text
    assert not any(character in response.text for character in "\x1b\u202e\0")
    assert len(response.text) < 10_000
    assert response.context["logs"].version == "v2.0"


def test_refusals_name_a_remedy_and_record_no_read(host, monkeypatch):
    client = host.sign_in()

    def get_refusal():
        refusal = client.get(host.url).context["refusal"]
        return refusal.code, refusal.command

    host.result = build_result(CANARY, at="yesterday")
    assert get_refusal() == ("invalid_response", "")
    host.result = replace(host.result, status=JobStatus.REJECTED)
    assert get_refusal() == ("rejected", "")
    host.result = replace(host.result, status=JobStatus.INTERRUPTED)
    assert get_refusal() == ("no_result", "")

    host.snapshots.clear()
    monkeypatch.setattr(container_logs, "MAX_READS_PER_MINUTE", 0)
    assert get_refusal() == ("rate_limited", "")
    host.report(read_logs=False)
    assert get_refusal() == ("no_consent", "sudo python3 /usr/local/bin/runner.pyz install --read-logs")
    host.report(program=STANDARD_INSTALLATION.program)
    assert get_refusal() == ("no_consent", "sudo python3 /usr/local/bin/runner.pyz install --read-logs")
    host.report(program="/opt/runner.pyz")
    assert get_refusal() == ("no_consent", "")
    Runner.objects.update(version="0.10.0")
    assert get_refusal() == ("runner_outdated", "")
    Runner.objects.update(inventory={}, version=VERSION)
    assert get_refusal() == ("unknown_project", "")
    set_last_seen(host.runner, seconds_ago=600)
    assert get_refusal() == ("runner_unavailable", container_logs.RUNNER_STATUS_COMMAND)
    Environment.objects.update(archived_at=timezone.now())
    assert get_refusal() == ("not_compose", "")
    assert host.snapshots == []
    assert not Event.objects.filter(kind=events.LOGS_VIEWED.name).exists()
