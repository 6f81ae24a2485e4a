"""A scenario for coordinated rollbacks: a front end and an API in two regions, each with a bad release live."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.deployments.models import Environment
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Revision
from apps.rollbacks.engine import loop, worker
from apps.rollbacks.groups import coordinator, proposals
from apps.rollbacks.groups import lifecycle as groups
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.db_triggers import constraints_disabled
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.time_travel import backdate_rows, fast_forward

PLAYBOOK = """
version: 1
slug: {slug}
name: Roll back the hosting
{header}
steps: [{steps}]
"""
ROLLBACK_STEP = '{name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}'
BOTH_APPROVERS = "approvals: {all_of: [founder, client-success-lead]}"
VERSIONS = ("v1.0.0", "v1.1.0", "v1.2.0")  # the last is live, and the one before it is the default target
ENVIRONMENTS = {"web": ("web", "production"), "eu": ("api", "eu"), "us": ("api", "us")}  # by simulated account
MAX_ROUNDS = 200


@dataclass
class Fleet:
    """`rae` proposes and operates; `ava` (founder) and `cleo` (client success) approve."""

    outside: Any  # the provider simulators
    organisation: Organisation
    rae: Person
    ava: Person
    cleo: Person
    web: Environment
    eu: Environment
    us: Environment
    incident: Incident
    revision: Revision

    def publish(self, slug: str, header: str, steps: str = ROLLBACK_STEP) -> Revision:
        """Publish a playbook with these top-level fields and comma-separated steps."""
        return _publish(self.organisation, slug, header, steps)

    def propose(self, *stages: list[Environment | proposals.MemberRequest]) -> RollbackGroup:
        """Propose as rae. The default is the front end first, and then both API regions."""
        requests = [
            [
                proposals.MemberRequest(member, self.revision) if isinstance(member, Environment) else member
                for member in stage
            ]
            for stage in stages or ([self.web], [self.eu, self.us])
        ]
        return proposals.propose(proposals.prepare(self.incident, by=self.rae, stages=requests))

    def vote(self, group: RollbackGroup, person: Person, decision: str = "approve", **extra: Any) -> RollbackGroup:
        """Decide on the group's current plans."""
        group.refresh_from_db()
        plan_hash = extra.pop("plan_hash", group.plan_hash)
        groups.vote_on_group(group, Ballot(decision, plan_hash, **extra), by=person)
        return RollbackGroup.objects.get(pk=group.pk)

    def approve(self, group: RollbackGroup) -> RollbackGroup:
        """Approve as both ava and cleo."""
        self.vote(group, self.ava)
        return self.vote(group, self.cleo)

    def run(self, group: RollbackGroup) -> RollbackGroup:
        """Advance the group's members like a worker until none has work left."""
        for _ in range(MAX_ROUNDS):
            coordinator.coordinate(group.pk)
            member = group.members.active().exclude(wake_at=None).order_by("wake_at").first()
            if member is None:
                return RollbackGroup.objects.get(pk=group.pk)
            fast_forward(member, self.outside)
            assert member.pk in worker.list_due_run_ids()
            loop.advance(member.pk)
        raise AssertionError(f"the group does not settle: {get_states(group)}")

    def get_account(self, environment: Environment) -> str:
        """Return the name of the environment's account at the simulators."""
        return next(name for name in ENVIRONMENTS if getattr(self, name) == environment)

    def reject_changes(self, environment: Environment, status: int = 400) -> None:
        """Make the hosting provider reject the next change to this environment."""
        self.outside.inject_fault("status", slug="vercel", status=status, mark=f"prj_{self.get_account(environment)}")

    def deploy_externally(self, environment: Environment, index: int = 0) -> None:
        """Make `VERSIONS[index]` live directly at the provider."""
        account = self.get_account(environment)
        self.outside.run_action("vercel", "move", project=f"prj_{account}", deployment=f"dpl_{account}{index}")
        self.outside.advance(30)

    def list_changed(self) -> list[str]:
        """Return the accounts that the portal has changed, once per change, in order."""
        paths = [entry["path"] for entry in self.outside.journal("vercel") if entry["effects"]]
        return [name for path in paths for name in ENVIRONMENTS if f"prj_{name}/" in path]


