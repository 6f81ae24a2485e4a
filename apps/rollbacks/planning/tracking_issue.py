"""Adds a step that opens an issue for the breaking migrations that a rollback leaves in place."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from apps.deployments.models import Environment
from apps.playbooks.definition import (
    ActionStep,
    Definition,
    OnFailure,
    PlaybookKind,
    escape_braces,
    get_installed_catalogue,
)
from apps.rollbacks.planning.schema_compatibility import AppliedMigration, SchemaVerdict
from apps.rollbacks.planning.steps import sketch_steps

CREATE_ISSUE_ACTION = "tracker.create_issue"
ISSUE_STEP_NAME = "Create an issue for the compensating migration"


def add_tracking_issue_step(
    definition: Definition, environment: Environment, verdict: SchemaVerdict, values: Mapping[str, object]
) -> Definition:
    """Append a step that opens an issue for the compensating migration, if one is needed and can be opened."""
    has_issue_step = any(isinstance(step, ActionStep) and step.use == CREATE_ISSUE_ACTION for step in definition.steps)
    if definition.kind != PlaybookKind.ROLLBACK or has_issue_step or not verdict.breaking_migrations:
        return definition
    verdict = verdict.with_steps(sketch_steps(definition, values))
    if not verdict.unreversed_migrations or not _can_create_issue(environment):
        return definition
    heading = "The code was rolled back, but these migrations are still applied:"
    if verdict.steps:
        heading = "The rollback changed the database. Check whether these migrations are still applied:"
    return replace(definition, steps=(*definition.steps, _build_issue_step(verdict.unreversed_migrations, heading)))


def _can_create_issue(environment: Environment) -> bool:
    role, _, _action = CREATE_ISSUE_ACTION.partition(".")
    binding = environment.connections.filter(role=role).select_related("connection").first()
    if binding is None:
        return False
    implementations = get_installed_catalogue().get_actions(CREATE_ISSUE_ACTION)
    return any(implementation.provider == binding.connection.provider for implementation in implementations)


def _build_issue_step(breaking: Sequence[AppliedMigration], heading: str) -> ActionStep:
    role, _, action = CREATE_ISSUE_ACTION.partition(".")
    lines = [heading]
    for migration in breaking:
        reversal = f" To reverse: {migration.down}" if migration.down else ""
        explanation = migration.because  # such as "is a breaking change for older code and can be reversed"
        lines.append(f"- {migration.id} from {migration.version} {explanation}.{reversal}")
    description = escape_braces("\n".join(lines))
    return ActionStep(
        name=ISSUE_STEP_NAME,
        on_failure=OnFailure.CONTINUE,
        role=role,
        action=action,
        parameters={
            # The placeholders in braces are filled in when the step is planned or sent.
            "title": "Write compensating migrations for {target.version}",
            "description": f"{description}\n\n{{incident.title}}. {{incident.url}}",
            "priority": "urgent",
        },
    )
