"""Determines whether approvers can be notified, and whom to phone if they cannot."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import NamedTuple
from uuid import UUID

from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.rules import find_unfillable_slots
from apps.approvals.voters import (
    exclude_requester,
    get_eligible_assignments,
    list_awaited_roles,
    list_open_slots,
)
from apps.notifications.audiences import REMEDY, explain_withholding, is_internal_channel
from apps.notifications.channel_health import Channel, ChannelHealth
from apps.notifications.models import ChannelFailure, Notification
from apps.notifications.personal_messages import RecipientChannels
from apps.notifications.scoped_channels import list_connections
from apps.providers.models import Connection
from rollback_portal.sdk.shared.phone_numbers import normalise_phone_number
from rollback_portal.text import join_names

NO_CHANNEL_MESSAGE = "No chat, email or push notification channel is configured."
MAX_NAMES_LISTED = 3
MAX_RECENT_NOTICES = 20


@dataclass(frozen=True)
class UnreachableApprovers:
    """A warning that required approvers cannot be notified, with advice on whom to call."""

    fact: str
    text: str
    all_unreachable: bool = False
    failure: ChannelFailure | None = None  # the reason to expect this, if nothing has been sent yet


def get_pending_approvers(
    approval_request: ApprovalRequest, slot_roles: Sequence[Sequence[str]] | None = None
) -> dict[Person, frozenset[str]]:
    """Map each person who can still vote on the request to the roles that make them eligible.

    `slot_roles` lists the accepted roles for each required vote, where an empty list accepts any approver. It defaults
    to the votes that the request still needs.
    """
    roles_per_vote = _list_awaited_roles(approval_request) if slot_roles is None else slot_roles
    if not roles_per_vote:
        return {}
    accepts_any_approver = any(not allowed_roles for allowed_roles in roles_per_vote)
    if accepts_any_approver:
        roles: list[str] = []  # no role filter
    else:
        roles = sorted({role for allowed_roles in roles_per_vote for role in allowed_roles})

    voter_ids = {vote.person_id for vote in approval_request.votes.all()}
    role_assignments = get_eligible_assignments(approval_request, roles)
    assignments = role_assignments.exclude(person__in=voter_ids).order_by("person__name")
    roles_by_person: dict[Person, frozenset[str]] = {}
    for assignment in assignments.select_related("role", "person__user", "person__organisation"):
        earlier_roles = roles_by_person.get(assignment.person, frozenset())
        roles_by_person[assignment.person] = earlier_roles | {assignment.role.slug}
    return roles_by_person


def _list_awaited_roles(approval_request: ApprovalRequest) -> list[list[str]]:
    return [list_awaited_roles(approval_request, slot) for slot in list_open_slots(approval_request)]


def find_unreachable_approvers(
    approval_request: ApprovalRequest,
    slot_roles: Sequence[Sequence[str]] | None = None,
    viewer: Person | None = None,
    proposer_ids: Collection[UUID] = (),
) -> UnreachableApprovers | None:
    """Return a warning that names the approvers to phone, or None if notifications reach enough of them.

    To preview a request that does not exist yet, pass `slot_roles`: the roles accepted for each required vote. The
    `viewer` already knows about the request, so they need no notification. If the requester is not known yet,
    `proposer_ids` are the candidates, each of whom must leave enough reachable approvers.
    """
    is_preview = slot_roles is not None
    deliveries = [] if is_preview else _list_deliveries(approval_request)
    # Once notifications are queued, their own results count. Until then, each channel's latest result does.
    reached_ids = {delivery.person_id for delivery in deliveries if not delivery.has_failed}
    if None in reached_ids:  # a shared chat channel counts as reaching everyone
        return None
    subject = approval_request.incident or approval_request
    organisation_id = approval_request.organisation_id
    health = ChannelHealth(organisation_id)
    connections = [] if deliveries else list_connections("chat", subject, organisation_id)
    chats = [Channel(chat) for chat in connections if is_internal_channel(chat)]
    if health.has_working(chats):
        return None
    approvers = get_pending_approvers(approval_request, slot_roles)
    if slot_roles:  # the query leaves out the requester's duplicate accounts only once the request is saved
        candidate_ids = [_list_matching_ids(approvers, roles) for roles in slot_roles]
        eligible_ids = set(chain(*exclude_requester(approval_request, candidate_ids, approval_request.requester_id)))
        approvers = {person: roles for person, roles in approvers.items() if person.pk in eligible_ids}
    other_approvers = [person for person in approvers if person != viewer]
    if not other_approvers:
        return None
    outages: dict[Person, ChannelFailure] = {}
    if not deliveries:
        recipient_channels = RecipientChannels(approvers, subject, organisation_id)
        for person in approvers:
            channels = recipient_channels.list_channels(person) + chats
            if outage := health.find_outage(channels):
                outages[person] = outage
            elif channels:
                reached_ids.add(person.pk)
    if not reached_ids:
        failure = next(iter(outages.values()), None)
        return _build_all_unreachable_warning(other_approvers, deliveries, failure, connections)

    informed = {person: roles for person, roles in approvers.items() if person.pk in reached_ids or person == viewer}
    if slot_roles is None:
        slot_roles = _list_awaited_roles(approval_request)
    to_phone = _list_missing_approvers(approvers, informed, slot_roles)
    for proposer in informed:
        if to_phone or len(informed) == len(approvers):
            break
        if proposer.pk in proposer_ids:
            voters = {person: roles for person, roles in informed.items() if person != proposer}
            unreachable = {person: roles for person, roles in approvers.items() if person not in informed}
            to_phone = _list_missing_approvers(voters | unreachable, voters, slot_roles)
    if not to_phone:
        return None
    names = join_names([person.name for person in to_phone[:MAX_NAMES_LISTED]], "and")
    headline = f"No notification was delivered to {names}." if deliveries else f"{names} cannot be notified."
    failure = next((outages[person] for person in to_phone if person in outages), None)
    return UnreachableApprovers(headline, _format_call_advice(to_phone), failure=failure)


def _build_all_unreachable_warning(
    approvers: Sequence[Person],
    failed_deliveries: Sequence[DeliveryStatus],
    failure: ChannelFailure | None,
    chats: Sequence[Connection],
) -> UnreachableApprovers:
    advice = _format_call_advice(approvers)
    if failed_deliveries:
        text = f"Delivery failed: {failed_deliveries[0].last_error} {advice}"
        return UnreachableApprovers("No approvers were notified.", text, all_unreachable=True)
    if failure:
        reason = failure.summary
    elif chats:  # each is external, because an internal one would work or have a failure
        reason = f"{explain_withholding(chats[0])} {REMEDY}"
    else:
        reason = NO_CHANNEL_MESSAGE
    text = f"{reason} {advice}"
    return UnreachableApprovers("Approvers cannot be notified.", text, all_unreachable=True, failure=failure)


def _list_missing_approvers(
    approvers: Mapping[Person, frozenset[str]],
    reachable: Mapping[Person, frozenset[str]],
    roles_by_slot: Sequence[Sequence[str]],
) -> list[Person]:
    """Return the unreachable approvers who are needed for a required vote (slot) that no reachable one can cast.

    `approvers` and its subset `reachable` map each person to their roles.
    """
    reachable_ids_by_slot = [_list_matching_ids(reachable, roles) for roles in roles_by_slot]
    uncovered_slots = [roles_by_slot[index] for index in find_unfillable_slots(reachable_ids_by_slot)]
    missing_approvers = []
    for person, held_roles in approvers.items():
        is_needed = any(_has_any_role(held_roles, roles) for roles in uncovered_slots)
        if is_needed and person not in reachable:
            missing_approvers.append(person)
    return missing_approvers


def list_notifications(approval_request: ApprovalRequest) -> QuerySet[Notification]:
    """Return the notifications about a request. The requests of a joint approval share theirs."""
    if approval_request.joint_id:
        return Notification.objects.filter(approval_request__joint=approval_request.joint_id)
    return Notification.objects.filter(approval_request=approval_request)


class DeliveryStatus(NamedTuple):
    """The state of one notification. `person_id` is None for a message to a channel."""

    person_id: UUID | None
    state: str
    last_error: str

    @property
    def has_failed(self) -> bool:
        return self.state != "delivered" and bool(self.last_error)


def _list_deliveries(approval_request: ApprovalRequest) -> list[DeliveryStatus]:
    """Return the state of each notification. A post reaches no approver once its chat's channel is external."""
    deliveries = []
    for row in list_notifications(approval_request).select_related("connection"):
        if row.connection and row.person_id is None and (reason := explain_withholding(row.connection)):
            deliveries.append(DeliveryStatus(None, "given_up", f"{reason} {REMEDY}"))
        else:
            deliveries.append(DeliveryStatus(row.person_id, row.state, row.last_error))
    return deliveries


