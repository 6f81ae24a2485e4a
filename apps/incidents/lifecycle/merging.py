"""Merges a duplicate incident into the one that continues, its survivor.

The survivor takes over what the duplicate affects and the more serious of each pair of details. The duplicate keeps its
events, updates, runs, links and subscribers, which are read through the survivor; see `duplicates`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import TypedDict
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.utils import timezone

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import (
    FULL_VISIBILITY,
    Principal,
    can_see,
    filter_by_visibility,
    get_internal_visibility,
    may,
)
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import void_request
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.core.hooks import HookList
from apps.deployments.models import HAS_FAILED_VERIFICATION, Deployment
from apps.incidents import events
from apps.incidents.causes import release_evidence
from apps.incidents.duplicates import raise_if_merged
from apps.incidents.impact import impact_history, scope
from apps.incidents.impact.reassessments import retain_assessment
from apps.incidents.impact.recovery import merge_recoveries
from apps.incidents.impact.reports import record_report
from apps.incidents.lifecycle import corrections, fields, operations
from apps.incidents.models import IMPACT_BY_SEVERITY, AffectedEnvironment, ImpactLevel, Incident, IncidentImpact
from apps.incidents.permissions import RULE_FIELDS, may_declare, may_lead, may_reassess
from apps.incidents.states import IncidentState, advance_after_merge, close_as_duplicate
from apps.timeline.audit_log import record_event
from apps.timeline.clock_corrections import corrected_time

MAX_DUPLICATES = 100  # per survivor
MAX_SUGGESTIONS = 3


@dataclass(frozen=True)
class MergeCheck:
    """Another app's objection to a merge. One that does not block it is a warning in the preview."""

    describe: Callable[[Incident, Incident], str]
    is_blocking: bool


_checks: HookList[MergeCheck] = HookList("merge check")
_handlers: HookList[Callable[[Incident, Incident], None]] = HookList("merge handler")


def register_merge_check(describe: Callable[[Incident, Incident], str], *, is_blocking: bool = True) -> None:
    """Register `describe(duplicate, survivor)`, which returns what speaks against merging them, or ""."""
    _checks.append(MergeCheck(describe, is_blocking))


def register_merge_handler(handler: Callable[[Incident, Incident], None]) -> None:
    """Register `handler(duplicate, survivor)`, which moves an app's rows in the merge's transaction."""
    _handlers.append(handler)


class IncidentChanges(TypedDict, total=False):
    """The fields of the survivor that a merge changes, with their new values."""

    severity: str
    state: IncidentState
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
    components_and_clients: list[IncidentImpact]

    @property
    def survivor_effects(self) -> list[str]:
        """The changes to the survivor, as sentences."""
        effects = [*self._describe_changes(), *self._describe_additions()]
        if self.survivor.needs_confirmation:
            effects.append(f"This confirms the {self.survivor.severity} incident that an assistant declared.")
        affects_approval_rules = self.survivor.needs_confirmation or any(name in RULE_FIELDS for name in self.changes)
        if affects_approval_rules and _get_open_requests(self.survivor).exists():
            effects.append("If this changes who must approve, its open approval requests must be submitted again.")
        return effects

    @property
    def duplicate_effects(self) -> list[str]:
        """What happens to the duplicate, as sentences."""
        duplicate = self.duplicate.reference
        survivor = self.survivor.reference
        effects = [
            f"Its alerts, subscribers, timeline and finished rollbacks continue in {survivor}.",
            f"Links to {duplicate} lead to {survivor}. Its share links do not show {survivor}'s earlier updates.",
            "No one is told that it is resolved. Its reminders stop, and it is left out of lists and metrics.",
        ]
        if _get_open_requests(self.duplicate).exists():
            effects.append("Its open approval requests are withdrawn.")
        if self.duplicate.environment_id != self.survivor.environment_id:
            effects.append(f"Users without access to {self.survivor.environment} can no longer open it.")
        for check in _checks:
            if not check.is_blocking and (warning := check.describe(self.duplicate, self.survivor)):
                effects.append(f"Warning: {warning}")
        return effects

    def _describe_changes(self) -> Iterator[str]:
        if "severity" in self.changes:
            yield f"The severity rises from {self.survivor.severity} to {self.changes['severity']}."
        if "state" in self.changes:
            yield f"Its state changes to {self.changes['state'].label.lower()}."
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
        """Describe the environments, components and clients that the merge adds to the surviving incident."""
        additions = {
            "Environments": [str(row.environment) for row in self.environments],
            "Components": [row.component.name for row in self.components_and_clients if row.component],
            "Clients": [row.client.name for row in self.components_and_clients if row.client],
        }
        for label, names in additions.items():
            if names:
                yield f"{label} added: {', '.join(names)}."
        if self.environments and self.survivor.externally_visible:
            yield "The added environments appear as affected on the status page, if it lists them."


