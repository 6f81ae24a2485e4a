"""An installation with two services on the simulated Vercel, its worker, its pipeline and its clock."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from datetime import timedelta

from django.apps import apps
from django.db import connection
from django.urls import reverse

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Person
from apps.approvals.break_glass.rule import BreakGlassRule
from apps.approvals.break_glass.settings import set_rule
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.expiry import process_deadlines
from apps.approvals.rule_lifecycle import create_rule
from apps.deployments.models import Deployment, Environment
from apps.people.sign_in import first_administrator
from apps.playbooks import lifecycle as playbooks
from apps.providers.models import Connection
from apps.releases.tracking import host
from apps.releases.tracking.registration import poll_and_register
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.simulators import Simulators
from tests.accounts.factories import PASSWORD, PersonFactory
from tests.accounts.support import invite_links
from tests.db_triggers import constraints_disabled, triggers_disabled
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.fleet import PLAYBOOK, ROLLBACK_STEP
from tests.rollbacks.time_travel import backdate_rows, fast_forward
from tests.security.liveness.browser import Browser, Page
from tests.security.liveness.model import ROLES, EmergencyRule, Member, Permission, PlaybookKind, Team
from tests.support.clients import make_api_client, sign_in
from tests.support.engine import advance_due

NAMES = ("Robin", "Casey", "Imani", "Jonas", "Mei", "Pavel", "Sofia", "Tariq", "Ulla", "Wes", "Yuki", "Zora")
APPROVER_ROLES = [role for role, permissions in ROLES.items() if Permission.APPROVE in permissions]
GATE_STEP = f"{{name: Confirm the switch, approvals: {{any_of: {APPROVER_ROLES}}}}}"
MAX_WORKER_ROUNDS = 30


@dataclass
class Project:
    """A service's production environment and its project at the host."""

    name: str
    token: str
    hosting: Connection
    environment: Environment
    good_release: Deployment | None = None
    build_count: int = 0

    @property
    def latest_version(self) -> str:
        return f"v{self.build_count}.0.0"


