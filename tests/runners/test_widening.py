"""An environment that starts to match a runner's patterns needs the same approval as a new pattern."""

from importlib import import_module
from pathlib import Path

import pytest
from django.db import connection as database
from django.urls import reverse

from apps.accounts.dual_control import list_pending_changes
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.core.exceptions import InvalidInputError
from apps.deployments.services import archiving
from apps.deployments.services import lifecycle as deployments
from apps.deployments.services.description import change_service
from apps.providers import migrations
from apps.providers.connections import lifecycle as connections
from apps.providers.connections.credentials import load_config
from apps.providers.models import Runner
from apps.providers.runner_environments import is_allowed
from apps.providers.runners import lifecycle
from apps.timeline.audit_log import SYSTEM
from rollback_portal.distribution import VERSION
from rollback_portal.sdk.contract import AttemptContext
from rollback_portal.sdk.runners import Job, JobKind, JobStatus
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.runners.records import create_script_connection
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.django_db


class Team:
    """An administrator, a second approver unless `is_alone`, and the service `shop`."""

    def __init__(self, *, is_alone=False):
        self.organisation = OrganisationFactory()
        self.admin = PersonFactory(organisation=self.organisation, roles=["admin"])
        self.approver = None if is_alone else PersonFactory(organisation=self.organisation, roles=["founder"])
        self.shop = ServiceFactory(organisation=self.organisation, slug="shop")

    def enrol(self, *patterns):
        _, token = lifecycle.create_runner(self.organisation, by=self.admin, name="web-1", environments=patterns)
        self.runner = lifecycle.enrol(token, hostname="host", version=VERSION)[0]
        self.connection = create_script_connection(self.runner)

    def add(self, name, kind, service=None, *, assign=False):
        roles = {"hosting": self.connection} if assign else {}
        return deployments.create_environment(
            service or self.shop, by=self.admin, name=name, kind=kind, connections=roles
        )

    def assign(self, environment):
        deployments.change_environment(environment, by=self.admin, connections={"hosting": self.connection})

    def assert_refused(self, environment):
        with pytest.raises(InvalidInputError) as error:
            self.assign(environment)
        assert error.value.code == "environment_not_allowed"

    def save_runner(self, *patterns):
        lifecycle.update_runner(self.runner, by=self.admin, environments=patterns)

    def approve(self):
        request = ApprovalRequest.objects.get(state="open")
        cast_vote(request, Ballot("approve", request.content_hash), by=self.approver)

    def allows(self, environment):
        environment.refresh_from_db()
        return is_allowed(Runner.objects.get(pk=self.runner.pk), environment.to_ref())


@pytest.fixture
def team():
    return Team()


@pytest.mark.parametrize("kind", ["staging", "production"])
def test_renamed_environment_needs_approval(team, kind):
    team.enrol("production")
    sandbox = team.add("sandbox", kind)
    deployments.change_environment(sandbox, by=team.admin, name="production")
    team.assert_refused(sandbox)
    page = sign_in(team.admin).get(reverse("providers:runner", args=[team.runner.pk]))
    assert [environment.id for environment in page.context["unapproved_environments"]] == [sandbox.pk]

    team.save_runner("production", "shop/production")
    team.assert_refused(sandbox)
    team.approve()
    team.assign(sandbox)
    assert team.allows(sandbox)


def test_renamed_service_needs_approval(team):
    team.enrol("blog/*")
    production = team.add("production", "production")
    change_service(team.shop, by=team.admin, slug="blog")
    team.assert_refused(production)


def test_restored_environment_needs_approval(team):
    staging = team.add("staging", "staging")
    archiving.archive_environment(staging, by=team.admin)
    team.enrol("shop/*")
    archiving.restore_environment(staging, by=team.admin)
    team.assert_refused(staging)


def test_allowed_environment_stays_allowed_after_rename_and_restore(team):
    production = team.add("production", "production")
    team.enrol("production")
    deployments.change_environment(production, by=team.admin, name="live")
    change_service(team.shop, by=team.admin, slug="store")
    archiving.archive_environment(production, by=team.admin)
    team.save_runner("production")
    archiving.restore_environment(production, by=team.admin)
    assert team.allows(production)
    assert not list_pending_changes(team.runner)


def test_kind_change_waits_and_names_the_runner(team):
    team.enrol("production")
    production = team.add("production", "production", assign=True)
    assert deployments.change_environment(production, by=team.admin, kind="staging").kind == "production"
    assert team.runner.name in ApprovalRequest.objects.get().rule_reason


