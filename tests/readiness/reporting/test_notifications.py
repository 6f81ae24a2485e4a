"""A readiness problem is notified once when it persists, and once when it is resolved."""

from __future__ import annotations

from datetime import UTC, time, timedelta

import pytest
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.communications.incidents import routes
from apps.deployments.models import Environment
from apps.deployments.services import archiving
from apps.health.models import Failure
from apps.notifications.models import Notification
from apps.providers.models import Runner
from apps.providers.runners.lifecycle import create_runner
from apps.readiness import events
from apps.readiness.checks.connection_problems import get_runner_cause
from apps.readiness.checks.schema import get_incompatibility_cause
from apps.readiness.models import EnvironmentReadiness, NotifiedCause, Problem
from apps.readiness.notifications import dispatch
from apps.readiness.results import CheckName, ReadinessState
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.readiness.reporting.conftest import build_failure, create_scoped_person
from tests.readiness.support.notifications import advance

DROP_COLUMN = {"id": "0002_drop_note", "kind": "destructive", "reversible": True}
REJECTED = build_failure()
EXPIRING = build_failure(state=ReadinessState.AT_RISK, message="Token expires soon.")
MISSING_IMAGE = build_failure(CheckName.IMAGES, cause="image", message="Image deleted.")
UNREACHABLE_REGISTRY = build_failure(CheckName.IMAGES, ReadinessState.UNKNOWN, "registry", "Registry timed out.")


@pytest.fixture(autouse=True)
def _configure_email(monkeypatch, ada):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)


@pytest.fixture(autouse=True)
def _keep_summary_away(monkeypatch):
    monkeypatch.setattr(dispatch, "SUMMARY_TIME", (timezone.now() + timedelta(hours=12)).time())


def notify():
    """Run the periodic task, and return the notifications that it queued."""
    earlier_ids = list(Notification.objects.values_list("pk", flat=True))
    dispatch.notify_of_changes()
    return list(Notification.objects.exclude(pk__in=earlier_ids))


def summarise(*, is_new_day=True):
    """Let the summary fall due, and return the notifications that it queued."""
    if is_new_day:
        Notification.objects.filter(deduplication_key__startswith="readiness-summary:").delete()
    for model in (Problem, NotifiedCause):
        model.objects.exclude(summary_due_at=None).update(summary_due_at=timezone.now() - timedelta(days=1))
    return notify()


def create_chat(environment, channel):
    return ConnectionFactory(
        organisation=environment.organisation,
        name=channel,
        provider="slack",
        settings={"channel": channel},
        credentials={"bot_token": channel},
    )


@pytest.fixture
def persist(store_check):
    """Return a function that stores the same results twice, minutes apart, and returns the new notifications."""

    def run(environments, *failures):
        for _ in range(2):
            advance(3)
            for environment in environments:
                store_check(environment, *failures)
        return notify()

    return run


@pytest.fixture
def regions(production, store_check):
    environments = [production, *(EnvironmentFactory(service=production.service, name=name) for name in ("eu", "us"))]
    for environment in environments:
        store_check(environment)
    return environments


def test_shared_cause_is_notified_once_and_again_when_it_is_resolved_everywhere(regions, persist, ada, sam, mallory):
    (failure,) = persist(regions[:2], REJECTED)
    assert failure.person == ada
    assert failure.subject == "portal eu and portal production cannot be rolled back (credentials)"
    assert "Replace the token." in failure.text
    assert persist(regions, REJECTED) == []
    assert persist(regions[:2]) == []
    (resolution,) = persist(regions[2:])
    assert "resolved for portal eu, portal production and portal us" in resolution.text
    assert len(resolution.subject) < 80
    assert not Problem.objects.exists()
    assert len(persist(regions, REJECTED)) == 1


def test_flap_is_recorded_but_not_notified(production, store_check):
    store_check(production)
    for failures in ([REJECTED], [], [REJECTED], []):
        advance(3)
        store_check(production, *failures)
        assert notify() == []
    states = [event.details["state"] for event in Event.objects.filter(kind=events.STATE_CHANGED.name).order_by("seq")]
    assert states == ["ready", "not_ready", "ready", "not_ready", "ready"]


def test_brief_recovery_is_not_notified(regions, persist, store_check):
    assert len(persist(regions[:1], REJECTED)) == 1
    store_check(regions[0])
    advance(3)
    assert notify() == []
    assert persist(regions[:1], REJECTED) == []


