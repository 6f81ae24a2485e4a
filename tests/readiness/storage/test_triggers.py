"""What causes a recheck: audit events, and facts that polling stores."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.db import transaction
from django.utils import timezone

from apps.accounts import lifecycle as accounts
from apps.accounts.permissions import FULL_VISIBILITY
from apps.core.periodic_tasks import list_periodic_tasks
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Environment
from apps.deployments.services import archiving, renaming
from apps.deployments.services.lifecycle import change_environment
from apps.playbooks import lifecycle as playbooks
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Runner
from apps.providers.runners import exchange, outages
from apps.providers.runners.lifecycle import revoke_runner
from apps.readiness import checking, rechecks, scheduler
from apps.readiness.current import UnknownReason, get_readiness
from apps.releases import marking
from apps.releases.targets.probe import probe_targets
from apps.releases.tracking import host_polling, poll_events
from apps.rollbacks.engine.due_query import DueQuery
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events, get_unread_logs
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.accounts.support.scim import deprovision
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.readiness.storage.conftest import advance_time, get_row, list_requested, settle
from tests.rollbacks.conftest import PLAYBOOK
from tests.runners.records import create_enrolled_runner, create_script_connection, set_last_seen

pytestmark = pytest.mark.usefixtures("evaluate")


class Team:
    """Two environments of one service, one of another, and one of another organisation."""

    def __init__(self, environment, admin):
        self.organisation, self.admin, self.production = environment.organisation, admin, environment
        self.runner = create_enrolled_runner(self.organisation)
        self.connection = create_script_connection(self.runner)
        change_environment(environment, by=SYSTEM, connections={"hosting": self.connection})
        self.staging = EnvironmentFactory(service=environment.service, name="staging", kind="staging")
        self.other_service = EnvironmentFactory(service__organisation=self.organisation)
        self.deployment = DeploymentFactory(environment=self.staging)
        self.engineer = PersonFactory(organisation=self.organisation, roles=["technical-lead"])
        settle(self.production, self.staging, self.other_service, EnvironmentFactory())

    def publish_playbook(self):
        playbooks.publish(
            playbooks.create_draft(self.organisation, by=SYSTEM, content=PLAYBOOK), by=SYSTEM, comment="New"
        )


@pytest.fixture
@shared_rows(max_age_seconds=10)  # a heartbeat is due after 30 seconds
def team(environment, admin):
    return Team(environment, admin)


SERVICE = ["production", "staging"]
ORGANISATION = [*SERVICE, "other_service"]
CHANGES = {
    "release": (lambda team: DeploymentFactory(environment=team.staging), ["staging"]),
    "mark": (lambda team: marking.mark_unfit(team.deployment, by=team.engineer, reason="Leaks"), SERVICE),
    "setting": (lambda team: change_environment(team.staging, by=SYSTEM, verification_minutes=7), ["staging"]),
    "environment name": (lambda team: renaming.rename_environment(team.staging, "qa", by=team.admin), ["staging"]),
    "slug": (lambda team: renaming.rename_service(team.staging.service, "store", by=team.admin), SERVICE),
    "connection": (lambda team: connections.update(team.connection, by=team.admin, name="Web"), ["production"]),
    "unassigned connection": (lambda team: ConnectionFactory(organisation=team.organisation), ORGANISATION),
    "runner": (lambda team: revoke_runner(team.runner, by=team.admin), ["production"]),
    "playbook": (Team.publish_playbook, ORGANISATION),
    "user": (lambda team: accounts.deactivate_person(team.engineer, by=SYSTEM), ORGANISATION),
    "scim": (lambda team: deprovision(team.engineer, admin=team.admin), ORGANISATION),
    "freeze": (
        lambda team: start_freeze(
            team.organisation, by=team.admin, stops="rollbacks", scope="organisation", reason="Audit"
        ),
        ORGANISATION,
    ),
    "unrelated": (lambda team: TokenFactory(person=team.admin), []),
}


@pytest.mark.parametrize("name", CHANGES)
def test_change_requests_a_recheck_of_the_environments_that_it_affects(team, name):
    make_change, expected = CHANGES[name]
    make_change(team)
    consume_events()
    assert list_requested() == {getattr(team, attribute) for attribute in expected}
    assert not get_unread_logs().exists()


def test_nothing_is_due_while_nothing_changes(team):
    modules = {module.__name__ for module in (rechecks, scheduler)}
    tasks = [task for task in list_periodic_tasks() if task.function.__module__ in modules]
    due_query = DueQuery([task.due_conditions for task in tasks])
    assert due_query.execute() == (False,) * len(tasks)
    advance_time(minutes=1)
    assert sum(due_query.execute()) == 1
    rechecks.confirm_results()
    assert not any(due_query.execute())


def test_new_environment_is_requested(environment):
    consume_events()
    assert list_requested() == {environment}


def test_environment_from_before_the_upgrade_gets_a_routine_check(environment):
    assert rechecks.schedule_new_environments() == 1
    assert rechecks.schedule_new_environments() == 0
    assert list(scheduler.get_due_rows()) == [get_row(environment)]
    assert list_requested() == set()


def test_archived_environment_is_not_checked_until_it_is_restored(environment, admin):
    settle(environment)
    archiving.archive_environment(environment, by=admin)
    advance_time(days=1)
    consume_events()
    environment.refresh_from_db()
    assert get_readiness(environment, FULL_VISIBILITY).unknown_reason == UnknownReason.ARCHIVED
    assert not scheduler.get_due_rows().exists()
    assert not rechecks.get_unconfirmed_rows().exists()

    archiving.restore_environment(environment, by=admin)
    consume_events()
    environment.refresh_from_db()
    assert list_requested() == {environment}
    assert get_readiness(environment, FULL_VISIBILITY).state == "unknown"


def consume():
    consume_events()
    return list_requested()


def test_runner_that_goes_offline_or_returns_requests_a_recheck(team):
    set_last_seen(team.runner, seconds_ago=200)
    outages.track_outages()
    with transaction.atomic():
        outages.claim_outages(team.organisation.pk)
    assert consume() == {team.production}
    checking.run_check(team.production)
    Runner.objects.update(last_seen_at=timezone.now())
    outages.track_outages()
    assert consume() == {team.production}


@pytest.mark.parametrize("failure", ["runner", "host"])
def test_result_turns_unknown_within_five_minutes_of_a_polled_failure_even_if_no_check_can_run(team, failure):
    Environment.objects.update(host_report={"problem": ""})
    if failure == "runner":
        set_last_seen(team.runner, seconds_ago=60)
        outages.track_outages()
    else:
        Environment.objects.filter(pk=team.production.pk).update(host_report={"problem": "Vercel returned 401."})
    rechecks.request_recheck([team.production.pk, team.staging.pk])
    for _ in range(5):
        advance_time(minutes=1)
        rechecks.confirm_results()
    assert get_readiness(team.production, FULL_VISIBILITY).unknown_reason == UnknownReason.RECHECK_OVERDUE
    assert get_readiness(team.staging, FULL_VISIBILITY).state == "ready"


def test_only_a_new_runner_inventory_requests_a_recheck(team, django_assert_num_queries):
    runner = Runner.objects.get()
    poll = SimpleNamespace(hostname=runner.hostname, version=runner.version, inventory=runner.inventory)
    with django_assert_num_queries(1):
        exchange.record_heartbeat(runner, poll)
    poll.inventory = {**runner.inventory, "targets": {}, "new": True}
    for expected in ({team.production}, set()):
        exchange.record_heartbeat(runner, poll)
        assert consume() == expected
        checking.run_check(team.production)


@pytest.fixture
def hosted(environment, provider_simulators):
    connection = ConnectionFactory(organisation=environment.organisation, simulators=provider_simulators)
    change_environment(environment, by=SYSTEM, connections={"hosting": connection})
    probe_targets(Environment.objects.get())
    return Environment.objects.get()


def test_flapping_host_records_its_first_and_its_last_change(hosted, provider_simulators, monkeypatch):
    def poll(status=None):
        if status:
            provider_simulators.inject_fault("status", slug="vercel", reads=True, status=status, times=1)
        assert bool(host_polling.poll_host_now(hosted).host_report.get("problem")) == bool(status)
        is_requested = consume() == {hosted}
        checking.run_check(hosted)
        return is_requested

    settle(hosted)
    assert [poll(), poll(401), poll(), poll(403), poll()] == [False, True, False, False, False]
    monkeypatch.setattr(poll_events, "MIN_HOST_EVENT_INTERVAL", timedelta())
    assert [poll(), poll(), poll(401), poll(403), poll()] == [True, False, True, False, True]


def test_target_that_the_host_no_longer_lists_requests_a_recheck(hosted):
    target = DeploymentFactory(environment=hosted, reference="dpl_deleted", hours_ago=2)
    hosted.deployments.update(usable=True)
    settle(hosted)
    probe_targets(hosted)
    target.refresh_from_db()
    assert (target.usable, consume()) == (False, {hosted})
    checking.run_check(hosted)
    probe_targets(hosted)
    assert consume() == set()