class Installation:
    """`team` is the model, which every change to the installation keeps up to date."""

    def __init__(self, simulators: Simulators, team: Team, log: list[str]) -> None:
        self.simulators, self.team, self.log = simulators, team, log
        self.browsers: dict[str, Browser] = {}
        [owner] = team.members
        self.organisation = first_administrator.set_up(
            first_administrator.create_link().split("/")[-2],
            slug="shop",
            organisation="Shop",
            time_zone="UTC",
            email=get_email(owner),
            name=owner.name,
            password=PASSWORD,
        ).organisation
        for role in owner.roles[1:]:
            self.open(owner, "people:person", get_person(owner).pk).submit("people:assign_role", role=role)
        simulators.update_settings("vercel", token_days=0, propagation_seconds=0, edge_delay_seconds=0)
        self.projects = [self.create_project(name) for name in ("web", "api")]
        self._publish_playbook()
        self.set_rule(team.rule, owner)
        if team.approves_each_fix:
            self._require_fix_approval(owner)

    def open(self, member: Member, route: str, *args: object) -> Page:
        """Open a page that users reach from the menu or from a notification."""
        assert member in self.team.list_present()
        if member.name not in self.browsers:
            self.browsers[member.name] = Browser(member.name, sign_in(get_person(member)), self.log)
        return self.browsers[member.name].open(reverse(route, args=args))

    def open_service(self, member: Member, project: Project) -> Page:
        return self.open(member, "releases:service", project.environment.service.slug)

    def set_rule(self, rule: EmergencyRule, administrator: Member) -> None:
        set_rule(self.organisation, BreakGlassRule(**asdict(rule)), by=get_person(administrator))
        self._approve_changes(administrator)
        self.team.rule = rule

    def set_rule_on_server(self, rule: EmergencyRule) -> None:
        self.log.append(f"The server administrator selects {rule}")
        set_rule(self.organisation, BreakGlassRule(**asdict(rule)), by=SYSTEM)
        self.team.rule = rule

    def build_member(self, *roles: str) -> Member:
        return Member(NAMES[len(self.team.members) + len(self.team.former_members)], roles)

    def invite(self, member: Member, administrator: Member) -> None:
        page = self.open(administrator, "people:new_person")
        page.submit("people:create_person", name=member.name, email=get_email(member), roles=member.roles)
        self._approve_changes(administrator)
        invite_links.join(invite_links.get_emailed_path(get_person(member)))
        self.team.members.append(member)

    def add_on_server(self, member: Member) -> None:
        """Add a user as `rollback-portal person create` does."""
        self.log.append(f"    The server administrator adds {member}")
        PersonFactory(organisation=self.organisation, email=get_email(member), name=member.name, roles=member.roles)
        self.team.members.append(member)

    def deactivate(self, member: Member, administrator: Member) -> None:
        self.log.append(f"{administrator.name} deactivates {member.name}")
        deactivate_person(get_person(member), by=get_person(administrator))
        self.team.remove(member)

    def demote(self, member: Member, administrator: Member) -> None:
        """Leave the member only the Stakeholder role, confirming any warning."""
        self.log.append(f"{administrator.name} makes {member.name} a stakeholder")
        pk = get_person(member).pk
        page = self.open(administrator, "people:person", pk).submit("people:assign_role", role="stakeholder")
        for role in member.roles:
            page = page.submit("people:revoke_role", pk, role)
            if confirmation := page.find_form("people:revoke_role", pk, role):
                page = confirmation.submit()
        self.team.remove(member)

    def rotate_token(self, project: Project, administrator: Member) -> None:
        """Enter the simulator's only token again, which the portal treats as a new one."""
        form = self.open(administrator, "providers:connection", project.hosting.pk).find_form("providers:credentials")
        [name] = [name for name in form.data if name.endswith("token") and name != "csrfmiddlewaretoken"]
        form.submit(**{name: project.token})

    def push(self, project: Project) -> tuple[str, str]:
        """Build the next release, which goes live unless the host is pinned. Return its version and reference."""
        project.build_count += 1
        version, reference = project.latest_version, f"dpl_{project.name}{project.build_count}"
        self.simulators.run_action(
            "vercel", "push", project=f"prj_{project.name}", deployment=reference, version=version
        )
        host.clear_cache()
        return version, reference

    def deploy(self, project: Project, **fields: object) -> Deployment:
        return self.register(project, *self.push(project), **fields)

    def register(self, project: Project, version: str, reference: str, **fields: object) -> Deployment:
        project.environment.refresh_from_db()
        return poll_and_register(
            project.environment, by=SYSTEM, version=version, reference=reference, migrations=[], **fields
        )

    def get_live_reference(self, project: Project) -> str:
        return self.simulators.run_action("vercel", "look", project=f"prj_{project.name}")["live"]

    def list_gate_reasons(self, project: Project, version: str) -> list[object]:
        """Ask the deploy gate, as the pipeline does."""
        environment = project.environment
        query = {"service": environment.service.slug, "environment": environment.name, "version": version}
        return make_api_client(get_person(self.team.members[0]), "read").get("/api/v1/gate", query).json()["reasons"]

    def run_worker(self, run: Rollback) -> None:
        """Advance the run until it ends or waits for a user."""
        for _ in range(MAX_WORKER_ROUNDS):
            worker.write_heartbeat()
            advance_due()
            run.refresh_from_db()
            if run.state not in ("queued", "running") or run.steps.filter(approval_request__state="open").exists():
                return
            fast_forward(run, self.simulators)
        raise AssertionError(f"{run.reference} is still {run.state}. {run.reason}")

    def pass_time(self, hours: int) -> None:
        """Backdate every stored timestamp, because the portal uses the database's clock."""
        with triggers_disabled(Event._meta.db_table), constraints_disabled():
            tables = connection.introspection.table_names()
            for model in apps.get_models():
                if model._meta.db_table in tables and not model._meta.proxy:
                    backdate_rows(model._base_manager.all(), timedelta(hours=hours))
        self.team.pass_time(hours)
        self.browsers.clear()
        process_deadlines()
        worker.write_heartbeat()

    def _approve_changes(self, administrator: Member) -> None:
        requests = ApprovalRequest.objects.filter(state="open", environment=None).exclude(kind="freeze.lift")
        for approval_request in requests.order_by("pk"):
            approver = next(member for member in self.team.list_present(Permission.APPROVE) if member != administrator)
            page = self.open(approver, "approvals:detail", approval_request.pk)
            form = page.find_form("approvals:create_vote", decision="approve")
            assert form, f"{approver} cannot approve the change. {page}"
            form.submit()

    def create_project(self, name: str, kind: str = "production", **connections: Connection) -> Project:
        account = self.simulators.run_action("vercel", "join", organisation=name, versions=[])
        hosting = ConnectionFactory(
            organisation=self.organisation,
            base_url=self.simulators.get_url("vercel"),
            settings=account["settings"],
            credentials=account["credentials"],
        )
        service = ServiceFactory(organisation=self.organisation, slug=name)
        environment = EnvironmentFactory(
            service=service, name=kind, kind=kind, connections={"hosting": hosting, **connections}
        )
        project = Project(name, account["credentials"]["token"], hosting, environment)
        project.good_release = self.deploy(project, good=True)
        return project

    def _publish_playbook(self) -> None:
        """Publish the team's own playbook, which becomes the default because it names the services."""
        header, steps = "applies_to: {services: [web, api]}", ROLLBACK_STEP
        match self.team.playbook:
            case PlaybookKind.BUILT_IN:
                return
            case PlaybookKind.GATED:
                steps = f"{GATE_STEP}, {steps}"
            case PlaybookKind.LOSES_DATA:
                header += "\ndata_loss: [Open baskets are emptied.]"
        self.publish("shop-rollback", header, steps)

    def publish(self, slug: str, header: str, steps: str) -> None:
        content = PLAYBOOK.format(slug=slug, header=header, steps=steps)
        playbooks.publish(
            playbooks.create_draft(self.organisation, by=SYSTEM, content=content), by=SYSTEM, comment="OK"
        )

    def _require_fix_approval(self, administrator: Member) -> None:
        rule_input = {"name": "Approve each fix", "kinds": ["deployment.redeploy"], "any_of": APPROVER_ROLES}
        create_rule(self.organisation, by=get_person(administrator), rule_input=rule_input)


def get_email(member: Member) -> str:
    return f"{member.name.lower()}@shop.example"


def get_person(member: Member) -> Person:
    return Person.objects.get(name=member.name)
