"""The engine passes an accepted swap's operation URL to verification."""

import pytest

from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.engine import loop
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import BAD_VERSION, GOOD_VERSION
from tests.accounts.factories import PersonFactory
from tests.adapters.hosts.catalogue import HOSTS
from tests.adapters.hosts.driver import HostDriver
from tests.adapters.hosts.environments import create_hosted_environment
from tests.rollbacks.fleet import MAX_ROUNDS
from tests.rollbacks.support.hosts import declare_incident, get_shipped_revision
from tests.rollbacks.time_travel import fast_forward

pytestmark = pytest.mark.core


@pytest.mark.usefixtures("transactional_db", "fast_engine", "provider_simulators")
def test_failed_azure_swap_fails_the_step_with_its_reason(simulators: Simulators) -> None:
    commander = PersonFactory(roles=["incident-commander"])
    approver = PersonFactory(organisation=commander.organisation, roles=["technical-lead"])
    driver = HostDriver(next(host for host in HOSTS if host.slug == "azure_app_service"), simulators)
    environment = create_hosted_environment(commander.organisation, driver)
    incident = declare_incident(environment, commander)
    revision = get_shipped_revision(commander.organisation, "instant-rollback")
    target = environment.deployments.get(version=GOOD_VERSION)
    run = proposals.propose(*proposals.prepare(incident, by=commander, revision=revision, target=target, inputs={}))
    risks = list_statements(run.approval_request)
    lifecycle.vote_on_run(run, Ballot("approve", run.plan_hash, accepts=risks), by=approver)
    driver.control("fail_next_rollout")

    for _ in range(MAX_ROUNDS):
        loop.advance(run.pk)
        run.refresh_from_db()
        if run.state not in ("queued", "running"):
            break
        fast_forward(run, simulators)

    step = run.steps.get(position=1)
    assert step.state == "failed"
    assert "could not be started" in step.message
    assert driver.get_served_versions() == {BAD_VERSION}
    assert len(simulators.effects(driver.host.slug)) == 1
