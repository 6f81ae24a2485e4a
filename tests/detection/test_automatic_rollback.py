"""End-to-end automatic rollback: alert, incident, page, proposal, start and verification."""

from __future__ import annotations

from dataclasses import asdict
from datetime import timedelta
from typing import Any

import pytest

from apps.approvals.rules.standard_rules import create_missing_rules
from apps.core.clock import database_now
from apps.deployments.models import Deployment, Environment
from apps.detection import events
from apps.detection.alarms import verdicts
from apps.detection.alarms.detections import record_detection
from apps.detection.alerts import alert_rules
from apps.detection.models import IncidentDetection, Proposal, Watch
from apps.detection.monitors import watches
from apps.detection.monitors.trigger import get_trigger_key
from apps.health.models import ProbeRound
from apps.health.run_outcome import OutcomeVerdict, RunOutcome
from apps.health.status import get_health
from apps.incidents import lifecycle as incidents
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.paging import alert_paging
from apps.providers.registry import get_provider
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.contract import Availability, AvailabilityResult
from tests.accounts.factories import PersonFactory
from tests.communications.support.worker import deliver_messages
from tests.deployments.factories import DeploymentFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.health.states import get_health_state
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory
from tests.providers.support.webhook_delivery import post_webhook
from tests.rollbacks.conftest import ONLY_HOSTING, get_deployment_id
from tests.rollbacks.support.availability import mark_unavailable

SECRET = "a-secret-of-my-own"


def test_alert_leads_to_pre_approved_automatic_rollback(calm_scenario: Any, watch: Watch) -> None:
    source = ConnectionFactory(
        organisation=calm_scenario.organisation,
        provider="alertmanager",
        settings={},
        credentials={"webhook_secret": SECRET},
    )
    alert_rules.create_rule(
        calm_scenario.organisation,
        by=SYSTEM,
        environment=calm_scenario.environment,
        severity="P1",
        labels={"service": "portal"},
    )
    pre_approval = pre_approve(calm_scenario, watch)
    calm_scenario.outside.run_action("site", "rise", organisation="motion-mavericks", percent=30, since_minutes=3)

    # The alert declares an incident and pages the on-call responder.
    notification = calm_scenario.outside.run_action(
        "alertmanager", "notification", organisation="motion-mavericks", secret=SECRET
    )
    assert (
        post_webhook(
            f"/hooks/alertmanager/{source.pk}", notification["body"].encode(), notification["headers"]
        ).status_code
        == 200
    )
    incident = Incident.objects.get(detected=True)
    alert_paging.page_on_call()
    deliver_messages()
    pages = Notification.objects.filter(incident=incident, deduplication_key__startswith="alarm:")
    assert dict(pages.values_list("connection__provider", "state")) == {"slack": "delivered", "pagerduty": "delivered"}
    # page_on_call() returns the number of notifications queued; a repeat queues none.
    assert alert_paging.page_on_call() == 0

    # User reports meet the trigger, and the pre-approved rollback runs without further approval.
    file_reports(calm_scenario)
    poll_watch_now(watch)
    rollback = Rollback.objects.get(incident=incident)
    assert rollback.state == "queued"
    assert Proposal.objects.get().pre_approval == pre_approval
    assert calm_scenario.run(rollback).state == "succeeded"
    kinds = list(Event.objects.for_incident(incident.pk).order_by("seq").values_list("kind", flat=True))
    expected = [
        "incident.declared",
        "alert.told",
        "rollback.proposed",
        "question.agreed_beforehand",  # granted by the pre-approval
        "rollback.approved",
    ]
    assert [kind for kind in kinds if kind in expected] == expected

    poll_watch_now(watch)
    assert Rollback.objects.count() == 1, "the reports concern the previous release"
    verdicts.set_verdict(incident, by=calm_scenario.rae, is_real=True)
    assert IncidentDetection.objects.get(incident=incident).confirmed is True


def test_on_call_is_paged_when_alert_escalates_hours_later(calm_scenario: Any) -> None:
    record_detection(
        calm_scenario.environment, title="Slow", description="Alerts: some requests are slow", severity="P2"
    )
    assert alert_paging.page_on_call() == 1, "a P2 notifies only the chat"
    IncidentDetection.objects.update(raised_at=database_now() - timedelta(hours=3))
    record_detection(calm_scenario.environment, title="Down", description="Alerts: no responses", severity="P0")
    # A P0 notifies both the chat and the pager, once.
    assert alert_paging.page_on_call() == 2
    page = Notification.objects.get(deduplication_key__startswith="alarm:", connection__provider="pagerduty")
    assert page.text.startswith("P0 ")
    assert "no responses" in page.text
    assert alert_paging.page_on_call() == 0


def test_without_pre_approval_rollback_is_proposed_once_and_awaits_votes(calm_scenario: Any, watch: Watch) -> None:
    file_reports(calm_scenario, times=1)
    poll_watch_now(watch)
    assert not Rollback.objects.exists(), "one report does not exceed the threshold"
    file_reports(calm_scenario, times=1)
    poll_watch_now(watch)
    poll_watch_now(watch)
    rollback = Rollback.objects.get()
    assert (rollback.state, rollback.requester, rollback.target) == (
        "awaiting_approval",
        calm_scenario.rae,
        calm_scenario.good,
    )
    proposed = Event.objects.get(kind="rollback.proposed")
    assert proposed.actor_id is None, "an automatic proposal has no actor in the audit log"
    assert "2 critical user reports" in Event.objects.get(kind="watch.proposed").text
    assert calm_scenario.approve(rollback).state == "queued"


