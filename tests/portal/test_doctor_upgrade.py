"""`doctor` reports each upgrade step only where it applies, and stops once the step is done."""

from datetime import timedelta

import pytest
from django.db.migrations.recorder import MigrationRecorder
from django.utils import timezone

from apps.accounts.events import PERSON_REACTIVATED, PERSON_RENAMED
from apps.accounts.models import Person, ScimUser
from apps.accounts.permissions.actors import SCIM
from apps.approvals.break_glass.rule_review import confirm_rule
from apps.approvals.events import BREAK_GLASS_UPGRADED
from apps.core.clock import frozen_at
from apps.detection import pre_approvals
from apps.detection.models import Alert
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.playbooks import legacy_autosaves
from apps.playbooks.linter import linter
from apps.playbooks.models import AutosavedForm
from apps.playbooks.shipped import load_built_in
from apps.portal.database import upgrade_period
from apps.portal.database.retention import delete_expired
from apps.portal.monitoring import disk, doctor
from apps.portal.monitoring.doctor import database, organisations, upgrade
from apps.providers.connections.findings import serialize_findings
from apps.providers.models import Connection, Runner
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.distribution import VERSION
from rollback_portal.sdk.availability import Availability
from rollback_portal.sdk.contract import Finding
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.deployments.factories import EnvironmentFactory
from tests.detection.conftest import calm_scenario, watch
from tests.detection.support.automatic_rollback import pre_approve
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import scenario

__all__ = ["calm_scenario", "scenario", "watch"]

PLAYBOOK_HEADER = MINIMAL_PLAYBOOK.partition("steps:")[0]


@pytest.fixture
def team(db):
    return OrganisationFactory(slug="harbour")


@pytest.fixture
def publish(monkeypatch):
    """Publish without validation, as a version with fewer rules could."""
    monkeypatch.setattr(linter, "RULES", ())
    return lambda organisation, content: RevisionFactory(organisation=organisation, content=content, published=True)


def record_upgrade():
    """Make everything that exists predate the upgrade."""
    app, name = upgrade_period.MARKER_MIGRATION
    MigrationRecorder.Migration.objects.filter(app=app, name=name).update(applied=timezone.now())


def read_warnings():
    return "\n".join(finding.text for finding in (*organisations.check_configuration(), *upgrade.check_upgrade()))


def store_finding(finding):
    Connection.objects.update(findings=serialize_findings([finding], previous=[]))


def test_built_in_playbooks_need_no_step(scenario, publish):
    for playbook in load_built_in():
        publish(scenario.organisation, playbook.text.replace("\nslug: ", "\nslug: own-"))
    record_upgrade()
    assert read_warnings() == ""


@pytest.mark.parametrize(
    ("version", "is_reported"), [("0.7.0", True), ("0.11.0", True), ("", True), (VERSION, False), ("0.100.0", True)]
)
def test_older_runner_is_reported_unless_revoked(team, version, is_reported):
    Runner.objects.create(organisation=team, name="pending")
    Runner.objects.create(organisation=team, name="web", version=version, enrolled_at=timezone.now())
    assert ("The runner “web”" in read_warnings()) == is_reported
    Runner.objects.update(revoked_at=timezone.now())
    assert read_warnings() == ""


def test_doctor_includes_the_steps_as_printable_warnings(team, publish):
    Runner.objects.create(organisation=team, name="web\x1b[2J\n", enrolled_at=timezone.now())
    publish(team, MINIMAL_PLAYBOOK)
    record_upgrade()
    findings = [finding for finding in doctor.run_checks() if finding.text.startswith("In harbour")]
    assert [(finding.level, finding.text.isprintable()) for finding in findings] == [(doctor.WARNING, True)] * 2


def test_unconfirmed_service_roles_are_reported(team):
    runner = Runner.objects.create(organisation=team, name="web")
    Connection.objects.create(organisation=team, name="Shop", provider="compose", runner=runner)
    store_finding(Finding("warning", "Unconfirmed roles: proxy.", "roles"))
    assert "Unconfirmed roles: proxy." in read_warnings()
    store_finding(Finding("ok", "Application: web.", "roles"))
    assert read_warnings() == ""


def test_site_is_reported_until_a_response_counts(team):
    rounds = EnvironmentFactory(service__organisation=team, public_url="https://shop.example").probe_rounds
    assert read_warnings() == ""
    rounds.create(organisation=team, at=timezone.now(), requests=0, failures=0, detail="Add a path.")
    assert "measured nothing. Add a path." in read_warnings()
    rounds.create(organisation=team, at=timezone.now(), requests=1, failures=0)
    assert read_warnings() == ""


@pytest.mark.parametrize("provider", ["datadog", "alertmanager"])
def test_datadog_payload_is_reported_until_an_alert_names_its_monitor(team, provider):
    source = Connection.objects.create(organisation=team, name="Alerts", provider=provider)
    Alert.objects.create(organisation=team, connection=source, key="1", ended_at=timezone.now())
    assert ("$ALERT_ID" in read_warnings()) == (provider == "datadog")
    Alert.objects.create(organisation=team, connection=source, key="2", series="7", ended_at=timezone.now())
    assert read_warnings() == ""


@pytest.mark.parametrize("provider", ["datadog", "vercel"])
def test_connection_with_new_requirements_is_reported_until_checked(team, provider):
    Connection.objects.create(organisation=team, name="Account", provider=provider, checked_at=timezone.now())
    record_upgrade()
    assert ("Check it again" in read_warnings()) == (provider == "datadog")
    Connection.objects.update(checked_at=timezone.now())
    assert read_warnings() == ""


