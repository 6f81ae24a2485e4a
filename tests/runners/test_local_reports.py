"""What the portal does with a runner's report of a local rollback, and how it prints the commands for one."""

import subprocess
from dataclasses import asdict, dataclass
from datetime import timedelta
from uuid import uuid4

import pytest
from django.test import Client
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.deployments.models import SOURCE_HOST, Deployment, Environment, Pin
from apps.incidents.impact.scope_changes import ImpactChange, move, set_impacts
from apps.incidents.lifecycle import declare
from apps.incidents.lifecycle.corrections import correct
from apps.playbooks import library
from apps.playbooks.models import Revision
from apps.providers.models import Runner
from apps.providers.runners import lifecycle
from apps.releases.tracking.host import fetch_host_report
from apps.releases.tracking.live_release import get_active_pin, mark_rolled_back, set_live
from apps.releases.tracking.live_sync import apply_host_report
from apps.releases.verdicts import get_verdict
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.distribution import VERSION
from rollback_portal.runner.protocol import STANDARD_INSTALLATION
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.incidents.factories import IncidentFactory
from tests.releases.support.release_verdicts import check_gate
from tests.runners.processes import RunnerProcess
from tests.runners.team import RunnerTeam

RUNNER_NOW = 1_000_000_000  # the runner's clock is far off


@dataclass
class Shop:
    environment: Environment
    token: str

    def report(self, previous="v3", release="v2", *, status=200, **fields):
        body = {
            "id": str(uuid4()),
            "kind": "script",
            "target": "shop",
            "user": "ada",
            "previous": {"reference": previous},
            "release": {"reference": release},
            "is_rollback": True,
            "outcome": "succeeded",
            "started_at": RUNNER_NOW - 600,
            "finished_at": RUNNER_NOW - 590,
            "sent_at": RUNNER_NOW,
            **fields,
        }
        headers = {"Authorization": f"Bearer {self.token}"}
        response = Client().post("/runner/v1/local-rollbacks", body, content_type="application/json", headers=headers)
        assert response.status_code == status, response.text

    def add_deployment(self, version):
        return DeploymentFactory(environment=self.environment, reference=version, version=version, commit="")

    def list_blocked(self):
        self.environment.refresh_from_db()
        return [version for version in ("v1", "v2", "v3") if check_gate(self.environment, version)]


@pytest.fixture
def shop(db):
    team = RunnerTeam.create("", "shop")
    _, token, _ = lifecycle.enrol(team.variables["RUNNER_ENROLMENT_TOKEN"], hostname="web-1.internal", version=VERSION)
    team.connect("script")
    return Shop(Environment.objects.get(), token)


def get_event():
    return Event.objects.get(kind="runner.local_rollback_reported")


def test_report_is_recorded_once_on_the_open_incident_and_blocks_the_release(shop):
    incident = IncidentFactory(environment=shop.environment)
    report_id = str(uuid4())
    for _ in range(2):
        shop.report(id=report_id, reason="Checkout\nfails", user="a" * 300)
    event = get_event()
    assert (event.incident, event.actor, event.actor_name) == (incident, None, "Runner “web-1”")
    assert "not approved in the portal. It succeeded. Reason: “Checkout fails”" in event.text
    assert timedelta(minutes=10) <= timezone.now() - event.occurred_at < timedelta(minutes=11)
    assert "on the server" in check_gate(shop.environment, "v3")
    assert shop.list_blocked() == ["v1", "v3"]

    shop.report("v2", "v1")
    assert shop.list_blocked() == ["v2", "v3"]


@pytest.mark.parametrize(
    "fields",
    [
        {"outcome": "failed"},
        {"outcome": "interrupted", "finished_at": None},
        {"is_rollback": False},
        {"target": "blog"},
        {"kind": "compose"},
    ],
)
def test_anything_but_a_successful_rollback_of_its_target_is_only_recorded(shop, fields):
    shop.report(**fields)
    assert get_event()
    assert shop.list_blocked() == []