def list_merge_suggestions(incident: Incident, viewer: Principal) -> list[Incident]:
    """Return likely duplicates: open incidents in the same environments, among those the viewer may see internally.

    Two incidents are suggested only if monitoring reported at least one of them: an alert declared it (`detected`), or
    the release suspected of causing it failed its health verification.
    """
    if incident.resolved_at:
        return []
    visibility = get_internal_visibility(viewer)
    environment_ids = scope.get_environment_ids(scope.copy_for_viewer(incident, visibility))
    others = Incident.objects.visible_to(viewer).active().affecting_any(environment_ids).exclude(pk=incident.pk)
    suspect = incident.visible_suspect
    has_failed_verification = suspect is not None and suspect.has_failed_verification
    was_reported_by_monitoring = incident.detected or has_failed_verification
    if not was_reported_by_monitoring:  # then the other incident must have been
        others = others.filter(Q(detected=True) | Q(suspect__in=Deployment.objects.filter(HAS_FAILED_VERIFICATION)))
    others = filter_by_visibility(others.filter(drill=None), visibility)
    return list(others.order_by("severity", "-number")[:MAX_SUGGESTIONS])


def preview_merge(duplicate: Incident, survivor: Incident, *, by: Principal) -> MergePreview:
    """Return what merging `duplicate` into `survivor` would change. Raises the same errors as `merge`."""
    _validate(duplicate, survivor, by=by)

    # Include environments that are hidden from the user, because the merge would move those too.
    survivor_environment_ids = scope.get_environment_ids(scope.copy_for_viewer(survivor, FULL_VISIBILITY))
    duplicate_rows = scope.list_affected_environments(scope.copy_for_viewer(duplicate, FULL_VISIBILITY))
    added_rows = [row for row in duplicate_rows if row.environment_id not in survivor_environment_ids]
    may_add_all = all(can_see(by, row.environment) and may_declare(by, row.environment) for row in added_rows)
    if not may_add_all:  # this error does not name the environment, which may be hidden
        raise ForbiddenError(f"{duplicate.reference} affects an environment in which you cannot declare incidents.")
    for row in added_rows:
        scope.require_can_affect(survivor, row.environment, by=by)  # also rejects an archived environment

    added_components_and_clients = _list_missing_impacts(duplicate, survivor)
    changes = _combine_details(duplicate, survivor)
    affects_approval_rules = any(name in RULE_FIELDS for name in changes)
    if affects_approval_rules:
        may_reassess(by, survivor).raise_if_denied()
    return MergePreview(duplicate, survivor, changes, added_rows, added_components_and_clients)


def _list_missing_impacts(duplicate: Incident, survivor: Incident) -> list[IncidentImpact]:
    """Return the duplicate's affected components and clients that the survivor does not have."""
    survivor_keys = {(impact.component_id, impact.client_id) for impact in survivor.affected.all()}
    return [
        impact for impact in duplicate.affected.all() if (impact.component_id, impact.client_id) not in survivor_keys
    ]


def _lock_for_merge(duplicate: Incident, survivor: Incident) -> dict[UUID, Incident]:
    """Lock and reload both incidents, and return them by ID."""
    locked = {}
    for pk in sorted({duplicate.pk, survivor.pk}):  # a fixed order keeps two opposite merges from deadlocking
        # The duplicate gets a full FOR UPDATE lock, which also blocks new rows that refer to it, such as a rollback.
        allows_new_references = pk != duplicate.pk
        locked[pk] = Incident.objects.select_for_update(no_key=allows_new_references).get(pk=pk)
    return locked


