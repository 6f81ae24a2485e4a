"""The whole inbox of a team that has only email, with the post-commit signal lost."""

from datetime import timedelta

import pytest
from django.core import mail
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.requests import remind_approvers
from apps.communications.delivery import deliver_due
from apps.communications.email_retries import is_outdated
from apps.communications.runs.run_messages import describe_effectiveness
from apps.deployments import events as release_events
from apps.deployments.models import Deployment, Environment
from apps.deployments.services.event_names import get_deployment_names
from apps.detection.alarms import verdicts
from apps.detection.alarms.detections import record_detection
from apps.detection.monitors import watches
from apps.health.conditions import describe_condition
from apps.health.models import Failure
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.notifications.outbox import fit_subject
from apps.paging import alert_paging
from apps.paging import lifecycle as pages
from apps.paging.messages import format_subject
from apps.paging.models import Page
from apps.paging.page_links import get_acknowledgement_url
from apps.people.on_call import rotations
from apps.readiness.checks import paging
from apps.readiness.context import build_offline_context
from apps.rollbacks import proposals
from apps.rollbacks.advice.start_options import BREAK_GLASS_HINT, START_HINT
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import find_effectiveness_event
from apps.timeline import audit_log
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import consume_events
from tests.approvals.support.break_glass import enable_break_glass
from tests.communications.fixtures import lost_signal
from tests.communications.support.worker import deliver_messages
from tests.deployments.factories import DeploymentFactory
from tests.detection.conftest import REPORTS_TRIGGER
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.detection.support.failed_verification import add_person, fail
from tests.detection.support.messages import list_message_kinds, queue_messages
from tests.detection.support.response import respond
from tests.health.support.rounds import save_round
from tests.readiness.breakages import assign_role, remove_roles
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.changes import FLAGS, HEADER
from tests.rollbacks.support.outcomes import FAULTY, HEALTHY, assess_at, make_worse, store_rounds
from tests.support.clients import sign_in
from tests.support.conditions import record_stored_facts, reopen_as_at_upgrade

__all__ = ["lost_signal"]
SEND_SIGNAL = audit_log._send_signal_on_commit
pytestmark = pytest.mark.usefixtures("lost_signal")


@pytest.fixture
def team(calm_scenario):
    calm_scenario.environment.connections.filter(role__in=["chat", "paging", "mail"]).delete()
    calm_scenario.olly = add_person(calm_scenario.environment, name="Olly")
    rotations.set_rotation(calm_scenario.organisation, by=SYSTEM, duty="primary", people=[calm_scenario.olly])
    return calm_scenario


def read_inbox():
    """Return the new emails' texts by recipient and subject."""
    mail.outbox.clear()
    deliver_messages()
    alert_paging.page_on_call()
    deliver_messages()
    emails = {(Person.objects.get(email=email.to[0]).name, email.subject): email.body for email in mail.outbox}
    assert len(emails) == len(mail.outbox)
    assert all(len(subject) < 80 for _, subject in emails)
    return emails


def test_inbox_after_a_healthy_release_a_failed_one_and_an_automatic_rollback(team, watch):
    author = add_person(team.environment, name="Dev")
    Deployment.objects.filter(pk=team.bad.pk).update(author=author.email)
    pre_approve(team, watch)
    poll_watch_now(watch)
    with transaction.atomic():
        record_event(release_events.VERIFIED, team.good, by=SYSTEM, reason="", **get_deployment_names(team.good))
    assert read_inbox() == {}

    fail(team.bad)
    respond(team.environment)
    subject = "portal production: v2.31.0 failed verification"
    inbox = read_inbox()
    assert set(inbox) == {("Dev", subject), ("Olly", f"P1 {subject}")}
    assert all("RB-1" in body for body in inbox.values())

    run = team.run(Rollback.objects.get())
    inbox = read_inbox()
    subject = "portal production was rolled back automatically to v2.30.4"
    assert set(inbox) == {("Dev", subject), ("Olly", subject), ("Rae", subject)}
    for sentence in ("Rolled back to v2.30.4", "not been measured", "refuses everything except v2.30.4.", "To deploy"):
        assert sentence in inbox["Dev", subject]
    assert not Notification.objects.filter(deduplication_key__startswith="ended:", urgent=True).exists()

    Person.objects.filter(pk=author.pk).update(active=False)
    store_rounds(run, -120, 300, {"/": 500})
    assess_at(run, 300)
    inbox = read_inbox()
    subject = "portal production: rollback RB-1 did not help"
    assert set(inbox) == {("Olly", subject), ("Rae", subject)}
    assert "except v2.30.4 and v2.31.0." in inbox["Rae", subject]

    incidents.resolve(Incident.objects.get(pk=run.incident_id), by=SYSTEM)
    assert {(name, subject.partition(":")[0]) for name, subject in read_inbox()} == {
        ("Olly", "Resolved"),
        ("Rae", "Resolved"),
    }


