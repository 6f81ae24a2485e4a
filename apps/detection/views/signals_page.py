"""View models for the signals page: watches with their last readings, pre-approvals and alert rules."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from uuid import UUID

from django.db.models import QuerySet, prefetch_related_objects

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import Principal, filter_visible_to, get_internal_visibility, get_scope, may
from apps.approvals.requests import format_approver_names, is_self_approved
from apps.core.exceptions import PermissionResult
from apps.detection import pre_approvals
from apps.detection.models import AlertRule, IncidentDetection, PreApproval, Watch
from apps.detection.monitors.trigger import AUTO, MODE_LABELS, TriggerState, get_trigger_key
from apps.detection.monitors.watches import list_triggers
from apps.detection.pre_approvals.status import NOT_RENEWABLE_CAUSES, PreApprovalState, PreApprovalStatus, load_statuses
from apps.detection.response import Forecast, forecast_environment
from apps.detection.response.forecast import forecast_verification_blocker, get_active_modes
from apps.detection.views.forms import TriggerModeForm
from apps.playbooks.definition import Trigger
from apps.playbooks.library import get_definition
from apps.playbooks.views import describe_trigger
from apps.rollbacks.diagnosis import find_response

MAX_RECENT_DETECTIONS = 10
MAX_LIVE_FORECASTS = 5
HIDDEN_BLOCKER = "The reason requires access to the internal information of this environment."


@dataclass(frozen=True)
class StartBlocker:
    reason: str
    awaits_target: bool = False


@dataclass(frozen=True)
class TriggerSummary:
    """One trigger of a watch with its current status. `state` is a value of the `signal` indicator."""

    trigger: Trigger
    last_reading: TriggerState | None
    mode: str = AUTO

    @property
    def key(self) -> str:
        return get_trigger_key(self.trigger)

    @property
    def mode_label(self) -> str:
        return MODE_LABELS[self.mode]

    @cached_property
    def mode_form(self) -> TriggerModeForm:
        return TriggerModeForm(initial={"mode": self.mode})

    @property
    def description(self) -> str:
        return describe_trigger(self.trigger)

    @property
    def state(self) -> str:
        """The trigger's state: unknown (no reading), met, high (above threshold, not yet for long enough) or calm."""
        if self.last_reading is None or self.last_reading.value is None:
            return "unknown"
        if self.last_reading.met:
            return "met"
        return "high" if self.last_reading.breach_started_at else "calm"


@dataclass(frozen=True)
class WatchSummary:
    """A watch for display: its triggers, and whether it may start automatically, approved by whom and until when."""

    watch: Watch
    triggers: Sequence[TriggerSummary]
    status: PreApprovalStatus
    approver_names: str
    ineligible_reason: str
    permission: PermissionResult
    warning: str
    verification_blocker: str  # why a failed verification starts no rollback, or ""
    awaits_pre_approval: bool  # granting the pending request would clear `verification_blocker`
    start_blocker: str  # why a failure would not start the rollback, or ""
    awaits_target: bool  # and that is only because no release is known to be good yet

    @property
    def starts_automatically(self) -> bool:
        return not self.start_blocker

    @property
    def pk(self) -> UUID:
        """The watch's primary key, used for pagination."""
        return self.watch.pk

    @property
    def requester(self) -> Person:
        return self.status.requester or self.watch.person

    @property
    def pre_approval(self) -> PreApproval | None:
        return self.status.pre_approval

    @property
    def state(self) -> str:
        """The state as the API names it: "asked", "armed", "over" (expired or for another revision), or ""."""
        if self.pre_approval is None:
            return ""
        if self.status.state is PreApprovalState.PENDING:
            return "asked"
        is_published = self.pre_approval.revision_id == self.watch.playbook.published_id
        return "armed" if is_published and self.status.state is not PreApprovalState.EXPIRED else "over"

    @property
    def is_suspended(self) -> bool:
        """Whether it is armed, but unable to start a rollback."""
        return self.state == "armed" and not self.status.is_active

    @property
    def renewal(self) -> PreApproval | None:
        """The pending request that would replace the pre-approval."""
        return None if self.status.state is PreApprovalState.PENDING else self.status.pending

    @cached_property
    def needs_renewal(self) -> bool:
        """Whether renewing would help: it has lapsed, expires soon or does not cover failed verifications."""
        pre_approval, status = self.pre_approval, self.status
        if pre_approval is None or status.pending or status.cause in NOT_RENEWABLE_CAUSES:
            return False
        return not status.is_active or not pre_approval.covers_verification or pre_approvals.is_expiring(pre_approval)

    @property
    def until(self) -> datetime | None:
        """When the pre-approval expires."""
        return self.pre_approval.until if self.pre_approval else None

    @property
    def is_self_approved(self) -> bool:
        return self.pre_approval is not None and is_self_approved(self.pre_approval.approval_request)

    @property
    def is_monitoring(self) -> bool:
        """Whether it responds to a trigger or a failed verification."""
        return not self.verification_blocker or self.has_active_trigger

    @cached_property
    def has_active_trigger(self) -> bool:
        """Whether a trigger is enabled and its metric can be read."""
        return bool(get_active_modes(self.watch))


def get_visible_watches(person: Principal) -> QuerySet[Watch]:
    """Return the active watches visible to a person, ordered by playbook. Pass them to `summarise_watches`."""
    related = ("playbook__published", "environment__service", "environment__organisation", "environment__response")
    watches = filter_visible_to(
        Watch.objects.filter(ended_at=None, environment__archived_at=None).select_related(*related), person
    )
    # Prefetching shares one instance of each owner, and with it their cached permissions.
    return watches.prefetch_related("person").order_by("playbook__name", "environment__service__name", "pk")


