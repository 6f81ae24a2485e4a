"""A team of one with break-glass completes every kind of request, and no one else gains from that.

A new request kind needs a test here that is marked with `covers`.
"""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.permission_codes import APPROVE_RESTORES
from apps.approvals.models import ApprovalRequest, BreakGlass, Rule
from apps.approvals.requests.handlers import DECISION_HANDLERS
from apps.approvals.rule_lifecycle import retire_rule
from apps.deployments.models import FreezeSwitch, Pin
from apps.detection.models import Watch
from apps.drills.unattended import preconditions
from apps.incidents import lifecycle as incidents
from apps.people.roles.changes import create_role
from apps.playbooks import lifecycle as playbooks
from apps.postmortems import lifecycle as postmortems
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks.interventions import requests as interventions
from apps.rollbacks.models import Rollback
from apps.status_pages.models import Component, Maintenance, Update
from apps.status_pages.updates.resolution import post_resolution
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.db_snapshots import shared_rows
from tests.db_triggers import constraints_disabled
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.detection.support.automatic_rollback import poll_watch_now
from tests.detection.support.failed_verification import add_person, fail
from tests.drills.unattended.conftest import scenario as drill_scenario
from tests.editor_pages import EditorPage
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory
from tests.releases.support.redeploy import request_redeploy
from tests.rollbacks.conftest import ONLY_HOSTING, deploy_externally, scenario
from tests.rollbacks.support import step_approvals
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import make_api_client, sign_in

__all__ = ["drill_scenario", "scenario"]

COVERED_KINDS = set()
REVIEWED_PLAYBOOK = "version: 1\nslug: shop\nname: Shop\nsteps: [{name: Look at the shop, human: Open it.}]"


def covers(*kinds):
    COVERED_KINDS.update(kinds)
    return lambda test: test


@pytest.fixture
def solo(scenario):
    return make_team_of_one(scenario)


@pytest.fixture
@shared_rows()
def owner(db):
    """The only user, with a rule that asks for a CTO whom the team does not have."""
    owner = PersonFactory(roles=["admin"])
    kinds = ["message.external", "playbook.publish", "freeze.lift", "deployment.redeploy", "control.change"]
    Rule.objects.create(
        organisation=owner.organisation, name="CTO", kinds=kinds, required_approvers={"all_of": ["cto"]}
    )
    enable_break_glass(owner.organisation, by=owner, covers_fix=False, covers_data_loss=False)
    return owner


@pytest.fixture
@shared_rows()
def environment(owner):
    return EnvironmentFactory(service=ServiceFactory(organisation=owner.organisation))


def post(person, path, **body):
    response = make_api_client(person).post(f"/api/v1{path}", body, "application/json")
    assert response.status_code < 300, response.text
    assert not BreakGlass.objects.exists()
    return response.json()


def test_every_registered_kind_is_covered():
    registered = {
        kind for kind, handlers in DECISION_HANDLERS.items() if handlers.granted.__module__.startswith("apps.")
    }
    assert registered == COVERED_KINDS


@covers("rollback.start", "rollback.step", "hotfix.gate")
@pytest.mark.parametrize(
    "playbook", [step_approvals.GATED_PLAYBOOK, step_approvals.HOTFIX_PLAYBOOK], ids=["step", "gate"]
)
def test_run_with_approvals(solo, playbook):
    rollback = solo.start(solo.propose(playbook))
    solo.run(rollback, until=lambda run: run.finished_at or step_approvals.is_awaiting_step_approval(run))
    for step_request in ApprovalRequest.objects.filter(state="open"):
        post(solo.rae, f"/approvals/{step_request.pk}/votes", decision="approve")
    assert solo.run(rollback).state == "succeeded"


