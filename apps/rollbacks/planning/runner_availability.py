"""Finds the steps of a plan whose runner cannot take jobs, whatever their provider or idempotency class."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from apps.deployments.models import Environment
from apps.providers.models import Runner, RunnerState
from apps.providers.runner_environments import get_denial
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.plan_types import StepSpec
from rollback_portal.text import pluralise

FINDING_CODE = "runner_unavailable"


@dataclass(frozen=True)
class UnavailableRunner:
    """A runner that is offline, revoked or not enrolled, and the steps that need it."""

    runner: Runner
    positions: Sequence[int]

    @property
    def state_label(self) -> str:
        return str(self.runner.state.label).lower()

    @property
    def steps_label(self) -> str:
        """The steps that need the runner: "Step 2" or "Steps 1, 3"."""
        return f"{pluralise(len(self.positions), 'Step')} {', '.join(map(str, self.positions))}"


def list_unavailable_runners(steps: Sequence[StepSpec]) -> list[UnavailableRunner]:
    """Return the runners of these steps that are not online now. One query, or none if no step has a runner."""
    unavailable_runners = []
    for runner in _load_runners(steps):
        if runner.state != RunnerState.ONLINE:
            positions = [spec["position"] for spec in steps if spec.get("runner") == str(runner.pk)]
            unavailable_runners.append(UnavailableRunner(runner, positions))
    return unavailable_runners


def list_runner_warnings(environment: Environment, steps: Sequence[StepSpec]) -> list[Finding]:
    """Return the plan's findings about unavailable runners, and about those that the environment may not use."""
    warnings = [
        f"{entry.steps_label}: runner “{entry.runner}” was {entry.state_label} when this plan was created."
        for entry in list_unavailable_runners(steps)
    ]
    for runner in _load_runners(steps):
        if denial := get_denial(runner, environment.to_ref()):
            warnings.append(denial)
    return [{"level": "warning", "text": text, "code": FINDING_CODE} for text in warnings]


def _load_runners(steps: Sequence[StepSpec]) -> list[Runner]:
    runner_ids = {spec["runner"] for spec in steps if "runner" in spec}
    return list(Runner.objects.filter(pk__in=runner_ids).defer("inventory").order_by("name")) if runner_ids else []