def test_trigger_modes_off_and_suggest(calm_scenario: Any, watch: Watch) -> None:
    pre_approve(calm_scenario, watch)
    [trigger] = watches.list_triggers(watch)
    watches.set_mode(watch, by=calm_scenario.rae, key=get_trigger_key(trigger), mode="off")
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert not Proposal.objects.exists()
    watches.set_mode(watch, by=calm_scenario.rae, key=get_trigger_key(trigger), mode="suggest")
    poll_watch_now(watch)
    assert Proposal.objects.get().rollback.state == "awaiting_approval"


def test_rolled_back_release_is_not_proposed_as_target(scenario: Any) -> None:
    Deployment.objects.filter(pk=scenario.bad.pk).update(good=True)
    older = DeploymentFactory(
        environment=scenario.environment, reference=get_deployment_id(scenario, "v2.30.3"), hours_ago=200, good=True
    )
    scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    incidents.resolve(scenario.incident, by=scenario.rae)
    watch = watches.start(
        scenario.publish(WATCHED_PLAYBOOK).playbook, scenario.environment, by=scenario.rae, severity="P1"
    )
    file_reports(scenario)
    poll_watch_now(watch)
    assert not Proposal.objects.exists(), "the outcome is still being measured"
    Rollback.objects.update(stored_outcome=asdict(RunOutcome(OutcomeVerdict.BETTER, "It recovered.")))
    poll_watch_now(watch)
    assert Proposal.objects.get().rollback.target == older


@pytest.mark.core
def test_breached_threshold_is_shown_until_another_release_is_live(calm_scenario: Any) -> None:
    text = WATCHED_PLAYBOOK.replace(
        "signal: critical_reports, above: 1, within_minutes: 60", "signal: error_rate_percent, above: 5"
    )
    watch = watches.start(
        calm_scenario.publish(text).playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1"
    )
    environment = calm_scenario.environment
    # 4 of 20 requests fail: 20%, against a threshold of 5%.
    ProbeRound.objects.create(
        organisation_id=environment.organisation_id, environment=environment, at=database_now(), requests=20, failures=4
    )
    Environment.objects.filter(pk=environment.pk).update(live_since=database_now() - timedelta(hours=1))
    poll_watch_now(watch)
    breached_health = get_health(environment)
    assert sorted(measurement.threshold for measurement in breached_health.breaches) == [1, 5]
    assert breached_health.text.count("20%") == 1  # the trigger and the synthetic check measure the same thing
    ProbeRound.objects.all().delete()
    Environment.objects.filter(pk=environment.pk).update(live_since=database_now())
    assert get_health_state(get_health(environment)) == "unmeasured"


@pytest.mark.parametrize("is_resolved", [False, True])
def test_minor_incident_does_not_prevent_an_automatic_start(calm_scenario, watch, pre_approval, is_resolved):
    typo = IncidentFactory(environment=calm_scenario.environment, severity="P3", externally_visible=True)
    [trigger] = watches.list_triggers(watch)
    watches.set_mode(watch, by=calm_scenario.rae, key=get_trigger_key(trigger), mode="off")
    file_reports(calm_scenario)
    poll_watch_now(watch)  # the breach begins
    if is_resolved:
        incidents.resolve(typo, by=calm_scenario.rae, anyway=True)
    Watch.objects.update(modes={})
    for _ in range(2):
        poll_watch_now(watch)
    assert Rollback.objects.get().state == "queued"


@pytest.mark.parametrize("is_merged", [False, True])
def test_rollback_for_another_open_incident_prevents_an_automatic_start(calm_scenario, watch, is_merged):
    calm_scenario.incident = IncidentFactory(environment=calm_scenario.environment, severity="P3")
    rollback = calm_scenario.approve(calm_scenario.propose(WATCHED_PLAYBOOK.replace("Share links", "Links")))
    rollbacks.cancel(rollback, by=calm_scenario.rae, reason="Not safe")
    calm_scenario.run(rollback)
    pre_approve(calm_scenario, Watch.objects.get())
    if is_merged:
        survivor = IncidentFactory(environment=calm_scenario.environment)
        merging.merge(calm_scenario.incident, survivor, by=calm_scenario.rae)
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert Proposal.objects.get().rollback.state == "awaiting_approval"
    assert "already run" in Event.objects.get(kind=events.AUTO_START_DENIED.name).text


def test_unavailable_step_prevents_an_automatic_start(calm_scenario, watch, pre_approval, monkeypatch):
    result = AvailabilityResult(Availability.UNAVAILABLE, "Upgrade the plan.")
    monkeypatch.setattr(type(get_provider("vercel")), "check_availability", lambda *_: result)
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert Proposal.objects.get().rollback.state == "awaiting_approval"
    assert "is unavailable" in Event.objects.get(kind=events.AUTO_START_DENIED.name).text


def test_unavailable_check_after_the_last_change_allows_an_automatic_start(calm_scenario):
    check = "  - {name: Keys, check: {use: cache.key_count, with: {at_least: 0}}}"
    playbook = calm_scenario.publish(WATCHED_PLAYBOOK + check).playbook
    watch = watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
    pre_approve(calm_scenario, watch)
    mark_unavailable(calm_scenario, "cache", "key_count")
    file_reports(calm_scenario)
    poll_watch_now(watch)
    rollback = Proposal.objects.get().rollback
    assert (rollback.state, rollback.steps.get(name="Keys").kind) == ("queued", "human")


def test_approvers_of_another_open_incident_prevent_an_automatic_start(calm_scenario, watch):
    PersonFactory(organisation=calm_scenario.organisation, roles=["security-specialist"])
    create_missing_rules(calm_scenario.organisation)
    pre_approve(calm_scenario, watch)
    leak = IncidentFactory(environment=calm_scenario.environment, severity="P3")
    incidents.set_privacy_risk(leak, by=calm_scenario.rae, at_risk=True, reason="Addresses were shown")
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "awaiting_approval"
