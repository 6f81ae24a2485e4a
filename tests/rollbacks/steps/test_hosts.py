"""The shipped playbooks run through the engine on every hosting provider, and a group can span providers."""

from dataclasses import replace

import pytest

from apps.accounts.models import Organisation, Person
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.incidents.models import Incident
from apps.releases.tracking import host_polling
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.engine import loop
from apps.rollbacks.groups import coordinator
from apps.rollbacks.groups import lifecycle as groups
from apps.rollbacks.groups import proposals as group_proposals
from apps.rollbacks.models import Attempt, Rollback
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import BAD_VERSION, FIXED_VERSION, GOOD_VERSION
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.adapters.hosts.catalogue import HOSTS, Host
from tests.adapters.hosts.driver import HostDriver
from tests.adapters.hosts.environments import create_hosted_environment
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory
from tests.playbooks.factories import RevisionFactory
from tests.rollbacks.fleet import MAX_ROUNDS
from tests.rollbacks.support.hosts import declare_incident, get_shipped_revision
from tests.rollbacks.time_travel import fast_forward

pytestmark = pytest.mark.usefixtures("transactional_db", "fast_engine", "provider_simulators")
every_host = pytest.mark.parametrize("host", HOSTS, ids=str)


@pytest.fixture
@shared_rows(max_age_seconds=300)
def organisation() -> Organisation:
    return OrganisationFactory()


@pytest.fixture
@shared_rows(max_age_seconds=300)
def approver(organisation: Organisation) -> Person:
    return PersonFactory(organisation=organisation, roles=["technical-lead"])


@pytest.fixture
@shared_rows(max_age_seconds=300)
def commander(organisation: Organisation) -> Person:
    return PersonFactory(organisation=organisation, roles=["incident-commander"])


def run_playbook(
    incident: Incident, playbook: str, version: str, commander: Person, approver: Person, simulators: Simulators
) -> Rollback:
    """Propose, approve and run a shipped playbook, and assert that every step succeeds."""
    revision = get_shipped_revision(incident.organisation, playbook)
    target = incident.environment.deployments.get(version=version)
    incident = Incident.objects.get(pk=incident.pk)
    run = proposals.propose(*proposals.prepare(incident, by=commander, revision=revision, target=target, inputs={}))
    lifecycle.vote_on_run(
        run, Ballot("approve", run.plan_hash, accepts=list_statements(run.approval_request)), by=approver
    )
    for _ in range(MAX_ROUNDS):
        loop.advance(run.pk)
        run.refresh_from_db()
        if run.state not in ("queued", "running"):
            break
        fast_forward(run, simulators)
    unfinished_steps = list(run.steps.exclude(state="succeeded").values_list("name", "state", "message"))
    assert (run.state, unfinished_steps) == ("succeeded", []), run.reason
    return run


@every_host
def test_instant_rollback_and_roll_forward(host: Host, simulators: Simulators, commander: Person, approver: Person):
    driver = HostDriver(host, simulators)
    environment = create_hosted_environment(commander.organisation, driver)
    incident = declare_incident(environment, commander)
    assert environment.live.version == BAD_VERSION

    run = run_playbook(incident, "instant-rollback", GOOD_VERSION, commander, approver, simulators)
    assert not run.steps.filter(action="drain_release").exists()
    environment = host_polling.poll_host_now(environment)
    assert driver.get_served_versions() == {environment.live.version} == {GOOD_VERSION}
    assert environment.pins.get(lifted_at=None).is_enforced_by_provider is host.provider.pins

    driver.control("push", version=FIXED_VERSION)
    driver.finish_rollout()
    DeploymentFactory(environment=environment, reference=driver.get_reference(FIXED_VERSION), version=FIXED_VERSION)
    if not host.simulator.builds_while_held:
        driver.control("deploy_manually")
        driver.finish_rollout()
    if driver.get_served_versions() == {FIXED_VERSION}:  # the fix is already live, so roll back once more
        driver.control("switch", version=GOOD_VERSION)
        driver.finish_rollout()
    host_polling.poll_host_now(environment)

    run_playbook(incident, "go-forward", FIXED_VERSION, commander, approver, simulators)
    environment = host_polling.poll_host_now(environment)
    assert driver.get_served_versions() == {environment.live.version} == {FIXED_VERSION}
    assert not driver.report()["held"]
    assert not environment.pins.filter(lifted_at=None).exists()


@every_host
def test_lost_response_is_reconciled(host: Host, simulators: Simulators, commander: Person, approver: Person):
    driver = HostDriver(host, simulators)
    incident = declare_incident(create_hosted_environment(commander.organisation, driver), commander)
    driver.lose_rollout_response()
    run = run_playbook(incident, "instant-rollback", GOOD_VERSION, commander, approver, simulators)
    assert [attempt.state for attempt in Attempt.objects.filter(rollback=run, position=1)] == ["reconciled_applied"]
    assert sum(entry["fault"] == "reset_after" for entry in simulators.journal(host.slug)) == 1
    assert driver.get_served_versions() == {GOOD_VERSION}


