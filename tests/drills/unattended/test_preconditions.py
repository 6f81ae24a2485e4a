"""An unattended drill starts only as it was approved, and only in an idle environment outside production."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import transaction
from django.db.models import F
from django.utils import timezone

from apps.accounts.models import RoleAssignment
from apps.approvals.models import Rule
from apps.approvals.requests import lifecycle as approvals
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.deployments.freezes import start_freeze
from apps.deployments.models import Deployment, Environment
from apps.deployments.scheduling import reservations
from apps.deployments.services import lifecycle as deployments
from apps.detection import pre_approvals
from apps.detection.models import PreApproval
from apps.drills.models import Drill, DrillSchedule
from apps.drills.unattended import preconditions, schedules, starting
from apps.incidents import lifecycle as incidents
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.releases.tracking.live_release import record_went_live
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.approvals.baseline import approve_configuration
from tests.drills.support.preconditions import update_pre_approval
from tests.drills.unattended.conftest import PLAYBOOK
from tests.providers.factories import ConnectionFactory

CHECK_STEP = "  - {name: Check the URL"


def add_step(step):
    return PLAYBOOK.replace(CHECK_STEP, f"  - {step}\n{CHECK_STEP}")


def declare_incident(environment):
    location = {"service": environment.service, "environment": environment}
    return incidents.declare(environment.organisation, by=SYSTEM, title="Outage", severity="P3", **location)


def share_flags_with_production(scenario):
    """Give production another connection to the same LaunchDarkly environment."""
    flags = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider="launchdarkly")
    deployments.change_environment(scenario.production, by=SYSTEM, connections={"flags": flags})


def freeze(scenario, stops):
    start_freeze(scenario.organisation, by=scenario.rae, stops=stops, scope="organisation", reason="Stop")


def propose_another_run(scenario):
    incident = declare_incident(scenario.environment)
    revision = PreApproval.objects.get().revision
    proposals.propose(*proposals.prepare(incident, by=scenario.rae, revision=revision, target=scenario.good, inputs={}))
    incidents.resolve(incident, by=SYSTEM)
    Deployment.objects.update(verification_state="inconclusive")  # the resolution has queued another verification


def test_playbooks_that_need_a_person_or_cannot_be_undone_are_refused(scenario):
    playbooks = {
        "needs a person": add_step("{name: Ask, human: Look at the dashboard.}"),
        "“Again” needs a person": add_step("{name: Again, check: {path: /}, approvals: {any_of: [founder]}}"),
        "data loss": PLAYBOOK.replace("steps:", "losses: [Carts are emptied.]\nsteps:"),
        "“Region” needs a person": PLAYBOOK.replace(
            "steps:", "inputs: {region: {title: Region, required: true}}\nsteps:"
        ),
        "cannot be undone": PLAYBOOK.replace(
            '"{previous.reference}"}, on_failure: continue', '"{previous.reference}"}'
        ),
        "does not roll back": PLAYBOOK.replace("owner:", "kind: forward\nowner:"),
    }
    for reason, text in playbooks.items():
        with pytest.raises(ApplicationError, match=reason) as error:
            scenario.request_schedule(text)
        assert error.value.code == "cannot_run_unattended"


def test_production_is_refused_by_kind_and_by_connection(scenario):
    share_flags_with_production(scenario)
    for environment in (scenario.production, scenario.environment):
        with pytest.raises(ApplicationError) as error:
            scenario.request_schedule(f"{PLAYBOOK}summary: {environment.name}", environment=environment)
        assert error.value.code == "reaches_production"


def test_requester_cannot_approve_even_if_the_playbook_needs_no_approval(scenario):
    schedule = scenario.request_schedule(PLAYBOOK.replace("[founder, client-success-lead]", "[]"))
    approval_request = schedule.pre_approval.approval_request
    with pytest.raises(ForbiddenError):
        approvals.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=scenario.rae)
    assert starting.start_due_drills() == 0
    DrillSchedule.objects.update(next_run_at=timezone.now() - timedelta(minutes=55))
    assert "not been granted" in scenario.start_drill().lessons
    assert not Rollback.objects.exists()


def test_schedule_that_no_one_could_approve_is_refused(scenario):
    RoleAssignment.objects.filter(person=scenario.cleo).delete()
    with pytest.raises(ApplicationError) as error:
        scenario.request_schedule()
    assert error.value.code == "nobody_can_approve"


ENDING_CHANGES = {
    "playbook was changed": lambda scenario: scenario.publish(f"{PLAYBOOK}summary: Changed"),
    "connections changed": lambda scenario: connections.replace_credentials(
        scenario.get_connection("cache"), by=SYSTEM, credentials={"rest_token": "another-token"}
    ),
    "environment or one": lambda scenario: Environment.objects.filter(kind="staging").update(version_endpoint={}),
    "is a production environment": lambda scenario: Environment.objects.update(kind="production"),
    "could change production": share_flags_with_production,
    "has expired": lambda scenario: update_pre_approval(until=timezone.now()),
    "approval rules changed": lambda scenario: Rule.objects.create(
        organisation=scenario.organisation,
        name="Three approvers",
        required_approvers={"all_of": ["founder", "client-success-lead", "technical-lead"]},
    ),
}


@pytest.mark.parametrize("reason", ENDING_CHANGES)
def test_change_after_approval_ends_the_schedule(scenario, reason):
    scenario.schedule()
    ENDING_CHANGES[reason](scenario)
    assert scenario.start_drill().is_skipped
    (email,) = scenario.list_emails()
    assert reason in email
    assert (Rollback.objects.count(), DrillSchedule.objects.active().count()) == (0, 0)


TEMPORARY_CONDITIONS = {
    "incident is open in this environment": lambda scenario: declare_incident(scenario.environment),
    "service has an open incident": lambda scenario: declare_incident(scenario.production),
    "A freeze is active": lambda scenario: freeze(scenario, "rollbacks"),
    "freeze is active": lambda scenario: freeze(scenario, "deployments"),
    "Another run": propose_another_run,
    "is reserved": lambda scenario: reservations.reserve(
        scenario.environment, by=scenario.rae, reason="Demo", until=timezone.now() + timedelta(hours=1)
    ),
    "still in effect": lambda scenario: record_went_live(scenario.environment, scenario.bad, by=SYSTEM, pinned=True),
    "no default rollback target": lambda scenario: Deployment.objects.filter(good=True).update(good=False),
    "within an hour": lambda scenario: DrillSchedule.objects.update(next_run_at=F("next_run_at") - timedelta(hours=2)),
    "no longer an eligible approver": lambda scenario: (
        RoleAssignment.objects.filter(person=scenario.cleo).update(person=scenario.mallory),
        approve_configuration(),
    ),
}


@pytest.mark.parametrize("reason", TEMPORARY_CONDITIONS)
def test_temporary_condition_skips_one_drill(scenario, reason):
    scenario.schedule()
    TEMPORARY_CONDITIONS[reason](scenario)
    assert scenario.start_drill().is_skipped
    (email,) = scenario.list_emails()
    assert reason in email
    assert not Rollback.objects.filter(is_unattended_drill=True).exists()
    assert DrillSchedule.objects.active().get().next_run_at > timezone.now()


def test_schedule_names_an_approver_who_lost_their_role(scenario):
    scenario.schedule()
    assert preconditions.get_schedule_blocker(DrillSchedule.objects.get()) == ""
    RoleAssignment.objects.filter(person=scenario.cleo).delete()
    assert scenario.cleo.name in preconditions.get_schedule_blocker(DrillSchedule.objects.get())


def test_drill_waits_for_a_verification(scenario):
    scenario.schedule()
    Deployment.objects.filter(pk=scenario.bad.pk).update(verification_state="pending")
    assert starting.start_due_drills() == 0
    Deployment.objects.filter(pk=scenario.bad.pk).update(verification_state="verified")
    assert scenario.start_drill().state == "under_way"


def test_approvers_are_notified_if_the_owner_has_lost_access(scenario):
    scenario.schedule()
    RoleAssignment.objects.filter(person=scenario.rae).delete()
    assert scenario.start_drill().is_skipped
    assert (len(scenario.list_emails()), len(scenario.list_emails(scenario.ava))) == (0, 1)


def test_revocation_ends_the_schedule_and_notifies_its_owner(scenario):
    schedule = scenario.schedule()
    with pytest.raises(ForbiddenError):
        schedules.revoke(schedule, by=scenario.mallory)
    schedules.revoke(schedule, by=scenario.ava)
    assert starting.start_due_drills() == 0
    assert "Ava revoked" in scenario.list_emails()[0]


def test_rejection_ends_the_schedule_and_notifies_its_owner(scenario):
    approval_request = scenario.request_schedule().pre_approval.approval_request
    approvals.cast_vote(approval_request, Ballot("reject", approval_request.content_hash, note="No"), by=scenario.ava)
    assert not DrillSchedule.objects.active().exists()
    assert "Ava rejected" in scenario.list_emails()[0]


def test_outdated_schedule_is_replaced_and_a_valid_one_is_not(scenario):
    first = scenario.schedule()
    terms = schedules.ScheduleTerms(timezone.now())
    with pytest.raises(ApplicationError) as error:
        schedules.create(first.playbook, scenario.environment, terms, by=scenario.rae)
    assert error.value.code == "already_scheduled"
    second = scenario.request_schedule(f"{PLAYBOOK}summary: Changed")
    assert DrillSchedule.objects.active().get() == second


def test_database_blocks_a_drill_that_its_pre_approval_does_not_cover(scenario, monkeypatch):
    schedule = scenario.schedule()
    monkeypatch.setattr(starting, "_plan_and_run", lambda drill, target: None)
    drill = scenario.start_drill()

    def prepare(**options):
        revision = schedule.pre_approval.revision
        options = {"automatic": True, "is_unattended_drill": True, "target": scenario.good, **options}
        return proposals.prepare(drill.incident, by=scenario.rae, revision=revision, inputs={}, **options)

    def start(plan):
        pre_approvals.grant_start(proposals.propose(*plan), schedule.pre_approval)

    def assert_denied(reason, plan, change=lambda: None):
        with pytest.raises(ApplicationError, match=reason), transaction.atomic():
            change()
            start(plan)

    plan, second_plan = prepare(), prepare()
    assert_denied("No pre-approval covers", prepare(is_unattended_drill=False))
    assert_denied("No pre-approval covers", plan, lambda: Drill.objects.update(state="called_off"))
    assert_denied("cannot change production", plan, lambda: Environment.objects.update(kind="production"))
    assert_denied("changed after", plan, lambda: Connection.objects.update(version=F("version") + 1))
    assert_denied("expired or been revoked", plan, lambda: schedules.revoke(schedule, by=scenario.ava))
    update_pre_approval(starts_at=timezone.now() + timedelta(hours=1))
    assert_denied("does not apply yet", plan)
    update_pre_approval(starts_at=timezone.now())
    with transaction.atomic():
        start(plan)
    assert_denied("minutes ago", second_plan)
    assert Rollback.objects.get().state == "queued"
