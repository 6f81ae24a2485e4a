"""`check-contract` tests an adapter against a test project, and never changes production or a frozen one."""

import json
import re
import shlex
from html import unescape
from io import StringIO
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.deployments.freezes.lifecycle import freeze_all, start_freeze
from apps.providers.connections import run_connection_check
from apps.providers.models import Connection
from apps.providers.registry import get_provider, list_providers
from apps.rollbacks import proposals
from apps.rollbacks.contract_checks.report import ContractReport
from apps.rollbacks.contract_checks.round_trips import has_contract_checks
from apps.rollbacks.contract_checks.session import ContractSession
from apps.rollbacks.lifecycle import vote_on_run
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.contract import Finding
from rollback_portal.sdk.http_client import Request, Response
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import BAD_VERSION, GOOD_VERSION
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.adapters.hosts.catalogue import HOSTS, Host
from tests.adapters.hosts.driver import HostDriver
from tests.adapters.hosts.environments import create_hosted_environment
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.support.hosts import declare_incident, get_shipped_revision
from tests.support.clients import sign_in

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
def test_rolls_back_and_forward_and_is_audited(connection, admin, driver, tmp_path):
    rollout_count = driver.report()["rollout_count"]
    run_command(connection, admin, "--roll-back", "--yes", "--report", str(tmp_path / "report.json"))
    report = (tmp_path / "report.json").read_text()
    private = [*driver.access.credentials.values(), "shop", "API_KEY", "127.0.0.1", GOOD_VERSION, admin.email]
    assert [value for value in private if value in report] == []
    assert json.loads(report)["exchanges"]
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


def test_hosted_and_flag_providers_have_checks():
    slugs = {provider.slug for provider in list_providers() if has_contract_checks(provider)}
    assert slugs == {"vercel", "launchdarkly", "posthog", *(host.slug for host in HOSTS)}


@pytest.mark.parametrize("account", [{"plan": "hobby"}, {"plan": "pro", "release_stages": [10]}])
def test_vercel_rolls_back_and_forward(admin, provider_simulators, account, tmp_path, monkeypatch):
    monkeypatch.setattr("rollback_portal.adapters.vercel.production_switch.STAGE_START_WAIT_SECONDS", 0)
    provider_simulators.update_settings("vercel", propagation_seconds=0, **account)
    vercel = ConnectionFactory(organisation=admin.organisation, simulators=provider_simulators)
    run_command(vercel, admin, "--roll-back", "--yes", "--report", str(tmp_path / "report.json"))
    exchanges = json.loads((tmp_path / "report.json").read_text())["exchanges"]
    posts = [(exchange["route"], exchange["count"]) for exchange in exchanges if exchange["method"] == "POST"]
    assert posts[:2] == [("/v1/projects/*/rollback/*", 1), ("/v10/projects/*/promote/*", 1)]


@pytest.mark.parametrize(("slug", "field"), [("launchdarkly", "on"), ("posthog", "active")])
@pytest.mark.parametrize(("flag", "is_on"), [("new-share-links", True), ("milestone-drag", False)])
def test_flag_is_toggled_and_restored(admin, provider_simulators, slug, field, flag, is_on):
    flags = ConnectionFactory(organisation=admin.organisation, simulators=provider_simulators, provider=slug)
    run_command(flags, admin, "--flag", flag)
    for options in ((), ("--flag", "missing")):
        with pytest.raises(CommandError):
            run_command(flags, admin, "--roll-back", "--yes", *options)
    assert provider_simulators.journal() == []
    run_command(flags, admin, "--flag", flag, "--roll-back", "--yes")
    assert [effect[field] for effect in provider_simulators.effects(slug)] == [not is_on, is_on]


@pytest.mark.parametrize(("slug", "role"), [("vercel", "hosting"), ("launchdarkly", "flags"), ("posthog", "metrics")])
def test_second_connection_to_a_production_project_is_refused(admin, provider_simulators, slug, role):
    used, unused = ConnectionFactory.create_batch(
        2, organisation=admin.organisation, simulators=provider_simulators, provider=slug
    )
    EnvironmentFactory(service=ServiceFactory(organisation=admin.organisation), connections={role: used})
    with pytest.raises(CommandError, match="separate test project"):
        run_command(unused, admin, "--roll-back", "--yes")


def test_report_is_written_after_a_failure_and_its_path_is_checked_first(
    connection, admin, driver, tmp_path, monkeypatch
):
    monkeypatch.setenv("PORTAL_CALLED_FROM", str(tmp_path))
    with pytest.raises(CommandError):
        run_command(connection, admin, "--roll-back", "--yes", "--report", "missing/report.json")
    assert driver.simulators.journal() == []
    driver.inject_fault("status", status=400)
    with pytest.raises(CommandError):
        run_command(connection, admin, "--roll-back", "--yes", "--report", "report.json")
    report = json.loads((tmp_path / "report.json").read_text())
    assert (report["result"], report["exchanges"][-1]["status"]) == ("failed", 400)


def test_report_masks_keys_and_segments_that_are_user_data():
    # The project, the flag and the environment are named with words that the adapter also uses.
    report = ContractReport(get_provider("launchdarkly"), Connection(settings={"project_key": "items"}), "version")
    body = {"key": "secret", "environments": {"critical": {"on": True}}, "items": [{"acme": {"ava@acme.example": 7}}]}
    request = Request("", "GET", "https://acme.example/api/v2/flags/items/version?env=critical&acme=1", {})
    report.add_exchange(request, Response("", 200, {}, json.dumps(body).encode(), 0))
    [shape] = report.exchanges
    assert (shape.route, shape.query) == ("/api/v2/flags/*/*", ("*", "env"))
    assert shape.response_fields == ("$.environments.*.on: boolean", "$.items[].*.*: number", "$.key: string")


def test_offered_command_works_and_never_names_the_connection_itself(connection, admin, tmp_path, monkeypatch):
    monkeypatch.setenv("PORTAL_CALLED_FROM", str(tmp_path))
    run_connection_check(connection, by=admin)
    page = sign_in(admin).get(reverse("providers:connection", args=[connection.pk]))
    [copied_text] = re.findall(r'text="([^"]+ check-contract [^"]+)"', page.text)
    _, command, name, *options = shlex.split(unescape(copied_text))
    assert name != connection.name
    call_command(command, connection.name, *options, "--yes", stdout=StringIO())
    assert list_details("contract_checked", "result") == ["passed"]