@pytest.mark.parametrize(("actor", "label"), [("rae", "Resolved"), ("rae", "False positive"), ("olly", None)])
def test_paged_person_hears_once_that_an_incident_ended_without_a_rollback(team, actor, label):
    record_detection(team.environment, title="Down", description="Alerts: no responses", severity="P1")
    assert [name for name, _ in read_inbox()] == ["Olly"]
    incident = Incident.objects.active().get()
    expected = {("Olly", f"{label}: {incident.reference} in portal production: Down")} if label else set()
    if label == "False positive":
        verdicts.set_verdict(incident, by=team.rae, is_real=False)
        assert set(read_inbox()) == expected
        expected = set()
    incidents.resolve(incident, by=getattr(team, actor))
    assert set(read_inbox()) == expected


@pytest.mark.parametrize(("works_alone", "hint"), [(True, START_HINT), (False, BREAK_GLASS_HINT)], ids=["one", "four"])
def test_owner_is_told_that_they_can_start_an_automatic_proposal(team, watch, works_alone, hint):
    enable_break_glass(team.organisation)
    if works_alone:
        remove_roles(team.ava, team.cleo, team.olly)
    file_reports(team)
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "awaiting_approval"
    assert [name for (name, _), body in read_inbox().items() if hint in " ".join(body.split())] == ["Rae"]


def test_team_of_one_needs_no_schedule_if_its_administrator_can_be_paged(team, watch):
    assign_role(team.rae, "admin")
    Person.objects.exclude(pk=team.rae.pk).update(active=False)
    context = build_offline_context(Environment.objects.get(pk=team.environment.pk))
    assert [result.state for result in paging.run(context)] == ["ready"]
    record_detection(team.environment, title="Down", description="Alerts: no responses", severity="P1")
    assert {name for name, _ in read_inbox()} == {"Rae"}
    Person.objects.update(disabled_channels=["mail"])
    assert [result.state for result in paging.run(context)] == ["at_risk"]


def test_false_alarm_that_turns_out_real_is_followed_by_its_resolution(team):
    record_detection(team.environment, title="Down", description="Alerts: no responses", severity="P1")
    incident = Incident.objects.active().get()
    for is_real in (False, True):
        read_inbox()
        verdicts.set_verdict(incident, by=team.rae, is_real=is_real)
    read_inbox()
    incidents.resolve(incident, by=team.rae)
    assert list(read_inbox()) == [("Olly", f"Resolved: {incident.reference} in portal production: Down")]


def test_subject_keeps_the_problem_and_the_start_of_each_long_name():
    subject = fit_subject("{}: {} failed verification", "checkout-" * 20, "v1." * 40)
    assert len(subject) < 80
    assert subject.startswith("checkout-checkout-")
    assert subject.endswith("v1.… failed verification")


def test_pre_approved_flag_change_starts_without_a_target_and_reports_its_result(team):
    playbook = team.publish(HEADER.replace("steps:", f"{REPORTS_TRIGGER}steps:") + FLAGS).playbook
    watch = watches.start(playbook, team.environment, by=team.rae, severity="P1")
    pre_approve(team, watch)
    file_reports(team)
    poll_watch_now(watch)

    run = team.run(Rollback.objects.get(approved_at__isnull=False))
    assert run.target == team.bad
    texts = [text for (name, subject), text in read_inbox().items() if "RB-1 completed. Turned off" in subject]
    assert "It started automatically" in texts[0]


def test_delayed_failure_email_is_dropped_once_its_failure_has_ended(team):
    fail(team.bad)
    respond(team.environment)
    read_inbox()
    email = Notification.objects.get(deduplication_key__startswith="verification-failed:", person=team.olly)
    email.last_error = "554 5.7.1 No"
    assert not is_outdated(email)
    team.environment.failures.update(ended_at=timezone.now(), ending="recovered")
    assert is_outdated(email)