@transaction.atomic
def merge(duplicate: Incident, survivor: Incident, *, by: Principal, reason: str = "") -> Incident:
    """Merge `duplicate` into `survivor` and return the survivor. Cannot be undone, and announces no resolution.

    Raises `ForbiddenError`, `InvalidInputError` or `ApplicationError`.
    """
    locked = _lock_for_merge(duplicate, survivor)
    duplicate = locked[duplicate.pk]
    survivor = locked[survivor.pk]

    preview = preview_merge(duplicate, survivor, by=by)
    reason_suffix = fields.format_reason_suffix(reason)
    record_event(
        events.DUPLICATE_ADDED, survivor, by=by, incident=survivor, duplicate=duplicate.reference, because=reason_suffix
    )
    _update_survivor(preview, by=by)
    if duplicate.impacts - scope.lock_incident(survivor).impacts:  # reloaded, with the merged values
        retain_assessment(duplicate, by=by)
    duplicate.retained_assessments.update(incident=survivor)
    for handler in _handlers:  # registered by other apps to move their rows to the survivor
        handler(duplicate, survivor)
    for approval_request in _get_open_requests(duplicate):
        void_request(approval_request, by=by, reason=f"{duplicate.reference} was merged into {survivor.reference}")

    # Incidents merged into `duplicate` earlier may blame a release that was ruled out since. Moving them would lose
    # that fact, so the event below records their numbers.
    numbers_with_ruled_out_cause = release_evidence.list_withdrawn_duplicates(duplicate)
    now = database_now()
    # Repoint the duplicate's own duplicates, so that merges never form a chain.
    duplicate.duplicates.update(merged_into=survivor, merged_at=now)
    close_as_duplicate(duplicate, survivor, now)
    duplicate.save()
    record_event(
        events.MERGED,
        duplicate,
        by=by,
        incident=duplicate,
        survivor=survivor.reference,
        withdrawn_duplicates=numbers_with_ruled_out_cause,
    )
    survivor = scope.lock_incident(survivor)  # already locked; this reloads it with the merged values
    record_report(duplicate)
    record_report(survivor)
    return survivor


def _validate(duplicate: Incident, survivor: Incident, *, by: Principal) -> None:
    """Raise unless `by` may merge the two incidents and nothing blocks the merge."""
    if survivor.organisation_id != duplicate.organisation_id or not can_see(by, survivor):
        raise InvalidInputError("Incident not found.", field="into", code="unknown_reference")
    for incident in (duplicate, survivor):
        may_lead(by, incident).raise_if_denied()
        may(by, SEE_INTERNAL, incident).raise_if_denied()
    # `may_reassess` requires access to the environment of each unfinished rollback, which an error below may name.
    may_reassess(by, duplicate).raise_if_denied()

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
    for check in _checks:
        if check.is_blocking and (reason := check.describe(duplicate, survivor)):
            raise ApplicationError(reason, code="merge_blocked")


def _combine_details(duplicate: Incident, survivor: Incident) -> IncidentChanges:
    """Return the values that the surviving incident takes from its duplicate, because they are more serious."""
    changes: IncidentChanges = {}
    if duplicate.severity < survivor.severity:  # P0 is most severe
        changes["severity"] = duplicate.severity
    if duplicate.started_at < survivor.started_at:
        changes["started_at"] = duplicate.started_at
    percent = duplicate.affected_users_percent
    survivor_percent = survivor.affected_users_percent
    if percent is not None and (survivor_percent is None or percent > survivor_percent):
        changes["affected_users_percent"] = percent
    if impact_history.is_published(duplicate) and not survivor.externally_visible:
        changes["externally_visible"] = True
    if duplicate.privacy_at_risk and not survivor.privacy_at_risk:
        changes["privacy_at_risk"] = True
    # The suspect is the deployment blamed for the incident, so it carries over only within one environment.
    is_same_environment = duplicate.environment_id == survivor.environment_id
    if is_same_environment and duplicate.suspect and not survivor.suspect:
        changes["suspect"] = duplicate.suspect
    if duplicate.resolved_at and survivor.resolved_at and duplicate.resolved_at > survivor.resolved_at:
        changes["resolved_at"] = duplicate.resolved_at
    if state := _combine_states(duplicate, survivor):
        changes["state"] = state
    return changes


