"""Readiness selects the rollback that a user would get, changes nothing, and survives a failing check."""

from dataclasses import replace
from datetime import timedelta
from unittest import mock

import pytest
from django.utils import timezone

from apps.accounts.models import Person, Role
from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.models import Rule
from apps.deployments.models import Deployment, Environment
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.people.roles.changes import set_substitutes
from apps.readiness import checking, evaluation
from apps.readiness import context as context_module
from apps.readiness.current import get_readiness
from apps.readiness.results import CheckName, NoteCode
from apps.releases.targets import candidates
from apps.releases.tracking import host
from apps.rollbacks.models import Plan
from apps.status_pages.models import Route
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.communications.support.channels import fail_delivery
from tests.deployments.factories import DeploymentFactory
from tests.readiness import breakages
from tests.readiness.breakages import ROLLBACK_STEP, use_playbook, use_restore, use_steps
from tests.readiness.support.evaluation import evaluate_check
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.rollbacks.support.scripts_and_commands import db_relay, scratch_db

__all__ = ["db_relay", "scenario", "scratch_db"]

RESTORE_ONLY = """
version: 1
slug: restore-only
name: Restore only
approvals: {any_of: [founder]}
steps: [{name: Restore, use: %s}]
"""
FLAGS_ONLY = """
version: 1
slug: flags-only
name: Flags only
keeps_release: true
applies_to: {services: [portal]}
approvals: {any_of: [founder]}
steps:
  - {name: Turn off, use: flags.flags_off, with: {flags: "{release.flags}"}}
"""


def evaluate(scenario, name=None):
    if name:
        return evaluate_check(scenario.environment, name)
    return evaluation.evaluate(Environment.objects.get(pk=scenario.environment.pk))


def change_hosted_target(scenario, monkeypatch, **changes):
    """Change how the host lists the target."""
    query_provider = host._query_provider

    def query_with_changes(*args, **kwargs):
        report = query_provider(*args, **kwargs)
        hosted = replace(report.deployments[scenario.good.reference], **changes)
        return replace(report, deployments={**report.deployments, scenario.good.reference: hosted})

    monkeypatch.setattr(host, "_query_provider", query_with_changes)


def test_playbook_that_replaces_the_release_is_preferred(scenario):
    scenario.publish(FLAGS_ONLY)
    scenario.publish(ONLY_HOSTING)
    context = context_module.build_context(scenario.environment)
    assert (context.definition.keeps_release, context.target) == (False, scenario.good)


def test_targets_are_loaded_once_for_all_checks(scenario):
    use_playbook(scenario, ONLY_HOSTING)
    with mock.patch.object(candidates, "load_targets", wraps=candidates.load_targets) as load_targets:
        context = context_module.build_context(scenario.environment)
        load_count = load_targets.call_count
        results = [
            result for name in (CheckName.TARGET, CheckName.IMAGES) for result in evaluation.CHECKS[name](context)
        ]
    assert [result.state for result in results] == ["ready"]
    assert load_targets.call_count == load_count > 0


def test_playbook_that_keeps_the_release_needs_no_target(scenario):
    use_playbook(scenario, FLAGS_ONLY)
    breakages.target_marked_bad(scenario)
    states = {result.name: result.state for result in evaluate(scenario)}
    assert "target" not in states
    assert states["playbook"] == "ready"


def test_evaluation_stores_and_changes_nothing(scenario):
    use_restore(scenario, backup_age_hours=3)
    evaluate(scenario)  # the first poll of the host records what is live
    counts = [model.objects.count() for model in (Event, Incident, Plan)]
    evaluate(scenario)
    assert [model.objects.count() for model in (Event, Incident, Plan)] == counts
    assert scenario.outside.effects() == []


@pytest.mark.parametrize(("on_failure", "state"), [("halt", "unknown"), ("ask", "ready")])
def test_database_query_is_not_run_and_is_unknown_if_it_can_refuse(scenario, db_relay, on_failure, state):
    query = '{use: database.query, with: {query: "SELECT 1", equals: "2"}}'
    use_steps(scenario, f"{{name: Count, check: {query}, on_failure: {on_failure}}}", ROLLBACK_STEP)
    assert [result.state for result in evaluate(scenario, "playbook")] == [state]
    assert not Event.objects.filter(kind="connection.asked").exists()


def test_target_that_must_be_downloaded_is_not_planned(scenario, monkeypatch):
    use_playbook(scenario, ONLY_HOSTING)
    change_hosted_target(scenario, monkeypatch, needs_download=True)
    context = context_module.build_context(Environment.objects.get(pk=scenario.environment.pk))
    assert (context.plan.steps, context.plan.refusal) == ([], None)
    failures = [result for result in evaluate(scenario) if result.cause]
    assert {result.name: result.state for result in failures} == {"target": "at_risk", "playbook": "unknown"}
    assert len({result.cause for result in failures}) == 1


