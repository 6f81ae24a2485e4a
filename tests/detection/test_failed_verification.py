"""The response to a failed verification: notifications, the offer of a rollback and the pre-approved start."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permission_codes import PROPOSE
from apps.core.exceptions import InvalidInputError
from apps.deployments.freezes import start_freeze
from apps.deployments.models import Deployment, Environment
from apps.detection import events as detection_events
from apps.detection import pre_approvals
from apps.detection.models import PreApproval
from apps.detection.monitors import watches
from apps.detection.monitors.trigger import get_trigger_key
from apps.detection.response.decision import decide
from apps.detection.response.loading import load_snapshot
from apps.detection.response.loop import respond_to_due_environments
from apps.incidents.models import Incident
from apps.notifications import personal_messages
from apps.notifications.models import Notification
from apps.people.on_call import rotations
from apps.playbooks.shipped import load_built_in
from apps.releases.marking import mark_good
from apps.releases.tracking.registration import register_deployment
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks.diagnosis import Action
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.automatic_rollback import poll_watch_now, pre_approve
from tests.detection.support.failed_verification import REASON, add_person, add_scoped_person, fail, submit_proposal
from tests.detection.support.response import respond
from tests.health.support.evidence import deploy
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.story_model.markup import parse_html
from tests.support.clients import sign_in


@shared_rows()
def create_environment():
    return EnvironmentFactory()


@pytest.fixture
def environment(db, monkeypatch):
    """An environment of a team that has only email."""
    monkeypatch.setattr(personal_messages, "is_email_configured", lambda: True)
    return create_environment()


def list_notified():
    respond()
    consume_events()
    notifications = Notification.objects.exclude(person=None).exclude(deduplication_key__startswith="assignment:")
    return sorted(notifications.values_list("person__name", flat=True))


def freeze(scenario):
    start_freeze(scenario.organisation, by=scenario.rae, stops="rollbacks", scope="organisation", reason="Stop")


def test_author_registrant_and_effective_on_call_are_notified_once(environment):
    names = ("Author", "Registrant", "Scheduled", "Cover", "Bystander")
    author, registrant, scheduled, cover, _ = (add_person(environment, name=name) for name in names)
    rotation = rotations.set_rotation(environment.organisation, by=SYSTEM, duty="primary", people=[scheduled])
    now = timezone.now()
    admin = add_person(environment, "admin")
    rotations.create_override(rotation, by=admin, person=cover, starts_at=now, ends_at=now + timedelta(hours=1))
    deployment = register_deployment(environment, by=registrant, version="v2", author=f"A <{author.email.upper()}>")

    fail(deployment)

    assert list_notified() == ["Author", "Cover", "Registrant"]
    message = Notification.objects.get(urgent=True)
    assert message.person == cover
    assert REASON in message.text
    page = sign_in(cover).get(message.link_url)
    assert REASON in page.text
    assert (
        page.context["state"].decision.secondary[0].label == "Roll back"
    )  # it is the first release, so there is no target to recommend
    assert not Incident.objects.exists()


@pytest.fixture
@shared_rows()
def possible_authors(environment):
    PersonFactory(email="outsider@example.org", roles=["admin"])
    add_person(environment, "founder", name="Sam")
    add_person(environment, "founder", name="Sam")
    add_person(environment, "stakeholder", name="Stakeholder")
    add_person(environment, name="Engineer")
    consume_events()


@pytest.mark.parametrize("author", ["", "outsider@example.org", "Sam", "Sam <sam@example.org>", "Stakeholder", "<@"])
def test_without_a_safe_match_those_who_can_act_are_notified(environment, possible_authors, author):
    fail(DeploymentFactory(environment=environment, author=author))
    assert list_notified() == ["Engineer"]


def test_author_who_cannot_roll_back_is_not_the_only_recipient(environment):
    add_person(environment, "founder", name="Ada Byron")
    add_person(environment, name="Engineer")
    fail(DeploymentFactory(environment=environment, author="ada byron"))
    assert list_notified() == ["Ada Byron", "Engineer"]


def test_author_on_call_for_another_environment_is_not_notified(environment):
    staging = EnvironmentFactory(service=environment.service, name="staging", kind="staging")
    author = add_scoped_person(staging, ["see", "see_internal", PROPOSE])
    rotations.set_rotation(environment.organisation, by=SYSTEM, duty="primary", people=[author])
    add_person(environment, name="Engineer")
    fail(DeploymentFactory(environment=environment, author=author.email))
    assert list_notified() == ["Engineer"]


def test_pre_approved_rollback_starts_at_the_next_poll(calm_scenario, watch, pre_approval):
    assert "fails verification" in pre_approvals.list_facts(pre_approval.approval_request)[0].text
    poll_watch_now(watch)
    fail(calm_scenario.bad)

    assert respond_to_due_environments() == 1
    poll_watch_now(watch)

    rollback = Rollback.objects.get()
    assert rollback.automatic_proposal.pre_approval == pre_approval
    assert rollback.target == calm_scenario.good
    assert calm_scenario.run(rollback).state == "succeeded"


def test_default_playbook_responds_to_a_failed_verification_without_triggers(calm_scenario):
    built_in = next(playbook for playbook in load_built_in() if playbook.definition.slug == "instant-rollback")
    playbook = calm_scenario.publish(built_in.text).playbook
    watch = watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
    page = sign_in(calm_scenario.rae).get(reverse("detection:automatic_rollbacks"))
    assert 'data-monitoring="no"' in page.content.decode()
    approver = PersonFactory(organisation=calm_scenario.organisation, roles=["technical-lead"])
    pre_approval = pre_approve(calm_scenario, watch, approvers=[approver])
    assert pre_approvals.list_facts(pre_approval.approval_request)[0].text == "a release fails verification"
    poll_watch_now(watch)
    assert not Rollback.objects.exists()

    fail(calm_scenario.bad)
    poll_watch_now(watch)

    assert Rollback.objects.get().automatic_proposal.pre_approval == pre_approval


def test_playbook_that_nothing_could_start_cannot_be_monitored(calm_scenario, monkeypatch):
    monkeypatch.setattr(pre_approvals, "get_ineligible_reason", lambda definition: "It can lose data.")
    playbook = calm_scenario.publish(ONLY_HOSTING).playbook
    with pytest.raises(InvalidInputError):
        watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")


def test_nothing_starts_without_a_pre_approval_from_before_the_failure(calm_scenario, watch):
    fail(calm_scenario.bad)
    poll_watch_now(watch)
    pre_approve(calm_scenario, watch)
    poll_watch_now(watch)
    assert not Rollback.objects.exists()
    assert not Incident.objects.active().exists()


@pytest.mark.core
def test_limits_on_the_automatic_start(calm_scenario, watch, pre_approval):
    deployment = fail(calm_scenario.bad)

    def is_covered_after(change):
        with transaction.atomic():
            change()
            decision = decide(load_snapshot(watch.environment_id).state)
            transaction.set_rollback(True)
        return decision.action is Action.START

    trigger_key = get_trigger_key(watches.list_triggers(watch)[0])
    assert is_covered_after(lambda: None)
    assert not is_covered_after(lambda: watches.set_mode(watch, by=calm_scenario.rae, key=trigger_key, mode="suggest"))
    assert not is_covered_after(lambda: pre_approvals.end(pre_approval, by=calm_scenario.ava, reason="enough"))
    assert is_covered_after(lambda: Deployment.objects.filter(pk=deployment.pk).update(good=True))  # register --good
    assert not is_covered_after(lambda: mark_good(deployment, by=calm_scenario.rae, reason="A false alarm"))
    assert not is_covered_after(lambda: Environment.objects.update(live_since=timezone.now()))
    assert not is_covered_after(lambda: Environment.objects.update(desired=calm_scenario.good))


def test_pre_approval_from_an_earlier_version_is_not_widened(calm_scenario, watch, monkeypatch):
    create = PreApproval.objects.create
    monkeypatch.setattr(PreApproval.objects, "create", lambda covers_verification, **fields: create(**fields))
    pre_approve(calm_scenario, watch)
    fail(calm_scenario.bad)
    poll_watch_now(watch)
    assert not Rollback.objects.exists()
    assert "does not cover it" in sign_in(calm_scenario.rae).get(reverse("detection:automatic_rollbacks")).text


def test_freeze_turns_the_automatic_start_into_a_proposal(calm_scenario, watch, pre_approval):
    freeze(calm_scenario)
    fail(calm_scenario.bad)
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "awaiting_approval"


def test_cancelled_proposal_is_not_overridden(calm_scenario, watch, pre_approval):
    rollback = submit_proposal(fail(calm_scenario.bad), calm_scenario.rae, watch.playbook.slug)
    rollbacks.cancel(rollback, by=calm_scenario.rae, reason="Fixing forward")
    poll_watch_now(watch)
    assert Rollback.objects.get() == rollback


def test_unverified_target_is_never_used_automatically(calm_scenario, watch, pre_approval):
    Deployment.objects.filter(pk=calm_scenario.good.pk).update(good=None)
    fail(calm_scenario.bad)
    for _ in range(2):
        poll_watch_now(watch)
    assert not Rollback.objects.exists()
    assert Event.objects.filter(kind=detection_events.PROPOSAL_FAILED.name).count() == 1


def test_page_links_to_a_live_failure_until_it_is_overridden(environment):
    deployment = DeploymentFactory(environment=environment)
    admin = add_person(environment, "admin")
    browser = sign_in(admin)
    poll_url = reverse("releases:service_poll", args=[environment.service.slug])
    urls = [reverse("incidents:home"), reverse("releases:services"), poll_url]
    failure_url = reverse("detection:failed_verification", args=[deployment.pk])
    assert [url for url in urls if failure_url in browser.get(url).text] == []

    deployment = fail(deployment)
    assert [url for url in urls if failure_url in browser.get(url).text] == urls

    mark_good(deployment, by=admin, reason="False positive")
    assert [url for url in urls if failure_url in browser.get(url).text] == []


def test_page_names_the_failed_release_beside_its_deployment_time(environment):
    failed = fail(deploy(environment, "v1", ago=600))
    browser, url = sign_in(add_person(environment)), f"/deployments/{failed.pk}/verification/"
    assert "Live release v1 Deployed" in parse_html(browser.get(url).text).text

    deploy(environment, "v2", ago=60)
    assert "Live release v2 This release v1 Deployed" in parse_html(browser.get(url).text).text