def test_stale_proposal_is_not_offered_by_a_queued_message_or_a_reminder(scenario):
    request = scenario.propose(ONLY_HOSTING).approval_request
    consume_events()
    queued_count = request.notifications.count()
    assert request.notifications.exclude(person=None).exists()
    Environment.objects.update(live=scenario.good, desired=None)
    assert sign_in(scenario.rae).post(reverse("communications:remind_approvers", args=[request.pk])).status_code == 409
    remind_approvers(request, by=scenario.rae)
    assert read_inbox() == {}
    assert request.notifications.count() == queued_count


@pytest.mark.parametrize("first", ["signal", "consumer", "pager"])
def test_notice_page_and_approval_request_are_one_email(team, watch, monkeypatch, first):
    assign_role(team.olly, "client-success-lead")
    file_reports(team)
    if first == "signal":

        def send_signal_and_deliver(event):
            SEND_SIGNAL(event)
            transaction.on_commit(deliver_due)

        monkeypatch.setattr(audit_log, "_send_signal_on_commit", send_signal_and_deliver)
    poll_watch_now(watch)
    if first == "pager":
        alert_paging.page_on_call()
    deliver_messages()
    assert alert_paging.page_on_call() == 0

    bodies = {email.to[0]: email.body for email in mail.outbox}
    assert len(bodies) == len(mail.outbox)
    run = Rollback.objects.get()
    for approver in (team.ava, team.olly):
        assert Notification.objects.get(person=approver).link_url == run.approval_request.url
        assert describe_condition(team.environment.conditions.get(kind="trigger")) in bodies[approver.email]
    page = Notification.objects.get(page__isnull=False)
    assert (page.person, page.urgent) == (team.olly, True)
    assert get_acknowledgement_url(page) in bodies[team.olly.email]


@pytest.mark.parametrize("signal", ["verification", "trigger"])
def test_upgrade_during_a_failure_notifies_no_one_twice(team, watch, signal):
    if signal == "verification":
        fail(team.bad)
    else:
        file_reports(team)
    poll_watch_now(watch)
    deliver_messages()
    counts = [model.objects.count() for model in (Notification, Page, Rollback)]
    assert counts[0]

    reopen_as_at_upgrade()
    respond(team.environment)
    poll_watch_now(watch)
    deliver_messages()

    assert [model.objects.count() for model in (Notification, Page, Rollback)] == counts
    assert team.environment.failures.get().is_open


def test_approval_request_survives_the_acknowledgement_of_its_page(team, watch):
    assign_role(team.olly, "client-success-lead")
    file_reports(team)
    poll_watch_now(watch)
    consume_events()
    pages.acknowledge(Page.objects.get(), by=team.rae)
    assert "Olly" in [name for name, _ in read_inbox()]


def test_page_survives_its_stale_proposal_without_offering_it(team, watch):
    assign_role(team.olly, "client-success-lead")
    file_reports(team)
    poll_watch_now(watch)
    consume_events()
    Environment.objects.update(live=team.good, desired=None)
    assert list(read_inbox()) == [("Olly", format_subject(Page.objects.get()))]


def test_chat_gets_the_alarm_instead_of_the_notice(calm_scenario, watch, pre_approval):
    fail(calm_scenario.bad)
    respond(calm_scenario.environment)
    consume_events()
    posts = Notification.objects.filter(connection__provider="slack", text__contains="failed verification.")
    assert "RB-1" in posts.get().text


def recover(team, minutes=20):
    """Let the checks pass some time from now, on a release that is not being verified."""
    at = timezone.now() + timedelta(minutes=minutes)
    team.environment.deployments.filter(verification_state="pending").update(verification_state="inconclusive")
    record_stored_facts()
    paths = {path: {"requests": 1, "failures": 0} for path in HEALTHY}
    for seconds in range(90, -10, -10):
        save_round(team.environment, at=at - timedelta(seconds=seconds), requests=2, failures=0, paths=paths)
    queue_messages(team.environment, at)
    assert not Failure.objects.filter(ended_at=None).exists()