def test_report_does_not_reach_an_environment_that_the_runner_may_not_use(shop):
    Runner.objects.update(environment_ids=[])
    shop.report()
    assert (get_event().subject_kind, shop.list_blocked()) == ("runner", [])


def test_report_does_not_reach_another_runners_environment(shop):
    organisation = shop.environment.organisation
    _, token = lifecycle.create_runner(organisation, by=SYSTEM, name="web-2", environments=["production"])
    _, shop.token, _ = lifecycle.enrol(token, hostname="web-2", version=VERSION)
    shop.report()
    assert (get_event().subject_kind, shop.list_blocked()) == ("runner", [])


def test_staging_report_does_not_remove_a_production_target(shop):
    Environment.objects.update(kind="staging")
    production = EnvironmentFactory(service=shop.environment.service, name="eu")
    target = DeploymentFactory(environment=production, reference="v3", version="v3", commit="")
    shop.report()
    target.refresh_from_db()
    assert get_verdict(shop.environment.deployments.get(release=target.release))
    assert get_verdict(target) is None


def test_staging_rollback_does_not_prevent_the_pin_in_production(shop):
    staging = EnvironmentFactory(service=shop.environment.service, name="staging", kind="staging")
    v1, v2 = (DeploymentFactory(environment=staging, version=version, commit="") for version in ("v1", "v2"))
    mark_rolled_back(v2, v1, by="someone")
    shop.report()
    assert get_active_pin(shop.environment).deployment.version == "v2"


def declare_incident(environment, **fields):
    fields |= {"title": "Checkout fails", "severity": "P2", "service": environment.service}
    return declare(environment.organisation, by=SYSTEM, environment=environment, **fields)


def get_links(incident):
    return incident.events.filter(kind="incident.local_rollback_linked")


@pytest.mark.core
def test_later_incident_shows_each_report_of_its_period_once(shop):
    shop.report(reason="Recent")
    shop.report(outcome="failed", started_at=RUNNER_NOW - 3 * 3600)
    yesterday = timezone.now() - timedelta(days=1)
    past_incident = declare_incident(shop.environment, started_at=yesterday, resolved_at=yesterday + timedelta(hours=1))
    assert not get_links(past_incident)

    incident = declare_incident(shop.environment)
    assert "Recent" in get_links(incident).get().text
    correct(incident, by=SYSTEM, started_at=timezone.now() - timedelta(hours=4))
    assert get_links(incident).count() == 2
    assert not get_links(declare_incident(shop.environment))


@pytest.mark.parametrize("is_moved", [True, False])
def test_report_is_shown_once_the_incident_affects_its_environment(shop, is_moved):
    shop.report()
    incident = declare_incident(EnvironmentFactory(service=shop.environment.service, name="eu"))
    assert not get_links(incident)
    if is_moved:
        move(incident, shop.environment, by=SYSTEM)
    else:
        set_impacts(incident, [ImpactChange(shop.environment)], by=SYSTEM)
    link = get_links(incident).get()
    assert link.occurred_at == get_event().occurred_at
    assert link.subject_id == str(shop.environment.pk), "the subject determines who can see it"


def test_report_never_unblocks_a_rolled_back_release(shop):
    shop.report("v3", "v2")
    shop.report("v2", "v3")
    assert "v3" in shop.list_blocked()


@pytest.mark.core
def test_pin_of_a_run_is_renewed_but_never_moved(shop):
    pin = Pin.objects.create(
        organisation=shop.environment.organisation,
        environment=shop.environment,
        deployment=shop.add_deployment("v2"),
        rollback_id=uuid4(),
        since=timezone.now() - timedelta(hours=1),
    )
    shop.report("v3", "v2")
    assert get_active_pin(shop.environment) != pin, "approvals belong to the earlier pin"
    shop.report("v3", "v1")
    assert shop.list_blocked() == ["v1", "v3"]


def test_late_report_does_not_override_a_later_poll(shop):
    set_live(shop.environment, shop.add_deployment("v4"), since=timezone.now(), source=SOURCE_HOST)
    shop.report()
    assert shop.list_blocked() == ["v3"]
    assert shop.environment.live.version == "v4"


