"""Adds a schema repair to a plan as an ordinary SQL step, so that the rules for SQL scripts apply to it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from apps.core.exceptions import InvalidInputError
from apps.databases.sources import get_database_key
from apps.deployments.models import Environment
from apps.playbooks.definition import ActionStep, Definition, Step, escape_braces, get_installed_catalogue
from apps.providers import registry
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict
from apps.rollbacks.planning.schema_repair import LOCK_TIMEOUT_SECONDS, SchemaRepair
from rollback_portal.runner.protocol import DatabaseEngine
from rollback_portal.sdk.contract import ActionCall, find_action

ROLE = "database"
ACTION = "run_verified_script"
STEP_NAME = "Repair the database schema"
POLICY_NAME = "Schema repairs require approval"


def get_step_blocker(environment: Environment, verdict: SchemaVerdict) -> str:
    """Return why the repair cannot be a step of the plan, or "". `verdict.steps` are the playbook's database steps."""
    if not verdict.repair.repairs:
        return ""
    binding = environment.connections.filter(role=ROLE).select_related("connection").first()
    provider = registry.get_provider(binding.connection.provider) if binding else None
    if binding is None or provider is None or find_action(provider, ACTION) is None:
        return "The portal runs SQL only through an SQL connection in the Database role."
    databases = verdict.evidence.databases if verdict.evidence else ()
    # Only Postgres has repairs, and the runner may also read the connection's own database.
    database_keys = [
        database.key
        for database in databases
        if database.engine is DatabaseEngine.POSTGRES
        and not (database.hosted_name and any(map(database.mirrors, databases)))
    ]
    if database_keys != [get_database_key(binding.connection)]:
        return "The environment has several databases, and the changes may be in either."
    if verdict.steps:
        return "The playbook also changes the database, so the SQL may no longer apply."
    return " ".join(provider.validate_action(ActionCall(ACTION, _build_parameters(verdict.repair))))


def add_repair_step(definition: Definition, environment: Environment, verdict: SchemaVerdict) -> tuple[Definition, int]:
    """Return the playbook with the repair before its switch, and the step's position. Raises `InvalidInputError`."""
    if blocker := get_step_blocker(environment, verdict):
        raise InvalidInputError(
            f"The schema repair cannot be a step of this plan. {blocker} Run the SQL from the schema page manually.",
            code="repair_unavailable",
            field="repair_schema",
        )
    parameters = {
        name: escape_braces(value) if isinstance(value, str) else value  # a column name can look like a placeholder
        for name, value in _build_parameters(verdict.repair).items()
    }
    steps = list(definition.steps)
    index = next((index for index, step in enumerate(steps) if _changes_release(step)), 0)
    steps.insert(index, ActionStep(name=STEP_NAME, role=ROLE, action=ACTION, parameters=parameters))
    return replace(definition, steps=tuple(steps)), index + 1


def predict_repair_step(definition: Definition) -> Definition:
    """Return the playbook with a repair that has no SQL yet, to predict its approvers without a plan."""
    return replace(definition, steps=(ActionStep(name=STEP_NAME, role=ROLE, action=ACTION), *definition.steps))


def describe_repair_step(steps: Sequence[StepSpec], verdict: SchemaVerdict) -> None:
    """Replace the warnings about an arbitrary script with the known effect. The step stays destructive."""
    if verdict.repair_step is None:
        return
    spec = steps[verdict.repair_step - 1]
    spec["repairs_schema"] = True
    spec["airlock"] = {}
    spec["lost"] = ""
    spec["risks"] = [verdict.repair.effect]
    spec["undo"] = "Manually, with the SQL under “Database compatibility”."


def _build_parameters(repair: SchemaRepair) -> dict[str, object]:
    return {
        "script": repair.script,
        "verification_query": repair.verification_query,
        "expected_value": "t",
        "lock_seconds": LOCK_TIMEOUT_SECONDS,
        "no_copy_reason": "The script changes no rows.",
    }


def _changes_release(step: Step) -> bool:
    offers = get_installed_catalogue().get_actions(step.use) if isinstance(step, ActionStep) else ()
    return any(offer.action.serves_traffic or offer.action.changes_release for offer in offers)
