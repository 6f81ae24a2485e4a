"""Merges a duplicate incident into the one that continues, its survivor.

The survivor takes over what the duplicate affects and the more serious of each pair of details. The duplicate keeps its
events, updates, runs, links and subscribers, which are read through the survivor; see `duplicates`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import TypedDict

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts.actors import Principal
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.visibility import FULL_VISIBILITY, can_see
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as approval_requests
from apps.approvals.states import ApprovalState
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.deployments.models import Deployment
from apps.incidents import corrections, events, incident_fields, lifecycle, release_evidence, scope
from apps.incidents.duplicates import raise_if_merged
from apps.incidents.models import IMPACT_BY_SEVERITY, AffectedEnvironment, ImpactLevel, Incident, IncidentImpact
from apps.incidents.permissions import RULE_FIELDS, may_declare, may_lead, may_reassess
from apps.incidents.states import close_as_duplicate
from apps.timeline.audit_log import record_event
from apps.timeline.models import Visibility

MAX_DUPLICATES = 100  # per survivor

_blockers: list[Callable[[Incident, Incident], str]] = []
_handlers: list[Callable[[Incident, Incident], None]] = []


def register_merge_blocker(blocker: Callable[[Incident, Incident], str]) -> None:
    """Register `blocker(duplicate, survivor)`, which returns why they cannot be merged, or ""."""
    _blockers.append(blocker)


def register_merge_handler(handler: Callable[[Incident, Incident], None]) -> None:
    """Register `handler(duplicate, survivor)`, which moves an app's rows in the merge's transaction."""
    _handlers.append(handler)


class IncidentChanges(TypedDict, total=False):
    """The fields of the survivor that a merge changes, with their new values."""

    severity: str
    started_at: datetime
    resolved_at: datetime
    affected_users_percent: float
    externally_visible: bool
    privacy_at_risk: bool
    suspect: Deployment


@dataclass(frozen=True)
class MergePreview:
    """What a merge changes in the survivor: new field values, and added environments, components and clients."""

    duplicate: Incident
    survivor: Incident
    changes: IncidentChanges
    environments: list[AffectedEnvironment]
    marks: list[IncidentImpact]

    @property
    def survivor_effects(self) -> list[str]:
        """The changes to the survivor, as sentences."""
        effects = [*self._describe_changes(), *self._describe_additions()]
        if not RULE_FIELDS.isdisjoint(self.changes) and _get_open_requests(self.survivor).exists():
            effects.append("If this changes who must approve, its open approval requests must be submitted again.")
        return effects

    @property
    def duplicate_effects(self) -> list[str]:
        """What happens to the duplicate, as sentences."""
        duplicate, survivor = self.duplicate.reference, self.survivor.reference
        effects = [
            f"Its alerts, subscribers, timeline and finished rollbacks continue in {survivor}.",
            f"Links to {duplicate} lead to {survivor}. Its share links do not show {survivor}'s earlier updates.",
            "No one is told that it is resolved. Its reminders stop, and it is left out of lists and metrics.",
        ]
        if _get_open_requests(self.duplicate).exists():
            effects.append("Its open approval requests are withdrawn.")
        if self.duplicate.environment_id != self.survivor.environment_id:
            effects.append(f"Users without access to {self.survivor.environment} can no longer open it.")
        return effects

    def _describe_changes(self) -> Iterator[str]:
        if "severity" in self.changes:
            yield f"The severity rises from {self.survivor.severity} to {self.changes['severity']}."
        for name in ("started_at", "resolved_at"):
            if name in self.changes:
                time = timezone.localtime(self.changes[name])
                yield f"The {corrections.FIELD_LABELS[name]} moves to {time:%d %b %Y, %H:%M %Z}."
        if "affected_users_percent" in self.changes:
            yield f"The share of affected users becomes {self.changes['affected_users_percent']:g}%."
        if "externally_visible" in self.changes:
            yield "It becomes visible to customers, so its components appear as affected on the status page."
        if suspect := self.changes.get("suspect"):
            yield f"{suspect.version} is marked as the suspected cause."
        if "privacy_at_risk" in self.changes:
            yield "Personal data or compliance is marked as at risk."

    def _describe_additions(self) -> Iterator[str]:
        additions = {
            "Environments": [str(row.environment) for row in self.environments],
            "Components": [mark.component.name for mark in self.marks if mark.component],
            "Clients": [mark.client.name for mark in self.marks if mark.client],
        }
        yield from (f"{label} added: {', '.join(names)}." for label, names in additions.items() if names)
        if self.environments and self.survivor.externally_visible:
            yield "The added environments appear as affected on the status page, if it lists them."


def preview_merge(duplicate: Incident, survivor: Incident, *, by: Principal) -> MergePreview:
    """Return what `merge` would change, or raise what it would raise."""
    _validate(duplicate, survivor, by=by)
    affected_ids = scope.get_environment_ids(scope.for_viewer(survivor, FULL_VISIBILITY))
    duplicate_rows = scope.list_affected(scope.for_viewer(duplicate, FULL_VISIBILITY))
    environments = [row for row in duplicate_rows if row.environment_id not in affected_ids]
    if not all(can_see(by, row.environment) and may_declare(by, row.environment) for row in environments):
        raise ForbiddenError(f"{duplicate.reference} affects an environment in which you cannot declare incidents.")
    for row in environments:
        scope.require_can_affect(survivor, row.environment, by=by)
    marked = {(mark.component_id, mark.client_id) for mark in survivor.affected.all()}
    marks = [mark for mark in duplicate.affected.all() if (mark.component_id, mark.client_id) not in marked]
    changes = _combine_details(duplicate, survivor)
    if not RULE_FIELDS.isdisjoint(changes):
        may_reassess(by, survivor).raise_if_denied()
    return MergePreview(duplicate, survivor, changes, environments, marks)


@transaction.atomic
def merge(duplicate: Incident, survivor: Incident, *, by: Principal, reason: str = "") -> Incident:
    """Merge `duplicate` into `survivor` and return the survivor. Cannot be undone, and announces no resolution.

    Raises `ForbiddenError`, `InvalidInputError` or `ApplicationError`.
    """
    # Locking in order of IDs keeps two opposite merges from deadlocking. The duplicate is locked FOR UPDATE, which also
    # blocks new rows that refer to it, such as a rollback.
    locked = {}
    for pk in sorted({duplicate.pk, survivor.pk}):
        locked[pk] = Incident.objects.select_for_update(no_key=pk != duplicate.pk).get(pk=pk)
    duplicate, survivor = locked[duplicate.pk], locked[survivor.pk]
    preview = preview_merge(duplicate, survivor, by=by)
    reason_suffix = incident_fields.format_reason_suffix(reason)
    record_event(
        events.DUPLICATE_ADDED, survivor, by=by, incident=survivor, duplicate=duplicate.reference, because=reason_suffix
    )
    _apply_details(preview, by=by)
    _widen(preview, by=by)
    for handler in _handlers:
        handler(duplicate, survivor)
    for approval_request in _get_open_requests(duplicate):
        approval_requests.void(
            approval_request, by=by, reason=f"{duplicate.reference} was merged into {survivor.reference}"
        )
    withdrawn_duplicates = release_evidence.list_withdrawn_duplicates(duplicate)
    now = database_now()
    duplicate.duplicates.update(merged_into=survivor, merged_at=now)  # so that there is never a chain
    close_as_duplicate(duplicate, survivor, now)
    duplicate.save()
    record_event(
        events.MERGED,
        duplicate,
        by=by,
        incident=duplicate,
        survivor=survivor.reference,
        withdrawn_duplicates=withdrawn_duplicates,
    )
    return scope.lock(survivor)


def _validate(duplicate: Incident, survivor: Incident, *, by: Principal) -> None:
    if survivor.organisation_id != duplicate.organisation_id or not can_see(by, survivor):
        raise InvalidInputError("Incident not found.", field="into", code="unknown_reference")
    for incident in (duplicate, survivor):
        may_lead(by, incident).raise_if_denied()
        may(by, SEE_INTERNAL, incident).raise_if_denied()
    may_reassess(by, duplicate).raise_if_denied()  # before a blocker names one of its runs
    if duplicate.pk == survivor.pk:
        raise InvalidInputError("An incident cannot be merged into itself. Nothing was changed.", field="into")
    if survivor.merged_into_id == duplicate.pk:
        raise ApplicationError(
            f"{survivor.reference} was already merged into {duplicate.reference}. Nothing was changed.",
            code="merge_cycle",
        )
    raise_if_merged(duplicate, by)
    raise_if_merged(survivor, by)
    if survivor.resolved_at and not duplicate.resolved_at:
        raise ApplicationError(
            f"{survivor.reference} is resolved, but {duplicate.reference} is still open. Nothing was changed. Reopen "
            f"{survivor.reference} first, or merge it into {duplicate.reference}.",
            code="survivor_resolved",
        )
    if Incident.objects.filter(merged_into__in=[duplicate, survivor]).count() >= MAX_DUPLICATES:
        raise ApplicationError(
            f"An incident can have at most {MAX_DUPLICATES} duplicates. Nothing was changed.", code="merge_blocked"
        )
    for blocker in _blockers:
        if reason := blocker(duplicate, survivor):
            raise ApplicationError(reason, code="merge_blocked")


def _combine_details(duplicate: Incident, survivor: Incident) -> IncidentChanges:
    """Return the fields in which the duplicate has the more serious value."""
    changes: IncidentChanges = {}
    if duplicate.severity < survivor.severity:  # P0 is most severe
        changes["severity"] = duplicate.severity
    if duplicate.started_at < survivor.started_at:
        changes["started_at"] = duplicate.started_at
    percent, survivor_percent = duplicate.affected_users_percent, survivor.affected_users_percent
    if percent is not None and (survivor_percent is None or percent > survivor_percent):
        changes["affected_users_percent"] = percent
    is_published = duplicate.externally_visible or duplicate.updates.filter(audience=Visibility.PUBLIC).exists()
    if is_published and not survivor.externally_visible:
        changes["externally_visible"] = True
    if duplicate.privacy_at_risk and not survivor.privacy_at_risk:
        changes["privacy_at_risk"] = True
    if duplicate.environment_id == survivor.environment_id and duplicate.suspect and not survivor.suspect:
        changes["suspect"] = duplicate.suspect
    if duplicate.resolved_at and survivor.resolved_at and duplicate.resolved_at > survivor.resolved_at:
        changes["resolved_at"] = duplicate.resolved_at
    return changes


def _apply_details(preview: MergePreview, *, by: Principal) -> None:
    """Change the survivor's details and log each change."""
    survivor = preview.survivor
    changes = preview.changes.copy()
    reason = f"merged with {preview.duplicate.reference}"
    if severity := changes.pop("severity", None):
        lifecycle.change_severity(survivor, by=by, severity=severity, reason=reason)
    # These two are set directly: `set_privacy_risk` rejects a resolved incident, and `identify` changes the state.
    if changes.pop("privacy_at_risk", None):
        Incident.objects.filter(pk=survivor.pk).update(privacy_at_risk=True)
        record_event(
            events.PRIVACY_ASSESSED, survivor, by=by, incident=survivor, whether="at risk", because=f": {reason}"
        )
    if suspect := changes.pop("suspect", None):
        Incident.objects.filter(pk=survivor.pk).update(suspect=suspect)
        record_event(
            events.SUSPECTED,
            survivor,
            by=by,
            incident=survivor,
            release=suspect.version,
            because=f": {reason}",
            named_at=release_evidence.get_naming_time(preview.duplicate),
        )
    corrections.correct(survivor, by=by, **changes)