@pytest.mark.parametrize(("days", "state"), [(3, "at_risk"), (30, "ready")])
def test_target_that_the_host_deletes_soon_is_at_risk(scenario, monkeypatch, days, state):
    change_hosted_target(scenario, monkeypatch, expires_at=timezone.now() + timedelta(days=days))
    assert [result.state for result in evaluate(scenario, "target")] == [state]


@pytest.mark.parametrize(
    ("days", "skipped_count", "state"),
    [(30, 0, "ready"), (100, 0, "at_risk"), (30, 1, "at_risk"), (4, 3, "ready"), (4, 4, "at_risk")],
)
def test_age_of_the_target(scenario, days, skipped_count, state):
    Deployment.objects.filter(pk=scenario.good.pk).update(deployed_at=timezone.now() - timedelta(days=days))
    for index in range(skipped_count):
        DeploymentFactory(environment=scenario.environment, hours_ago=index + 1)
    assert [result.state for result in evaluate(scenario, "target")] == [state]


def test_restored_target_may_be_as_old_as_a_previous_release(scenario):
    Deployment.objects.filter(pk=scenario.good.pk).update(deployed_at=timezone.now() - timedelta(days=30))
    reverted = DeploymentFactory(environment=scenario.environment, hours_ago=1)
    Deployment.objects.filter(pk=reverted.pk).update(rolled_back_by="RB-1", rolled_back_to=scenario.good)
    assert [result.state for result in evaluate(scenario, "target")] == ["ready"]


def test_approvers_who_cannot_propose_are_named(scenario):
    breakages.assign_role(scenario.ava, "incident-commander")
    use_playbook(scenario)
    (result,) = evaluate(scenario, "approvers")
    assert result.state == "ready"
    assert "Ava" in result.message


def test_approvers_without_a_notification_channel_are_at_risk(scenario, settings):
    settings.EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"
    use_playbook(scenario, ONLY_HOSTING)
    scenario.environment.connections.filter(role="chat").delete()
    assert [result.state for result in evaluate(scenario, "approvers")] == ["at_risk"]


def test_customer_channel_does_not_reach_approvers(scenario, settings):
    use_playbook(scenario, ONLY_HOSTING)
    chat = scenario.environment.connections.get(role="chat").connection
    Route.objects.create(organisation=scenario.organisation, name="Customers", audience="public", connection=chat)
    (result,) = evaluate(scenario, "approvers")
    assert (result.state, result.notes[-1].code) == ("ready", NoteCode.EXTERNAL_CHAT)

    settings.EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"
    (result,) = evaluate(scenario, "approvers")
    assert (result.state, result.code) == ("at_risk", "approver_unreachable")


def test_approvers_are_at_risk_only_if_all_their_channels_fail(scenario):
    use_playbook(scenario, ONLY_HOSTING)
    fail_delivery(
        Notification(organisation=scenario.organisation, person=Person.objects.first(), delivery_channel="mail")
    )
    assert [result.state for result in evaluate(scenario, "approvers")] == ["ready"]
    for link in scenario.environment.connections.filter(role__in=["chat", "mail"]):
        fail_delivery(Notification(organisation=scenario.organisation, connection=link.connection))
    (result,) = evaluate(scenario, "approvers")
    assert (result.state, result.code) == ("at_risk", "channel_failing")


@pytest.mark.parametrize(("reachable_count", "state"), [(2, "at_risk"), (3, "ready")])
def test_proposer_does_not_count_as_a_reachable_approver(scenario, reachable_count, state):
    use_playbook(scenario, ONLY_HOSTING)
    scenario.environment.connections.filter(role__in=["chat", "mail"]).delete()
    for person in Person.objects.all():
        fail_delivery(Notification(organisation=scenario.organisation, person=person, delivery_channel="mail"), 400)
    PersonFactory.create_batch(
        reachable_count,
        organisation=scenario.organisation,
        roles=["founder", "client-success-lead", "incident-commander"],
    )
    (result,) = evaluate(scenario, "approvers")
    assert (result.state, "is failing" in result.message) == (state, state == "at_risk")


def test_missing_approver_at_another_severity_is_at_risk(scenario):
    rule_input = {"name": "Outages", "kinds": ["rollback.start"], "severities": ["P0"]}
    Rule.objects.create(
        organisation=scenario.organisation, required_approvers={"all_of": ["technical-lead"]}, **rule_input
    )
    use_playbook(scenario)
    (result,) = evaluate(scenario, "approvers")
    assert result.state == "at_risk"
    assert result.fix.url == "/people/roles/technical-lead/#edit-backups"
    role = Role.objects.get(organisation=scenario.organisation, slug="technical-lead")
    set_substitutes(role, [PersonFactory(organisation=scenario.organisation, roles=["founder"])], by=SYSTEM)
    (result,) = evaluate(scenario, "approvers")
    assert result.state == "ready", result.message