@pytest.mark.parametrize(
    ("external_id", "is_reported"), [("Ada", True), ("ada@harbour.example", True), ("00u1ab", False), (None, False)]
)
def test_reusable_scim_identifier_is_reported(team, external_id, is_reported):
    person = PersonFactory(organisation=team, email="ada@harbour.example")
    ScimUser.objects.create(organisation=team, person=person, external_id=external_id)
    assert ("externalId" in read_warnings()) == is_reported


def test_account_that_scim_renamed_and_reactivated_before_the_upgrade_is_reported(team):
    person = PersonFactory(organisation=team)
    record_event(PERSON_REACTIVATED, person, by=SCIM, name="Ada")
    record_upgrade()
    record_event(PERSON_RENAMED, person, by=SCIM, before="Ada", name="Alan")
    assert read_warnings() == ""
    record_upgrade()
    assert person.email in read_warnings()
    with frozen_at(timezone.now() + upgrade_period.DURATION):
        assert read_warnings() == ""


def test_widened_emergency_rule_is_reported_until_confirmed(team):
    admin = PersonFactory(organisation=team, roles=["admin", "incident-commander"])
    enable_break_glass(team)
    assert read_warnings() == ""
    record_event(BREAK_GLASS_UPGRADED, team, by=SYSTEM)
    assert "emergency rule" in read_warnings()
    confirm_rule(by=Person.objects.get(pk=admin.pk), baseline_number=0)
    assert read_warnings() == ""


def test_earlier_pre_approval_is_reported_in_a_team_of_one(calm_scenario, watch, monkeypatch):
    pre_approval = pre_approve(calm_scenario, watch)
    record_upgrade()
    assert "pre-approval" not in read_warnings()
    monkeypatch.setattr(upgrade, "is_team_of_one", lambda organisation_id: True)
    assert "pre-approval" in read_warnings()
    pre_approvals.end(pre_approval, by=calm_scenario.rae, reason="Not wanted.")
    assert "pre-approval" not in read_warnings()


@pytest.mark.parametrize(
    ("step", "corrected_step", "phrase"),
    [
        (
            "use: cache.delete_prefix, with: {prefix: 'share:'}",
            "use: cache.delete_prefix, with: {prefix: 'page:'}",
            "share:",
        ),
        (
            "manual: Deploy it., risk: disruptive",
            "manual: 'Deploy {target.version}.', risk: disruptive",
            "{target.version}",
        ),
        (
            "check: {path: /}, only_if: ['incident.severity in [P0]', 'incident.severity in [P1]']",
            "check: {path: /}",
            "can never run",
        ),
    ],
    ids=["example value", "no target", "impossible condition"],
)
def test_playbook_is_reported_until_corrected(scenario, publish, step, corrected_step, phrase):
    publish(scenario.organisation, f"{PLAYBOOK_HEADER}steps: [{{name: Recover, {step}}}]")
    record_upgrade()
    assert phrase in read_warnings()
    publish(scenario.organisation, f"{PLAYBOOK_HEADER}steps: [{{name: Recover, {corrected_step}}}]")
    record_upgrade()
    assert read_warnings() == ""


def test_token_without_access_to_ci_is_reported_only_if_a_playbook_needs_it(team, publish):
    Connection.objects.create(organisation=team, name="Code", provider="github")
    store_finding(Finding("ok", "Set Check sources.", availability={"commit_status": Availability.UNAVAILABLE}))
    assert read_warnings() == ""
    publish(team, PLAYBOOK_HEADER + "steps: [{name: CI passed, check: {use: code.commit_status}}]")
    assert "Set Check sources." in read_warnings()
    store_finding(Finding("ok", "Readable.", availability={"commit_status": Availability.AVAILABLE}))
    assert read_warnings() == ""


def test_unsaved_input_is_reported_until_migrated(team):
    author = PersonFactory(organisation=team, roles=["reliability-partner"])
    AutosavedForm.objects.create(organisation=team, person=author, page="text", fields={"content": [MINIMAL_PLAYBOOK]})
    assert "prepare" in read_warnings()
    legacy_autosaves.migrate_all()
    assert read_warnings() == ""


@pytest.mark.parametrize(
    ("overrides", "days_later", "expected_text"),
    [([], 15, ""), (["notification-text=365"], 15, "Down"), (["notification-text=90"], 0, "")],
    ids=["default", "extended", "confirmed"],
)
def test_old_notification_text_is_cleared_only_after_a_warning(db, settings, overrides, days_later, expected_text):
    enqueue(ConnectionFactory(), "Down", deduplication_key="once", scopes=())
    Notification.objects.update(state="delivered")
    record_upgrade()
    assert read_warnings() == ""
    Notification.objects.update(created_at=timezone.now() - timedelta(days=100))
    delete_expired()
    assert "notification-text=DAYS" in read_warnings()

    settings.RETENTION_DAYS = overrides
    with frozen_at(timezone.now() + timedelta(days=days_later)):
        assert read_warnings() == ""
        delete_expired()
    assert Notification.objects.get().text == expected_text


@pytest.mark.parametrize(
    ("is_embedded", "worker_count", "is_reported"), [(False, 1, False), (False, 100, True), (True, 100, False)]
)
def test_low_connection_limit_of_an_external_server_is_reported(
    db, monkeypatch, is_embedded, worker_count, is_reported
):
    monkeypatch.setattr(disk, "is_database_embedded", lambda: is_embedded)
    assert bool(list(database.check_connection_limit(worker_count))) == is_reported
