"""A coordinated rollback of one stage with many environments, compared with a single rollback.

Both run the shipped *Instant rollback* playbook against the simulated Vercel, with one worker, and are timed from the
start of the last approval until they have succeeded.
"""

from __future__ import annotations

import string
import time
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product
from statistics import median

from django.db import transaction

from apps.approvals.requests.ballot import Ballot
from apps.deployments.models import Environment
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.rollbacks import commands, proposals
from apps.rollbacks.groups import proposals as group_proposals
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.planning.available_playbooks import list_available
from rollback_portal.simulators import Simulators
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.benchmarks.helpers import start_workers
from tests.benchmarks.stack import BenchmarkStack
from tests.checks.support.probing import probe_environment
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.waiting import wait_until

VERSIONS = ("v1.0.0", "v1.1.0")
TIMEOUT_SECONDS = 180


@dataclass(frozen=True)
class Round:
    """The durations of one single rollback and one coordinated rollback, in seconds."""

    single: float
    coordinated: float


class Company:
    """An organisation whose environments each have their own project at the simulated Vercel."""

    def __init__(self, simulators: Simulators) -> None:
        self.simulators, self.organisation = simulators, OrganisationFactory()
        self.requester = PersonFactory(organisation=self.organisation, roles=["incident-commander"])
        self.approver = PersonFactory(organisation=self.organisation, roles=["technical-lead"])
        self.names: Iterator[str] = (
            f"region{first}{second}" for first, second in product(string.ascii_lowercase, repeat=2)
        )

    def create_outage(self, environment_count: int) -> tuple[Incident, list[Environment]]:
        """Create a service with this many environments, and an incident."""
        service = ServiceFactory(organisation=self.organisation)
        environments = [self._create_environment(service, next(self.names)) for _ in range(environment_count)]
        for environment in environments:
            probe_environment(environment)  # a probed environment's plan includes the error rate check
        incident = incidents.declare(
            self.organisation,
            by=self.requester,
            title="Checkout fails",
            severity="P2",
            service=service,
            environment=environments[0],
        )
        return incident, environments

    @transaction.atomic  # or the worker could import the host's deployments before the backdated ones exist
    def _create_environment(self, service, name: str) -> Environment:
        self.simulators.run_action("site", "join", organisation=name, versions=VERSIONS)
        account = self.simulators.run_action("vercel", "join", organisation=name, versions=VERSIONS)
        hosting = ConnectionFactory(
            organisation=self.organisation,
            base_url=self.simulators.get_url("vercel"),
            settings=account["settings"],
            credentials=account["credentials"],
        )
        environment = EnvironmentFactory(
            service=service,
            name=name,
            kind="production",
            public_url=f"{self.simulators.get_url('site')}/{name}",
            version_endpoint={"path": "/health", "header": "x-deployment-id"},
            connections={"hosting": hosting},
        )
        for index, version in enumerate(VERSIONS):
            DeploymentFactory(
                environment=environment,
                reference=f"dpl_{name}{index}",
                version=version,
                hours_ago=len(VERSIONS) - index,
                good=True if index == 0 else None,
            )
        environment.refresh_from_db()
        return environment

    def time_single(self) -> float:
        incident, _ = self.create_outage(1)
        revision = list_available(incident.environment, "rollback")[0][0].published
        target = proposals.select_target(incident, revision, None)
        prepared = proposals.prepare(incident, by=self.requester, revision=revision, target=target, inputs={})
        rollback = proposals.propose(*prepared)
        return self._approve_and_wait(rollback, rollback)

    def time_coordinated(self, environment_count: int) -> float:
        incident, environments = self.create_outage(environment_count)
        stage = [group_proposals.MemberRequest(environment) for environment in environments]
        group = group_proposals.propose(group_proposals.prepare(incident, by=self.requester, stages=[stage]))
        return self._approve_and_wait(group.members.first(), group)

    def _approve_and_wait(self, rollback: Rollback, subject: Rollback | RollbackGroup) -> float:
        finished = type(subject).objects.filter(pk=subject.pk, finished_at__isnull=False)
        started_at = time.time()
        commands.submit_ballot(rollback, Ballot("approve", subject.plan_hash), by=self.approver)
        wait_until(finished.exists, TIMEOUT_SECONDS, interval=0.25)
        subject = finished.get()
        assert subject.state == "succeeded", subject.reason
        return subject.finished_at.timestamp() - started_at


def measure(stack: BenchmarkStack, environment_count: int, rounds: int) -> list[Round]:
    """Alternate single and coordinated rollbacks, each in new environments."""
    simulators = Simulators()
    simulators.start()
    try:
        start_workers(stack, 1)
        company = Company(simulators)
        return [Round(company.time_single(), company.time_coordinated(environment_count)) for _ in range(rounds)]
    finally:
        simulators.stop()


def format_table(environment_count: int, rounds: list[Round]) -> str:
    ratios = [result.coordinated / result.single for result in rounds]
    return (
        f"| one environment (s) | {environment_count} environments (s) | ratio |\n|---|---|---|\n"
        f"| {median(result.single for result in rounds):.1f} | {median(result.coordinated for result in rounds):.1f} "
        f"| {median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f}) |"
    )
