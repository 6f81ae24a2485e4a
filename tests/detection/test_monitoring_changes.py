"""A change to what is measured suspends a pre-approval, so that its author cannot start a rollback alone."""

from datetime import timedelta

import pytest
from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.deployments.models import MonitoringChange
from apps.deployments.services import lifecycle
from apps.detection import events, pre_approvals
from apps.detection.models import Watch
from apps.detection.monitors import watches
from apps.detection.pre_approvals import conflict_of_interest
from apps.detection.views import signals_page
from apps.people.access import tokens
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.detection.support.failed_verification import add_person, fail
from tests.support.clients import sign_in

CHANGES = [
    MonitoringChange(paths=["/nonexistent"]),
    MonitoringChange(interval_seconds=2),
    MonitoringChange(error_threshold_percent=0),
    MonitoringChange(warm_up_seconds=5),
    MonitoringChange(is_static=True),
    MonitoringChange(is_continuous=False),
    MonitoringChange(headers={"X-Bypass": "wrong-value"}),
    MonitoringChange(headers={}),
]


def summarise(watch, person):
    return signals_page.summarise_watch(Watch.objects.get(pk=watch.pk), person)


def test_every_setting_suspends_the_pre_approval(calm_scenario, watch):
    for change in CHANGES:
        pre_approval = pre_approve(calm_scenario, watch)
        assert not summarise(watch, calm_scenario.rae).is_suspended

        lifecycle.change_environment(calm_scenario.environment, by=SYSTEM, monitoring=change)

        assert summarise(watch, calm_scenario.rae).is_suspended, change
        pre_approvals.end(pre_approval, by=calm_scenario.rae, reason="Suspended")


@pytest.mark.parametrize("cause", ["trigger", "verification"])
def test_old_and_reverted_change_falls_back_to_approval(calm_scenario, watch, pre_approval, cause, monkeypatch):
    editor = add_person(calm_scenario.environment, "admin")
    for paths in (["/nonexistent"], []):
        lifecycle.change_environment(calm_scenario.environment, by=editor, monitoring=MonitoringChange(paths=paths))
    monkeypatch.setattr(conflict_of_interest, "CHANGE_LOOKBACK", timedelta())

    if cause == "trigger":
        file_reports(calm_scenario)
    else:
        fail(calm_scenario.bad)
    poll_watch_now(watch)

    rollback = Rollback.objects.get()
    assert rollback.state == "awaiting_approval"
    assert Event.objects.get(kind=events.AUTO_START_DENIED.name).details["because"]
    assert (editor.pk in rollback.approval_request.involved_ids) is (cause == "verification")  # reports read no setting


def test_rollback_is_still_proposed_if_the_editor_is_the_only_approver(calm_scenario):
    environment = calm_scenario.environment
    content = WATCHED_PLAYBOOK.replace("all_of: [founder, client-success-lead]", "any_of: [founder]")
    watch = watches.start(calm_scenario.publish(content).playbook, environment, by=calm_scenario.rae, severity="P1")
    request = pre_approvals.request_approval(
        watch, by=calm_scenario.rae, days=7, every_minutes=60, accepts_unknown_migrations=True
    ).approval_request
    editor = PersonFactory(organisation=calm_scenario.organisation, roles=["founder", "admin"])
    cast_vote(request, Ballot("approve", request.content_hash), by=editor)
    Person.objects.filter(pk=calm_scenario.ava.pk).update(active=False)
    lifecycle.change_environment(environment, by=editor, monitoring=CHANGES[0])

    fail(calm_scenario.bad)
    poll_watch_now(watch)

    assert Rollback.objects.get().state == "awaiting_approval"


def test_approvers_see_the_settings_and_unrelated_edits_keep_the_pre_approval(calm_scenario, watch):
    environment = calm_scenario.environment
    lifecycle.change_environment(environment, by=SYSTEM, monitoring=MonitoringChange(paths=["/health"]))
    pre_approval = pre_approve(calm_scenario, watch)
    assert f"/health at {environment.public_url}, error threshold 1%" in str(
        pre_approvals.list_facts(pre_approval.approval_request)
    )

    same_paths = MonitoringChange(paths=["health"], error_threshold_percent=1)
    lifecycle.change_environment(environment, by=SYSTEM, verification_minutes=5, monitoring=same_paths)
    file_reports(calm_scenario)
    poll_watch_now(watch)

    assert Rollback.objects.get().state != "awaiting_approval"


def test_form_warns_before_a_change_and_a_service_token_cannot_make_one(calm_scenario, watch, client):
    environment = calm_scenario.environment
    admin = add_person(environment, "admin")
    names = [environment.service.slug, environment.name]
    form_url = reverse("deployments:change_environment", args=names)
    assert "data-pre-approval-warning" not in sign_in(admin).get(form_url).text
    pre_approve(calm_scenario, watch)
    assert "data-pre-approval-warning" in sign_in(admin).get(form_url).text

    _, secret = tokens.create_token(calm_scenario.organisation, by=admin, person=None, name="CI", scopes=["write"])
    response = client.patch(
        "/api/v1/services/{}/environments/{}".format(*names),
        {"monitoring": {"error_threshold_percent": 0}},
        "application/json",
        headers={"Authorization": f"Bearer {secret}"},
    )
    assert response.status_code == 403
