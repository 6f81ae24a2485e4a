"""What the checks of one environment share: the rollback that would be proposed now."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from uuid import UUID

from django.db.models import prefetch_related_objects
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.rules import get_participants
from apps.core.exceptions import InvalidInputError
from apps.core.task_isolation import process_each
from apps.deployments.models import Deployment, Environment
from apps.incidents.models import Incident
from apps.playbooks.definition import ActionStep, CheckStep, Definition, OnFailure, Step
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.results import CheckResult
from apps.readiness.stored_results import parse_results
from apps.releases.targets import Target, check_default_target, list_targets
from apps.releases.tracking import HostReport, apply_host_report, fetch_host_report
from apps.rollbacks.advice import PlanPreview, build_anonymous_requester, build_unsaved_incident, preview_plan
from apps.rollbacks.planning import choose_target, get_playbook_name, needs_target, select_default_playbook

HOST_TIMEOUT_SECONDS = 10.0
MAX_SMALL_TEAM_SIZE = 2


@dataclass(frozen=True)
class CheckContext:
    """The default target and the default playbook. Each is None if the environment has none.

    - `target` is also None if the playbook keeps the live release.
    - `targets`: the candidates from which `target` was chosen, newest first.
    - `is_requested`: a user asked for this evaluation, so a check should not reuse cached results.
    - `is_offline`: no provider may be called, so there is no plan.
    - `earlier_results`: the results of the checks that have already run.
    - `root_causes`: maps a cause to the underlying one that a check has found. Results are reported with the latter.
    - `rate_limited_ids`: the connections whose rate limit one of the playbook's checks has hit.
    """

    environment: Environment
    target: Deployment | None
    definition: Definition | None
    now: datetime
    revision: Revision | None = None
    host_report: HostReport | None = None
    is_requested: bool = False
    is_offline: bool = False
    targets: list[Target] = field(default_factory=list)
    earlier_results: list[CheckResult] = field(default_factory=list)
    root_causes: dict[str, str] = field(default_factory=dict)
    rate_limited_ids: set[str] = field(default_factory=set)

    @cached_property
    def stored(self) -> EnvironmentReadiness:
        """What the previous evaluation stored. Empty before the first one."""
        return EnvironmentReadiness.objects.filter(environment=self.environment).first() or EnvironmentReadiness()

    def find_previous_result(self, fingerprint: str) -> CheckResult | None:
        results = (entry.result for entry in parse_results(self.stored.results))
        return next((result for result in results if result.fingerprint == fingerprint), None)

    @cached_property
    def steps(self) -> list[Step]:
        """The steps that would run now. Without a plan, those that have no condition."""
        if self.plan is None:
            return [step for step in self.definition.steps if not step.only_if] if self.definition else []
        # An action over an empty list, such as the flags of a release without any, sends no request.
        empty_step_names = {get_playbook_name(spec) for spec in self.plan.steps if spec.get("parts") == []}
        return [step for step in self.plan.definition.steps if step.name not in empty_step_names]

    @cached_property
    def requester(self) -> Person:
        """The unsaved person on whose behalf the rollback is planned."""
        return build_anonymous_requester(self.environment.organisation)

    @cached_property
    def incident(self) -> Incident:
        """An unsaved incident that starts now."""
        return build_unsaved_incident(self.environment, by=self.requester, now=self.now)

    @cached_property
    def keeps_release(self) -> bool:
        """Whether the playbook leaves the live release in place, and so needs no target."""
        return bool(self.definition and self.environment.live and not needs_target(self.definition, self.environment))

    @property
    def needs_download(self) -> bool:
        """Whether planning would download the target to the server, which a readiness check must not do."""
        hosted = self.host_report.find(self.target) if self.host_report and self.target else None
        return bool(hosted and hosted.needs_download)

    @property
    def plan(self) -> PlanPreview | None:
        """The planner's result, or None without a playbook or target. The first access reads from the providers."""
        return next(iter(self._planning_outcomes), None)

    @property
    def has_planning_failed(self) -> bool:
        """Whether the planner raised an internal error. It is logged, and the checks continue without a plan."""
        return not self._planning_outcomes

    @cached_property
    def _planning_outcomes(self) -> list[PlanPreview | None]:
        """The planner's result as a one-item list, or an empty list if it raised an error."""
        return process_each([self.environment], self._plan_rollback)

    def _plan_rollback(self, environment: Environment) -> PlanPreview | None:
        """Preview the default rollback, or return None without a playbook or a target."""
        # A playbook that does not switch releases is planned against the live one.
        target = environment.live if self.keeps_release else self.target
        if self.is_offline or self.revision is None or target is None:
            return None
        # If the target release is not on the server, planning its steps would download it, so leave them unresolved.
        return preview_plan(
            self.incident, self.revision, target, requester=self.requester, plans_target=not self.needs_download
        )

    @property
    def service_url(self) -> str:
        """The path of the service's page, which lists the environment's releases."""
        return reverse("releases:service", args=[self.environment.service.slug], fragment="deployments")

    @property
    def settings_url(self) -> str:
        """The path of the environment's settings, where its connections are selected."""
        return reverse("deployments:change_environment", args=[self.environment.service.slug, self.environment.name])


def is_required(step: Step) -> bool:
    """Return whether the rollback fails if the step does. An operator may accept a failed check that asks them."""
    if isinstance(step, CheckStep):
        return step.on_failure not in (OnFailure.CONTINUE, OnFailure.ASK)
    return isinstance(step, ActionStep) and step.on_failure != OnFailure.CONTINUE


def is_small_team(organisation_id: UUID) -> bool:
    """Return whether the team is too small to staff every role and an on-call schedule."""
    return get_participants(organisation_id).count() <= MAX_SMALL_TEAM_SIZE


def build_context(environment: Environment, *, is_requested: bool = False) -> CheckContext:
    """Return the input of the readiness checks: the playbook and the target that a rollback would use now.

    Polls the host and the registries, so call it outside a transaction. `is_requested` means that a user asked for the
    check, so cached image results are not used.
    """
    host_report = fetch_host_report(environment, within_seconds=HOST_TIMEOUT_SECONDS, refresh=True)
    if host_report:
        environment = apply_host_report(environment, host_report)
        prefetch_related_objects([environment], "connections__connection")
        check_default_target(environment, host_report, refresh=is_requested)

    # Selecting the playbook and the target needs the context, so both are filled in afterwards.
    context = CheckContext(
        environment,
        target=None,
        definition=None,
        now=timezone.now(),
        host_report=host_report,
        is_requested=is_requested,
    )
    context = _add_playbook(context)
    if context.keeps_release:  # the playbook leaves the live release in place, so it needs no target
        return context
    targets = list_targets(environment, context.now)
    # Take the best target even if a proposal would not default to it, so that the checks can say why.
    candidate = choose_target(environment, candidates=targets).candidate
    return replace(context, targets=targets, target=candidate.deployment if candidate else None)


def build_offline_context(environment: Environment) -> CheckContext:
    """Return a context with the default playbook, but no target or plan. It may be used in a transaction."""
    return _add_playbook(CheckContext(environment, target=None, definition=None, now=timezone.now(), is_offline=True))


def _add_playbook(context: CheckContext) -> CheckContext:
    revision = _select_revision(context.incident)
    return replace(context, revision=revision, definition=get_definition(revision)) if revision else context


def _select_revision(incident: Incident) -> Revision | None:
    try:
        return select_default_playbook(incident)
    except InvalidInputError:  # no playbook can run in the environment
        return None