@covers("rollback.skip", "rollback.adopt", "rollback.retry")
@pytest.mark.parametrize(("action", "kind"), [("skip", "skip"), ("mark-done", "adopt"), ("retry", "retry")])
def test_stuck_step(solo, monkeypatch, action, kind):
    rollback = solo.start(solo.propose(ONLY_HOSTING))
    deploy_externally(solo, "v2.29.1")
    assert solo.run(rollback).state == "needs_operator"
    monkeypatch.setattr(interventions, "retry_may_duplicate", lambda rollback, step: True)

    path, body = f"/rollbacks/{rollback.pk}/steps/1/{action}", {"reason": "Checked", "evidence": "The dashboard"}
    refusal = make_api_client(solo.rae, "read", "write").post(f"/api/v1{path}", body, "application/json")
    assert (refusal.status_code, Rollback.objects.get().state) == (403, "needs_operator")

    post(solo.rae, path, **body)

    assert ApprovalRequest.objects.get(kind=f"rollback.{kind}").state == "granted"
    assert Rollback.objects.get().state != "needs_operator"


@covers("rollback.resume")
def test_long_pause_of_a_run_that_former_colleagues_approved(scenario):
    rollback = scenario.approve(scenario.propose())
    scenario.run(rollback, until=lambda run: run.steps.filter(state="succeeded").exists())
    scenario.run(rollbacks.pause(rollback, by=scenario.rae, reason="Look first"))
    with constraints_disabled():
        backdate_rows(Rollback.objects.all(), timedelta(hours=2))

    rollbacks.resume(rollback, by=make_team_of_one(scenario).rae, reason="Still needed")

    assert scenario.run(rollback).state == "succeeded"


@pytest.mark.core
@covers("rollback.standing")
def test_failed_release_is_rolled_back_automatically(solo):
    incidents.resolve(solo.incident, by=SYSTEM)
    slug = solo.publish(ONLY_HOSTING).playbook.slug
    terms = {"days": 7, "accepts_unknown_migrations": True}
    post(solo.rae, "/monitors", service="portal", environment="production", playbook=slug, pre_approval=terms)

    fail(solo.bad)
    poll_watch_now(Watch.objects.get())

    rollback = Rollback.objects.get()
    assert rollback.state == "queued"
    assert solo.run(rollback).state == "succeeded"
    assert f"from {solo.rae.name}, under self-approval" in sign_in(solo.rae).get(rollback.get_absolute_url()).text


@covers("drill.pre_approval")
def test_unattended_drill_runs_until_a_colleague_joins(drill_scenario):
    schedule = make_team_of_one(drill_scenario).request_schedule()
    assert drill_scenario.run_drill().outcome == "worked"

    add_person(drill_scenario.environment)
    assert "self-approval has ended" in preconditions.get_schedule_blocker(schedule)


@covers("freeze.lift")
def test_freeze(owner, environment):
    freeze = post(owner, "/freezes", stops="rollbacks", scope="organisation", reason="Provider outage")

    assert post(owner, f"/freezes/{freeze['id']}/lifting", reason="Recovered")["state"] == "lifted"
    assert not FreezeSwitch.objects.get().frozen


@covers("deployment.redeploy")
def test_redeployment(owner, environment):
    deployment = DeploymentFactory(environment=environment)
    Pin.objects.create(
        organisation=owner.organisation, environment=environment, deployment=deployment, since=timezone.now()
    )

    assert request_redeploy(environment, owner).state == "granted"


@covers("control.change")
def test_weakening_a_control(owner):
    post(owner, "/rules", name="Waiver", kinds=["rollback.start"], severities=["P0"])

    assert Rule.objects.get(name="Waiver").active


def test_control_change_waits_for_a_colleague_who_approves_only_restores(owner, environment):
    permissions = ["see", "see_internal", APPROVE_RESTORES]
    role = create_role(owner.organisation, name="DBA", permission_codes=permissions, by=SYSTEM)
    add_person(environment, role.slug)

    enable_break_glass(owner.organisation, by=owner)

    assert ApprovalRequest.objects.get().state == "open"


@pytest.mark.parametrize(("other_role", "state"), [("auditor", "published"), ("governance-liaison", "draft")])
def test_playbook_waits_for_a_reviewer_whom_the_team_has(owner, environment, other_role, state):
    retire_rule(Rule.objects.get(name="CTO"), by=owner)
    add_person(environment, other_role)
    content = f"{REVIEWED_PLAYBOOK}\nreviewers: [governance-liaison]"
    draft = playbooks.create_draft(owner.organisation, by=owner, content=content)

    assert playbooks.publish(draft, by=owner, comment="First").state == state


