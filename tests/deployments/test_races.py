"""Concurrent changes to live releases and freezes: the second transaction sees the first one's result."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import pytest

from apps.accounts import lifecycle
from apps.accounts.models import Organisation
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.deployments.freezes import kill_switch, lifting, start_freeze
from apps.deployments.models import Environment
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Playbook
from apps.releases.targets import probe as target_probe
from apps.releases.tracking import host_polling, live_release
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.simulators import Simulators
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.racing import RacePool, race_pool
from tests.rollbacks.conftest import PLAYBOOK


@pytest.fixture(scope="module")
def racer_pool(django_db_setup: None, django_db_blocker: Any) -> Iterator[RacePool]:
    """A pool of two workers for running transactions concurrently."""
    with django_db_blocker.unblock(), race_pool(2) as pool:
        yield pool


@pytest.fixture
def team(transactional_db: None) -> Organisation:
    """An organisation that is committed, so that concurrent transactions can see it."""
    return OrganisationFactory()


def test_concurrent_releases_record_correct_previous_version(racer_pool: RacePool, team: Organisation) -> None:
    environment = EnvironmentFactory(service=ServiceFactory(organisation=team))
    first, second, third = (DeploymentFactory(environment=environment, hours_ago=hours) for hours in (3, 2, 1))
    live = partial(live_release.record_went_live, environment, by=SYSTEM, pinned=False)
    # An outcome is truthy if its call succeeded.
    assert all(racer_pool.run_overlapping(partial(live, first), partial(live, second)))
    # `third` is the newest deployment, so it was live before the race. Events are listed newest first.
    events = Event.objects.filter(organisation=team, details__previous__isnull=False).order_by("-seq")[:2]
    assert [event.details["previous"] for event in events] == [first.version, third.version]


def test_concurrent_lift_requests_create_one_request(racer_pool: RacePool, team: Organisation) -> None:
    requester, other = (
        PersonFactory(organisation=team, roles=["admin", "incident-commander", "founder"]) for _ in "ab"
    )
    freeze = start_freeze(team, by=SYSTEM, stops="rollbacks", scope="organisation", reason="Wait")
    first_outcome, second_outcome = racer_pool.run_overlapping(
        partial(lifting.request_lift, freeze, by=requester, reason="Over"),
        partial(lifting.request_lift, freeze, by=other, reason="Over"),
    )
    assert first_outcome
    assert second_outcome.error_code == "already_asked"
    assert ApprovalRequest.objects.filter(kind=lifting.LIFT_KIND, state="open").count() == 1


def test_deactivating_voter_during_lift_vote_does_not_deadlock(racer_pool: RacePool, team: Organisation) -> None:
    """Deactivation locks the organisation and then the person; the vote must not lock in the opposite order."""
    admin, requester, voter = (PersonFactory(organisation=team, roles=["admin", "incident-commander"]) for _ in "abc")
    freeze = start_freeze(team, by=SYSTEM, stops="rollbacks", scope="organisation", reason="Wait")
    approval_request = lifting.request_lift(freeze, by=requester, reason="Over")
    removed, voted = racer_pool.run_overlapping(
        partial(kill_switch.lock_organisation, team.pk),
        partial(questions.cast_vote, approval_request, Ballot("approve", approval_request.content_hash), by=voter),
        before_commit=partial(lifecycle.deactivate_person, voter, by=admin),
    )
    assert removed
    assert voted.error_code == "votes_missing"
    freeze.refresh_from_db()
    assert freeze.lifted_at is None


def test_older_draft_is_not_published_over_newer_one(racer_pool: RacePool, team: Organisation) -> None:
    ServiceFactory(organisation=team)
    older = playbooks.create_draft(team, by=SYSTEM, content=PLAYBOOK)
    newer = playbooks.create_draft(team, by=SYSTEM, content=PLAYBOOK.replace("Tell the team", "Tell everybody"))
    assert newer.number > older.number
    published, overtaken = racer_pool.run_overlapping(
        partial(playbooks.publish, newer, by=SYSTEM, comment="Newer"),
        partial(playbooks.publish, older, by=SYSTEM, comment="Older"),
    )
    assert published
    assert not overtaken
    assert Playbook.objects.get(pk=newer.playbook_id).published_id == newer.pk


def test_two_workers_poll_each_host_once(
    racer_pool: RacePool, team: Organisation, simulators: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    single_connection, shared_connection = (ConnectionFactory(organisation=team, simulators=simulators) for _ in "ab")
    for connection in (
        single_connection,
        shared_connection,
        shared_connection,
    ):  # the last two share a connection and its response
        EnvironmentFactory(service=ServiceFactory(organisation=team), connections={"hosting": connection})

    def run_in_two_workers(task: Callable[[], int]) -> tuple[int, int]:
        """Return the number of environments that the workers claimed and the number of project requests sent."""
        before = _count_project_requests(simulators)
        claimed_counts = [outcome.value for _ in range(2) for outcome in racer_pool.run_simultaneously(task, task)]
        return sum(claimed_counts), _count_project_requests(simulators) - before

    host_polling.poll_due()  # the first poll also fetches details of new deployments
    Environment.objects.update(next_poll_at=None)
    # Each environment is claimed once. Workers skip locked rows, so they can split the two that share a connection.
    assert run_in_two_workers(host_polling.poll_due) in {(3, 2), (3, 3)}
    assert run_in_two_workers(target_probe.probe_due_environments) in {(3, 2), (3, 3)}

    Environment.objects.update(next_poll_at=None)
    before = _count_project_requests(simulators)
    assert (host_polling.poll_due(), _count_project_requests(simulators) - before) == (3, 2)


def _count_project_requests(simulators: Simulators) -> int:
    """Return how many requests for a project the Vercel simulator has received."""
    paths = [request["path"] for request in simulators.control("requests?slug=vercel")]
    return len([path for path in paths if re.fullmatch(r"/v9/projects/[^/]+", path)])
