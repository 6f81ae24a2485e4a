"""The portal's own proposal: whom it names, whom it asks, who may approve it, and taking it over."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import DatabaseError, transaction

from apps.accounts.lifecycle import assign_role
from apps.accounts.models import RoleAssignment
from apps.accounts.permissions.checks import clear_permission_cache
from apps.approvals.models import ApprovalRequest, Vote
from apps.approvals.permissions import may_vote
from apps.approvals.requests import Ballot, cast_vote, remind_approvers
from apps.approvals.requests.lapsed_votes import withdraw_all
from apps.approvals.requests.queries import list_awaiting_vote
from apps.approvals.voters.involvement import TAKEOVER_ADVICE
from apps.approvals.voters.monitor_owner import find_monitor_owner_id
from apps.communications.approvals.approval_notifications import TAKEOVER_HINT
from apps.communications.approvals.reachability import get_pending_approvers
from apps.core.clock import database_now
from apps.core.exceptions import ForbiddenError
from apps.deployments import events as deployment_events
from apps.deployments.models import Deployment
from apps.deployments.services.lifecycle import change_environment
from apps.detection import pre_approvals
from apps.detection.alarms import user_reports
from apps.detection.models import PreApproval, Watch
from apps.detection.monitors import watches
from apps.detection.monitors.trigger import get_trigger_key
from apps.detection.pre_approvals.conflict_of_interest import EDITOR_ACTION, find_involved_in_verification
from apps.metrics.segregation_of_duties.report import build_changes
from apps.metrics.segregation_of_duties.schemas import AuditedChangeResponse
from apps.notifications.models import Notification
from apps.playbooks.models import Playbook
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import consume_events
from rollback_portal.client.rollbacks import _format_requester
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.db_triggers import triggers_disabled
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import poll_watch_now, pre_approve
from tests.errors import raises_code
from tests.racing import race_pool
from tests.rollbacks.support.risks import declare_risk
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import make_api_client, sign_in

PLAYBOOK = WATCHED_PLAYBOOK.replace(
    "all_of: [founder, client-success-lead]", "any_of: [founder, incident-commander], needed: 1"
)


@pytest.fixture
@shared_setup
def team(calm_scenario):
    """Rae enabled the monitor, which only proposes. She and Ava are its only approvers, and both can propose."""
    for person, other in ((calm_scenario.rae, calm_scenario.ava), (calm_scenario.ava, calm_scenario.rae)):
        for role in other.roles.exclude(pk__in=person.roles.all()):
            assign_role(person, role, by=SYSTEM)
    approve_configuration()
    playbook = calm_scenario.publish(PLAYBOOK).playbook
    watch = watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
    Watch.objects.update(modes={get_trigger_key(trigger): "suggest" for trigger in watches.list_triggers(watch)})
    pre_approve(calm_scenario, watch, [calm_scenario.ava])
    consume_events()


def trigger(scenario, *reporters):
    """Have the monitor propose after reports from these people, by default someone who cannot approve."""
    for person in (reporters or [scenario.cleo]) * 2:
        user_reports.create_report(scenario.environment, by=person, critical=True)
    poll_watch_now(Watch.objects.get())
    run = Rollback.objects.get()
    assert run.state == "awaiting_approval"
    return run


def approve(run, person):
    lifecycle.vote_on_run(run, Ballot("approve", run.plan_hash), by=person)
    run.refresh_from_db()


def list_approvers(run):
    return sorted(
        person.name for person in get_pending_approvers(ApprovalRequest.objects.get(pk=run.approval_request_id))
    )


def read_emails(run):
    consume_events()
    emails = Notification.objects.filter(approval_request=run.approval_request, delivery_channel="mail")
    return list(emails.order_by("person__name", "created_at"))


def list_subjects(run):
    return [(email.person.name, email.subject.partition(":")[0]) for email in read_emails(run)]


def assert_owner_cannot_approve(run, owner):
    run = Rollback.objects.get(pk=run.pk)
    request = run.approval_request
    assert not may_vote(owner, request, now=database_now())
    assert list_awaiting_vote(owner) == []
    assert owner not in get_pending_approvers(request)
    vote = {"approval_request": request, "slot": request.slots.last(), "person": owner, "decision": "approve"}
    vote |= {"requester_id": owner.pk, "content_hash": request.content_hash, "expires_at": request.expires_at}
    for is_exempt, error in ((False, "no_vote_on_own_request"), (True, "No pre-approval lets the requester")):
        with pytest.raises(DatabaseError, match=error), transaction.atomic():
            Vote.objects.create(organisation=run.organisation, is_requester_exempt=is_exempt, **vote)


def test_owner_approves_a_pre_approved_proposal(calm_scenario, team):
    rae = calm_scenario.rae
    run = trigger(calm_scenario)
    assert list_subjects(run) == [("Ava", "Approval needed"), ("Rae", "Approval needed")]
    assert all("Requested by Rollback Portal." in email.text for email in read_emails(run))
    assert list_approvers(run) == ["Ava", "Rae"]
    assert list_awaiting_vote(rae) == [run.approval_request]
    browser = sign_in(rae)
    assert "Requested by Rollback Portal" in browser.get("/").text
    page = browser.get(run.get_absolute_url())
    assert "Proposed automatically" in page.text
    why = page.context["decision"].why
    assert "critical user reports" in f"{why.headline} {why.detail}"
    assert browser.get("/rollbacks/").context["rows"][0].requester_name == SYSTEM.name

    body = {"decision": "approve", "plan_hash": run.plan_hash}
    api = make_api_client(rae)
    response = api.post(f"/api/v1/rollbacks/{run.pk}/approvals", body, content_type="application/json")
    assert response.status_code == 201, response.json()
    payload = api.get(f"/api/v1/rollbacks/{run.pk}").json()
    assert (payload["state"], payload["requester"]) == ("queued", rae.email)
    assert _format_requester(payload) == SYSTEM.name
    assert [person["name"] for person in payload["approvals"]["involved"]] == ["Cleo"]

    [change] = build_changes(run.organisation, Rollback.objects.all())
    report = AuditedChangeResponse.from_change(change)
    assert (report.proposed_by, report.proposed_automatically, report.remarks) == ("Rae", True, [])
    [row] = api.get("/api/v1/rollback-log").json()["items"]
    assert (row["deployed_by"], row["approved_by"]) == ("Rae", "Rae")

    # The approved run does not depend on the pre-approval any more.
    pre_approvals.revoke(Watch.objects.get(), by=calm_scenario.ava, reason="Not now")
    assert Rollback.objects.update(state="queued") == 1


def test_exception_ends_with_the_pre_approval(calm_scenario, team):
    scenario, watch = calm_scenario, Watch.objects.get()
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    run = trigger(scenario)

    def expire():
        with triggers_disabled("detection_standingagreement"):
            PreApproval.objects.update(until=database_now() - timedelta(seconds=1))

    changes = [
        expire,
        lambda: pre_approvals.revoke(watch, by=scenario.ava, reason="Not now"),
        lambda: watches.end(watch, by=scenario.rae),
        lambda: scenario.publish(PLAYBOOK.replace("Only hosting", "Only the hosting")),
        lambda: Playbook.objects.update(file_deleted_at=database_now()),
        lambda: change_environment(scenario.environment, by=admin, public_url="https://other.example"),
        lambda: RoleAssignment.objects.filter(person=scenario.ava).delete(),
    ]
    for change in changes:
        with transaction.atomic():
            assert may_vote(scenario.rae, run.approval_request, now=database_now())
            change()
            assert_owner_cannot_approve(run, scenario.rae)
            transaction.set_rollback(True)
    for fields in ({"monitor_owner_id": scenario.ava.pk}, {"is_automatic": False}):
        with pytest.raises(DatabaseError, match="immutable"), transaction.atomic():
            ApprovalRequest.objects.filter(pk=run.approval_request_id).update(**fields)


def test_approval_waits_for_a_concurrent_revocation(calm_scenario, team):
    run, pre_approval = trigger(calm_scenario), PreApproval.objects.get()
    with race_pool(2) as pool:
        revocation, approval = pool.run_overlapping(
            lambda: pre_approvals.end(pre_approval, by=calm_scenario.ava, reason="Not now"),
            lambda: approve(run, calm_scenario.rae),
        )
    assert revocation
    assert not approval
    assert Rollback.objects.get().state == "awaiting_approval"


def test_owner_approves_if_a_colleague_renewed_the_pre_approval(calm_scenario, team):
    scenario = calm_scenario
    otto = PersonFactory(organisation=scenario.organisation, name="Otto", roles=["founder"])
    renewal = pre_approvals.request_approval(
        Watch.objects.get(), by=scenario.ava, days=7, every_minutes=60, accepts_unknown_migrations=True
    )
    cast_vote(renewal.approval_request, Ballot("approve", renewal.approval_request.content_hash), by=otto)
    run = trigger(scenario)
    assert (run.requester, list_approvers(run)) == (scenario.ava, ["Otto", "Rae"])
    approve(run, scenario.rae)
    assert run.state == "queued"


def test_pre_approval_granted_without_a_second_user_does_not_count(calm_scenario, team):
    run = trigger(calm_scenario)
    advance = PreApproval.objects.get().approval_request
    with triggers_disabled("approvals_vote", "approvals_seat"):  # a self-approved request has neither
        advance.slots.all().delete()
    assert_owner_cannot_approve(run, calm_scenario.rae)


@pytest.mark.parametrize("field", ["losses", "risks"])
def test_owner_cannot_accept_a_loss_or_risk(calm_scenario, team, monkeypatch, field):
    if field == "losses":
        Deployment.objects.filter(pk=calm_scenario.bad.pk).update(losses=["New share links stop working."])
    else:
        declare_risk(monkeypatch)
    run = trigger(calm_scenario)
    assert getattr(run.approval_request, field)
    assert_owner_cannot_approve(run, calm_scenario.rae)


def test_owner_cannot_approve_a_plan_that_they_updated(calm_scenario, team):
    run = trigger(calm_scenario)
    run = proposals.replan(run, *proposals.prepare_replan(run, by=calm_scenario.rae))
    assert run.requester_name == "Rae"
    assert_owner_cannot_approve(run, calm_scenario.rae)


def test_only_the_owners_changes_before_the_pre_approval_are_excused(calm_scenario):
    scenario, owner = calm_scenario, calm_scenario.rae

    @transaction.atomic
    def change_settings(person):
        details = {"service": "portal", "environment": "production", "changes": "public URL"}
        record_event(deployment_events.ENVIRONMENT_CHANGED, scenario.environment, details, by=person)

    change_settings(owner)
    change_settings(scenario.ava)
    playbook = scenario.publish(WATCHED_PLAYBOOK).playbook
    watch = watches.start(playbook, scenario.environment, by=owner, severity="P1")
    assert find_monitor_owner_id(find_involved_in_verification(watch)) is None

    pre_approve(scenario, watch)
    involved = find_involved_in_verification(watch)
    assert find_monitor_owner_id(involved) == owner.pk
    assert involved[str(scenario.ava.pk)] == EDITOR_ACTION

    change_settings(owner)
    assert find_monitor_owner_id(find_involved_in_verification(watch)) is None


def test_owner_who_reported_the_problem_is_told_but_not_asked(calm_scenario, team):
    run = trigger(calm_scenario, calm_scenario.rae)
    assert_owner_cannot_approve(run, calm_scenario.rae)
    remind_approvers(run.approval_request, by=calm_scenario.rae)
    subjects = list_subjects(run)
    assert [name for name, _ in subjects] == ["Ava", "Ava", "Rae"]
    assert subjects[-1] == ("Rae", "Rollback proposed")
    assert "Share links fail" in read_emails(run)[-1].text


def test_vote_of_the_owner_lapses_with_the_pre_approval(calm_scenario):
    scenario = calm_scenario
    assign_role(scenario.rae, scenario.ava.roles.get(slug="founder"), by=SYSTEM)
    approve_configuration()
    watch = watches.start(
        scenario.publish(WATCHED_PLAYBOOK).playbook, scenario.environment, by=scenario.rae, severity="P1"
    )
    Watch.objects.update(modes={get_trigger_key(row): "suggest" for row in watches.list_triggers(watch)})
    pre_approve(scenario, watch)
    run = trigger(scenario)
    approve(run, scenario.rae)
    assert list_approvers(run) == ["Cleo"]
    pre_approvals.revoke(watch, by=scenario.ava, reason="Not now")
    assert withdraw_all() == 1
    approve(run, scenario.cleo)
    assert (run.state, list_approvers(run)) == ("awaiting_approval", ["Ava"])


@pytest.mark.parametrize("names", [("rae", "ava"), ("ava", "rae")])
def test_either_involved_member_takes_over_for_the_other_to_approve(calm_scenario, team, names):
    requester, approver = (getattr(calm_scenario, name) for name in names)
    run = trigger(calm_scenario, requester, approver)
    assert list_approvers(run) == []
    assert list_subjects(run) == [("Ava", "Rollback proposed"), ("Rae", "Rollback proposed")]
    assert all(TAKEOVER_HINT in email.text for email in read_emails(run))
    browser, path = sign_in(requester), f"/rollbacks/{run.pk}/takeover/"
    page = browser.get(run.get_absolute_url()).text
    assert TAKEOVER_ADVICE in page
    assert path in page

    response = browser.post(path)
    replacement = Rollback.objects.exclude(pk=run.pk).get()
    assert response.url == replacement.get_absolute_url()
    assert Rollback.objects.get(pk=run.pk).state == "cancelled"
    assert (replacement.requester_name, replacement.target, replacement.revision) == (
        requester.name,
        run.target,
        run.revision,
    )
    assert list_subjects(replacement) == [(approver.name, "Approval needed")]
    for run_id in (run.pk, replacement.pk):
        response = make_api_client(approver).post(f"/api/v1/rollbacks/{run_id}/takeover")
        assert (response.status_code, response.json()["code"]) == (409, "takeover_unavailable")
    with pytest.raises(ForbiddenError):
        approve(replacement, requester)
    approve(replacement, approver)
    assert replacement.state == "queued"


def test_takeover_allows_nothing_that_a_manual_proposal_does_not(calm_scenario, team):
    scenario = calm_scenario
    run = trigger(scenario)
    for missing_code in ("propose", "operate"):
        with transaction.atomic():
            for role in scenario.ava.roles.all():
                role.group.groupobjectpermission_set.filter(permission__codename=missing_code).delete()
            assert make_api_client(scenario.ava).post(f"/api/v1/rollbacks/{run.pk}/takeover").status_code == 403
            transaction.set_rollback(True)

    clear_permission_cache(scenario.ava)
    proposal = proposals.prepare_takeover(run, by=scenario.ava)
    with transaction.atomic():
        scenario.publish(PLAYBOOK.replace("Only hosting", "Only the hosting"))
        with raises_code("takeover_unavailable"):
            proposals.take_over(run, proposal)
        transaction.set_rollback(True)
    response = make_api_client(scenario.ava).post(f"/api/v1/rollbacks/{run.pk}/takeover")
    assert (response.status_code, response.json()["requester"]) == (201, scenario.ava.email)
    with raises_code("takeover_unavailable"):  # the other of two simultaneous takeovers
        proposals.take_over(run, proposal)
