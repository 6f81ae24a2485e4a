"""Builds a plan's title from its most serious effect: "Roll back Portal production to v2.30.4"."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import tzinfo

from apps.accounts.models import get_organisation_time_zone
from apps.deployments.models import Environment
from apps.playbooks.definition import Operation
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.effect_types import Effect, Effects
from apps.rollbacks.planning.effects import derive_effects
from apps.rollbacks.planning.plan_types import PlanDocument
from rollback_portal.text import join_names, pluralise

MAX_TITLE_LENGTH = 300  # of `ApprovalRequest.title`
MAX_NAMED_ENVIRONMENTS = 6
RUN_NOUNS = {
    Operation.ROLL_BACK: "rollback",
    Operation.ROLL_BACK_BACKEND: "rollback",
    Operation.ROLL_BACK_CONFIGURATION: "rollback",
    Operation.ROLL_FORWARD: "roll-forward",
    Operation.RESTORE_DATA: "restore",
    Operation.REVERT_CONFIGURATION: "revert",
    Operation.REVERT_PULL_REQUEST: "revert",
    Operation.SHIP_BUILD: "hotfix",
    Operation.TURN_OFF_FLAGS: "flag change",
    Operation.TURN_ON_FLAGS: "flag change",
    Operation.CHANGE_FLAGS: "flag change",
    Operation.RESTART_SERVICE: "restart",
}


@dataclass(frozen=True)
class Title:
    """`full` names the run everywhere; `short` follows a verb on a button: "Approve" "rollback of …"."""

    full: str
    short: str


def build_title(plan: PlanDocument, playbook_name: str, zone: tzinfo, subject: str) -> Title:
    """Return a plan's full and short title, with times in `zone`. `subject` names the service and its environment."""
    title = _build_action_title(subject, plan, playbook_name, zone)
    full_title = title.full[:MAX_TITLE_LENGTH]
    if subject not in full_title:  # truncation removed the subject, so truncate further and append it
        full_title = _append_suffix(title.full, f" on {subject}")
    return Title(full_title, title.short)


def build_run_title(rollback: Rollback, plan: PlanDocument) -> Title:
    """Build a run's current title. The stored one may use older wording or a former name of the environment."""
    zone = get_organisation_time_zone(rollback.organisation)
    return build_title(
        plan, rollback.revision.playbook.name, zone, f"{rollback.service.name} {rollback.environment.name}"
    )


def get_run_noun(*plans: Effects) -> str:
    """Return what a button calls a run, or several coordinated runs: "restore" in "Cancel restore"."""
    nouns = {_get_noun(effects.primary) if effects.primary else "run" for effects in plans}
    return nouns.pop() if len(nouns) == 1 else "run"


def _get_noun(effect: Effect) -> str:
    """A playbook can do many things, so its run is named after its effect."""
    return RUN_NOUNS.get(effect.operation, "run") if effect.purpose.is_remedy else effect.purpose.noun


def format_step_request_title(rollback: Rollback, text: str) -> str:
    """Return the title of an approval request about one step: "Skip step 2: Clear the cache (Portal eu)"."""
    return _append_suffix(text, f" ({rollback.service.name} {rollback.environment.name})")


def format_environments(environments: Sequence[Environment], total_count: int) -> str:
    """Name environments by service, and count the rest: "API eu and us, Web eu and 2 more environments"."""
    named_environments = environments[:MAX_NAMED_ENVIRONMENTS]
    names_by_service: dict[str, list[str]] = defaultdict(list)
    for environment in named_environments:
        names_by_service[environment.service.name].append(environment.name)
    text = ", ".join(f"{service} {join_names(names, 'and')}" for service, names in names_by_service.items())
    unnamed_count = total_count - len(named_environments)
    if not unnamed_count:
        return text
    noun = pluralise(unnamed_count, "environment")
    return f"{text} and {unnamed_count} more {noun}" if text else f"{unnamed_count} {noun}"


def _append_suffix(text: str, suffix: str) -> str:
    """Append `suffix`, and shorten `text` if the result would be too long to store."""
    return text[: MAX_TITLE_LENGTH - len(suffix)] + suffix


def _build_action_title(subject: str, plan: PlanDocument, playbook_name: str, zone: tzinfo) -> Title:
    """Name the plan after its most serious effect, or else after its playbook."""
    effects = derive_effects(plan, zone)
    effect, release = effects.primary, effects.release
    if effect and release and effect is not release and effect.positions == release.positions:  # a restore point
        verb = "Undo restore: return" if "undoes" in plan else "Return"
        return Title(f"{verb} {subject} to {release.value} and its database {effect.value}", f"restore of {subject}")
    if effect is None or not effect.wording.title:
        return Title(f"{playbook_name} on {subject}", f"{playbook_name} on {subject}")
    values = {"subject": subject, "value": effect.value}
    return Title(effect.wording.title.format_map(values), effect.wording.short_title.format_map(values))
