"""Helpers shared by `steps/test_hosts.py` and related tests."""

from datetime import timedelta

from apps.accounts.models import Organisation, Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.deployments.models import Environment
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.shipped import publish_applicable
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.engine import loop
from apps.rollbacks.models import Rollback
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import GOOD_VERSION
from tests.accounts.factories import PersonFactory
from tests.adapters.hosts.catalogue import HOSTS
from tests.adapters.hosts.driver import HostDriver
from tests.adapters.hosts.environments import create_hosted_environment
from tests.db_snapshots import shared_rows
from tests.db_triggers import constraints_disabled
from tests.playbooks.factories import RevisionFactory
from tests.rollbacks.fleet import MAX_ROUNDS
from tests.rollbacks.time_travel import backdate_rows, backdate_run

PLAYBOOK_HEADER = "version: 1\nslug: hosted\nname: Hosted\napprovals: {any_of: [technical-lead]}\nsteps:\n"


def declare_incident(environment: Environment, by: Person) -> Incident:
    return incidents.declare(
        by.organisation,
        by=by,
        title="Checkout fails",
        severity="P1",
        service=environment.service,
        environment=environment,
    )


def get_shipped_revision(organisation: Organisation, slug: str) -> Revision:
    publish_applicable(organisation)
    return Playbook.objects.get(organisation=organisation, slug=slug).published


class HostedIncident:
    """An incident in a new organisation, in an environment on a simulated host."""

    def __init__(self, slug: str, simulators: Simulators) -> None:
        self.driver = _get_driver(slug, simulators)
        self.commander, self.approver, self.incident = _create_rows(slug, simulators)

    def propose(self, *steps: str) -> Rollback:
        """Propose a rollback to the good release. Each step is the content of a YAML flow mapping."""
        content = PLAYBOOK_HEADER + "".join(f"  - {{{step}}}\n" for step in steps)
        revision = RevisionFactory(organisation=self.commander.organisation, content=content, published=True)
        target = self.incident.environment.deployments.get(version=GOOD_VERSION)
        prepared = proposals.prepare(self.incident, by=self.commander, revision=revision, target=target, inputs={})
        return proposals.propose(*prepared)

    def finish(self, run: Rollback, time_step: timedelta) -> Rollback:
        """Approve the run and advance it until it stops, skipping `time_step` at each wait."""
        ballot = Ballot("approve", run.plan_hash, accepts=list_statements(run.approval_request))
        lifecycle.vote_on_run(run, ballot, by=self.approver)
        for _ in range(MAX_ROUNDS):
            loop.advance(run.pk)
            run.refresh_from_db()
            if run.state not in ("queued", "running"):
                break
            self.driver.simulators.advance(time_step.total_seconds())
            backdate_run(run, time_step)
            with constraints_disabled():
                backdate_rows(ApprovalRequest.objects.filter(pk=run.approval_request_id), time_step)
        return run


def _get_driver(slug: str, simulators: Simulators) -> HostDriver:
    return HostDriver(next(host for host in HOSTS if host.slug == slug), simulators)


@shared_rows()
def _create_rows(slug: str, simulators: Simulators) -> tuple[Person, Person, Incident]:
    commander = PersonFactory(roles=["incident-commander"])
    approver = PersonFactory(organisation=commander.organisation, roles=["technical-lead"])
    environment = create_hosted_environment(commander.organisation, _get_driver(slug, simulators))
    return commander, approver, declare_incident(environment, commander)