@covers("playbook.publish")
def test_playbook(owner, environment):
    writer = add_person(environment, "governance-liaison")
    draft = playbooks.create_draft(owner.organisation, by=writer, content=REVIEWED_PLAYBOOK)
    assert sign_in(writer).get("/playbooks/shop/revisions/1/").context["submission_blocker"]
    with raises_code("nobody_else"):
        playbooks.publish(draft, by=writer, comment="First")

    assert post(owner, "/playbooks/shop/revisions/1/publication", comment="First")["state"] == "published"


def test_publishing_withdraws_the_request_to_a_former_reviewer(owner, environment):
    reviewer = add_person(environment, "cto")
    draft = playbooks.create_draft(owner.organisation, by=owner, content=REVIEWED_PLAYBOOK)
    playbooks.publish(draft, by=owner, comment="First")
    deactivate_person(reviewer, by=SYSTEM)

    assert playbooks.publish(draft, by=owner, comment="First").state == "published"
    assert ApprovalRequest.objects.get().state == "void"


@covers("message.external", "maintenance.announcement")
@pytest.mark.parametrize("model", [Update, Maintenance])
def test_customer_message(owner, environment, client, model):
    if model is Update:
        path = f"/incidents/{IncidentFactory(environment=environment, by=owner).pk}/updates"
        body = {"audience": "public", "text": "We are investigating."}
    else:
        Component.objects.create(organisation=owner.organisation, environment=environment, name="Shop")
        start = timezone.now() + timedelta(days=1)
        path = "/maintenance"
        body = {"title": "Upgrade", "components": ["Shop"], "starts_at": start, "ends_at": start + timedelta(hours=1)}
    token = TokenFactory(person=None, organisation=owner.organisation, scopes=("read", "write"))
    assert client.post(f"/api/v1{path}", body, "application/json", headers=token.header).status_code == 403
    role = create_role(
        owner.organisation, name="Support", permission_codes=["see", "see_internal", "communicate"], by=SYSTEM
    )
    post(add_person(environment, role.slug), path, **body)
    assert not model.objects.exists()

    post(owner, path, **body)

    assert model.objects.count() == 1


@pytest.mark.parametrize(("other_role", "status"), [("auditor", 201), ("founder", 409)])
def test_postmortem_needs_a_review_only_with_a_colleague(owner, environment, other_role, status):
    add_person(environment, other_role)
    incident = incidents.resolve(IncidentFactory(environment=environment, by=owner), by=owner)
    postmortems.start(incident, by=owner)
    path = f"/incidents/{incident.pk}/postmortem/"

    assert ("Publish post-mortem" in sign_in(owner).get(path).text) == (status == 201)
    response = make_api_client(owner).post(f"/api/v1{path}publication", {"number": 1}, "application/json")
    assert response.status_code == status


@pytest.mark.parametrize(("other_role", "is_posted"), [("auditor", True), ("founder", False)])
def test_automatic_update_is_withheld_only_with_a_colleague(owner, environment, other_role, is_posted):
    incident = IncidentFactory(environment=environment, by=owner)
    post(owner, f"/incidents/{incident.pk}/updates", audience="public", text="We are investigating.")
    add_person(environment, other_role)

    post_resolution(incidents.resolve(incident, by=SYSTEM))

    assert Update.objects.filter(is_automatic=True).exists() == is_posted


def test_postmortem_is_published_from_its_editor(owner, environment):
    incident = IncidentFactory(environment=environment, by=owner)
    postmortem = postmortems.start(incidents.resolve(incident, by=owner), by=owner)
    page = EditorPage(sign_in(owner), f"{postmortem.get_absolute_url()}edit/")
    page.fill({"causes": "The key"}).press(operation="publish")
    postmortem.refresh_from_db()
    assert (postmortem.state, postmortem.latest_revision.causes) == ("published", "The key")
