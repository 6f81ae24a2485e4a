"""Keeps a duplicate's entries in external status pages and paging systems in step with its survivor.

Those systems cannot merge entries, and closing one would announce a resolution. The entries therefore stay open and are
resolved together with the survivor.
"""

from __future__ import annotations

from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.models import Notification
from apps.paging.models import LinkedIncident
from apps.providers import registry
from apps.providers.models import Connection
from apps.status_pages.models import Update

ROLES_WITH_ENTRIES = frozenset({"status", "paging"})


def list_target_incidents(update: Update, connection: Connection) -> list[Incident]:
    """Return which of an incident and its merged duplicates receive the update in an external system.

    Status pages and pagers keep one entry per incident. A resolution goes to every open entry. Any other update goes to
    one, so that readers are not notified twice.
    """
    survivor = update.incident  # the incident that the duplicates were merged into
    duplicates = list(survivor.duplicates.order_by("number")) if _keeps_entries(connection) else []
    if not duplicates:
        return [survivor]

    with_open_entry = _filter_with_open_entry(survivor, duplicates, connection)
    if not with_open_entry:
        return [survivor]
    return with_open_entry if update.phase == IncidentState.RESOLVED else with_open_entry[:1]


def _filter_with_open_entry(survivor: Incident, duplicates: list[Incident], connection: Connection) -> list[Incident]:
    """Return the incidents that are still open in the external system, such as a status page.

    `duplicates` were merged into `survivor`. An incident exists there if it was sent there or manually linked.
    """
    incidents = [survivor, *duplicates]
    notifications = Notification.objects.filter(connection=connection, incident__in=incidents).exclude(state="given_up")
    links = LinkedIncident.objects.filter(connection=connection, incident__in=incidents)
    # After a merge, updates belong to the survivor, so a duplicate's own resolution must predate the merge.
    resolved_before_merge = notifications.filter(update__incident__in=duplicates, update__phase=IncidentState.RESOLVED)
    notified_ids = set(notifications.values_list("incident", flat=True))
    linked_ids = set(links.values_list("incident", flat=True))
    resolved_ids = set(resolved_before_merge.values_list("incident", flat=True))
    open_ids = (notified_ids | linked_ids) - resolved_ids
    return [incident for incident in incidents if incident.pk in open_ids]


def _keeps_entries(connection: Connection) -> bool:
    """Return whether the provider is only a status page or pager, which keeps an entry per incident."""
    try:
        return ROLES_WITH_ENTRIES.issuperset(registry.get_provider(connection.provider).roles)
    except registry.UnknownProviderError:
        return False
