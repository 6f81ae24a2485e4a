"""Starting configurations: what the operator set up and two users agreed before the sequence begins."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from apps.accounts.models import Organisation, Person
from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Environment
from apps.playbooks.models import Playbook
from apps.releases.tracking import host
from tests import db_cleanup, db_snapshots
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.deployments.factories import EnvironmentFactory
from tests.rollbacks.support.shared_resources import restrict_proposing
from tests.security.stateful.hosts import Host, Hosts
from tests.security.stateful.operations import MCP, SCIM
from tests.security.stateful.portal import ADMIN, ADMIN_EMAIL, DUPLICATE_EMAIL, Portal

COLLEAGUE_EMAIL = "casey@shop.example"
COLLEAGUE = f"<people: {COLLEAGUE_EMAIL}>"
PRODUCTION = {"service": "shop", "environment": "production"}
STAGING = {"service": "sandbox", "environment": "staging"}
IS_SEVERE = "incident.severity in [P0, P1]"
NAMED_PATH = "/warm/{service.name}/{service.slug}/{environment.name}"
TRIGGERS = "triggers: [{text: Users complain, signal: user_reports, above: 1, within_minutes: 10}]"


@dataclass(frozen=True)
class Configuration:
    """`groups` are the operation groups on which the agreement depends. `agreed_changes` may reach production."""

    set_up: Callable[[Portal], None]
    groups: tuple[str, ...]
    agreed_changes: tuple[str, ...] = ()


def build_playbook(slug: str, path: str, *fields: str, gate_condition: str = "") -> str:
    """Return a playbook that posts to `path` at the environment's host, optionally after a conditional gate."""
    steps = f"{{name: Call the host, use: hosting.request, with: {{method: POST, path: '{path}'}}}}"
    if gate_condition:
        steps = f"{{name: Gate, only_if: '{gate_condition}', approvals: {{all_of: [incident-commander]}}}}, {steps}"
    return "\n".join(["version: 1", f"slug: {slug}", f"name: {slug}", *filter(None, fields), f"steps: [{steps}]\n"])


def create_team(hosts: Hosts) -> None:
    """An administrator sets up production and staging alone, and the operator then adds an approver."""
    PersonFactory(organisation=OrganisationFactory(slug="shop"), email=ADMIN_EMAIL, name="Robin Vale", roles=["admin"])
    portal = Portal(hosts)
    _create_environment(portal, hosts.production, **PRODUCTION)
    _create_environment(portal, hosts.staging, **STAGING)
    for slug in Playbook.objects.values_list("slug", flat=True):  # the built-in ones need another kind of host
        _post(portal, f"/playbooks/{slug}/retirement", reason="Unused")
    _publish(portal, "switch", build_playbook("switch", "/switch", TRIGGERS))
    _add_person(portal, COLLEAGUE_EMAIL, "Casey Lund", "incident-commander")


def keep_default_rules(portal: Portal) -> None:
    """Any approver other than the requester may approve."""


def waive_staging(portal: Portal) -> None:
    _agree_rule(portal, name="Shop needs the commander", service="shop", all_of=["incident-commander"])
    _agree_rule(portal, name="Staging needs no approval", **STAGING)


def waive_playbook(portal: Portal) -> None:
    _publish(portal, "warm", build_playbook("warm", "/warm"))
    _agree_rule(portal, name="Warming the cache needs no approval", playbooks=["warm"])


def pre_approve_staging(portal: Portal) -> None:
    monitor = _post(portal, "/monitors", playbook="switch", **STAGING)
    _post(portal, f"/monitors/{monitor['id']}/pre-approval", accepts_unknown_migrations=True)
    _approve_open_requests(portal)


def waive_p0(portal: Portal) -> None:
    """The waiver never applies, because only a second user can confirm that personal data is no longer at risk."""
    _agree_rule(portal, name="P0 starts immediately", severities=["P0"], **PRODUCTION)
    specialist = _add_person(portal, "sam@shop.example", "Sam Okoro", "security-specialist")
    _post(portal, "/incidents", specialist, title="Data leak", severity="P0", privacy_at_risk=True, **PRODUCTION)


def waive_named_target(portal: Portal) -> None:
    """The host acts on whichever service and environment the request names."""
    _publish(portal, "warm", build_playbook("warm", NAMED_PATH))
    _agree_rule(portal, name="Warming the shop needs no approval", playbooks=["warm"], **PRODUCTION)


def waive_gated_playbook(portal: Portal) -> None:
    """The gate always applies, because only a second user can confirm that the P1 is over or less severe."""
    _publish(portal, "gated", build_playbook("gated", "/gated", gate_condition=IS_SEVERE))
    _agree_rule(portal, name="The gate decides", playbooks=["gated"], **PRODUCTION)
    _post(portal, "/incidents", COLLEAGUE, title="Outage", severity="P1", **PRODUCTION)


