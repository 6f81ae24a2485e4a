"""Evaluates step conditions to select a plan's steps and explain the omitted ones. Makes no provider calls."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.incidents.models import Incident
from apps.playbooks.definition import (
    CONNECTED_PREFIX,
    FACT_DESCRIPTIONS,
    Condition,
    Definition,
    Step,
    label_placeholders,
    makes_changes,
    render_name,
)
from apps.rollbacks.planning.formatting import is_irreversible
from apps.rollbacks.planning.plan_types import OmittedStepSpec, StepSpec
from apps.rollbacks.planning.schema_compatibility import AppliedMigration

ROLE_BY_CONNECTION_FACT = {
    fact: fact.removeprefix(CONNECTED_PREFIX) for fact in FACT_DESCRIPTIONS if fact.startswith(CONNECTED_PREFIX)
}


@dataclass(frozen=True)
class OmittedStep:
    """A step omitted from the plan, with the reason as a clause. `causes` has its parts, if conditions omitted it."""

    name: str
    reason: str
    causes: tuple[str, ...] = ()


class StepSelection(NamedTuple):
    """A playbook with only the steps that will run, and the steps that were left out."""

    definition: Definition
    omitted: list[OmittedStep]


def build_condition_facts(
    incident: Incident,
    live: Deployment | None,
    inputs: Mapping[str, object],
    reverted_migrations: Sequence[AppliedMigration] | None = None,
    reverted: RevertedChanges | None = None,
) -> dict[str, object]:
    """Return the values that a step's `only_if` condition can test, by name.

    `reverted_migrations` and `reverted` (environment variable changes) cover all releases that the rollback reverts.
    If the target is not known yet, omit them to use those of the live release.
    """
    return {
        **_build_release_facts(incident.environment, live, reverted_migrations, reverted),
        "incident.externally_visible": incident.externally_visible,
        "incident.severity": incident.approval_severity,
        **{f"inputs.{name}": value for name, value in inputs.items()},
    }


def predict_steps(
    definition: Definition, environment: Environment, live: Deployment | None, migrations: Sequence[AppliedMigration]
) -> Definition:
    """Return the playbook with the steps that its default inputs select. A condition on an unknown value holds."""
    facts = _build_release_facts(environment, live, migrations, None)
    facts |= {f"inputs.{spec.name}": spec.default for spec in definition.inputs if spec.default or not spec.required}
    steps = tuple(
        replace(step, only_if=tuple(test for test in step.only_if if test.qualified_fact in facts))
        for step in definition.steps
    )
    return filter_steps(replace(definition, steps=steps), facts)


def _build_release_facts(
    environment: Environment,
    live: Deployment | None,
    reverted_migrations: Sequence[AppliedMigration] | None,
    reverted: RevertedChanges | None,
) -> dict[str, object]:
    reverted = reverted or get_reverted_changes(live)
    migrations = live.migrations if live else []
    if reverted_migrations is not None:
        migrations = [vars(migration) for migration in reverted_migrations]  # dicts, like `live.migrations`
    are_reversible = bool(migrations) and all(migration.get("reversible") for migration in migrations)
    connected_roles = environment.connected_roles
    connection_facts = {fact: role in connected_roles for fact, role in ROLE_BY_CONNECTION_FACT.items()}
    return {
        "release.flags": live.flags if live else [],
        "release.env_changes": reverted.env_changes,
        "release.migrations": migrations,
        "release.destructive_migrations": any(migration.get("kind") == "destructive" for migration in migrations),
        "release.reversible_migrations": are_reversible,
        "releases.by_hand": bool(environment.host_state.is_promoted_manually),
        **connection_facts,
    }


def select_steps(definition: Definition, facts: Mapping[str, object]) -> StepSelection:
    """Return the playbook with only its applicable steps, and the omitted steps."""
    steps = [definition.steps[index] for index in sorted(_find_omitted_indexes(definition.steps, facts))]
    omitted = [_describe_omission(step, facts) for step in steps]
    return StepSelection(filter_steps(definition, facts), omitted)


def filter_steps(definition: Definition, facts: Mapping[str, object]) -> Definition:
    omitted_indexes = _find_omitted_indexes(definition.steps, facts)
    steps = tuple(step for index, step in enumerate(definition.steps) if index not in omitted_indexes)
    return replace(definition, steps=steps) if omitted_indexes else definition


def require_effective_plan(full_definition: Definition, steps: Iterable[Step], omitted: Sequence[OmittedStep]) -> None:
    """Raise `InvalidInputError` if the conditions leave only checks and notifications."""
    plan_makes_changes = any(makes_changes(step) for step in steps)
    playbook_makes_changes = any(makes_changes(step) for step in full_definition.steps)
    if plan_makes_changes or not playbook_makes_changes:
        return
    reasons = "; ".join(f"“{label_placeholders(step.name)}” because {step.reason}" for step in omitted)
    raise InvalidInputError(
        f"{full_definition.name} would make no changes in this environment. Skipped steps: {reasons}. Select "
        "another playbook.",
        field="playbook",
    )


def validate_toggles(steps: Sequence[StepSpec]) -> None:
    """Raise `InvalidInputError` if a temporary setting, such as maintenance mode, could stay on after the run ends."""
    for step in steps:
        label = f"Step {step['position']}"
        turns_on = step.get("turns_on")
        later_steps = (other for other in steps if other["position"] > step["position"])
        is_left_on = turns_on and not any(later_step.get("turns_off") == turns_on for later_step in later_steps)
        if is_left_on:
            raise InvalidInputError(
                f"{label} enables “{turns_on}”, but no later step disables it. Add a cleanup step to the playbook.",
                field="playbook",
            )

        turns_off = step.get("turns_off")
        if turns_off and (is_irreversible(step) or "approvals" in step):
            raise InvalidInputError(
                f"{label} disables “{turns_off}” and must always run, so it cannot be destructive or require "
                "approval. Edit the step in the playbook.",
                field="playbook",
            )


def serialize_omitted(omitted: Iterable[OmittedStep], values: Mapping[str, object]) -> list[OmittedStepSpec]:
    specs = []
    for step in omitted:
        spec: OmittedStepSpec = {"name": render_name(step.name, values), "because": step.reason}
        if spec["name"] != step.name:
            spec["name_template"] = step.name
        specs.append(spec)
    return specs


def _find_omitted_indexes(steps: Sequence[Step], facts: Mapping[str, object]) -> set[int]:
    """Return the indexes of the steps to omit because their conditions do not hold.

    A toggle is a temporary setting, such as maintenance mode, that one step turns on and a cleanup step turns off.
    Cleanup steps are omitted if nothing turns their toggle on. Otherwise, at least one of them is kept.
    """
    omitted = {index for index, step in enumerate(steps) if _list_failed_conditions(step, facts)}
    all_toggles = {step.enables for step in steps if step.enables}
    enabled_toggles = {step.enables for index, step in enumerate(steps) if index not in omitted}
    for toggle_name in all_toggles:
        cleanup_indexes = {index for index, step in enumerate(steps) if step.disables == toggle_name}
        if toggle_name not in enabled_toggles:
            omitted |= cleanup_indexes
        elif cleanup_indexes.issubset(omitted):  # the toggle would stay on, so ignore the cleanup steps' conditions
            omitted -= cleanup_indexes
    return omitted


def _list_failed_conditions(step: Step, facts: Mapping[str, object]) -> list[Condition]:
    return [condition for condition in step.only_if if not condition.evaluate(facts)]


def _describe_omission(step: Step, facts: Mapping[str, object]) -> OmittedStep:
    """Return the step with why it is omitted, as a clause that can follow "because"."""
    failed_conditions = _list_failed_conditions(step, facts)
    if not failed_conditions:  # the step only turns off a setting that no included step turns on
        return OmittedStep(step.name, f"“{step.disables}” is not enabled")
    causes = tuple(_describe_failed_condition(condition, facts) for condition in failed_conditions)
    return OmittedStep(step.name, " and ".join(causes), causes)


def _describe_failed_condition(condition: Condition, facts: Mapping[str, object]) -> str:
    """Describe why a step's condition does not hold. An input is named by its label in the proposal form."""
    title = condition.input_title
    is_about_input = bool(title)
    is_truthiness_test = not condition.values and not condition.negated  # such as `only_if: inputs.notify`
    if not (is_about_input and is_truthiness_test):
        negation = replace(condition, negated=not condition.negated)  # the condition is false, so its negation holds
        return negation.describe()
    is_declined = str(facts.get(condition.qualified_fact)).lower() in {"no", "false"}
    return f"the answer to “{title}” is no" if is_declined else f"“{title}” is blank"


@dataclass(frozen=True)
class RevertedChanges:
    """The setting changes and declared losses of the releases being reverted, latest release first.

    Feature flags are not included, because those of an older release may have been handled or deleted long ago.
    """

    env_changes: tuple[str | Mapping[str, object], ...] = ()
    losses: tuple[str, ...] = ()


def get_reverted_changes(live: Deployment | None, target: Deployment | None = None) -> RevertedChanges:
    """Return the environment variable changes and declared data losses of every release after `target`, up to `live`.

    Without a target, only the live release counts, and no query runs.
    """
    if live is None:
        return RevertedChanges()
    releases = [live]
    if target is not None:
        after_target = Deployment.objects.filter(environment_id=live.environment_id, deployed_at__gt=target.deployed_at)
        intermediate_releases = after_target.filter(deployed_at__lte=live.deployed_at).exclude(pk=live.pk)
        releases.extend(intermediate_releases.order_by("-deployed_at", "-pk"))

    env_changes = tuple(change for release in releases for change in release.env_changes)
    losses = [str(loss) for release in releases for loss in release.losses]
    unique_losses = tuple(dict.fromkeys(losses))
    return RevertedChanges(env_changes=env_changes, losses=unique_losses)