@pytest.mark.parametrize(
    ("after", "is_resolved_early", "endings"),
    [(HEALTHY, False, ["ended"]), (HEALTHY, True, ["ended"]), (FAULTY, False, ["ended", "failure-ended"])],
    ids=["helped", "resolved while measuring", "did not help"],
)
def test_outcome_recovery_and_resolution_close_a_failure_once(team, watch, after, is_resolved_early, endings):
    pre_approve(team, watch)
    fail(team.bad)
    respond(team.environment)
    consume_events()
    run = team.run(Rollback.objects.get())
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 20, 300, after)
    if is_resolved_early:
        incidents.resolve(run.incident, by=SYSTEM)
    consume_events()
    assess_at(run, 300)
    consume_events()
    recover(team)
    if not is_resolved_early:
        incidents.resolve(run.incident, by=SYSTEM)
    consume_events()
    assert list_message_kinds(person=team.olly) == ["verification-failed", *endings]


def test_worse_outcome_and_its_undo_are_followed_by_the_real_end(team, watch):
    pre_approve(team, watch)
    fail(team.bad)
    respond(team.environment)
    consume_events()
    run = make_worse(team.run(Rollback.objects.get()))
    queue_messages(team.environment, timezone.now())
    undo = team.run(team.approve(proposals.propose_undo(run, proposals.prepare_undo(run, by=team.rae))))
    store_rounds(undo, 400, 800, FAULTY)
    assess_at(undo, 800)
    queue_messages(team.environment, timezone.now())
    Environment.objects.update(live=DeploymentFactory(environment=team.environment), live_since=timezone.now())
    recover(team, minutes=40)
    assert list_message_kinds(person=team.olly) == ["verification-failed", "ended", "ended", "failure-ended"]


def test_outcome_that_waited_for_its_assessment_names_the_release_that_went_live_since(team, watch):
    pre_approve(team, watch)
    fail(team.bad)
    respond(team.environment)
    run = make_worse(team.run(Rollback.objects.get()))
    undo = team.run(team.approve(proposals.propose_undo(run, proposals.prepare_undo(run, by=team.rae))))
    store_rounds(undo, 400, 800, FAULTY)
    assess_at(undo, 800)
    result = find_effectiveness_event(undo).text
    assert describe_effectiveness(Rollback.objects.get(pk=undo.pk))[0] == result

    fix = DeploymentFactory(environment=team.environment, version="v3.0.0")
    Environment.objects.update(live=fix, live_since=timezone.now())

    assert describe_effectiveness(Rollback.objects.get(pk=undo.pk))[-1] == "v3.0.0 has gone live since."
    assert describe_effectiveness(Rollback.objects.get(pk=run.pk))[-1] == "v3.0.0 has gone live since."


def test_late_report_asks_for_nothing_about_a_replaced_release(team):
    fail(team.bad)
    respond(team.environment)
    Environment.objects.update(live=DeploymentFactory(environment=team.environment), desired=None)
    consume_events()
    assert "Next step" not in Notification.objects.get(person=team.olly).text


def test_author_of_a_superseded_failure_hears_of_the_real_end(team):
    author = add_person(team.environment, name="Dev")
    Deployment.objects.filter(pk=team.bad.pk).update(author=author.email)
    for release in (team.bad, DeploymentFactory(environment=team.environment)):
        Environment.objects.update(live=release, desired=None)
        fail(release)
        queue_messages(team.environment, timezone.now())
    Environment.objects.update(live=team.good)
    recover(team)
    assert list_message_kinds(person=author) == ["verification-failed", "failure-ended"]
    assert list_message_kinds(person=team.olly) == ["verification-failed", "verification-failed", "failure-ended"]


def test_delayed_email_about_a_recovery_is_dropped_while_a_later_failure_is_open(team):
    fail(team.bad)
    queue_messages(team.environment, timezone.now())
    Environment.objects.update(live=team.good)
    recover(team)
    email = Notification.objects.get(deduplication_key__startswith="failure-ended:", person=team.olly)
    email.last_error = "554 5.7.1 No"
    assert not is_outdated(email)

    release = DeploymentFactory(environment=team.environment)
    Environment.objects.update(live=release, desired=None)
    fail(release)
    queue_messages(team.environment, timezone.now() + timedelta(minutes=30))
    assert is_outdated(email)


def test_late_report_wakes_no_one(team):
    fail(team.bad)
    respond(team.environment)
    Environment.objects.update(live=team.good)
    recover(team)
    assert list_message_kinds(person=team.olly, urgent=False) == ["verification-failed", "failure-ended"]
