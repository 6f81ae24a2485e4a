"""A coordinated rollback is one rollback in notifications, on the stakeholder timeline and in reports."""

from __future__ import annotations

from collections import Counter
from datetime import timedelta
from typing import Any
from unittest.mock import patch

import pytest
from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts import lifecycle as accounts
from apps.accounts.permissions import FULL_VISIBILITY, Visibility
from apps.approvals.requests import expiry, reminders
from apps.chat import buttons, group_progress, live_messages, votes
from apps.chat.models import LiveMessageKind
from apps.communications.approvals import approval_messages
from apps.communications.approvals.approval_messages import ApprovalMessage
from apps.communications.runs import stopped_runs
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Environment, EnvironmentConnection
from apps.deployments.services.lifecycle import change_environment
from apps.incidents.impact import copy_for_viewer
from apps.metrics import aggregation
from apps.metrics.definitions import LOSS_RATE, SUCCESS_RATE, TIME_TO_DECISION, TIME_TO_ROLLBACK
from apps.metrics.segregation_of_duties import report
from apps.metrics.segregation_of_duties.schemas import AuditedChangeResponse
from apps.metrics.selection import Selection
from apps.notifications.models import Notification
from apps.portal.monitoring.metrics import PortalCollector
from apps.postmortems import draft, timeline_selection
from apps.providers.models import Connection
from apps.rollbacks.groups import lifecycle as groups
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.models import RollbackGroup
from apps.status_pages.updates.data_loss import draft_data_loss_update
from apps.status_pages.updates.milestones import list_milestones
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from rollback_portal.sdk.capabilities.chat import ChatInteraction, Message
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.fleet import BOTH_APPROVERS, ROLLBACK_STEP, Fleet, backdate_group, get_member
from tests.rollbacks.support.shared_setup import shared_setup


def add_chat(fleet: Fleet, environment: Environment) -> Connection:
    chat = ConnectionFactory(organisation=fleet.organisation, simulators=fleet.outside, provider="slack")
    EnvironmentConnection.objects.create(
        organisation=fleet.organisation, environment=environment, role="chat", connection=chat
    )
    return chat


@pytest.fixture
@shared_setup
def chat(fleet: Fleet) -> Connection:
    return add_chat(fleet, fleet.web)


@pytest.fixture
@shared_setup
def group(fleet: Fleet, chat: Connection) -> RollbackGroup:
    return fleet.propose()


def get_notifications(prefix: str) -> QuerySet[Notification]:
    return Notification.objects.filter(deduplication_key__startswith=prefix)


def count_by_recipient(prefix: str) -> Counter[str]:
    return Counter(row.person.name if row.person else "channel" for row in get_notifications(prefix))


def build_card(chat: Connection) -> Message:
    return live_messages.build_card(get_notifications("asked:").get(connection=chat), LiveMessageKind.QUESTION)[0]


def get_gauges() -> dict[tuple[str, ...], float]:
    samples = [sample for metric in PortalCollector().collect() for sample in metric.samples]
    return {(sample.name, *sample.labels.values()): sample.value for sample in samples}


def get_selection(fleet: Fleet) -> Selection:
    today, day = timezone.now().date(), timedelta(days=1)
    return Selection(fleet.organisation, FULL_VISIBILITY, today - day, today + day)


def test_each_approver_of_any_member_is_notified_once(fleet: Fleet, chat: Connection) -> None:
    PersonFactory(organisation=fleet.organisation, name="Tess", roles=["technical-lead"])
    revision = fleet.publish("regional", "approvals: {all_of: [founder, technical-lead]}")
    group = fleet.propose([fleet.web], [fleet.eu, MemberRequest(fleet.us, revision)])
    everyone_once = {"channel": 1, "Ava": 1, "Cleo": 1, "Tess": 1}
    consume_events()
    assert count_by_recipient("asked:") == everyone_once
    assert get_gauges()["portal_approval_requests", "rollback.start"] == 1

    reminders.remind_approvers(get_member(group, fleet.web).approval_request, by=fleet.rae)
    consume_events()
    assert count_by_recipient("asked-again:") == everyone_once
    with pytest.raises(ApplicationError) as error:
        reminders.remind_approvers(get_member(group, fleet.eu).approval_request, by=fleet.rae)
    assert error.value.status == 429

    group.joint_approval.requests.update(due_at=timezone.now())
    expiry.process_deadlines()
    consume_events()
    assert count_by_recipient("joint:") == everyone_once
    assert all(group.title in notification.text for notification in get_notifications("joint:"))


