"""The state of each environment, for the overview, the service list and the release matrix."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID

from django.db.models import DateTimeField, OuterRef, Subquery
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import Visibility, filter_by_visibility, get_scope
from apps.core.database_functions import database_function
from apps.dashboard.environment_statuses import Status, get_health_status, get_rollback_status
from apps.deployments.models import PURPOSE_FIELDS, Environment, VerificationState
from apps.health.models import ReleaseObservation
from apps.health.status import Health
from apps.health.warning_kinds import HealthState
from apps.readiness.current import Readiness, get_readiness_by_environment
from apps.releases.overview import ProductionSummary, summarize_environments
from apps.releases.targets import TargetStatus
from apps.rollbacks.advice import get_run_action
from apps.rollbacks.diagnosis import (
    Advice,
    NextStep,
    Observation,
    Rule,
    StateReport,
    get_overdue_time,
    get_start_blocker,
    load_reports,
)
from apps.rollbacks.models import Rollback
from apps.rollbacks.proposals import get_proposal_url
from apps.rollbacks.states import EXCLUSIVE_STATES, RollbackState
from apps.web.decision_panel import Action

RUN_FIELDS = ("number", "state", *PURPOSE_FIELDS, "service", "target", "previous", "approval_request__state")
RUN_ENVIRONMENT_FIELDS = ("environment__live", "environment__desired", "environment__stuck_reason")  # for `is_outdated`


@dataclass(frozen=True)
class EnvironmentRow:
    """One environment. `health`, `rollback`, `report` and `start_blocker` are empty for a viewer without access."""

    environment: Environment  # annotated with `verification_ends_at`
    summary: ProductionSummary
    health: Health | None
    readiness: Readiness
    rollback: Rollback | None  # proposed or in progress
    report: StateReport
    start_blocker: str = ""  # why a pre-approved rollback would not start
    overdue_since: datetime | None = None  # the last evaluation, if no worker has made the next one

    @property
    def next_step(self) -> NextStep | None:
        return self.report.next_step

    @property
    def measured(self) -> list[Observation]:
        """The observations other than people's reports, which do not decide the health status."""
        return [observation for observation in self.report.observed if not observation.is_user_report]

    @property
    def shows_next_step(self) -> bool:
        """Whether a table names the step. The row's button already leads to an open run."""
        return self.next_step is not None and self.next_step.rule is not Rule.OPEN_RUN

    @property
    def state_url(self) -> str:
        """The URL of the environment's state panel."""
        environment = self.environment
        return reverse("releases:service", args=[environment.service.slug], query={"environment": environment.name})

    @property
    def next_step_url(self) -> str:
        step = self.next_step
        return get_run_action(step).url if step and step.rule in (Rule.OPEN_RUN, Rule.WORSE_RUN) else self.state_url

    @property
    def undo_action(self) -> Action | None:
        return get_run_action(self.next_step) if self.next_step and self.next_step.advice is Advice.UNDO else None

    @property
    def has_switch_stopped(self) -> bool:
        """Whether the host or the run has stopped switching to the release that is being rolled out."""
        environment, run = self.environment, self.rollback
        if environment.desired_id in (None, environment.live_id):
            return False
        if run and run.target_id == environment.desired_id and run.state == RollbackState.NEEDS_OPERATOR:
            return True
        return environment.host_state.is_switching is False

    @property
    def health_status(self) -> Status:
        """Its reason is what was measured, if anything was."""
        status = get_health_status(self.environment, self.health, self.summary.live_fault)
        text = " ".join(observation.text for observation in self.measured)
        return replace(status, reason=text, summary=text, has_own_notice=False) if text else status

    @property
    def health_note(self) -> str:
        """The reason for the health status, unless an observation or a notice gives it."""
        status = self.health_status
        if self.measured:
            return ""
        if status.state == HealthState.HEALTHY:
            return status.summary
        return "" if status.has_own_notice else status.reason

    @property
    def rollback_status(self) -> Status:
        return get_rollback_status(self.summary, self.readiness, has_internal_access=self.health is not None)

    @property
    def has_rollback_warning(self) -> bool:
        """Whether a table shows a warning in place of the rollback status's reason. Both do not fit on one line."""
        is_start_blocked = self.start_blocker and not self.measured and not self.rollback
        # A readiness problem is the reason for the state beside it, and also affects a manual rollback.
        return bool(self.shows_next_step or self.overdue_since or (is_start_blocked and not self.readiness.problems))

    @property
    def failed_verification_url(self) -> str:
        live = self.summary.live
        if live and live.verification_state == VerificationState.FAILED and self.summary.live_fault:
            return reverse("detection:failed_verification", args=[live.pk])
        return ""

    @property
    def verification_ends_at(self) -> datetime | None:
        """When the live release's window ends, or None once the verdict is only waiting for late metrics."""
        ends_at: datetime | None = getattr(self.environment, "verification_ends_at", None)
        return ends_at if ends_at and ends_at > timezone.now() else None

    @property
    def proposal_url(self) -> str:
        """The URL of the Roll back button. A release already rolled back elsewhere joins that rollback's incident."""
        if self.summary.live_fault == TargetStatus.ROLLED_BACK:
            return reverse("rollbacks:for_environment", args=[self.environment.pk])
        return get_proposal_url(self.environment.pk, self.summary.live)


