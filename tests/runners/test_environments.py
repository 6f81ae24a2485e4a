"""Which connections and environments may use a runner."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.accounts import dual_control
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as approval_requests
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.deployments.services import lifecycle as deployments
from apps.providers.connections import lifecycle as connections
from apps.providers.connections.credentials import load_config
from apps.providers.models import Connection, Runner, RunnerJob
from apps.providers.runners import lifecycle
from apps.timeline.audit_log import SYSTEM
from rollback_portal.distribution import VERSION
from rollback_portal.sdk.contract import AttemptContext
from rollback_portal.sdk.runners import Job, JobKind, JobStatus
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client

pytestmark = pytest.mark.django_db
STATUS = Job(JobKind.SCRIPT, "shop", "status", read_only=True)


@pytest.fixture
def runner() -> Runner:
    _, token = lifecycle.create_runner(OrganisationFactory(), by=SYSTEM, name="web-1", environments=["shop/production"])
    return lifecycle.enrol(token, hostname="host", version=VERSION)[0]


@pytest.fixture
def connection(runner: Runner) -> Connection:
    settings = {"target": "shop"}
    return ConnectionFactory(organisation=runner.organisation, provider="script", settings=settings, runner=runner.pk)


def test_connection_needs_a_runner_of_its_own_organisation(runner):
    for runner_id, code in ((None, "invalid"), ("x", "unknown_reference"), (runner.pk, "unknown_reference")):
        with pytest.raises(InvalidInputError) as error:
            ConnectionFactory(provider="script", settings={"target": "shop"}, runner=runner_id)
        assert (error.value.code, error.value.extra["field"]) == (code, "runner")


def test_private_url_is_allowed_only_behind_a_runner(runner, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    routed = ConnectionFactory(
        organisation=runner.organisation, provider="http", base_url="http://127.0.0.1:9", runner=runner.pk
    )
    with pytest.raises(InvalidInputError) as error:
        connections.update(routed, by=SYSTEM, runner="")
    assert error.value.code == "address_not_allowed"


def test_connection_is_assigned_only_to_environments_that_its_runner_names(runner, connection):
    service, roles = ServiceFactory(organisation=runner.organisation, slug="shop"), {"hosting": connection}
    deployments.create_environment(service, by=SYSTEM, name="production", connections=roles)
    staging = deployments.create_environment(service, by=SYSTEM, name="staging", kind="staging")
    other, _ = lifecycle.create_runner(runner.organisation, by=SYSTEM, name="web-2", environments=["staging"])
    for assign in (
        lambda: deployments.create_environment(service, by=SYSTEM, name="canary", connections=roles),
        lambda: deployments.change_environment(staging, by=SYSTEM, connections=roles),
        lambda: connections.update(connection, by=SYSTEM, runner=other.pk),
    ):
        with pytest.raises(InvalidInputError) as error:
            assign()
        assert error.value.code == "environment_not_allowed"
    lifecycle.update_runner(other, by=SYSTEM, environments=["shop/*"])
    assert connections.update(connection, by=SYSTEM, runner=other.pk).version == connection.version + 1


def test_every_job_is_checked_against_the_current_environments(runner, connection):
    service = ServiceFactory(organisation=runner.organisation, slug="shop")
    environment = deployments.create_environment(
        service, by=SYSTEM, name="production", connections={"hosting": connection}
    )
    channel = load_config(connection).runner
    deployments.change_environment(environment, by=SYSTEM, name="live")
    assert channel.run(STATUS).status is JobStatus.NOT_STARTED  # still allowed under its former name, but offline
    lifecycle.update_runner(runner, by=SYSTEM, environments=["production"])
    assert channel.run(STATUS).status is JobStatus.REJECTED
    attempt = AttemptContext("key", "attempt", "marker", "reason")
    assert channel.run(Job(JobKind.SCRIPT, "shop", "rollback"), attempt).status is JobStatus.REJECTED
    assert not RunnerJob.objects.exists()


def test_adding_environments_needs_a_second_person_and_removing_does_not(runner):
    admin = PersonFactory(organisation=runner.organisation, roles=["admin"])
    founder = PersonFactory(organisation=runner.organisation, roles=["founder"])
    with pytest.raises(ForbiddenError):
        lifecycle.update_runner(runner, by=PersonFactory(organisation=runner.organisation, roles=["stakeholder"]))
    assert lifecycle.update_runner(runner, by=admin, environments=["shop/*"]).environments == ["shop/production"]
    assert len(dual_control.list_pending_changes(runner)) == 1
    request = ApprovalRequest.objects.get()
    approval_requests.cast_vote(request, Ballot("approve", request.content_hash), by=founder)
    runner.refresh_from_db()
    assert runner.environments == ["shop/*", "shop/production"]
    assert lifecycle.update_runner(runner, by=admin, environments=["shop/staging"]).environments == ["shop/staging"]


def test_api_sets_keeps_and_removes_the_runner_of_a_connection(runner):
    client = make_api_client(PersonFactory(organisation=runner.organisation, roles=["admin"]), "read", "admin")
    body = {"name": "Hosting", "provider": "vercel", "settings": {"project_id": "prj_1"}, "credentials": {"token": "a"}}
    url = reverse("api:create_connection")
    connection = client.post(url, {**body, "runner": str(runner.pk)}, content_type="application/json").json()
    runner_ids = [
        client.patch(f"{url}/{connection['id']}", change, content_type="application/json").json()["runner"]
        for change in ({"name": "Renamed"}, {"runner": None})
    ]
    assert runner_ids == [str(runner.pk), None]
