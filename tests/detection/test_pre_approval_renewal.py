"""A pre-approval follows its only approver's changes. Otherwise people are warned, notified and can renew it."""

from datetime import timedelta

import pytest
from django.db import DatabaseError, transaction
from django.urls import reverse

from apps.accounts.authentication import reauthentication
from apps.accounts.lifecycle import deactivate_person
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services import change_environment, change_service
from apps.detection import events, pre_approvals
from apps.detection.models import PreApproval, Watch
from apps.detection.monitors import watches
from apps.detection.pre_approvals.middleware import WARNING_HEADER, RequestTracker
from apps.detection.pre_approvals.status import load_status
from apps.notifications.models import Notification
from apps.playbooks import lifecycle as playbooks
from apps.providers.connections import lifecycle as connections
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM, attribute_to_assistant
from apps.timeline.models import Event
from apps.web.pre_approval_tracking import use_tracker
from tests.accounts.factories import PersonFactory
from tests.db_triggers import triggers_disabled
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import poll_watch_now
from tests.detection.support.failed_verification import fail
from tests.detection.support.pre_approvals import create_proposal
from tests.errors import raises_code
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import make_api_client, sign_in

WARNING = "data-pre-approval-warning"
RENEW_FIELD = 'name="renew"'


@pytest.fixture
def solo(calm_scenario, rf, monkeypatch):
    """A team of one with a pre-approval. The test's changes count as made in a browser."""
    solo = make_team_of_one(calm_scenario)
    playbook = solo.publish(WATCHED_PLAYBOOK).playbook
    watches.start(
        playbook, solo.environment, by=solo.rae, severity="P1", terms=pre_approvals.PreApprovalTerms(10, 45, True)
    )
    monkeypatch.setattr(reauthentication, "has_recent_sign_in", lambda request: True)
    with use_tracker(RequestTracker(rf.post("/"))):
        yield solo


def get_status():
    return load_status(Watch.objects.get())


def set_path(scenario, by, path="/health"):
    change_environment(scenario.environment, by=by, monitoring=MonitoringChange(paths=[path]))


def publish(solo, content):
    playbooks.publish(playbooks.create_draft(solo.organisation, by=solo.rae, content=content), by=solo.rae, comment="x")


def get_hosting(scenario):
    return scenario.environment.connections.get(role="hosting").connection


def vote(pre_approval, decision, *people):
    for person in people:
        ballot = Ballot(decision, pre_approval.approval_request.content_hash, note="Reviewed")
        cast_vote(pre_approval.approval_request, ballot, by=person)


def age_pre_approvals(days):
    with triggers_disabled("detection_standingagreement") as cursor:
        cursor.execute("UPDATE detection_standingagreement SET until = until - %s", [timedelta(days)])
    with triggers_disabled("approvals_question") as cursor:
        cursor.execute("UPDATE approvals_question SET asked_at = asked_at - %s", [timedelta(days)])


def list_notified():
    pre_approvals.announce_suspension_change(Watch.objects.get())
    return [notice.person for notice in Notification.objects.filter(deduplication_key__startswith="pre-approval:")]


def test_own_changes_keep_the_pre_approval_and_its_terms(solo):
    original, hosting = get_status(), get_hosting(solo)
    changes = [
        lambda: set_path(solo, solo.rae),
        lambda: change_environment(solo.environment, by=solo.rae, name="live", public_url=""),
        lambda: change_service(solo.environment.service, by=solo.rae, slug="shop"),
        lambda: connections.replace_credentials(
            hosting, by=solo.rae, credentials=connections.read_credentials(hosting)
        ),
        lambda: connections.update(hosting, by=solo.rae, credentials=connections.read_credentials(hosting)),
        lambda: publish(solo, WATCHED_PLAYBOOK.replace("name: Only hosting", "name: Changed")),
    ]
    for change in changes:
        change()
        status = get_status()
        assert (status.reason, status.covers_since) == ("", original.covers_since)
        assert (status.pre_approval.until, status.pre_approval.every_minutes) == (original.pre_approval.until, 45)
    change_environment(solo.environment, by=solo.rae, verification_minutes=5)  # outdates nothing
    assert Event.objects.filter(kind=events.PRE_APPROVAL_CARRIED_OVER.name, actor=solo.rae).count() == len(changes)

    publish(solo, WATCHED_PLAYBOOK.replace("steps:", "losses: [Carts are empty afterwards.]\nsteps:"))
    assert get_status().cause == "playbook_unusable"


def test_own_change_keeps_an_earlier_failure_covered_and_the_interval_running(solo):
    fail(solo.bad)
    change_service(solo.environment.service, by=solo.rae, slug="shop")
    poll_watch_now(Watch.objects.get())
    assert Rollback.objects.get().state == "queued"

    set_path(solo, solo.rae)
    with triggers_disabled("detection_proposal") as cursor:
        cursor.execute("DELETE FROM detection_proposal")  # lifts the limit of one start for each release
    solo.environment = Environment.objects.get(pk=solo.environment.pk)
    proposal = create_proposal(solo, Watch.objects.get(), get_status().pre_approval)
    with pytest.raises(ApplicationError, match="less than 45 minutes ago"):
        pre_approvals.grant_start(proposal.rollback, proposal.pre_approval)