@pytest.mark.parametrize(
    "host", [host for host in HOSTS if host.provider.pins and "rollback" in host.simulator.expected_requests], ids=str
)
def test_rollback_is_completed_after_its_first_response_is_lost(
    host: Host, simulators: Simulators, commander: Person, approver: Person
):
    driver = HostDriver(host, simulators)
    incident = declare_incident(create_hosted_environment(commander.organisation, driver), commander)
    rollout_count = driver.report()["rollout_count"]
    driver.inject_fault("reset_after")
    run_playbook(incident, "instant-rollback", GOOD_VERSION, commander, approver, simulators)
    report = driver.report()
    assert (report["serving"], report["held"]) == ({GOOD_VERSION: 100}, True)
    assert report["rollout_count"] == rollout_count + 1


@pytest.mark.parametrize("status", [429, 502])
def test_half_finished_fly_rollback_resumes(simulators: Simulators, commander: Person, approver: Person, status: int):
    driver = HostDriver(next(host for host in HOSTS if host.slug == "fly"), simulators)
    last_machine_id = driver.control("add_machine")["id"]
    incident = declare_incident(create_hosted_environment(commander.organisation, driver), commander)
    driver.inject_fault("status", status=status, path=last_machine_id)
    run = run_playbook(incident, "instant-rollback", GOOD_VERSION, commander, approver, simulators)
    attempts = Attempt.objects.filter(rollback=run, position=1).order_by("number")
    assert [attempt.is_partial for attempt in attempts] == [True, False]
    updated_ids = [effect["machine"] for effect in simulators.effects("fly")]
    assert len(updated_ids) == len(set(updated_ids)) == 3


def test_coordinated_rollback_spans_different_hosts(simulators: Simulators, commander: Person, approver: Person):
    drivers = [HostDriver(host, simulators) for host in HOSTS if host.slug in ("cloud_run", "fly", "netlify")]
    environments = [create_hosted_environment(commander.organisation, driver) for driver in drivers]
    revision = get_shipped_revision(commander.organisation, "instant-rollback")
    first, *others = (group_proposals.MemberRequest(environment, revision) for environment in environments)
    incident = declare_incident(environments[0], commander)
    group = group_proposals.propose(group_proposals.prepare(incident, by=commander, stages=[[first], others]))
    risks = [risk for member in group.members.all() for risk in list_statements(member.approval_request)]
    groups.vote_on_group(group, Ballot("approve", group.plan_hash, accepts=risks), by=approver)
    for _ in range(MAX_ROUNDS):
        coordinator.coordinate(group.pk)
        member = group.members.active().exclude(wake_at=None).order_by("wake_at").first()
        if member is None:
            break
        fast_forward(member, simulators)
        loop.advance(member.pk)
    group.refresh_from_db()
    assert group.state == "succeeded", list(group.members.values_list("service__slug", "state", "reason"))
    assert [driver.get_served_versions() for driver in drivers] == [{GOOD_VERSION}] * len(drivers)


def test_shipped_playbook_runs_on_a_plugin_that_declares_a_deprecated_action(
    simulators: Simulators, commander: Person, approver: Person, monkeypatch: pytest.MonkeyPatch
):
    host = next(host for host in HOSTS if host.slug == "netlify")
    old_actions = tuple(
        replace(action, name="cut_off_pages") if action.name == "drain_release" else action
        for action in host.provider.actions
    )
    monkeypatch.setattr(type(host.provider), "actions", old_actions)
    monkeypatch.setattr(type(host.provider), "drains_on_switch", False)
    driver = HostDriver(host, simulators)
    incident = declare_incident(create_hosted_environment(commander.organisation, driver), commander)

    run_playbook(incident, "instant-rollback", GOOD_VERSION, commander, approver, simulators)

    assert driver.get_served_versions() == {GOOD_VERSION}


def test_plan_with_a_deprecated_action_keeps_the_name_and_runs(
    simulators: Simulators, commander: Person, approver: Person
):
    organisation = commander.organisation
    driver = HostDriver(next(host for host in HOSTS if host.slug == "netlify"), simulators)
    incident = declare_incident(create_hosted_environment(organisation, driver), commander)
    content = get_shipped_revision(organisation, "instant-rollback").content
    content = content.replace("drain_release", "cut_off_pages").replace("slug: instant-rollback", "slug: old-names")
    # After an optional switch, the drain step stays in the plan.
    content = content.replace("use: hosting.rollback", "use: hosting.rollback\n    on_failure: continue")
    RevisionFactory(organisation=organisation, content=content, published=True)

    run = run_playbook(incident, "old-names", GOOD_VERSION, commander, approver, simulators)

    assert run.steps.get(position=2).action == "cut_off_pages"
