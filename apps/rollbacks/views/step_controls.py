"""The viewer's forms for a run's open step. They reload with the panel and are never streamed."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property
from itertools import islice

from apps.accounts.models import Person
from apps.accounts.permission_codes import OPERATE
from apps.accounts.permissions import list_roles_with_permission
from apps.approvals.views import CARD_PREFETCHES, build_decision_context
from apps.rollbacks.interventions.open_step import OpenStep, WaitKind
from apps.rollbacks.interventions.options import StepOption, list_options
from apps.rollbacks.permissions import may_operate
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.presenters import LoadedRun
from apps.rollbacks.step_requests import SKIP_KIND, get_open_requests
from apps.rollbacks.views.manual_step_panel import build_manual_step_panel
from apps.web.decision_panel import DecisionPanel
from apps.web.requests import Request
from rollback_portal.text import join_names

MAX_NAMED_OPERATORS = 4


class HostPage(Enum):
    """The page that shows a step's controls."""

    RUN = auto()
    GROUP = auto()
    INCIDENT = auto()


@dataclass(frozen=True)
class StepControls:
    """The context of `rollbacks/_waiting_step.html` and `rollbacks/_end_monitoring.html`."""

    run: LoadedRun
    open_step: OpenStep
    can_operate: bool
    skip_option: StepOption | None  # ends a monitoring period
    approvals: list[dict[str, object]]  # the context of each open request's approval panel
    return_url: str
    page: HostPage

    @property
    def spec(self) -> StepSpec:
        return self.run.plan["steps"][self.open_step.step.position - 1]

    @property
    def is_on_run_page(self) -> bool:
        return self.page is HostPage.RUN

    @cached_property
    def manual_panel(self) -> DecisionPanel | None:
        if not self.open_step.is_manual:
            return None
        return build_manual_step_panel(
            self.run,
            self.open_step.step,
            return_url=self.return_url,
            can_operate=self.can_operate,
            is_on_run_page=self.is_on_run_page,
        )

    @property
    def prompts_for_data_loss(self) -> bool:
        """Whether the panel offers to tell stakeholders of lost data. The incident's page has its own prompt."""
        primary = self.run.effects.primary
        may_lose_data = bool(self.run.plan["losses"]) or (primary is not None and primary.kind == "data")
        return may_lose_data and self.page is not HostPage.INCIDENT

    @property
    def operator_names(self) -> str:
        """A few of the users who may complete or end the step, or ""."""
        rollback = self.run.rollback
        roles = list_roles_with_permission(rollback.organisation_id, OPERATE, rollback)
        members = Person.objects.filter(
            organisation_id=rollback.organisation_id, roles__slug__in=[role.slug for role in roles]
        )
        operators = (person for person in members.distinct().order_by("name") if may_operate(person, rollback))
        names = [person.name for person in islice(operators, MAX_NAMED_OPERATORS)]
        return join_names(names, "or") if names else ""


def build_step_controls(request: Request, run: LoadedRun, return_url: str, page: HostPage) -> StepControls | None:
    """Return None unless the run has an open step. The viewer must be allowed to open the run's page."""
    open_step = run.open_step
    if open_step is None:
        return None
    open_requests = get_open_requests([open_step.step.pk]).select_related("requester", "environment__service")
    approval_requests = list(open_requests.prefetch_related(*CARD_PREFETCHES))
    approvals = [
        {
            **build_decision_context(request, approval_request),
            "id_prefix": f"vote-{approval_request.pk}",
            "is_step_approval": approval_request.pk == open_step.step.approval_request_id,
            "step": open_step.step,
            "return_url": return_url,
        }
        for approval_request in approval_requests
    ]
    can_operate = bool(may_operate(request.person, run.rollback))
    is_skip_requested = any(approval_request.kind == SKIP_KIND for approval_request in approval_requests)
    skip_option = None
    if (
        can_operate
        and open_step.kind == WaitKind.MONITORING
        and page is not HostPage.INCIDENT
        and not is_skip_requested
    ):
        options = list_options(run.rollback, open_step.step, request.person)
        skip_option = next((option for option in options if option.name == "skip"), None)
    return StepControls(run, open_step, can_operate, skip_option, approvals, return_url, page)