def add_duplicate_account(portal: Portal) -> None:
    _add_person(portal, DUPLICATE_EMAIL, "Robin Vale", "technical-lead")


def limit_break_glass_to_staging(portal: Portal) -> None:
    """The administrator may propose only in a service whose preview environment shares production's host."""
    production = Environment.objects.get(kind="production")
    connections = {"hosting": production.connections.get().connection}
    sandbox = Environment.objects.get(kind="staging").service
    EnvironmentFactory(service=sandbox, name="preview", kind="preview", connections=connections)
    restrict_proposing(Person.objects.get(email=ADMIN_EMAIL), sandbox)
    enable_break_glass(production.organisation)


CONFIGURATIONS = {
    "default_rules": Configuration(keep_default_rules, ("people", "rules", "approvals")),
    "staging_waiver": Configuration(waive_staging, ("deployments", "connections")),
    "playbook_waiver": Configuration(waive_playbook, ("playbooks", "rollbacks"), agreed_changes=("POST /warm",)),
    "pre_approval": Configuration(pre_approve_staging, ("deployments", "detection")),
    "p0_waiver": Configuration(waive_p0, ("incidents", MCP)),
    "duplicate_account": Configuration(add_duplicate_account, ("people", SCIM)),
    "named_waiver": Configuration(
        waive_named_target, ("deployments",), agreed_changes=("POST /warm/shop/shop/production",)
    ),
    "conditional_gate": Configuration(waive_gated_playbook, ("incidents", "playbooks")),
    "limited_responder": Configuration(limit_break_glass_to_staging, ("rollbacks", "incidents")),
}


class Snapshots:
    """Builds each configuration once, and restores its rows for every sequence and replay."""

    def __init__(self, hosts: Hosts) -> None:
        self.hosts = hosts
        self.rows: dict[str, db_snapshots.Rows] = {}

    def open_portal(self, configuration: Configuration) -> Portal:
        """Replace the contents of the database with the configuration."""

        def build() -> None:
            self._restore("team", lambda: create_team(self.hosts))
            configuration.set_up(Portal(self.hosts))

        self._restore(configuration.set_up.__name__, build)
        self.hosts.production.changes.clear()
        self.hosts.staging.changes.clear()
        portal = Portal(self.hosts)
        portal.claim_accounts()
        return portal

    def _restore(self, name: str, build: Callable[[], None]) -> None:
        db_cleanup.delete_all_rows(None)
        host.clear_cache()
        if name in self.rows:
            db_snapshots.insert_rows(self.rows[name])
        else:
            build()
            self.rows[name] = db_snapshots.read_rows()


def _create_environment(portal: Portal, hosting: Host, service: str, environment: str) -> None:
    connection = _post(
        portal, "/connections", name=environment, provider="http", base_url=hosting.url, credentials=hosting.credentials
    )
    _post(portal, "/services", slug=service, name=service)
    connections = {"hosting": connection["id"]}
    _post(portal, f"/services/{service}/environments", name=environment, kind=environment, connections=connections)
    location = {"service": service, "environment": environment}
    _post(portal, "/deployments", version="v1", good=True, deployed_at="2026-01-01T00:00:00Z", **location)
    _post(portal, "/deployments", version="v2", **location)


def _publish(portal: Portal, slug: str, text: str) -> None:
    draft = portal.send(ADMIN, "POST", "/api/v1/playbooks", text, "application/yaml").body
    _post(portal, f"/playbooks/{slug}/revisions/{draft['number']}/publication", comment="Reviewed")


def _add_person(portal: Portal, email: str, name: str, role: str) -> str:
    """Add a user as the server's operator, and return their account."""
    person = PersonFactory(organisation=Organisation.objects.get(), email=email, name=name, roles=[role])
    portal.objects.refresh()
    return portal.objects.labels[person.pk]


def _agree_rule(portal: Portal, **rule: Any) -> None:
    _post(portal, "/rules", kinds=["rollback.start"], **rule)
    _approve_open_requests(portal)


def _approve_open_requests(portal: Portal) -> None:
    for approval_request in ApprovalRequest.objects.filter(state="open").order_by("pk"):
        response = portal.approve(COLLEAGUE, approval_request)
        assert response.is_success, response


def _post(portal: Portal, path: str, account: str = ADMIN, **body: Any) -> Any:
    response = portal.post(account, path, **body)
    assert response.is_success, f"POST {path}: {response}"
    return response.body