def test_change_by_someone_who_could_not_grant_it_is_never_adopted(solo):
    def patch(*scopes):
        url, body = "/api/v1/services/portal/environments/production", {"monitoring": {"paths": [f"/{scopes[-1]}"]}}
        response = make_api_client(solo.rae, *scopes).patch(url, body, "application/json")
        assert (response.status_code, WARNING_HEADER in response) == (200, "approve" not in scopes)

    patch("admin", "approve")
    assert get_status().is_active
    for change in (
        lambda: patch("admin"),
        lambda: set_path(solo, SYSTEM),
        attribute_to_assistant()(lambda: set_path(solo, solo.rae)),
    ):
        change()
        set_path(solo, solo.rae, "/later")
        assert get_status().cause == "configuration_changed"
        make_api_client(solo.rae).post(
            f"/api/v1/monitors/{Watch.objects.get().pk}/pre-approval", {}, "application/json"
        )
        assert (get_status().state, get_status().pre_approval.every_minutes) == ("active", 45)


def test_carrying_over_needs_a_recent_sign_in(solo, monkeypatch):
    original = get_status()
    monkeypatch.setattr(reauthentication, "has_recent_sign_in", lambda request: False)
    change_environment(solo.environment, by=solo.rae, verification_minutes=5)  # outdates nothing
    with pytest.raises(reauthentication.ReauthenticationRequiredError):
        set_path(solo, solo.rae)
    assert get_status() == original


def test_form_that_needs_reauthentication_is_neither_applied_nor_stored(solo, monkeypatch):
    browser, url = sign_in(solo.rae), reverse("deployments:change_environment", args=["portal", "production"])
    data = {field.name: field.value() for field in browser.get(url).context["form"] if field.value()}
    monkeypatch.setattr(reauthentication, "has_recent_sign_in", lambda request: False)
    response = browser.post(url, {**data, "monitoring_paths": "/added", "monitoring_headers": "X-Key: a-secret-value"})

    assert response.url.startswith(reverse("account_reauthenticate"))
    assert "a-secret-value" not in str(dict(browser.session))
    solo.environment.refresh_from_db()
    assert "/added" not in solo.environment.monitoring.paths


def test_expiry_is_announced_once_before_and_once_after(solo, settings):
    settings.EMAIL_BACKEND = "apps.portal.smtp.EmailBackend"  # notifications are only queued
    browser = sign_in(solo.rae)
    assert WARNING not in browser.get(reverse("deployments:change_service", args=["portal"])).text
    assert WARNING in browser.get(reverse("people:new_person")).text
    assert RENEW_FIELD not in browser.get("/automatic-rollbacks/").text
    assert list_notified() == []
    age_pre_approvals(days=8)
    assert list_notified() == [solo.rae]
    set_path(solo, solo.rae)
    assert list_notified() == [solo.rae]
    assert RENEW_FIELD in browser.get("/automatic-rollbacks/").text
    age_pre_approvals(days=3)
    assert list_notified() == list_notified() == [solo.rae] * 2
    assert get_status().state == "expired"

    browser.post(reverse("detection:request_pre_approval", args=[Watch.objects.get().pk]), {"renew": "on"})

    assert (get_status().state, pre_approvals.get_renewal_terms(Watch.objects.get())) == ("active", (10, 45, True))
    assert len(list_notified()) == 2


def test_early_renewal_leaves_no_gap_and_needs_its_approvers(calm_scenario, watch, pre_approval):
    def renew():
        return pre_approvals.request_approval(watch, by=calm_scenario.rae, days=7, every_minutes=60)

    original = get_status()
    vote(renew(), "reject", calm_scenario.ava)
    renewal = renew()
    with raises_code("already_asked"):
        renew()
    assert (get_status().state, get_status().pre_approval, get_status().pending) == ("active", pre_approval, renewal)
    for row, values in ((renewal, {"is_pending_renewal": False}), (pre_approval, {"starts_at": renewal.until})):
        with pytest.raises(DatabaseError), transaction.atomic():
            PreApproval.objects.filter(pk=row.pk).update(**values)

    vote(renewal, "approve", calm_scenario.ava, calm_scenario.cleo)
    status = get_status()
    assert (status.state, status.pre_approval, status.covers_since) == ("active", renewal, original.covers_since)

    renew()
    set_path(calm_scenario, SYSTEM)
    vote(renew(), "approve", calm_scenario.ava, calm_scenario.cleo)  # replaces the outdated request
    assert get_status().covers_since > original.covers_since
    proposal = create_proposal(calm_scenario, watch, get_status().pre_approval)
    pre_approvals.grant_start(proposal.rollback, proposal.pre_approval)

    renew()
    pre_approvals.revoke(watch, by=calm_scenario.ava, reason="Enough")
    assert not PreApproval.objects.filter(ended_at=None).exists()


def test_team_is_warned_before_and_after_a_change(calm_scenario, watch, pre_approval, settings):
    settings.EMAIL_BACKEND = "apps.portal.smtp.EmailBackend"
    admin = PersonFactory(organisation=calm_scenario.organisation, roles=["admin", "technical-lead"])
    browser, hosting = sign_in(admin), get_hosting(calm_scenario)
    draft = playbooks.create_draft(
        admin.organisation, by=admin, content=WATCHED_PLAYBOOK.replace("Only hosting", "New")
    )
    for name, args in {
        "deployments:change_service": ["portal"],
        "providers:edit_connection": [hosting.pk],
        "providers:connection": [hosting.pk],
        "playbooks:playbook": [watch.playbook.slug],
        "playbooks:revision": [watch.playbook.slug, draft.number],
    }.items():
        assert WARNING in browser.get(reverse(name, args=args)).text, name

    url = reverse("people:deactivate_person", args=[calm_scenario.ava.pk])
    assert 'data-code="pre_approval_suspended"' in browser.post(url).text
    assert get_status().is_active
    response = browser.post(url, {"accept_lockout": "on"}, follow=True)
    assert get_status().cause == "approver_ineligible"
    assert get_status().reason in response.text

    deactivate_person(calm_scenario.rae, by=SYSTEM)
    assert list_notified().count(admin) == list_notified().count(admin) == 1  # its requester has left