@pytest.mark.parametrize(("polled", "awaited"), [("", ["v3"]), ("v2", ["v3"]), ("v4", [])])
def test_report_blocks_new_releases_unless_a_later_one_is_live(shop, polled, awaited):
    """The portal never saw v3, as when it was down during the release and its rollback."""
    Organisation.objects.update(requires_redeployment_approval=False)
    if polled:
        set_live(shop.environment, shop.add_deployment(polled), since=timezone.now(), source=SOURCE_HOST)
    shop.report()
    environment = Environment.objects.get()
    assert [block.version for block in environment.fix_blocks] == awaited
    assert ("/fix/" in check_gate(environment, "v9")) is bool(awaited)
    assert check_gate(environment, polled or "v2") == ""


def test_report_does_not_restore_a_block_that_was_lifted_after_the_poll(shop):
    target, replaced = shop.add_deployment("v2"), shop.add_deployment("v3")
    set_live(shop.environment, target, since=timezone.now(), source=SOURCE_HOST)
    mark_rolled_back(replaced, target, by="someone")
    shop.report()
    assert Environment.objects.get().fix_blocks == []


def test_real_runner_replaces_the_release_that_the_portal_knew_as_live(portal_url, tmp_path, request):
    config = f"""
        [script.shop]
        directory = "{tmp_path}"
        list = ["/usr/bin/printf", 'v3\\nv2\\n']
        current = ["/bin/cat", "current"]
        rollback = ["/bin/sh", "-c", "echo $0 > current", "{{release}}"]
    """
    (tmp_path / "current").write_text("v3")
    team = RunnerTeam.create(portal_url, "shop")
    runner = RunnerProcess(tmp_path, config, team.variables)
    request.addfinalizer(runner.kill)
    runner.start()
    team.connect("script")

    def poll():
        environment = Environment.objects.get()
        return apply_host_report(environment, fetch_host_report(environment, within_seconds=20, refresh=True))

    assert poll().live.version == "v3"
    options = [f"--config={runner.config_path}", f"--state-dir={runner.state_directory}"]
    subprocess.run([*runner.program, "rollback", "v2", "--yes", *options], check=True)
    environment = poll()
    assert environment.live.version == get_event().details["version"] == "v2"
    assert "on the server" in check_gate(environment, "v3")
    assert check_gate(environment, "v2") == ""


def test_invalid_or_unauthenticated_report_is_rejected(shop):
    for fields in ({"id": "1"}, {"started_at": 1e30}, {"outcome": "approved"}, {"release": " "}):
        shop.report(status=422, **fields)
    shop.token = "unknown"
    shop.report(status=401)
    assert not Deployment.objects.exists()


@pytest.mark.parametrize(
    ("installation", "expected"),
    [
        (
            asdict(STANDARD_INSTALLATION),
            "`sudo python3 /usr/local/bin/runner.pyz rollback --target script.shop RELEASE`",
        ),
        (
            {"program": "/opt/r.pyz", "config": "/opt/a b.toml", "state_dir": "/opt/s"},
            "`python3 /opt/r.pyz releases --target script.shop --config '/opt/a b.toml' --state-dir /opt/s`",
        ),
        ({}, "Upgrade it"),
    ],
)
def test_offline_playbook_has_the_servers_commands(shop, installation, expected):
    target = {"directory": "/srv/shop", "rollback_command": "/srv/activate RELEASE", **installation}
    Runner.objects.update(inventory={"script": {"shop": target}})
    viewer = PersonFactory(organisation=shop.environment.organisation, roles=["admin"])
    markdown = library.render_markdown(Revision.objects.get(playbook__slug="only-hosting"), viewer)
    [step] = [line for line in markdown.splitlines() if "- shop (production):" in line]
    for text in (expected, "`web-1.internal`", "`/srv/shop`", "`/srv/activate RELEASE`"):
        assert text in step
    assert "<" not in step
