"""An update's instructions and data loss notice. Pages and later messages repeat each until it is withdrawn."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import Max, Q, QuerySet
from django.db.models.functions import Now

from apps.accounts.permissions import Actor, Principal
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.status_pages import events, status_labels
from apps.status_pages.models import Update
from apps.status_pages.permissions import may_post_update
from apps.status_pages.updates.data_loss import has_accepted_data_loss
from apps.status_pages.updates.posting import VISIBLE_AUDIENCES, lock_incident
from apps.timeline.audit_log import record_event
from apps.timeline.models import Visibility


class Notices(NamedTuple):
    """The texts that are still in force for one incident, oldest first."""

    instructions: Sequence[str] = ()
    data_loss: Sequence[str] = ()


NO_NOTICES = Notices()


def get_instructing_updates(incident: Incident) -> QuerySet[Update]:
    """Return the external updates with active notices. Of a hidden duplicate's, only the public ones."""
    is_visible = build_incident_filter(incident.pk, visibility=incident.viewer_visibility)
    is_public = build_incident_filter(incident.pk) & Q(audience=Visibility.PUBLIC)
    return filter_instructing(Update.objects.filter(is_visible | is_public)).order_by("created_at")


def filter_instructing(updates: QuerySet[Update]) -> QuerySet[Update]:
    """Return the external updates whose instructions or data loss notice has not been withdrawn."""
    has_instructions = Q(instructions_withdrawn_at=None) & ~Q(instructions="")
    has_data_loss_notice = Q(data_loss_notice_withdrawn_at=None, data_loss_notice__gt="")
    return updates.filter(has_instructions | has_data_loss_notice).exclude(audience=Visibility.INTERNAL)


def collect_notices(updates: Sequence[Update]) -> Notices:
    return Notices(
        instructions=list(dict.fromkeys(filter(None, (update.active_instructions for update in updates)))),
        data_loss=list(dict.fromkeys(filter(None, (update.active_data_loss_notice for update in updates)))),
    )


def append_notices(text: str, notices: Notices) -> str:
    sections = {status_labels.INSTRUCTIONS: notices.instructions, status_labels.DATA_LOSS_NOTICE: notices.data_loss}
    return "\n\n".join([text, *(f"{label}: " + "\n\n".join(texts) for label, texts in sections.items() if texts)])


def format_message_text(update: Update, restricted: Collection[Update] = ()) -> str:
    """Return the update's text with its notices, and the earlier active ones that its audience may read.

    Of those from `list_restricted_updates`, only the ones in `restricted` are included.
    """
    earlier: list[Update] = []
    if update.audience != Visibility.INTERNAL:
        earlier = list(_get_earlier_updates(update))
    withheld = set(_filter_restricted(earlier, update.incident)) - set(restricted)
    earlier = [other for other in earlier if other not in withheld]
    return append_notices(update.text, collect_notices([*earlier, update]))


def list_restricted_updates(update: Update) -> list[Update]:
    """Return the earlier updates whose instructions only some of this update's recipients may read."""
    if update.audience != Visibility.STAKEHOLDER:
        return []
    return _filter_restricted(list(_get_earlier_updates(update).select_related("incident")), update.incident)


def _get_earlier_updates(update: Update) -> QuerySet[Update]:
    readable = Update.objects.filter(
        build_incident_filter(update.incident_id),
        audience__in=VISIBLE_AUDIENCES[Visibility(update.audience)],
        created_at__lt=update.created_at,
    )
    return filter_instructing(readable).order_by("created_at")


def _filter_restricted(updates: list[Update], incident: Incident) -> list[Update]:
    """Return the stakeholder updates from before the incident's last merge, which joined two groups of recipients."""
    updates = [update for update in updates if update.audience == Visibility.STAKEHOLDER]
    merged_at = incident.duplicates.aggregate(at=Max("merged_at"))["at"] if updates else None
    if merged_at is None:
        return []
    return [update for update in updates if update.incident_id != incident.pk or update.created_at < merged_at]


@transaction.atomic
def withdraw_instructions(update: Update, *, by: Principal) -> None:
    """Remove an update's instructions from pages and later messages. Idempotent. Raises ForbiddenError."""
    incident = lock_incident(update.incident.merged_into_id or update.incident_id, update.organisation_id)
    may_post_update(by, incident).raise_if_denied()
    _withdraw_instructions(update, incident, by=by)


def withdraw_on_resolution(incident: Incident, by: Actor, kept_update_ids: Collection[UUID]) -> None:
    """Withdraw the instructions of a locked incident and its duplicates, including those that `by` cannot see."""
    updates = filter_instructing(Update.objects.filter(build_incident_filter(incident.pk)))
    for update in filter_withdrawable(list(updates.exclude(pk__in=kept_update_ids).order_by("created_at")), incident):
        _withdraw_instructions(update, incident, by=by)


def filter_withdrawable(updates: Sequence[Update], incident: Incident) -> list[Update]:
    """Return the updates whose instructions end with the incident.

    An update from before the data loss notice had its own field may describe the loss in its instructions.
    """
    updates = [update for update in updates if update.active_instructions]
    if any(update.data_loss_notice is None for update in updates) and has_accepted_data_loss(incident):
        return [update for update in updates if update.data_loss_notice is not None]
    return updates


def _withdraw_instructions(update: Update, incident: Incident, *, by: Actor) -> None:
    active = Update.objects.filter(pk=update.pk, instructions_withdrawn_at=None).exclude(instructions="")
    withdrawn_count = active.update(instructions_withdrawn_at=Now())
    if withdrawn_count:
        record_event(events.INSTRUCTIONS_WITHDRAWN, update, by=by, incident=incident)


@transaction.atomic
def withdraw_data_loss_notice(update: Update, *, by: Principal) -> None:
    """Remove an update's data loss notice from pages and later messages. Idempotent. Raises ForbiddenError."""
    incident = lock_incident(update.incident.merged_into_id or update.incident_id, update.organisation_id)
    may_post_update(by, incident).raise_if_denied()
    active = Update.objects.filter(pk=update.pk, data_loss_notice_withdrawn_at=None, data_loss_notice__gt="")
    withdrawn_count = active.update(data_loss_notice_withdrawn_at=Now())
    if withdrawn_count:
        record_event(events.DATA_LOSS_NOTICE_WITHDRAWN, update, by=by, incident=incident)