def _list_matching_ids(people: Mapping[Person, frozenset[str]], roles: Sequence[str]) -> list[UUID]:
    return [person.pk for person, held_roles in people.items() if _has_any_role(held_roles, roles)]


def _has_any_role(held_roles: frozenset[str], roles: Sequence[str]) -> bool:
    """Return True if any held role is in `roles`. An empty `roles` accepts everyone."""
    return not roles or bool(held_roles & set(roles))


def _format_call_advice(people: Sequence[Person]) -> str:
    """Suggest whom to phone, listing people with a stored number first."""
    contacts = sorted(people, key=lambda person: not person.phone)[:MAX_NAMES_LISTED]
    labels = [f"{person.name} ({person.phone})" if person.phone else person.name for person in contacts]
    return f"Call {join_names(labels, 'or')}."


def get_notification_log(approval_request: ApprovalRequest) -> dict[str, object]:
    """Return a request's notifications by channel and by person, including approvers who were not notified."""
    queryset = list_notifications(approval_request).select_related("connection", "device", "person")
    notifications = list(queryset.order_by("created_at"))
    notifications_by_person: dict[Person, list[Notification]] = {}
    if approval_request.state == ApprovalState.OPEN:
        notifications_by_person = {person: [] for person in get_pending_approvers(approval_request)}
    for notification in notifications:
        if notification.person:
            notifications_by_person.setdefault(notification.person, []).append(notification)
    return {
        "channel_notifications": [notification for notification in notifications if notification.person is None],
        "notifications_by_person": list(notifications_by_person.items()),
    }


def get_person_context(person: Person, viewer: Person) -> dict[str, object]:
    """Return a person's notification channels across the organisation, and their most recent notifications."""
    channels = RecipientChannels([person], subject=None, organisation_id=person.organisation_id)
    notifications = Notification.objects.filter(person=person).select_related("connection", "device", "person")
    if viewer != person:
        notifications = filter_by_visibility(notifications, get_internal_visibility(viewer))
    return {
        "channel_labels": channels.list_labels(person),
        "phone_channel_labels": channels.list_phone_labels(person),
        "has_phone_connection": channels.phone_connection is not None,
        "needs_number": channels.phone_connection is not None and not normalise_phone_number(person.phone),
        "can_send_email": bool(channels.email_connection or channels.has_email_backend),
        "chat_names": [chat.name for chat, _ in channels.chats if is_internal_channel(chat)],
        "recent_notifications": notifications.order_by("-created_at")[:MAX_RECENT_NOTICES],  # queried only if rendered
    }
