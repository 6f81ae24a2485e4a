"""Decides who keeps the stakeholder instructions that were posted before a merge: whoever could read them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from apps.accounts.permissions import can_see
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.status_pages.models import Link, Route, Subscription, Update
from apps.status_pages.route_matching import list_eligible_routes
from apps.status_pages.status_labels import DATA_LOSS_NOTICE, INSTRUCTIONS
from apps.status_pages.updates.instructions import collect_notices, filter_instructing
from apps.timeline.models import Visibility
from rollback_portal.text import format_count


def can_subscriber_read(subscription: Subscription, update: Update) -> bool:
    """Return whether the subscriber can read a stakeholder update with their account or their share link."""
    if subscription.person and can_see(subscription.person, update.incident):
        return True
    return subscription.link is not None and _shows(subscription.link, update)


def _shows(link: Link, update: Update) -> bool:
    """Return whether the link's page has the update: its own incident's, or the survivor's since the merge."""
    shared = link.incident
    if shared.merged_at and update.incident_id == shared.merged_into_id:
        return update.created_at >= shared.merged_at
    return update.incident_id == shared.pk


def filter_for_route(updates: Iterable[Update], route: Route) -> list[Update]:
    """Return the stakeholder updates that a notification rule was entitled to without the merge."""
    return [update for update in updates if _was_in_audience(route, update)]


def _was_in_audience(route: Route, update: Update) -> bool:
    is_unconditional = route.client_id is None and not route.customer_visible_only
    if is_unconditional and route.service_id in (None, update.incident.service_id):
        return True
    # A merge adds services, clients and visibility, so a rule's conditions no longer tell whether it applied before.
    # Compare destinations, because only one of several services' rules for the same destination is used.
    return Notification.objects.filter(
        update=update, route__connection=route.connection_id, route__recipients=route.recipients
    ).exists()


def describe_lost_instructions(duplicate: Incident, survivor: Incident) -> str:
    """Describe who would lose active instructions because keeping them could widen their audience, or return ""."""
    return " ".join(_iter_losses(duplicate, survivor))


def _iter_losses(duplicate: Incident, survivor: Incident) -> Iterator[str]:
    inherited = _list_instructing_updates(duplicate)
    if inherited and duplicate.environment_id != survivor.environment_id:
        yield (
            f"Users without access to {survivor.environment} will no longer see its {_name_notices(inherited)}. "
            "If they still need it, tell them directly or merge later."
        )
    earlier_links = Link.objects.filter(incident__merged_into=duplicate, revoked_at=None).select_related("incident")
    own_updates = [update for update in inherited if update.incident_id == duplicate.pk]
    if any(not link.inactive_reason and _shows(link, update) for link in earlier_links for update in own_updates):
        yield (
            f"The share links of incidents that were merged into {duplicate.reference} will no longer show its "
            f"{_name_notices(own_updates)}. Post it again after the merge if everyone may read it."
        )
    unsent = [
        (route, update)
        for incident, updates in ((duplicate, inherited), (survivor, _list_instructing_updates(survivor)))
        for route in list_eligible_routes(incident, Visibility.STAKEHOLDER)
        for update in updates
        if update.incident_id == incident.pk
        and update.audience == Visibility.STAKEHOLDER
        and not _was_in_audience(route, update)
    ]
    if unsent:
        rules = format_count(len({route for route, _ in unsent}), "notification rule")
        yield (
            f"{rules} will not get a stakeholder update's {_name_notices([update for _, update in unsent])}, which has "
            "not been sent there yet. Send that update before the merge."
        )


def _name_notices(updates: list[Update]) -> str:
    notices = collect_notices(updates)
    sections = {INSTRUCTIONS: notices.instructions, DATA_LOSS_NOTICE: notices.data_loss}
    return " or ".join(f"“{label}”" for label, texts in sections.items() if texts)


def _list_instructing_updates(incident: Incident) -> list[Update]:
    updates = Update.objects.filter(build_incident_filter(incident.pk)).select_related("incident")
    return list(filter_instructing(updates))
