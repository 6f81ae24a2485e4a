"""From the first sample of a release to its automatic rollback and recovery, for a team that has only email."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.core import mail
from django.db import transaction
from django.db.models import F
from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person
from apps.core.clock import frozen_at
from apps.core.periodic_tasks import list_periodic_tasks
from apps.deployments.models import Deployment, Environment
from apps.detection import pre_approvals
from apps.detection.models import Watch
from apps.detection.monitors import watches
from apps.detection.response.loop import respond_to_due_environments
from apps.health.probes import http
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.paging import alert_paging
from apps.paging.lifecycle import advance_due_pages, get_unanswered_pages
from apps.people.on_call import rotations
from apps.readiness.checking import run_check
from apps.readiness.notifications.dispatch import notify_of_changes
from apps.releases.tracking.live_release import request_verification
from apps.releases.verification import polling
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import effectiveness
from apps.rollbacks.verification import follow_up_checks
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.http_client import NameResolutionError
from tests.checks.support.probing import probe_environment
from tests.communications.fixtures import lost_signal
from tests.communications.support.worker import deliver_messages
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import poll_watch_now, pre_approve
from tests.readiness.breakages import assign_role
from tests.readiness.support.notifications import advance
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.rollbacks.time_travel import backdate_rows

__all__ = ["lost_signal"]
pytestmark = pytest.mark.usefixtures("lost_signal")
TRIGGERED_PLAYBOOK = WATCHED_PLAYBOOK.replace("critical_reports", "health_check_failures")


@pytest.fixture
def team(calm_scenario, monkeypatch):
    """The site returns `team.status`. With None, the portal cannot send a request."""
    team = calm_scenario
    team.environment.connections.exclude(role="hosting").delete()
    team.status = 200
    fetch = http.fetch

    def fetch_with_status(*args, **kwargs):
        if team.status is None:
            raise NameResolutionError("No name server responds.")
        return replace(fetch(*args, **kwargs), status=team.status, body=b"{}", seconds=0.01)

    monkeypatch.setattr(http, "fetch", fetch_with_status)
    return team


def start_monitor(team, size=1, text=ONLY_HOSTING):
    if size == 1:
        make_team_of_one(team)
        terms = pre_approvals.PreApprovalTerms(accepts_unknown_migrations=True)
        return watches.start(team.publish(text).playbook, team.environment, by=team.rae, severity="P1", terms=terms)
    assign_role(team.rae, "admin")
    assign_role(team.ava, "on-call-engineer")
    deactivate_person(team.cleo, by=SYSTEM)
    rotations.set_rotation(team.organisation, by=SYSTEM, duty="primary", people=[team.ava])
    Deployment.objects.filter(pk=team.bad.pk).update(author=team.rae.email)
    playbook = team.publish(text.replace(", client-success-lead", "")).playbook
    watch = watches.start(playbook, team.environment, by=team.rae, severity="P1")
    pre_approve(team, watch, [team.ava])
    return watch


def observe(team):
    """Poll as a worker does until the live release has a verdict, and return the simulated seconds."""
    start = timezone.now()
    with transaction.atomic():
        request_verification(team.bad)
    for seconds in range(polling.POLL_SECONDS, 300, polling.POLL_SECONDS):
        with frozen_at(start + timedelta(seconds=seconds)):
            polling.check_due_releases()
        team.bad.refresh_from_db()
        if team.bad.verification_state != "pending":
            return seconds
    raise AssertionError(team.bad.verification_reason)


def send_mail():
    deliver_messages()
    alert_paging.page_on_call()
    advance_due_pages()
    deliver_messages()
    return sorted(email.to[0] for email in mail.outbox)


def check_readiness(team):
    for _ in range(2):
        run_check(team.environment)
        advance(3)
    notify_of_changes()


def probe_for(team, offsets):
    start = timezone.now()
    for seconds in offsets:
        with frozen_at(start + timedelta(seconds=seconds)):
            probe_environment(Environment.objects.get(pk=team.environment.pk))


@pytest.mark.parametrize(("status", "minutes"), [(500, 30), (502, 1), (502, 1440)])
def test_release_that_returns_only_errors_is_rolled_back_within_two_minutes(team, status, minutes):
    Environment.objects.update(verification_minutes=minutes)
    poll_watch_now(start_monitor(team))
    team.status = status
    simulated_seconds = observe(team)
    deliver_messages()
    respond_to_due_environments()

    assert Rollback.objects.get().state == "queued"
    (task,) = (task for task in list_periodic_tasks() if task.function is respond_to_due_environments)
    assert simulated_seconds + polling.POLL_SECONDS + task.interval_seconds <= 110


@pytest.mark.parametrize("status", [200, None])
def test_unconfirmed_failure_changes_nothing_until_it_is_confirmed(team, status):
    watch = start_monitor(team)
    team.status = 500
    observe(team)
    team.status = status
    for _ in range(2):
        poll_watch_now(watch)
    assert (Incident.objects.active().count(), Rollback.objects.count(), len(send_mail())) == (0, 0, 1)
    assert Watch.objects.get().problem

    team.status = 500
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "queued"


@pytest.mark.parametrize(
    ("status", "was_deploying", "acts"), [(500, False, True), (200, False, False), (500, True, False)]
)
def test_trigger_needs_a_current_failure_of_a_serving_release(team, status, was_deploying, acts):
    watch = start_monitor(team, text=TRIGGERED_PLAYBOOK)
    team.status = 500
    probe_for(team, [0, 0, 0])
    if was_deploying:
        Environment.objects.update(serving_since=timezone.now())
    team.status = status
    poll_watch_now(watch)
    assert (Incident.objects.active().exists(), Rollback.objects.exists()) == (acts, acts)


def test_healthy_release_sends_no_email(team):
    Environment.objects.update(verification_minutes=1)
    watch = start_monitor(team)
    check_readiness(team)
    observe(team)
    poll_watch_now(watch)
    check_readiness(team)
    assert (team.bad.verification_state, send_mail()) == ("verified", [])


@pytest.mark.parametrize(("size", "is_paged_first"), [(1, False), (2, True)])
def test_failure_sends_each_person_one_page_and_one_outcome(team, size, is_paged_first):
    watch = start_monitor(team, size)
    addresses = sorted(person.email for person in (team.rae, team.ava)[:size])
    check_readiness(team)
    team.status = 500
    probe_for(team, [0, 0, 0])
    observe(team)
    if not is_paged_first:
        send_mail()
    poll_watch_now(watch)
    alert_paging.page_on_call()
    assert send_mail() == addresses, [email.subject for email in mail.outbox]
    assert get_unanswered_pages().exists()

    mail.outbox.clear()
    team.status = 200
    approved_at = Rollback.objects.get().approved_at
    run = team.run(Rollback.objects.get(), seconds=300)
    elapsed = approved_at - run.approved_at  # running it has backdated the run
    backdate_rows(team.environment.probe_rounds.all(), elapsed)
    backdate_rows(team.good.live_periods.exclude(ended_at=None), elapsed)
    team.bad.live_periods.update(started_at=F("started_at") - elapsed)
    send_mail()
    probe_for(team, range(10, 240, 15))
    with frozen_at(timezone.now() + timedelta(minutes=4)):
        effectiveness.assess_due()
    run.stages.exclude(wake_at=None).update(wake_at=timezone.now())
    follow_up_checks.run_due_checks()
    check_readiness(team)
    send_mail()
    run.refresh_from_db()
    assert effectiveness.has_helped(run), run.outcome
    assert not get_unanswered_pages().exists()
    incidents.resolve(run.incident, by=SYSTEM)
    assert send_mail() == addresses, [email.subject for email in mail.outbox]