def test_approvers_are_looked_up_once_although_no_one_can_be_notified(fleet: Fleet, settings: Any) -> None:
    settings.EMAIL_BACKEND = "django.core.mail.backends.dummy.EmailBackend"
    consume_events()
    fleet.propose()
    with patch.object(approval_messages, "assign_approvers", wraps=approval_messages.assign_approvers) as lookup:
        consume_events()
        assert lookup.call_count == 1
        change_environment(fleet.web, by=SYSTEM, verification_minutes=7)  # any change causes another attempt
        consume_events()
        assert lookup.call_count == 2
    assert not Notification.objects.exclude(approval_request=None).exists()


def test_lapsed_approval_sends_one_reminder(fleet: Fleet, chat: Connection, group: RollbackGroup) -> None:
    fleet.vote(group, fleet.ava)
    PersonFactory(organisation=fleet.organisation, name="Finn", roles=["founder"])
    accounts.deactivate_person(fleet.ava, by=SYSTEM)
    consume_events()
    assert count_by_recipient("asked-again:") == {"channel": 1, "Finn": 1, "Cleo": 1}


def test_messages_omit_environments_that_the_reader_may_not_see(fleet: Fleet, chat: Connection) -> None:
    regional_chat = add_chat(fleet, fleet.eu)
    group = fleet.propose()
    consume_events()
    message = ApprovalMessage(group_progress.list_decided_together(get_member(group, fleet.eu).approval_request))
    restricted_text = message.render(Visibility(environments=frozenset({fleet.eu.pk})))
    for text in (restricted_text, build_card(regional_chat).text):
        assert [str(environment) in text for environment in (fleet.web, fleet.eu, fleet.us)] == [False, True, False]
    assert f"Stage 2: {fleet.eu} and {fleet.us} (v1.2.0 → v1.1.0)" in build_card(chat).text
    assert [button.action for button in build_card(chat).buttons] == [buttons.READ]


def test_chat_button_decides_the_whole_group(
    fleet: Fleet, chat: Connection, group: RollbackGroup, monkeypatch: Any
) -> None:
    consume_events()
    monkeypatch.setattr(buttons, "affects_production", lambda request: request.environment == fleet.us)
    assert [button.action for button in build_card(chat).buttons] == [buttons.READ]
    monkeypatch.setattr(buttons, "affects_production", lambda request: False)
    approve = build_card(chat).buttons[0]
    assert "\nSteps: " in build_card(chat).text
    assert approve.value.endswith(group.plan_hash)
    for person in (fleet.ava, fleet.cleo):
        monkeypatch.setattr(votes.accounts, "find_linked_person", lambda *args, person=person: person)
        interaction = ChatInteraction("T1", "U1", "user", "C1", action=approve.action, value=approve.value)
        votes.handle_vote(chat, interaction, delivery=person.name)
    group.refresh_from_db()
    assert (group.state, group.current_stage) == ("running", 1)


