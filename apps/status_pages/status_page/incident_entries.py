"""The entries that the public sees for an incident: its public updates, reconciled with its current state.

Resolving or reopening an incident does not always produce a public update. An entry is derived for each transition that
has none, so that the newest entry on the page, in `banner.json` and in the feeds agrees with the incident.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID, uuid5

from apps.incidents.impact import OpenPeriod
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.status_pages import status_labels
from apps.status_pages.models import Update
from apps.status_pages.updates.instructions import NO_NOTICES, Notices, collect_notices


@dataclass(frozen=True)
class PublicEntry:
    """A public update, or an entry derived from a transition. `key` is stable, so feed readers show it once."""

    key: UUID
    phase: str
    label: str
    text: str
    created_at: datetime
    corrected_at: datetime | None = None
    notices: Notices = NO_NOTICES
    is_written: bool = False  # a generated text states its phase, so the page gives it no heading

    @property
    def anchor(self) -> str:
        return f"update-{self.key}"


def list_entries(
    incident: Incident, updates: Sequence[Update], periods: Sequence[OpenPeriod], public_since: datetime | None = None
) -> list[PublicEntry]:
    """Return the public timeline, newest first: the updates, plus generated opening, reopening and resolution entries.

    `periods` are the spans in which the incident was open, and `public_since` is when its public impact began.
    `updates` and `periods` must be oldest first.
    """
    public_since = public_since or incident.started_at
    entries: list[PublicEntry] = []
    if not updates:
        entries.append(build_default_opening(incident, public_since))

    updates_by_period = _group_updates_by_period(updates, periods)
    for index, period in enumerate(periods):
        is_reopening_after_public_impact = index > 0 and period.since > public_since
        was_on_status_page = bool(entries) or incident.externally_visible
        if is_reopening_after_public_impact and was_on_status_page:
            entries.append(_build_reopening(uuid5(incident.pk, f"reopened-{index}"), period))

        period_updates = updates_by_period[index]
        entries += [_build_update_entry(update, incident, period) for update in period_updates]

        if period.until is None or not entries:  # still open, or nothing public to resolve
            continue
        was_period_public = bool(period_updates) or period.until >= public_since
        if was_period_public and not _announces_resolution(period_updates, period.until):
            # An end time can be backdated, but the resolution must remain the period's newest entry.
            update_times = [update.created_at for update in period_updates]
            resolved_at = max([period.until, *update_times])
            entries.append(_build_resolution(uuid5(incident.pk, f"resolved-{index}"), period, resolved_at))

    entries.sort(key=lambda entry: entry.created_at)
    entries.reverse()  # unlike a reverse sort, this puts the later of two simultaneous entries first
    return entries


def build_default_opening(incident: Incident, since: datetime) -> PublicEntry:
    """Return a generic entry for an incident without updates. While it is open, the entry follows its state."""
    phase = IncidentState.INVESTIGATING if incident.resolved_at else IncidentState(incident.state)
    if phase == IncidentState.ROLLING_BACK:  # only a posted update discloses a rollback, which may have no known cause
        phase = IncidentState.INVESTIGATING
    text = status_labels.PHASES[phase]
    if not incident.resolved_at:
        text = f"{text} {status_labels.UPDATES_TO_FOLLOW}"
    return PublicEntry(incident.pk, phase, phase.label, text, since)


def _group_updates_by_period(updates: Sequence[Update], periods: Sequence[OpenPeriod]) -> list[list[Update]]:
    """Return each period's updates: those posted before the next period starts. Both inputs are oldest first."""
    groups = []
    remaining = list(updates)
    for next_period in periods[1:]:
        period_updates = [update for update in remaining if update.created_at < next_period.since]
        groups.append(period_updates)
        remaining = remaining[len(period_updates) :]
    return [*groups, remaining]


def _announces_resolution(updates: Sequence[Update], resolved_at: datetime) -> bool:
    """Return True if the last update before the resolution, or any update after it, says that it is resolved."""
    earlier = [update for update in updates if update.created_at < resolved_at]
    if earlier and earlier[-1].phase == IncidentState.RESOLVED:
        return True
    later = updates[len(earlier) :]  # `updates` are oldest first
    return any(update.phase == IncidentState.RESOLVED for update in later)


def _build_update_entry(update: Update, incident: Incident, period: OpenPeriod) -> PublicEntry:
    entry = PublicEntry(
        update.pk,
        update.phase,
        update.phase_label,
        update.text,
        update.created_at,
        update.corrected_at,
        collect_notices([update]),
        update.is_written,
    )
    is_incident_open = period.until is None
    if update.phase == IncidentState.RESOLVED and is_incident_open:  # do not announce a resolution prematurely
        return replace(entry, phase=incident.state, label=status_labels.UPDATE)
    return entry


def _build_reopening(key: UUID, period: OpenPeriod) -> PublicEntry:
    label, text = status_labels.MILESTONES["reopened"]
    return PublicEntry(key, IncidentState.INVESTIGATING, label, text, period.since)


def _build_resolution(key: UUID, period: OpenPeriod, resolved_at: datetime) -> PublicEntry:
    label, text = status_labels.MILESTONES["resolved_while_failing" if period.ended_while_failing else "resolved"]
    return PublicEntry(key, IncidentState.RESOLVED, label, text, resolved_at)
