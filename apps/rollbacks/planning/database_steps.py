"""Finds the steps of a plan that change the database, and what each is known to reverse. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum

from apps.deployments.models import NOTIFICATION_ROLES
from apps.playbooks.definition import DATA_ROLES, RESTORE_ACTIONS, OnFailure, is_restore, iter_nested_names
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.shared.migration_tables import MIGRATION_REVERTED_CHECK, is_same_migration
from rollback_portal.sdk.shared.restore_points import RESTORE_RELEASE
from rollback_portal.sdk.timestamps import parse_timestamp

AVAILABILITY_ACTIONS = frozenset({"pause", "unpause"})  # they leave the schema as it is
UNRESTRICTED_ACTIONS = frozenset({"dispatch_workflow", "dispatch_unmarked", "request", "send", "set", "run"})
NON_DATA_ROLES = NOTIFICATION_ROLES | {"flags", "cache"}
MAX_MIGRATION_LEAD = timedelta(minutes=30)  # a pipeline migrates the database before it deploys the release


class ReversalKind(Enum):
    """Why a step counts. Each value is a sentence about the step and the migrations."""

    DECLARATION = "Step {position} declares that it reverses {names}."
    CHECK = "Step {position} checks that the database no longer has {names}."
    RESTORE = "Step {position} restores the database to a time before the release of {names}."


@dataclass(frozen=True)
class Reversal:
    """A step that reverses the migrations with these `names`, or those after `restore_time`.

    `awaits_input` is set in a prediction, if that depends on an input that has no value yet.
    """

    position: int
    kind: ReversalKind
    names: tuple[str, ...] = ()
    restore_time: datetime | None = None
    awaits_input: bool = False

    def select_reversed(self, release_times: dict[str, datetime | None]) -> set[str]:
        """Return the IDs of the migrations that the step reverses, given when each was first released."""
        if self.restore_time:
            cutoff = self.restore_time + MAX_MIGRATION_LEAD
            return {migration_id for migration_id, time in release_times.items() if time and time >= cutoff}
        reversed_ids = set()
        for name in self.names:
            matches = [migration_id for migration_id in release_times if is_same_migration(migration_id, name)]
            if name in matches:
                reversed_ids.add(name)
            elif len(matches) == 1:  # a numeric prefix can match several
                reversed_ids.update(matches)
        return reversed_ids


def find_database_steps(steps: Sequence[StepSpec]) -> tuple[int, ...]:
    """Return the positions of the steps that change or restore the database, other than a schema repair."""
    return tuple(step["position"] for step in steps if _changes_database(step) or "reverses_migrations" in step)


def find_restore_step(steps: Sequence[StepSpec]) -> StepSpec | None:
    """Return the step that restores a point together with its release. A plan has at most one."""
    return next((step for step in steps if step.get("action") == RESTORE_RELEASE.name), None)


def list_reversals(steps: Sequence[StepSpec]) -> tuple[Reversal, ...]:
    """Return what the steps reverse. A step does not count if the run continues after its failure."""
    reversals: list[Reversal] = []
    for index, step in enumerate(steps):
        position = step["position"]
        is_data_restore = _changes_database(step) and get_standard_name(step["action"]) in RESTORE_ACTIONS
        if is_data_restore or step.get("restores"):
            reversals.clear()  # it overwrites the work of the earlier steps
        if step["on_failure"] == OnFailure.CONTINUE:
            continue
        if is_data_restore:
            time, awaits_input = _get_restore_time(step), _awaits_input(step["parameters"])
            reversals.append(Reversal(position, ReversalKind.RESTORE, (), time, awaits_input and not time))
        if names := step.get("reverses_migrations"):
            reversals.append(Reversal(position, ReversalKind.DECLARATION, tuple(names), None, _awaits_input(names)))
        elif (name := _get_checked_migration(step)) and _can_rely_on_check(steps[:index]):
            reversals.append(Reversal(position, ReversalKind.CHECK, (name,), None, _awaits_input(name)))
    return tuple(reversals)


def can_write_data(spec: StepSpec) -> bool:
    """Return True if the step may write to a database: directly, or through a workflow, request or manual work."""
    if spec["kind"] == StepKind.MANUAL and "action" not in spec:
        # Rely on the risk and the restore that the playbook declares.
        return spec.get("risk", "safe") != "safe" or bool(spec.get("restores"))
    if "action" not in spec or spec["risk"] == "safe" or spec["role"] in NON_DATA_ROLES:
        return False
    if spec["action"] in UNRESTRICTED_ACTIONS:  # these run an arbitrary workflow, request or command
        return True
    acts_on_data_store = spec["role"] in DATA_ROLES  # `role` is what the step's connection is used for
    only_deploys_code = spec.get("changes_release")
    return acts_on_data_store and not only_deploys_code


def _changes_database(step: StepSpec) -> bool:
    if "action" not in step or step["action"] in AVAILABILITY_ACTIONS or step.get("repairs_schema"):
        return False
    # The role matters, because `is_restore` also matches actions such as `flags.restore_targeting`.
    acts_on_database = step["role"] in DATA_ROLES or step["action"] == RESTORE_RELEASE.name
    return acts_on_database and is_restore(step["role"], step["action"], step["risk"])


def _get_restore_time(step: StepSpec) -> datetime | None:
    """Return the time that the step names, or else that of its backup according to the provider."""
    if time := step["parameters"].get("time"):
        return parse_timestamp(time)
    if get_standard_name(step["action"]) == "restore_preserved":  # its loss starts earlier than the state it restores
        return None
    return parse_timestamp(next((preview["lost_from"] for preview in step.get("airlock", {}).values()), None))


def _get_checked_migration(step: StepSpec) -> str:
    check = step.get("check", {})
    if get_standard_name(check.get("name", "")) != MIGRATION_REVERTED_CHECK.name:
        return ""
    return str(check["parameters"].get("migration", "")).strip()


def _can_rely_on_check(earlier_steps: Sequence[StepSpec]) -> bool:
    """Return whether a check guards the switch, or else follows a step that can have reverted the migration."""
    if any(step["kind"] == StepKind.MANUAL or can_write_data(step) for step in earlier_steps):
        return True
    return not any(step.get("serves_traffic") or step.get("changes_release") for step in earlier_steps)


def _awaits_input(value: object) -> bool:
    return any(name.startswith("inputs.") for name in iter_nested_names(value))
