"""From an alert to a proven rollback without anybody awake: alert → incident → page → proposal → start → done."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from apps.approvals.requests import lifecycle
from apps.checks.models import ProbeRound
from apps.communications.models import Notice
from apps.communications.notifications import alarms
from apps.communications.notifications.delivery import deliver_due
from apps.deployments.models import Deployment, Environment
from apps.detection import alert_rules, measuring_rounds, pre_approvals, user_reports, verdicts, watches
from apps.detection.alarms import raise_alarm
from apps.detection.models import Alarm, Proposal, Watch
from apps.detection.trigger import key_of
from apps.incidents import lifecycle as incidents
from apps.incidents.health import health
from apps.incidents.models import Incident
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.clock import database_now
from apps.timeline.models import Event
from tests.deployments.factories import DeploymentFactory
from tests.detection.conftest import WATCHED
from tests.providers.factories import ConnectionFactory
from tests.providers.test_hooks import post
from tests.rollbacks.conftest import ONLY_HOSTING, reference_of

SECRET = "a-secret-of-my-own"


def arm(stage: Any, watch: Watch) -> Any:
    """Let those agree beforehand who must agree to a start."""
    agreement = pre_approvals.ask(watch, by=stage.rae, days=7, every_minutes=60)
    for person in (stage.ava, stage.cleo):
        lifecycle.vote(agreement.question, by=person, decision="approve", content_hash=agreement.question.content_hash)
    return agreement


def look(watch: Watch) -> None:
    """Let a worker look at the watch now, whenever it was due."""
    Watch.objects.filter(pk=watch.pk).update(look_at=database_now())
    assert measuring_rounds.look_due() == 1


def report(stage: Any, times: int = 2) -> None:
    """Let users say that they cannot work."""
    for _ in range(times):
        user_reports.take(stage.environment, by=stage.rae, critical=True)


def test_an_alert_leads_to_a_rollback_that_begins_by_itself_as_people_agreed(calm: Any, watch: Watch) -> None:
    source = ConnectionFactory(
        organisation=calm.organisation, provider="alertmanager", settings={}, credentials={"webhook_secret": SECRET}
    )
    alert_rules.make_rule(
        calm.organisation, by=SYSTEM, environment=calm.environment, severity="P1", labels={"service": "portal"}
    )
    agreement = arm(calm, watch)
    calm.outside.do("site", "rise", organisation="motion-mavericks", percent=30, since_minutes=3)

    told = calm.outside.do("alertmanager", "notification", organisation="motion-mavericks", secret=SECRET)
    assert post(f"/hooks/alertmanager/{source.pk}", told["body"].encode(), told["headers"]).status_code == 200
    incident = Incident.objects.get(detected=True)
    alarms.page_on_call()
    deliver_due()
    pages = Notice.objects.filter(incident=incident, reason__startswith="alarm:")
    assert dict(pages.values_list("connection__provider", "state")) == {"slack": "delivered", "pagerduty": "delivered"}
    assert alarms.page_on_call() == 0

    report(calm)
    look(watch)
    rollback = Rollback.objects.get(incident=incident)
    assert rollback.state == "queued"
    assert Proposal.objects.get().agreement == agreement
    assert calm.run(rollback).state == "succeeded"
    kinds = list(Event.objects.of_incident(incident.pk).order_by("seq").values_list("kind", flat=True))
    expected = [
        "incident.declared",
        "alert.told",
        "rollback.proposed",
        "question.agreed_beforehand",
        "rollback.approved",
    ]
    assert [kind for kind in kinds if kind in expected] == expected

    look(watch)
    assert Rollback.objects.count() == 1, "what is live now is not what the users reported"
    verdicts.judge(incident, by=calm.rae, right=True)
    counted = verdicts.verdicts(calm.organisation.pk, incident.declared_at, database_now())
    assert (counted.right, counted.false, counted.false_percent) == (1, 0, 0.0)


def test_who_is_on_call_is_paged_for_an_alarm_that_gets_worse_hours_later(calm: Any) -> None:
    raise_alarm(calm.environment, title="Slow", told="Alerts: some requests are slow", severity="P2")
    assert alarms.page_on_call() == 1, "only the chat hears of it"
    Alarm.objects.update(raised_at=database_now() - timedelta(hours=3))
    raise_alarm(calm.environment, title="Down", told="Alerts: nothing answers", severity="P0")
    assert alarms.page_on_call() == 2
    page = Notice.objects.get(reason__startswith="alarm:", connection__provider="pagerduty")
    assert page.text.startswith("P0 ")
    assert "nothing answers" in page.text
    assert alarms.page_on_call() == 0


def test_unarmed_it_is_proposed_once_and_people_decide(calm: Any, watch: Watch) -> None:
    report(calm, times=1)
    look(watch)
    assert not Rollback.objects.exists(), "one report is not too many"
    report(calm, times=1)
    look(watch)
    look(watch)
    rollback = Rollback.objects.get()
    assert (rollback.state, rollback.requester, rollback.target) == ("awaiting_approval", calm.rae, calm.good)
    proposed = Event.objects.get(kind="rollback.proposed")
    assert proposed.actor_id is None, "nobody was awake, so the record names nobody"
    assert "2 critical reports of users" in Event.objects.get(kind="watch.proposed").text
    assert calm.approve(rollback).state == "queued"


def test_each_trigger_can_be_off_or_only_ask(calm: Any, watch: Watch) -> None:
    arm(calm, watch)
    [trigger] = watches.triggers_of(watch)
    watches.set_mode(watch, by=calm.rae, key=key_of(trigger), mode="off")
    report(calm)
    look(watch)
    assert not Proposal.objects.exists()
    watches.set_mode(watch, by=calm.rae, key=key_of(trigger), mode="suggest")
    look(watch)
    assert Proposal.objects.get().rollback.state == "awaiting_approval"


def test_what_a_rollback_took_back_is_not_proposed_as_the_way_back(stage: Any) -> None:
    Deployment.objects.filter(pk=stage.bad.pk).update(good=True)
    older = DeploymentFactory(
        environment=stage.environment, reference=reference_of(stage, "v2.30.3"), hours_ago=200, good=True
    )
    stage.run(stage.approve(stage.propose(ONLY_HOSTING)))
    incidents.resolve(stage.incident, by=stage.rae)
    watch = watches.begin(stage.publish(WATCHED).playbook, stage.environment, by=stage.rae, severity="P1")
    report(stage)
    look(watch)
    assert Proposal.objects.get().rollback.target == older


def test_a_watched_limit_that_is_broken_is_named_until_another_release_is_live(calm: Any) -> None:
    text = WATCHED.replace(
        "signal: critical_reports, above: 1, within_minutes: 60", "signal: error_rate_percent, above: 5"
    )
    watch = watches.begin(calm.publish(text).playbook, calm.environment, by=calm.rae, severity="P1")
    place = calm.environment
    ProbeRound.objects.create(
        organisation_id=place.organisation_id, environment=place, at=database_now(), requests=20, failures=4
    )
    Environment.objects.filter(pk=place.pk).update(live_since=database_now() - timedelta(hours=1))
    look(watch)
    assert "20 % of requests from outside fail over 5 min; too many above 5" in health(place).text
    ProbeRound.objects.all().delete()
    Environment.objects.filter(pk=place.pk).update(live_since=database_now())
    assert health(place).state == "unmeasured"
