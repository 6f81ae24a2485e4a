"""A team of one's automatic rollbacks: they keep a pre-approval's limits, and never stop silently."""

import pytest

from apps.approvals.break_glass.rule import BreakGlassRule
from apps.approvals.break_glass.settings import set_rule
from apps.deployments.freezes import start_freeze
from apps.detection import events, pre_approvals
from apps.detection.models import PreApproval, Watch
from apps.detection.monitors import watches
from apps.detection.views import signals_page
from apps.notifications.models import Notification
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.db_triggers import triggers_disabled
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now
from tests.rollbacks.support.shared_resources import grant, restrict_proposing, share
from tests.rollbacks.support.team_of_one import make_team_of_one


@pytest.fixture
def solo(calm_scenario, settings):
    """A team of one with a pre-approved automatic rollback."""
    solo = make_team_of_one(calm_scenario)
    settings.EMAIL_BACKEND = "apps.portal.smtp.EmailBackend"  # notifications are only queued
    playbook = solo.publish(WATCHED_PLAYBOOK).playbook
    watches.start(
        playbook,
        solo.environment,
        by=solo.rae,
        severity="P1",
        terms=pre_approvals.PreApprovalTerms(accepts_unknown_migrations=True),
    )
    return solo


def meet_trigger(solo):
    file_reports(solo)
    poll_watch_now(Watch.objects.get())
    return Rollback.objects.get()


def count_notices(solo, prefix):
    return Notification.objects.filter(person=solo.rae, deduplication_key__startswith=prefix).count()


def store_as_previous_version():
    with triggers_disabled("approvals_question") as cursor:
        cursor.execute("UPDATE approvals_question SET rule = rule - 'self_approval', involved = ARRAY[requester_id]")


def test_pre_approval_of_the_previous_version_starts_a_rollback(solo):
    store_as_previous_version()

    assert meet_trigger(solo).state == "queued"
    assert count_notices(solo, "asked:") == 0


def test_stuck_proposal_of_the_previous_version_can_be_started(solo):
    pre_approvals.end(PreApproval.objects.get(), by=solo.rae, reason="Ask me")
    meet_trigger(solo)
    store_as_previous_version()

    assert solo.start(Rollback.objects.get()).state == "queued"


def test_rollback_outside_the_pre_approval_is_announced_and_started_by_hand(solo):
    start_freeze(solo.organisation, by=solo.rae, stops="rollbacks", scope="organisation", reason="Look first")
    rollback = meet_trigger(solo)

    assert rollback.state == "awaiting_approval"
    assert count_notices(solo, "asked:") == 1
    assert solo.start(rollback).state == "queued"


def test_colleagues_suspend_it_also_in_the_database(solo, monkeypatch):
    solo.ava = PersonFactory(organisation=solo.organisation, roles=["founder"])
    solo.cleo = PersonFactory(organisation=solo.organisation, roles=["client-success-lead"])
    assert signals_page.summarise_watch(Watch.objects.get(), solo.rae).is_suspended
    for check in ("_check_people", "_check_scope"):
        monkeypatch.setattr(f"apps.detection.pre_approvals.status.{check}", lambda *args: None)
    monkeypatch.setattr("apps.detection.pre_approvals.conflict_of_interest.find_involved_people", lambda *args: {})

    rollback = meet_trigger(solo)

    assert rollback.state == "awaiting_approval"
    assert "self-approval has ended" in Event.objects.get(kind=events.AUTO_START_DENIED.name).text
    assert solo.approve(rollback).state == "queued"


def test_suspension_and_resumption_are_each_announced_once(solo):
    watch = Watch.objects.get()
    poll_watch_now(watch)
    assert count_notices(solo, "pre-approval:") == 0
    set_rule(solo.organisation, BreakGlassRule(), by=solo.rae)
    poll_watch_now(watch)
    poll_watch_now(watch)
    assert count_notices(solo, "pre-approval:") == 1

    enable_break_glass(solo.organisation, by=solo.rae)

    assert meet_trigger(solo).state == "queued"
    assert count_notices(solo, "pre-approval:") == 2


@pytest.mark.parametrize(("is_permitted", "state"), [(False, "awaiting_approval"), (True, "queued")])
def test_pre_approval_needs_permission_wherever_the_plan_reaches(solo, is_permitted, state):
    restrict_proposing(solo.rae, solo.environment)
    other = share(solo.environment, "hosting")
    if is_permitted:
        grant(solo.rae, other)
    watch = Watch.objects.get()

    assert signals_page.summarise_watch(watch, solo.rae).status.cause == (None if is_permitted else "out_of_reach")
    blocker = pre_approvals.get_request_blocker(watch, solo.rae, pre_approvals.evaluate_policy(watch))
    assert (not blocker, meet_trigger(solo).state) == (is_permitted, state)