def test_successful_group_is_announced_and_reported_once(fleet: Fleet, chat: Connection, group: RollbackGroup) -> None:
    consume_events()
    group = fleet.approve(group)
    assert get_gauges()["portal_rollbacks", "queued"] == 1
    group = fleet.run(group)
    consume_events()
    assert count_by_recipient("started:") == {}, "it had ended by then"
    assert count_by_recipient("ended:") == {"channel": 1, "Rae": 1, "Ava": 1, "Cleo": 1}
    assert get_notifications("ended:").get(person=fleet.rae).text.count("To deploy again") == 3
    assert build_card(chat).text.count("succeeded, serving v1.1.0") == 2

    names = [milestone.name for milestone in list_milestones(fleet.incident)]
    assert names == ["declared", "approved", "started", "next_stage", "finished", "monitoring"]

    selection = get_selection(fleet)
    stats = aggregation.aggregate_metrics(selection, aggregation.SERVICE)
    for metric in (TIME_TO_DECISION, TIME_TO_ROLLBACK, SUCCESS_RATE, LOSS_RATE):
        assert stats[""][""][metric.name].cases == aggregation.select_cases(selection, metric).count() == 1
        assert [stats[aggregation.SERVICE][slug][metric.name].cases for slug in ("web", "api")] == [1, 1]
    assert stats[""][""][TIME_TO_ROLLBACK.name].median == group.finished_at - group.approved_at

    changes = map(
        AuditedChangeResponse.from_change, report.build_changes(fleet.organisation, report.select_rollbacks(selection))
    )
    approvals = [(change.coordinated_rollback, change.approved_hash) for change in changes]
    assert approvals == [(group.reference, group.plan_hash)] * 3

    content = draft.build_initial_content(fleet.incident)
    assert (content["summary"].count(group.reference), content["summary"].count("RB-")) == (1, 0)
    kinds = [event.kind for event in timeline_selection.list_candidates(fleet.incident)]
    assert (kinds.count("rollback_group.succeeded"), kinds.count("rollback.succeeded")) == (1, 0)


def test_failed_stage_alerts_operators_once_with_every_version(fleet: Fleet, chat: Connection) -> None:
    group = fleet.approve(fleet.propose([fleet.eu, fleet.us], [fleet.web]))
    fleet.reject_changes(fleet.eu)
    group = fleet.run(group)
    backdate_group(group, timedelta(minutes=10))
    assert ("portal_rollbacks", "queued") not in get_gauges()
    now = timezone.now()
    assert [stopped_runs.notify_operators(now + timedelta(minutes=minute)) for minute in (0, 1, 5)] == [1, 0, 1]
    text = get_notifications("stopped:").filter(person=None).earliest("created_at").text
    assert f"{fleet.us} (succeeded, serving v1.1.0)" in text
    assert f"{fleet.web} (not started, serving v1.2.0)" in text
    assert list_milestones(fleet.incident)[-1].name == "delayed"

    group = fleet.run(groups.continue_after_failure(group, by=fleet.rae, stage=1, reason="Independent"))
    assert stopped_runs.notify_operators(now + timedelta(hours=1)) == 0
    consume_events()
    assert count_by_recipient("ended:") == {"channel": 1, "Rae": 1, "Ava": 1, "Cleo": 1}
    names = [milestone.name for milestone in list_milestones(fleet.incident)]
    assert names[2:] == ["started", "delayed", "next_stage", "failed"]
    success_rate = aggregation.aggregate_metrics(get_selection(fleet))[""][""][SUCCESS_RATE.name]
    assert (success_rate.cases, success_rate.matching) == (1, 0)


def test_data_loss_draft_has_one_paragraph_for_each_visible_service(fleet: Fleet) -> None:
    step = ROLLBACK_STEP.replace("use:", "data_loss: [{name: carts, text: Carts are emptied.}], use:")
    fleet.revision = fleet.publish("carts", BOTH_APPROVERS, step)
    group = fleet.propose()
    with pytest.raises(ApplicationError) as refusal:
        fleet.approve(group)
    for approver in (fleet.ava, fleet.cleo):
        fleet.vote(group, approver, accepts=["Carts are emptied."], confirm=refusal.value.extra["confirm"])
    assert draft_data_loss_update(fleet.incident) == ""
    assert fleet.run(group).state == "succeeded"
    assert sorted(draft_data_loss_update(fleet.incident).split("\n\n")) == [
        f"{environment.service.name}: Carts are emptied." for environment in (fleet.eu, fleet.web)
    ]
    web_only = copy_for_viewer(fleet.incident, Visibility(environments=frozenset({fleet.web.pk})))
    assert draft_data_loss_update(web_only) == "Carts are emptied."