def _combine_states(duplicate: Incident, survivor: Incident) -> IncidentState | None:
    """Return the survivor's new state if the duplicate was further along."""
    if survivor.state not in (IncidentState.INVESTIGATING, IncidentState.IDENTIFIED):
        return None
    if _is_mitigated_by(survivor, duplicate):
        return IncidentState.MONITORING
    is_identified = duplicate.state in (IncidentState.IDENTIFIED, IncidentState.MONITORING)
    # After a new failure, the duplicate's diagnosis may be that of an earlier one.
    has_new_failure = survivor.events.filter(kind=events.FAILURE_DETECTED.name).exists()
    if is_identified and survivor.state == IncidentState.INVESTIGATING and not has_new_failure:
        return IncidentState.IDENTIFIED
    return None


def _is_mitigated_by(survivor: Incident, duplicate: Incident) -> bool:
    """Return whether the duplicate incident's successful rollback also fixed the incident that it is merged into.

    It must cover all of the survivor's environments, come after the survivor's start, and have no setback since.
    """
    if duplicate.state not in (IncidentState.MONITORING, IncidentState.RESOLVED):
        return False
    survivor_ids = set(scope.get_environment_ids(scope.copy_for_viewer(survivor, FULL_VISIBILITY)))
    duplicate_ids = set(scope.get_environment_ids(scope.copy_for_viewer(duplicate, FULL_VISIBILITY)))
    if not survivor_ids <= duplicate_ids:
        return False
    mitigations = duplicate.events.filter(kind=events.MONITORING_STARTED.name).order_by("-seq")
    mitigated_at = mitigations.values_list(corrected_time(), flat=True).first()
    if mitigated_at is None or mitigated_at < survivor.started_at:
        return False
    setback_kinds = [events.REOPENED.name, events.RECOVERY_HALTED.name, events.FAILURE_DETECTED.name]
    setbacks = survivor.events.filter(kind__in=setback_kinds)
    return not setbacks.alias(time=corrected_time()).filter(time__gt=mitigated_at).exists()


def _update_survivor(preview: MergePreview, *, by: Principal) -> None:
    """Apply the merge to the survivor, and give it the impact history of both incidents."""
    incidents = [preview.survivor, preview.duplicate]
    history_end = preview.changes.get("resolved_at") or preview.survivor.resolved_at or database_now()
    is_either_published = any(impact_history.is_published(incident) for incident in incidents)
    # Read the histories first, because the merged severity and visibility must not apply to the past. If only one
    # incident is published, the other's past stays off the status page.
    past_periods = []
    for incident in incidents:
        past_periods += impact_history.list_past_periods(incident, history_end, becomes_visible=is_either_published)
    _apply_details(preview, by=by)
    if "started_at" in preview.changes:
        Incident.objects.filter(pk=preview.survivor.pk).update(start_source=preview.duplicate.start_source)
    _merge_affected(preview, by=by)
    impact_history.save(preview.survivor, past_periods, changed_at=history_end)