def _widen(preview: MergePreview, *, by: Principal) -> None:
    """Add the duplicate's environments, components and clients. Where both have one, the worse impact applies."""
    scope.add_environments(preview.survivor, [row.environment for row in preview.environments], by=by)
    duplicate, survivor = preview.duplicate, scope.lock(preview.survivor)  # reloaded, with its new severity
    added_ids = {row.environment_id for row in preview.environments}
    rows = {row.environment_id: row for row in scope.list_affected(survivor)}
    for source in scope.list_affected(duplicate):
        row, is_new = rows[source.environment_id], source.environment_id in added_ids
        impact = source.effective_impact if is_new else _get_worse(source.effective_impact, row.effective_impact)
        if impact != row.effective_impact:
            row.impact = "" if impact == IMPACT_BY_SEVERITY[survivor.severity] else impact
        recovered_at = source.recovered_at or duplicate.resolved_at
        if is_new or row.recovered_at:
            row.recovered_at = recovered_at and max(recovered_at, row.recovered_at or recovered_at)
        row.save()
    for mark in duplicate.affected.all():
        existing, _ = IncidentImpact.objects.get_or_create(
            organisation_id=survivor.organisation_id,
            incident=survivor,
            component=mark.component,
            client=mark.client,
            defaults={"impact": mark.impact},
        )
        if existing.impact and existing.impact != mark.impact:
            existing.impact = _get_worse(existing.impact, mark.impact or IMPACT_BY_SEVERITY[duplicate.severity])
            existing.save(update_fields=["impact"])


def _get_worse(*impacts: str) -> str:
    return max(impacts, key=ImpactLevel.values.index)


def _get_open_requests(incident: Incident) -> QuerySet[ApprovalRequest]:
    return ApprovalRequest.objects.filter(incident=incident, state=ApprovalState.OPEN)