def test_backup_of_a_skipped_restore_is_not_checked(scenario):
    use_restore(scenario)
    restore = breakages.RESTORE_STEP.replace("use:", "only_if: release.destructive_migrations, use:")
    use_steps(scenario, restore, ROLLBACK_STEP, extra="inputs: {snapshot: {title: Snapshot}}")
    assert evaluate(scenario, "backup") == []


@pytest.mark.parametrize(
    ("branch", "earlier_restores", "problem"), [("main", 0, ""), ("main", 1, "3 of 3 root"), ("staging", 0, "child")]
)
def test_neon_limit_is_a_risk_once_any_playbook_restores(scenario, branch, earlier_restores, problem):
    breakages.add_connection(scenario, "database", "neon")
    connection = breakages.get_connection(scenario, "database")
    connection.settings["branch_id"] = branch
    connection.save(update_fields=["settings"])
    for _ in range(earlier_restores):
        scenario.outside.run_action("neon", "restored", organisation="motion-mavericks", seconds_ago=60)
    use_playbook(scenario, ONLY_HOSTING)
    assert evaluate(scenario, "backup") == []

    scenario.publish(RESTORE_ONLY % "database.restore, with: {lsn: 2/F49F000}")
    results = evaluate(scenario, "backup")
    assert [result.state for result in results] == (["at_risk"] if problem else [])
    assert all(problem in result.message for result in results)


def test_restore_that_the_billing_plan_lacks_is_no_risk(scenario):
    scenario.outside.update_settings("supabase", pitr=False)
    breakages.add_connection(scenario, "database", "supabase")
    use_playbook(scenario, ONLY_HOSTING)
    call = 'database.restore_to_time, with: {time: "2026-01-01T00:00:00Z", manual_backup_taken: true}'
    scenario.publish(RESTORE_ONLY % call)
    assert evaluate(scenario, "backup") == []


def test_independent_problems_are_all_reported(scenario):
    use_playbook(scenario)
    breakages.target_marked_bad(scenario)
    breakages.approver_left(scenario)
    breakages.rollback_freeze(scenario)
    assert {result.name for result in evaluate(scenario) if result.cause} == {"target", "approvers", "playbook"}


def test_failing_check_is_logged_and_the_others_run(scenario, monkeypatch, caplog):
    use_playbook(scenario)
    monkeypatch.setitem(evaluation.CHECKS, CheckName.TARGET, lambda context: 1 / 0)
    states = {result.name: result.state for result in evaluate(scenario)}
    assert (states["target"], states["playbook"], states["approvers"]) == ("unknown", "ready", "ready")
    assert [record.exc_info[0] for record in caplog.records if record.exc_info] == [ZeroDivisionError]


def test_failure_before_the_checks_is_logged_and_unknown(scenario, monkeypatch, caplog):
    monkeypatch.setattr(context_module, "fetch_host_report", lambda *args, **kwargs: 1 / 0)
    assert [result.state for result in evaluate(scenario)] == ["unknown"]
    assert [record.exc_info[0] for record in caplog.records if record.exc_info] == [ZeroDivisionError]


def test_planner_failure_affects_only_the_playbook_check(scenario, monkeypatch, caplog):
    use_playbook(scenario)
    monkeypatch.setattr(context_module, "preview_plan", lambda *args, **kwargs: 1 / 0)
    failures = [(result.name, result.state) for result in evaluate(scenario) if result.cause]
    assert failures == [("playbook", "unknown")]
    assert [record.exc_info[0] for record in caplog.records if record.exc_info] == [ZeroDivisionError]


def test_failed_read_of_a_required_step_outlasts_a_rate_limit(scenario):
    use_playbook(scenario)
    breakages.flag_of_required_step_deleted(scenario)
    checking.run_check(scenario.environment)
    scenario.outside.inject_fault("status", slug="launchdarkly", status=429, reads=True, times=999)
    assert [result.state for result in evaluate(scenario, "playbook")] == ["not_ready"]


def test_every_passing_check_stores_a_value(scenario):
    checking.run_check(scenario.environment)

    checks = get_readiness(scenario.environment, FULL_VISIBILITY).checks
    values = {check.name: check.value for check in checks if check.state == "ready"}
    assert all(values.values())
    assert (values[CheckName.TARGET], values[CheckName.DRILL]) == (scenario.good.version, "Never")
