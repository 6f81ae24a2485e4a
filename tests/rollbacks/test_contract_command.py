"""`check-contract` tests a hosting adapter against a test project, and never changes production or a frozen one."""

from io import StringIO
from typing import Any

import pytest
from django.core.management import CommandError, call_command

from apps.accounts.models import Person
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.deployments.freezes.lifecycle import freeze_all, start_freeze
from apps.providers.models import Connection
from apps.rollbacks import proposals
from apps.rollbacks.contract_checks.session import ContractSession
from apps.rollbacks.lifecycle import vote_on_run
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.contract import Finding
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import BAD_VERSION, GOOD_VERSION
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.adapters.hosts.catalogue import HOSTS, Host
from tests.adapters.hosts.driver import HostDriver
from tests.adapters.hosts.environments import create_hosted_environment
from tests.db_snapshots import shared_rows
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.support.hosts import declare_incident, get_shipped_revision

pytestmark = [pytest.mark.core, pytest.mark.django_db]


@pytest.fixture
def host() -> Host:
    return HOSTS[0]


@pytest.fixture
def driver(host: Host, provider_simulators: Simulators) -> HostDriver:
    host_driver = HostDriver(host, provider_simulators)
    host_driver.configure(rollout_seconds=0)
    return host_driver


@pytest.fixture
@shared_rows()
def admin() -> Person:
    return PersonFactory(roles=["admin"])


@pytest.fixture
def connection(admin: Person, driver: HostDriver) -> Connection:
    return ConnectionFactory(organisation=admin.organisation, simulators=driver.simulators, provider=driver.host.slug)


def run_command(connection: Connection, person: Person, *options: str) -> str:
    output = StringIO()
    call_command("check-contract", connection.name, "--user", person.email, *options, stdout=output)
    return output.getvalue()


def list_details(kind: str, name: str) -> list[Any]:
    return [event.details[name] for event in Event.objects.filter(kind=f"connection.{kind}").order_by("seq")]


def freeze_organisation(person: Person, stops: str = "rollbacks") -> None:
    start_freeze(person.organisation, by=SYSTEM, stops=stops, scope="organisation", reason="Investigating")


def test_checks_are_read_only_by_default(connection, admin, driver):
    freeze_organisation(admin)
    assert GOOD_VERSION in run_command(connection, admin, "--yes")
    assert driver.simulators.journal() == []
    assert list_details("contract_checked", "result") == ["passed"]


@pytest.mark.parametrize("host", HOSTS, ids=str)
def test_rolls_back_and_forward_and_is_audited(connection, admin, driver):
    rollout_count = driver.report()["rollout_count"]
    run_command(connection, admin, "--roll-back", "--yes")
    assert driver.report()["rollout_count"] >= rollout_count + 2
    assert (driver.get_served_versions(), driver.report()["held"]) == ({BAD_VERSION}, False)
    assert list_details("test_switch_requested", "action") == ["rollback", "promote"]
    assert list_details("contract_checked", "result") == ["passed"]


def test_rollback_requires_confirmation(connection, admin, driver, monkeypatch):
    monkeypatch.setattr("builtins.input", lambda prompt: "no")
    with pytest.raises(CommandError):
        run_command(connection, admin, "--roll-back")
    assert driver.simulators.journal() == []


def test_rejected_rollback_fails_and_is_not_followed_by_a_roll_forward(connection, admin, driver):
    driver.inject_fault("status", status=403)
    with pytest.raises(CommandError):
        run_command(connection, admin, "--roll-back", "--yes")
    assert list_details("test_switch_requested", "action") == ["rollback"]
    assert list_details("contract_checked", "result") == ["failed"]


@pytest.mark.parametrize("options", [(), ("--roll-back", "--yes")])
def test_production_connection_and_its_account_are_refused(connection, admin, driver, options):
    production = create_hosted_environment(admin.organisation, driver)
    for candidate in (production.connections.get().connection, connection):
        with pytest.raises(CommandError, match="separate test project"):
            run_command(candidate, admin, *options)
    assert driver.simulators.journal() == []


@pytest.mark.parametrize("scope", ["organisation", "deployments", "same account", "global"])
def test_freeze_blocks_the_rollback(connection, admin, driver, scope):
    if scope == "same account":
        staging = create_hosted_environment(admin.organisation, driver, name="staging", kind="staging")
        start_freeze(
            admin.organisation, by=SYSTEM, stops="rollbacks", scope="service", service=staging.service, reason="Test"
        )
    elif scope == "global":
        operator = PersonFactory(organisation=OrganisationFactory(), roles=["admin"])
        freeze_all(operator.organisation, by=operator, stops="rollbacks", reason="Test")
    else:
        freeze_organisation(admin, "deployments" if scope == "deployments" else "rollbacks")
    with pytest.raises(CommandError, match="frozen"):
        run_command(connection, admin, "--roll-back", "--yes")
    assert driver.simulators.journal() == []


def test_freeze_during_the_checks_stops_the_roll_forward(connection, admin, driver):
    def freeze_after_rollback(finding: Finding) -> None:
        if finding.code == "rollback" and not Event.objects.filter(kind__startswith="freeze.").exists():
            freeze_organisation(admin)

    assert not ContractSession(connection, by=admin, confirm=lambda releases: True).run("", freeze_after_rollback)
    assert driver.get_served_versions() == {GOOD_VERSION}


def test_active_rollback_of_the_project_blocks_the_checks(connection, admin, driver):
    staging = create_hosted_environment(admin.organisation, driver, name="staging", kind="staging")
    commander = PersonFactory(organisation=admin.organisation, roles=["incident-commander"])
    approver = PersonFactory(organisation=admin.organisation, roles=["technical-lead"])
    revision, target = get_shipped_revision(admin.organisation, "instant-rollback"), staging.deployments.get(good=True)
    incident = declare_incident(staging, commander)
    run = proposals.propose(*proposals.prepare(incident, by=commander, revision=revision, target=target, inputs={}))
    vote_on_run(run, Ballot("approve", run.plan_hash, accepts=list_statements(run.approval_request)), by=approver)
    with pytest.raises(CommandError, match=run.reference):
        run_command(connection, admin, "--roll-back", "--yes")
    assert driver.simulators.journal() == []


def test_only_an_administrator_of_the_organisation_may_roll_back(connection, admin, driver):
    commander = PersonFactory(organisation=admin.organisation, roles=["incident-commander"])
    outsider = PersonFactory(organisation=OrganisationFactory(), roles=["admin"])
    for person in (commander, outsider):
        with pytest.raises(CommandError):
            run_command(connection, person, "--roll-back", "--yes")
    assert driver.simulators.journal() == []
