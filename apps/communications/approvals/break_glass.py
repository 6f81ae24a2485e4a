"""Tells the team that break-glass was used, and administrators what an upgrade added to it."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import QuerySet
from django.urls import reverse

from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import get_internal_visibility
from apps.approvals import events
from apps.approvals.break_glass.history import BypassedRequest, load_bypassed_requests
from apps.approvals.break_glass.lifecycle import get_use_scope, list_team
from apps.approvals.break_glass.rule import load_rule
from apps.approvals.break_glass.rule_review import describe_upgrade
from apps.approvals.models import ApprovalRequest, BreakGlass, PendingAcknowledgement
from apps.communications.approvals.approval_messages import format_request_subject
from apps.communications.direct_messages import post_and_mention
from apps.communications.runner_outages import list_administrators
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.incidents.lifecycle import is_urgent
from apps.notifications.kinds import NotificationKind
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.scoped_channels import CHAT_ROLE, list_run_connections
from apps.notifications.time_format import format_local_time
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("announce break-glass", events.BREAK_GLASS_USED)
def announce_use(event: Event) -> None:
    """Notify each user and chat once per use. A coordinated rollback has an event for each of its requests."""
    approval_request = ApprovalRequest.objects.get(pk=event.subject_id)
    details = events.BreakGlassUseDetails.parse(event.details)
    use = BreakGlass.objects.get(pk=details.use_id or str(approval_request.break_glass_id))
    covered = load_bypassed_requests([use])[use.pk]
    incident = approval_request.incident
    team = [person for person in list_team(approval_request) if person.pk != use.person_id]
    link = use.get_absolute_url()
    deduplication_key = f"break-glass:{use.pk}"
    pending = PendingAcknowledgement.objects.filter(approval_request__break_glass=use, acknowledged_at=None)
    deadlines = dict(pending.values_list("person", "due_at"))

    def build_text(summary: str, person: Person) -> str:
        if person.pk in deadlines:
            return f"{summary}\nAcknowledge it by {format_local_time(person.organisation, deadlines[person.pk])}."
        return f"{summary}\nCheck what was done, and raise any concern with an approver or an administrator."

    for chat in _list_chats(approval_request):
        requests = [row for row in covered if chat in _list_chats(row.approval_request)]
        text = f"{_summarise(use, requests)}\n{settings.BASE_URL}{link}"
        post_and_mention(
            chat,
            team,
            text,
            direct_text=partial(build_text, text),
            deduplication_key=deduplication_key,
            kind=NotificationKind.BREAK_GLASS,
            scopes=[get_use_scope(row.approval_request) for row in requests],
            incident=incident,
        )
    for person in team:  # each may see a different part of a coordinated rollback
        visibility = get_internal_visibility(person)
        requests = [row for row in covered if visibility.includes(get_use_scope(row.approval_request))]
        notify_people(
            RecipientChannels([person], incident or approval_request, event.organisation_id),
            build_text(_summarise(use, requests), person),
            deduplication_key=deduplication_key,
            kind=NotificationKind.BREAK_GLASS,
            scopes=[get_use_scope(row.approval_request) for row in requests],
            subject=format_request_subject("Break-glass used", approval_request, details.title),
            link_url=link,
            urgent_ids={person.pk} if is_urgent(incident) else (),
            incident=incident,
        )


def _list_chats(request: ApprovalRequest) -> list[Connection]:
    return list_run_connections(CHAT_ROLE, request.incident or request, request.environment_id)


def _summarise(use: BreakGlass, requests: Sequence[BypassedRequest]) -> str:
    lines = [f"{use.person.name} used break-glass: {'; '.join(row.title for row in requests)}", f"Reason: {use.reason}"]
    for row in requests:
        lines += [f"Accepted: {statement}" for statement in (*row.approval_request.losses, *row.approval_request.risks)]
        lines += [
            f"{vote.person.name} had rejected “{vote.approval_request.title}”. {vote.note}".rstrip()
            for vote in row.rejections
        ]
    return "\n".join(dict.fromkeys(lines))


def get_upgraded_organisations() -> QuerySet[Organisation]:
    return Organisation.objects.filter(break_glass_notice_due=True)


@periodic_task("send break-glass upgrade notices", interval_seconds=60, due=[get_upgraded_organisations])
def send_upgrade_notices() -> int:
    """Tell administrators once what break-glass covers since the upgrade. Return the number of organisations."""
    return sum(process_each(get_upgraded_organisations().values_list("pk", flat=True), _send_upgrade_notice))


@transaction.atomic
def _send_upgrade_notice(organisation_id: UUID) -> bool:
    if not get_upgraded_organisations().filter(pk=organisation_id).update(break_glass_notice_due=False):
        return False  # another worker sent it
    rule = load_rule(organisation_id)
    if rule.enabled:
        record_event(events.BREAK_GLASS_UPGRADED, Organisation.objects.get(pk=organisation_id), by=SYSTEM)
        notify_people(
            RecipientChannels(list_administrators(organisation_id), None, organisation_id),
            "\n\n".join([*describe_upgrade(rule), "Confirm or change the rule under Settings → Approval rules."]),
            deduplication_key="break-glass-upgrade",
            kind=NotificationKind.BREAK_GLASS,
            scopes=(),
            subject="Break-glass covers more since the upgrade",
            link_url=reverse("rules:rules"),
        )
    return True
