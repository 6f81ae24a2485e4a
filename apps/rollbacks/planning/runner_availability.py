"""Finds the steps of a plan whose runner cannot take jobs, whatever their provider or idempotency class."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from apps.deployments.models import Environment
from apps.playbooks.definition import OnFailure
from apps.playbooks.printing import build_runner_settings, format_local_rollback, is_runner_hosted
from apps.providers.models import Connection, Runner
from apps.providers.registry import get_provider
from apps.providers.runner_environments import get_denial
from apps.providers.runners import describe_unsupported_version
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.errors import StepRejectedError
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.states import StepKind
from rollback_portal.text import pluralise

FINDING_CODE = "runner_unavailable"


@dataclass(frozen=True)
class UnavailableRunner:
    """A runner that is offline, outdated, revoked or not enrolled, and the steps that need it."""

    runner: Runner
    positions: Sequence[int]

    @property
    def state_label(self) -> str:
        return "outdated" if self.runner.is_outdated else str(self.runner.state.label).lower()

    @property
    def steps_label(self) -> str:
        """The steps that need the runner: "Step 2" or "Steps 1, 3"."""
        return f"{pluralise(len(self.positions), 'Step')} {', '.join(map(str, self.positions))}"


def list_unavailable_runners(steps: Sequence[StepSpec]) -> list[UnavailableRunner]:
    """Return the runners of these steps that cannot take jobs. One query, or none if no step has a runner."""
    unavailable_runners = []
    for runner in _load_runners(steps):
        if not runner.is_available:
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


def iter_outdated_runner_errors(
    steps: Sequence[StepSpec], connections: Mapping[str, Connection]
) -> Iterator[StepRejectedError]:
    """Yield a refusal for each outdated runner that a required step uses. `connections` is keyed by role."""
    required_steps = [spec for spec in steps if "runner" in spec and _is_required(spec)]
    for runner in _load_runners(required_steps):
        if not runner.is_outdated:
            continue
        runner_steps = [spec for spec in required_steps if spec["runner"] == str(runner.pk)]
        spec = next((spec for spec in runner_steps if spec.get("changes_release")), runner_steps[0])
        connection = connections[spec["role"]]
        reason = describe_unsupported_version(runner)
        if spec.get("changes_release") and is_runner_hosted(connection.provider):
            reason += f" You can also switch without the portal. {_describe_local_rollback(runner, connection, spec)}"
        yield StepRejectedError(
            spec["position"],
            reason,
            connection_id=str(connection.pk),
            is_access_failure=True,
            code="runner_outdated",
            step_name=spec["name"],
        )


def _is_required(spec: StepSpec) -> bool:
    """Return whether the run cannot succeed without the step. An operator may accept a failed check that asks them."""
    if spec["kind"] == StepKind.CHECK:
        return spec["on_failure"] not in (OnFailure.CONTINUE, OnFailure.ASK)
    return spec["on_failure"] != OnFailure.CONTINUE


def _describe_local_rollback(runner: Runner, connection: Connection, spec: StepSpec) -> str:
    name = str(connection.settings.get("target", "")).strip()
    target = runner.inventory.get(get_provider(connection.provider).runner_kind, {}).get(name, {})
    settings = {"target": name, **build_runner_settings(runner.name, runner.hostname, target)}
    return format_local_rollback(connection.provider, settings, str(spec["parameters"].get("deployment", "")))


def _load_runners(steps: Sequence[StepSpec]) -> list[Runner]:
    runner_ids = {spec["runner"] for spec in steps if "runner" in spec}
    return list(Runner.objects.filter(pk__in=runner_ids).defer("inventory").order_by("name")) if runner_ids else []