def summarise_watches(watches: Iterable[Watch], person: Principal) -> list[WatchSummary]:
    """Summarise watches for `person`. Each distinct user, pre-approval and watch without a public URL adds queries."""
    watch_list = list(watches)
    statuses = load_statuses(watch_list)
    approval_requests = [status.pre_approval.approval_request for status in statuses.values() if status.pre_approval]
    prefetch_related_objects(approval_requests, "votes__person")
    blockers = _load_start_blockers(watch_list, statuses)
    visibility = get_internal_visibility(person)
    for watch in watch_list:
        if blockers[watch.pk].reason and not visibility.includes(get_scope(watch.environment)):
            blockers[watch.pk] = StartBlocker(HIDDEN_BLOCKER)
    return [_build_summary(watch, statuses[watch.pk], blockers[watch.pk], person) for watch in watch_list]


def _load_start_blockers(
    watches: Sequence[Watch], statuses: Mapping[UUID, PreApprovalStatus]
) -> dict[UUID, StartBlocker]:
    """Return why each watch would not start its rollback, or "". Only an active pre-approval needs a forecast."""
    blockers = {
        watch.pk: StartBlocker(statuses[watch.pk].reason or "There is no active pre-approval.") for watch in watches
    }
    active = [watch for watch in watches if statuses[watch.pk].is_active]
    # A forecast is expensive, so a long list uses the stored one. That is a watch's own only if there is no other.
    watch_counts: Counter[UUID] = Counter()
    if len(active) > MAX_LIVE_FORECASTS:
        siblings = Watch.objects.filter(environment__in=[watch.environment_id for watch in active], ended_at=None)
        watch_counts.update(siblings.values_list("environment", flat=True))
    forecasts: dict[UUID, Forecast] = {}
    for watch in active:
        response = find_response(watch.environment) if watch_counts[watch.environment_id] == 1 else None
        if response and not response.is_woken:
            blockers[watch.pk] = StartBlocker(response.start_blocker)
            continue
        if watch.pk not in forecasts:
            forecasts |= forecast_environment(watch.environment)
        if watch.pk in forecasts:  # unless it has just ended
            blockers[watch.pk] = StartBlocker(forecasts[watch.pk].blocker, forecasts[watch.pk].awaits_target)
    return blockers


def get_visible_rules(person: Person) -> QuerySet[AlertRule]:
    """Return the active alert rules visible to a person."""
    rules = filter_visible_to(AlertRule.objects.filter(retired_at=None, environment__archived_at=None), person)
    return rules.select_related("connection", "environment__service")


def list_recent_detections(person: Person) -> list[IncidentDetection]:
    """Return the latest alarms with their verdicts."""
    detections = filter_visible_to(IncidentDetection.objects.select_related("incident__service", "reviewed_by"), person)
    detections = detections.filter(incident__merged_into=None)
    return list(detections.order_by("-raised_at")[:MAX_RECENT_DETECTIONS])


def summarise_triggers(watch: Watch) -> list[TriggerSummary]:
    """Return each trigger of a watch with its current status."""
    states = {key: TriggerState.from_json(stored) for key, stored in watch.trigger_states.items()}
    summaries = []
    for trigger in list_triggers(watch):
        key = get_trigger_key(trigger)
        mode = watch.modes.get(key, AUTO)  # off, suggest or auto
        summaries.append(TriggerSummary(trigger, states.get(key), mode))
    return summaries


def summarise_watch(watch: Watch, person: Person) -> WatchSummary:
    return summarise_watches([watch], person)[0]


def _build_summary(watch: Watch, status: PreApprovalStatus, blocker: StartBlocker, person: Principal) -> WatchSummary:
    """Build the display summary of a watch, which monitors a playbook's triggers in one environment."""
    published, pre_approval = watch.playbook.published, status.pre_approval
    is_pending = status.state is PreApprovalState.PENDING
    verification_blocker = forecast_verification_blocker(watch, pre_approval if status.allows_proposal else None)
    awaits_pre_approval = False
    if verification_blocker and status.pending:
        blocker_once_granted = forecast_verification_blocker(watch, status.pending)
        awaits_pre_approval = not blocker_once_granted
        verification_blocker = blocker_once_granted or verification_blocker
    has_no_lapse = pre_approval is None or (is_pending and status.pending is not None)
    warnings = (_get_playbook_warning(watch) if has_no_lapse else status.reason, _get_owner_warning(watch))
    return WatchSummary(
        watch=watch,
        triggers=summarise_triggers(watch),
        status=status,
        start_blocker=blocker.reason,
        awaits_target=blocker.awaits_target,
        verification_blocker=verification_blocker,
        awaits_pre_approval=awaits_pre_approval,
        warning=" ".join(warning for warning in warnings if warning),
        approver_names=format_approver_names(pre_approval.approval_request) if pre_approval else "",
        ineligible_reason=pre_approvals.get_ineligible_reason(get_definition(published)) if published else "",
        permission=may(person, PROPOSE, watch.environment),
    )


def _get_playbook_warning(watch: Watch) -> str:
    if watch.playbook.retired_at:
        return "The playbook is retired, so it is not monitored."
    if watch.playbook.file_deleted_at:
        return "The playbook was deleted in Git, so each rollback requires approval."
    return ""


def _get_owner_warning(watch: Watch) -> str:
    if may(watch.person, PROPOSE, watch.environment):
        return ""
    return (
        f"Rollbacks can no longer be proposed on behalf of {watch.person.name_with_status}. Disable monitoring and "
        "enable it again to take it over."
    )