@pytest.mark.parametrize("pattern", ["production", "shop/production"])
def test_new_staging_environment_cannot_take_the_name_of_production(team, pattern):
    team.enrol(pattern)
    with pytest.raises(InvalidInputError) as error:
        team.add("production", "staging", assign=True)
    assert error.value.code == "environment_not_allowed"
    staging = team.add("production", "staging")
    team.assert_refused(staging)
    team.save_runner("shop/production")
    team.approve()
    assert team.allows(staging)


def test_new_environment_of_a_listed_service_runs_no_job_until_approved(team):
    team.enrol("shop/*")
    team.add("production", "production", assign=True)
    connection = create_script_connection(team.runner)
    body = {"name": "staging", "kind": "staging", "connections": {"hosting": str(connection.pk)}}
    client = make_api_client(team.admin, "read", "admin")
    response = client.post(reverse("api:create_environment", args=["shop"]), body, content_type="application/json")
    assert (response.status_code, len(response.json()["waits_for"])) == (201, 1)

    def run_job():
        job = Job(JobKind.SCRIPT, "shop", "rollback")
        return load_config(connection).runner.run(job, AttemptContext("key", "attempt", "marker", "reason")).status

    assert run_job() is JobStatus.REJECTED
    team.approve()
    assert run_job() is JobStatus.NOT_STARTED  # allowed, but offline


def test_pattern_admits_only_its_first_new_environment(team):
    team.enrol("production", "shop/staging")
    assert team.allows(team.add("production", "production", assign=True))
    assert team.allows(team.add("staging", "staging", assign=True))
    assert not list_pending_changes(team.runner)
    assert not team.allows(
        team.add("production", "production", ServiceFactory(organisation=team.organisation), assign=True)
    )
    assert len(list_pending_changes(team.runner)) == 1


def test_narrowing_a_pattern_does_not_admit_a_new_environment(team):
    team.enrol("shop/*")
    team.add("production", "production", assign=True)
    team.save_runner("shop/staging")
    team.assert_refused(team.add("staging", "staging"))


def test_rename_after_the_request_does_not_extend_the_approval(team):
    sandbox = team.add("sandbox", "staging")
    team.enrol("blog/production")
    team.save_runner("production")
    deployments.change_environment(sandbox, by=team.admin, name="production")
    team.approve()
    team.assert_refused(sandbox)


def test_moving_a_connection_to_the_runner_is_checked_too(team):
    team.enrol("production")
    other_runner, _ = lifecycle.create_runner(team.organisation, by=team.admin, name="web-2", environments=["shop/*"])
    connection = create_script_connection(other_runner)
    EnvironmentFactory(service=team.shop, kind="staging", connections={"hosting": connection})
    with pytest.raises(InvalidInputError) as error:
        connections.update(connection, by=team.admin, runner=team.runner.pk)
    assert error.value.code == "environment_not_allowed"


def test_team_of_one_needs_no_approval():
    team = Team(is_alone=True)
    team.enrol("shop/*")
    team.add("production", "production", assign=True)
    assert team.allows(team.add("qa", "staging", assign=True))


def test_migration_keeps_what_a_runner_serves(team):
    team.enrol("live", "shop/old", "store/*", "future/production")
    store = ServiceFactory(organisation=team.organisation, slug="store")
    by_name = team.add("live", "production", assign=True)
    renamed = team.add("old", "staging")
    by_service = team.add("qa", "staging", store)
    archived_user = EnvironmentFactory(service=store, name="eu", connections={"hosting": team.connection})
    archived = team.add("us", "production", store)
    team.add("unlisted", "staging")
    EnvironmentFactory(name="live")  # of another organisation
    deployments.change_environment(renamed, by=SYSTEM, name="qa")
    change_service(store, by=SYSTEM, slug="market")
    for environment in (archived_user, archived):
        archiving.archive_environment(environment, by=SYSTEM)
    Runner.objects.update(environment_ids=[], unused_patterns=[])

    (path,) = Path(migrations.__path__[0]).glob("*_runner_environment_ids.py")
    with database.cursor() as cursor:
        cursor.execute(import_module(f"{migrations.__name__}.{path.stem}").RESOLVE_PATTERNS_SQL)

    runner = Runner.objects.get()
    assert set(runner.environment_ids) == {by_name.pk, renamed.pk, by_service.pk, archived_user.pk}
    assert runner.unused_patterns == ["future/production", "shop/old"]