def test_change_schedules_its_confirmation_and_an_immediate_repeat_does_not_confirm_it(production, store_check):
    store_check(production)
    store_check(production, REJECTED)
    store_check(production, REJECTED)
    assert notify() == []
    row = EnvironmentReadiness.objects.get(environment=production)
    assert row.due_at <= row.checked_at + timedelta(minutes=1)


def test_first_check_is_a_silent_baseline(production, persist):
    assert persist([production], MISSING_IMAGE) == []
    assert persist([production]) == []
    assert len(persist([production], MISSING_IMAGE)) == 1


@pytest.mark.parametrize("name", [CheckName.CREDENTIALS, CheckName.SCHEMA])
def test_time_critical_risk_is_notified_even_from_the_first_check(production, persist, name):
    assert persist([production], build_failure(name, ReadinessState.AT_RISK)) == []
    (notification,) = summarise()
    assert notification.subject == f"Daily summary: portal production rollback at risk ({name.label.lower()})"


def test_expiry_is_notified_after_its_warning(regions, persist):
    persist(regions, EXPIRING)
    assert len(summarise()) == 1
    (notification,) = persist(regions, REJECTED)
    assert REJECTED.message in notification.text


def test_simultaneous_causes_share_a_message_and_later_ones_wait(regions, persist, store_check):
    (notification,) = persist(regions[:1], REJECTED, MISSING_IMAGE)
    assert REJECTED.message in notification.text
    assert MISSING_IMAGE.message in notification.text
    other_failure = build_failure(cause="other")
    store_check(regions[1], other_failure)
    advance(1.5)
    store_check(regions[1], other_failure)
    assert notify() == []
    advance(1)
    assert len(notify()) == 1


def test_unknown_result_resolves_nothing_and_is_notified_only_if_it_lasts(regions, persist):
    assert len(persist(regions, MISSING_IMAGE)) == 1
    assert persist(regions, UNREACHABLE_REGISTRY) == []
    advance(30)
    assert persist(regions, UNREACHABLE_REGISTRY) == []
    (notification,) = summarise()
    assert "readiness unknown" in notification.subject
    assert MISSING_IMAGE.message not in notification.text


def test_loss_of_the_target_does_not_resolve_a_schema_problem(regions, persist):
    incompatible = build_failure(CheckName.SCHEMA, ReadinessState.AT_RISK, "schema", "A column was dropped.")
    no_target = build_failure(CheckName.TARGET, cause="no_target", message="No release qualifies.")
    persist(regions, incompatible)
    assert len(summarise()) == 1
    (notification,) = persist(regions, no_target)
    assert incompatible.message not in notification.text
    assert len(persist(regions)) == 1
    (resolution,) = summarise()
    assert incompatible.message in resolution.text


def test_older_target_resolves_a_refusal_although_it_is_a_risk(regions, persist):
    no_target = build_failure(CheckName.TARGET, cause="no_target", message="No release qualifies.")
    older_target = build_failure(CheckName.TARGET, ReadinessState.AT_RISK, "target_gone", "v2 is gone.")
    assert len(persist(regions, no_target)) == 1
    (notification,) = persist(regions, older_target)
    assert no_target.message in notification.text


def test_flap_in_another_environment_does_not_keep_the_cause_open(regions, persist, store_check):
    store_check(regions[1], REJECTED)
    assert len(persist(regions[:1], REJECTED)) == 1
    assert persist(regions[:1]) == []
    store_check(regions[1])
    assert len(notify()) == 1


def test_archiving_closes_the_cause_silently(regions, persist, ada):
    assert len(persist(regions[1:2], REJECTED)) == 1
    archiving.archive_environment(regions[1], by=ada)
    consume_events()
    advance(3)
    assert notify() == []
    assert len(persist(regions[2:], REJECTED)) == 1


def test_author_is_told_of_a_schema_risk_only_in_visible_environments(regions, persist):
    author = create_scoped_person(regions[1], SEE, SEE_INTERNAL)
    for environment in regions:
        DeploymentFactory(environment=environment, author=author.email)
    persist(regions, build_failure(CheckName.SCHEMA, ReadinessState.AT_RISK))
    notifications = summarise()
    (subject,) = [notification.subject for notification in notifications if notification.person == author]
    assert subject == "Daily summary: portal eu rollback at risk (database schema)"


def test_chat_is_told_only_of_its_own_environments_and_never_if_outsiders_read_it(production, persist, ada):
    chats = {name: create_chat(production, name) for name in ("eu", "us", "ap")}
    routes.create_route(ada.organisation, by=ada, name="Clients", audience="stakeholder", connection=chats["ap"])
    environments = [
        EnvironmentFactory(service=production.service, name=name, connections={"chat": chat})
        for name, chat in chats.items()
    ]
    posts = [notification for notification in persist(environments, REJECTED) if notification.connection]
    headlines = {post.connection: post.text.splitlines()[0] for post in posts}
    assert headlines == {chats[name]: f"portal {name} cannot be rolled back." for name in ("eu", "us")}