def list_unfinished_rollbacks(organisation_id: UUID, visibility: Visibility) -> list[Rollback]:
    """Return the visible rollbacks that are in progress or could still be approved, oldest first."""
    rollbacks = Rollback.objects.filter(organisation_id=organisation_id).only(*RUN_FIELDS, *RUN_ENVIRONMENT_FIELDS)
    return filter_by_visibility(rollbacks, visibility).order_by("number").list_open()


def build_rows(
    environment_ids: Sequence[UUID],
    health_by_environment: Mapping[UUID, Health],
    rollbacks: Sequence[Rollback],
    internal_visibility: Visibility,
) -> list[EnvironmentRow]:
    """Return a row for each environment, in order. Pass only environments whose releases the viewer may see."""
    verification_end = _select_verification_end()
    environments = Environment.objects.filter(pk__in=environment_ids).annotate(verification_ends_at=verification_end)
    summaries = summarize_environments(environments.select_related("response"), expected_count=len(environment_ids))
    summaries.sort(key=lambda summary: environment_ids.index(summary.environment.pk))
    readiness_by_id = get_readiness_by_environment([summary.environment for summary in summaries], internal_visibility)
    # Show one rollback per environment. A started one sorts last, so it overwrites any proposal in the dictionary.
    started_last = sorted(rollbacks, key=lambda rollback: rollback.state in EXCLUSIVE_STATES)
    rollback_by_environment = {rollback.environment_id: rollback for rollback in started_last}

    loaded = [summary.environment for summary in summaries]
    reports = load_reports([row for row in loaded if internal_visibility.includes(get_scope(row))])

    rows = []
    for summary in summaries:
        environment = summary.environment
        has_internal_access = internal_visibility.includes(get_scope(environment))
        row = EnvironmentRow(
            environment=environment,
            summary=summary,
            health=health_by_environment[environment.pk] if has_internal_access else None,
            readiness=readiness_by_id[environment.pk],
            rollback=rollback_by_environment.get(environment.pk),
            report=reports.get(environment.pk, StateReport()),
            start_blocker=get_start_blocker(environment) if has_internal_access else "",
            overdue_since=get_overdue_time(environment) if has_internal_access else None,
        )
        rows.append(row)
    return rows


@database_function(Environment, DateTimeField())
def _select_verification_end() -> Subquery:
    observations = ReleaseObservation.objects.filter(live_period__deployment=OuterRef("live"), finished_at=None)
    return Subquery(observations.order_by("-created_at").values("ends_at")[:1])