def get_member(group: RollbackGroup, environment: Environment) -> Rollback:
    return group.members.get(environment=environment)


def get_states(group: RollbackGroup) -> list[str]:
    """Return the members' states in the order in which they were proposed."""
    return list(group.members.order_by("number").values_list("state", flat=True))


def backdate_group(group: RollbackGroup, elapsed: timedelta) -> None:
    """Backdate the group and its approval requests, as if `elapsed` had passed."""
    with constraints_disabled():
        backdate_rows(RollbackGroup.objects.filter(pk=group.pk), elapsed)
        backdate_rows(ApprovalRequest.objects.filter(joint__rollback_groups=group), elapsed)


def build_fleet(outside: Any) -> Fleet:
    """Register the accounts with the simulators, and create or restore the rows."""
    outside.update_settings("vercel", propagation_seconds=0.5, edge_delay_seconds=0.2)
    accounts = {name: _join(outside, name) for name in ENVIRONMENTS}
    return Fleet(outside, *_create_rows(outside, accounts))


def _join(outside: Any, name: str) -> dict[str, Any]:
    service = ENVIRONMENTS[name][0]
    releases = [
        {"version": version, "commit": _get_commit(service, index), "author": "Tom", "age": 3600, "message": version}
        for index, version in enumerate(VERSIONS)
    ]
    outside.run_action("site", "join", organisation=name, releases=releases)
    account = outside.run_action("vercel", "join", organisation=name, releases=releases)
    return {"settings": account["settings"], "credentials": account["credentials"]}


def _get_commit(service: str, index: int) -> str:
    return f"{service.encode().hex()}{index}".ljust(40, "a")


@shared_rows(max_age_seconds=300)
def _create_rows(outside: Any, accounts: dict[str, Any]) -> tuple[Any, ...]:
    organisation = OrganisationFactory(slug="fleet")
    rae, ava, cleo = (
        PersonFactory(organisation=organisation, name=name, roles=[role])
        for name, role in {"Rae": "incident-commander", "Ava": "founder", "Cleo": "client-success-lead"}.items()
    )
    services = {slug: ServiceFactory(organisation=organisation, slug=slug) for slug in ("web", "api")}
    environments = []
    for name, (slug, environment_name) in ENVIRONMENTS.items():
        hosting = ConnectionFactory(
            organisation=organisation,
            provider="vercel",
            base_url=outside.get_url("vercel"),
            settings=accounts[name]["settings"],
            credentials=accounts[name]["credentials"],
        )
        environment = EnvironmentFactory(
            service=services[slug],
            name=environment_name,
            kind="production",
            public_url=f"{outside.get_url('site')}/{name}",
            version_endpoint={"path": "/health", "header": "x-deployment-id"},
            connections={"hosting": hosting},
        )
        for index, version in enumerate(VERSIONS):
            DeploymentFactory(
                environment=environment,
                reference=f"dpl_{name}{index}",
                version=version,
                commit=_get_commit(slug, index),
                deployed_at=timezone.now() - timedelta(days=len(VERSIONS) - index),
                good=True if version != VERSIONS[-1] else None,
            )
        environment.refresh_from_db()
        environments.append(environment)
    incident = incidents.declare(
        organisation,
        by=rae,
        title="Checkout fails",
        severity="P1",
        service=services["web"],
        environment=environments[0],
    )
    return (organisation, rae, ava, cleo, *environments, incident, _publish(organisation, "hosting", BOTH_APPROVERS))


def _publish(organisation: Organisation, slug: str, header: str, steps: str = ROLLBACK_STEP) -> Revision:
    content = PLAYBOOK.format(slug=slug, header=header, steps=steps)
    draft = playbooks.create_draft(organisation, by=SYSTEM, content=content)
    playbooks.publish(draft, by=SYSTEM, comment="For the test")
    return Revision.objects.get(pk=draft.pk)