def test_offline_runner_is_left_to_the_outage_message(regions, persist):
    production = regions[0]
    runner, _ = create_runner(production.organisation, by=SYSTEM, name="web-1", environments=["production"])
    Runner.objects.update(enrolled_at=timezone.now())
    ConnectionFactory(organisation=runner.organisation, provider="script", settings={"target": "web"}, runner=runner.pk)
    offline = build_failure(CheckName.RUNNER, ReadinessState.NOT_READY, get_runner_cause(runner))
    assert persist([production], offline) == []
    (resolution,) = persist([production])
    assert "resolved" in resolution.subject


def test_summary_has_the_present_state_once_a_day(regions, persist):
    stale = build_failure(CheckName.DRILL, ReadinessState.AT_RISK, "drill", "Never proven.")
    assert persist(regions, EXPIRING, stale) == persist(regions, EXPIRING) == []
    (summary,) = summarise()
    assert EXPIRING.message in summary.text
    assert stale.message not in summary.text
    assert persist(regions) == summarise(is_new_day=False) == []
    (resolution,) = summarise()
    assert EXPIRING.message in resolution.text
    assert persist(regions, stale) == persist(regions) == summarise() == []


def test_summary_is_due_at_the_next_local_morning(regions, persist, monkeypatch):
    monkeypatch.setattr(dispatch, "SUMMARY_TIME", time(9))
    Organisation.objects.update(time_zone="Asia/Kolkata")
    persist(regions[:1], EXPIRING)
    due_at = Problem.objects.get().summary_due_at
    assert due_at.astimezone(UTC).time() == time(3, 30)
    assert timedelta() < due_at - timezone.now() <= timedelta(days=1)


def test_flapping_cause_sends_three_messages_and_its_outcome_in_the_summary(regions, persist):
    counts = [len(persist(regions[:1], *failures)) for failures in ([REJECTED], []) * 3]
    assert counts == [1, 1, 1, 0, 0, 0]
    (resolution,) = summarise()
    assert resolution.subject == "Daily summary: portal production rollback problem resolved (credentials)"


@pytest.mark.parametrize(
    ("hours_live", "migrations", "is_urgent"), [(0, [DROP_COLUMN], True), (3, [DROP_COLUMN], False), (0, [], False)]
)
def test_release_that_just_made_its_rollback_unsafe_is_notified_at_once(
    regions, persist, ada, hours_live, migrations, is_urgent
):
    environment = regions[1]
    author = create_scoped_person(environment, SEE, SEE_INTERNAL)
    release = DeploymentFactory(environment=environment, version="v2", author=author.email, migrations=migrations)
    Environment.objects.update(live_since=timezone.now() - timedelta(hours=hours_live))
    cause = get_incompatibility_cause(environment, release)
    notifications = persist([environment], build_failure(CheckName.SCHEMA, ReadinessState.AT_RISK, cause))
    expected = dict.fromkeys((ada, author), "portal eu: release v2 made its rollback unsafe") if is_urgent else {}
    assert {notification.person: notification.subject for notification in notifications} == expected
    assert len(summarise()) == (0 if is_urgent else 2)


@pytest.mark.parametrize("is_replaced", [True, False])
def test_schema_problem_is_resolved_by_a_repair_but_not_by_another_release(regions, persist, is_replaced):
    environment = regions[1]
    release = DeploymentFactory(environment=environment, migrations=[DROP_COLUMN])
    Environment.objects.update(live_since=timezone.now() - timedelta(minutes=20))
    cause = get_incompatibility_cause(environment, release)
    assert len(persist([environment], build_failure(CheckName.SCHEMA, ReadinessState.AT_RISK, cause))) == 1
    if is_replaced:
        DeploymentFactory(environment=environment)
    assert len(persist([environment]) + summarise()) == (0 if is_replaced else 1)


def test_only_problems_that_follow_the_release_wait_during_a_failure(regions, persist):
    times = dict.fromkeys(("started_at", "last_seen_at", "reported_at"), timezone.now())
    Failure.objects.create(organisation=regions[0].organisation, environment=regions[0], **times)
    no_target = build_failure(CheckName.TARGET, cause="no_target", message="No release qualifies.")
    assert persist(regions[:1], no_target) == []
    assert len(persist(regions[:1], no_target, REJECTED)) == 1
    assert no_target.message in summarise()[0].text