def _apply_details(preview: MergePreview, *, by: Principal) -> None:
    """Apply a merge's field changes to the surviving incident, and record each in the audit log."""
    survivor = preview.survivor
    changes = preview.changes.copy()
    severity = changes.pop("severity", None)
    state = changes.pop("state", None)
    privacy_at_risk = changes.pop("privacy_at_risk", None)
    suspect = changes.pop("suspect", None)  # the release suspected of causing the incident
    reason = f"merged with {preview.duplicate.reference}"

    # Setting the severity, even to its current value, also confirms an incident that an AI assistant declared.
    if severity or survivor.needs_confirmation:
        operations.change_severity(survivor, by=by, severity=severity or survivor.severity, reason=reason)
    if privacy_at_risk:
        # Set directly, because `set_privacy_risk` rejects a resolved incident.
        Incident.objects.filter(pk=survivor.pk).update(privacy_at_risk=True)
        record_event(
            events.PRIVACY_ASSESSED, survivor, by=by, incident=survivor, whether="at risk", because=f": {reason}"
        )
    if suspect:
        # Set directly, because `identify` would also change the incident's state.
        Incident.objects.filter(pk=survivor.pk).update(suspect=suspect)
        record_event(
            events.SUSPECTED,
            survivor,
            by=by,
            incident=survivor,
            release=suspect.version,
            because=f": {reason}",
            named_at=release_evidence.get_naming_time(preview.duplicate),  # when it was blamed in the duplicate
        )
    if state:
        advance_after_merge(survivor, state)
        survivor.save(update_fields=["state"])
        event_kind = events.MONITORING_STARTED if state == IncidentState.MONITORING else events.IDENTIFIED
        record_event(event_kind, survivor, by=by, incident=survivor)
    corrections.correct(survivor, by=by, **changes)


def _merge_affected(preview: MergePreview, *, by: Principal) -> None:
    """Add the duplicate's affected environments, components and clients to the surviving incident.

    An environment that both incidents affect gets the worse impact and the later recovery time.
    """
    scope.add_environments(preview.survivor, [row.environment for row in preview.environments], by=by)
    duplicate = preview.duplicate
    survivor = scope.lock_incident(preview.survivor)  # reloaded, with its new severity
    added_environment_ids = {row.environment_id for row in preview.environments}
    survivor_rows_by_environment = {row.environment_id: row for row in scope.list_affected_environments(survivor)}
    for duplicate_row in scope.list_affected_environments(duplicate):
        survivor_row = survivor_rows_by_environment[duplicate_row.environment_id]
        impact = duplicate_row.effective_impact
        recovered_at = duplicate_row.recovered_at or duplicate.resolved_at
        is_affected_by_both = duplicate_row.environment_id not in added_environment_ids
        if is_affected_by_both:
            impact = _get_worse(impact, survivor_row.effective_impact)
            recovered_at = _combine_recovery_times(recovered_at, survivor_row.recovered_at)

        if impact != survivor_row.effective_impact:
            # The field only stores an override. If it is blank, the impact is derived from the incident's severity.
            default_impact = IMPACT_BY_SEVERITY[survivor.severity]
            survivor_row.impact = "" if impact == default_impact else impact
            survivor_row.is_impact_inherited = not duplicate_row.has_stated_impact
        survivor_row.recovered_at = recovered_at
        survivor_row.affected_at = survivor_row.affected_at or preview.survivor.started_at  # its own start time
        merge_recoveries(survivor_row, [duplicate_row, survivor_row] if is_affected_by_both else [duplicate_row])
    _merge_components_and_clients(duplicate, survivor)


def _combine_recovery_times(first: datetime | None, second: datetime | None) -> datetime | None:
    """Return the later time, or None if the environment has not recovered from both incidents."""
    return max(first, second) if first and second else None


def _merge_components_and_clients(duplicate: Incident, survivor: Incident) -> None:
    """Copy the duplicate's affected components and clients to the surviving incident."""
    for duplicate_row in duplicate.affected.all():
        survivor_row, _ = IncidentImpact.objects.get_or_create(
            organisation_id=survivor.organisation_id,
            incident=survivor,
            component=duplicate_row.component,
            client=duplicate_row.client,
            defaults={"impact": duplicate_row.impact},
        )
        # A blank impact is derived from the incident's severity, and stays so. An explicit one takes the worse value.
        if survivor_row.impact and survivor_row.impact != duplicate_row.impact:
            duplicate_impact = duplicate_row.impact or IMPACT_BY_SEVERITY[duplicate.severity]
            survivor_row.impact = _get_worse(survivor_row.impact, duplicate_impact)
            survivor_row.save(update_fields=["impact"])


def _get_worse(*impacts: str) -> str:
    return max(impacts, key=ImpactLevel.values.index)


def _get_open_requests(incident: Incident) -> QuerySet[ApprovalRequest]:
    return ApprovalRequest.objects.filter(incident=incident, state=ApprovalState.OPEN)
