"""Builds a plan's title from its action, environment and value: "Roll back Portal production to v2.30.4".

A plan with several effects is named after the most serious: data, then the release, a variable, code, another
deployment, flags, the cache.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, tzinfo

from apps.accounts.time_zones import get_organisation_time_zone
from apps.approvals.rules.slots import join_names
from apps.deployments.models import Environment
from apps.deployments.versions import SHORT_COMMIT_LENGTH
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import DeploymentRef, PlanDocument, StepSpec
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.capabilities.hosting import RESUME_GITOPS_ACTION

Steps = Sequence[StepSpec]

DATA_ROLES = frozenset({"database", "backend"})  # roles that store data
FLAG_STATE_BY_ACTION = {"flags_off": "off", "flags_on": "on"}
MAX_TITLE_LENGTH = 300  # of `ApprovalRequest.title`
MAX_NAMED_ENVIRONMENTS = 6
TITLE_COMMIT_LENGTH = 12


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
    noun = "environment" if unnamed_count == 1 else "environments"
    return f"{text} and {unnamed_count} more {noun}" if text else f"{unnamed_count} {noun}"


def overwrites_data(step: StepSpec) -> bool:
    """Return True if the plan step replaces current data."""
    is_destructive = step["kind"] == "action" and step["role"] in DATA_ROLES and step["risk"] == "destructive"
    return is_destructive and not step.get("repairs_schema")


def _append_suffix(text: str, suffix: str) -> str:
    """Append `suffix`, and shorten `text` if the result would be too long to store."""
    return text[: MAX_TITLE_LENGTH - len(suffix)] + suffix


def _build_action_title(subject: str, plan: PlanDocument, playbook_name: str, zone: tzinfo) -> Title:
    """Name the plan after its most serious effect, or else after its playbook."""
    action_steps = [step for step in plan["steps"] if step["kind"] == "action"]
    return (
        _build_data_title(subject, action_steps, zone)
        or _build_gitops_title(subject, action_steps)
        or _build_release_title(subject, plan)
        or _build_variable_title(subject, action_steps, plan["target"])
        or _build_code_title(subject, action_steps)
        or _build_deployment_title(subject, action_steps, playbook_name)
        or _build_flags_title(subject, action_steps)
        or _build_cache_title(subject, action_steps)
        or Title(f"{playbook_name} on {subject}", f"{playbook_name} on {subject}")
    )


def _build_data_title(subject: str, steps: Steps, zone: tzinfo) -> Title | None:
    """Return a title for a plan that overwrites data, or None. It names the restore point, or else the step."""
    destructive_steps = [step for step in steps if overwrites_data(step)]
    for step in destructive_steps:
        # "airlock" is the stored key for data loss previews. A restore loses the data after its restore point.
        for preview in step.get("airlock", {}).values():
            if preview["lost_from"]:
                restore_point = datetime.fromisoformat(preview["lost_from"])
                restore_time = _format_time(restore_point.astimezone(zone))
                return Title(f"Restore {subject} data to {restore_time}", f"restore of {subject}")
    if not destructive_steps:
        return None
    return Title(f"Change {subject} data ({destructive_steps[0]['name']})", f"data change on {subject}")


def _build_gitops_title(subject: str, steps: Steps) -> Title | None:
    resumes_gitops = any(step["action"] == RESUME_GITOPS_ACTION for step in steps)
    return Title(f"Hand control of {subject} back to Git", f"sync of {subject} from Git") if resumes_gitops else None


def _build_release_title(subject: str, plan: PlanDocument) -> Title | None:
    """Name the version that goes live, if an automated or manual step deploys it."""
    target = plan["target"]
    if not any(_deploys_target(step, target) for step in plan["steps"]):
        return None
    destination = target["version"]
    if plan["kind"] == "forward":
        return Title(f"Roll {subject} forward to {destination}", f"roll-forward of {subject}")
    if plan.get("configuration_only"):
        return Title(
            f"Roll back {subject} to {destination} (configuration only)", f"configuration rollback of {subject}"
        )
    return Title(f"Roll back {subject} to {destination}", f"rollback of {subject}")


def _deploys_target(step: StepSpec, target: DeploymentRef) -> bool:
    if step.get("serves_traffic"):
        return True
    return can_change_release(step) and _mentions_target(step, target)


def _build_variable_title(subject: str, steps: Steps, target: DeploymentRef) -> Title | None:
    """Return the full and short title for the first step that reverts an environment variable, or None."""
    for step in steps:
        if get_standard_name(step["action"]) == "roll_back_variable":
            name = step["parameters"]["variable"]
            value = f"its value in {target['version']}" if _mentions_target(step, target) else "its previous value"
            return Title(f"Revert {name} on {subject} to {value}", f"revert of {name} on {subject}")
    return None


def _build_code_title(subject: str, steps: Steps) -> Title | None:
    """Return the full and short title for the first step that resets a branch or reverts a pull request, or None."""
    for step in steps:
        parameters = step["parameters"]
        if step["action"] == "reset_branch":
            commit = str(parameters["commit"])[:TITLE_COMMIT_LENGTH]
            return Title(f"Reset the {subject} branch to {commit}", f"reset of the {subject} branch")
        pull_request = parameters.get("reverts") or parameters.get("pull_request")
        if pull_request:
            # The value may be a URL, in which the last number identifies the pull request.
            numbers = re.findall(r"\d+", str(pull_request))
            number = numbers[-1] if numbers else pull_request
            return Title(f"Revert #{number} on {subject}", f"revert of #{number} on {subject}")
    return None


def _build_deployment_title(subject: str, steps: Steps, playbook_name: str) -> Title | None:
    """Name the plan after its playbook if it deploys something other than its target, or return None."""
    if not any(map(can_change_release, steps)):
        return None
    return Title(f"{playbook_name} on {subject}", f"{playbook_name} on {subject}")


def _build_flags_title(subject: str, steps: Steps) -> Title | None:
    """Return a title for the first step that turns feature flags on or off, or None. Its "parts" are the flags."""
    for step in steps:
        if step["action"] in FLAG_STATE_BY_ACTION and step["parts"]:
            flags = step["parts"]
            flags_text = f"flag {flags[0]}" if len(flags) == 1 else f"{len(flags)} flags"
            flag_state = FLAG_STATE_BY_ACTION[step["action"]]
            return Title(
                f"Turn {flag_state} {flags_text} on {subject}", f"turning {flag_state} {flags_text} on {subject}"
            )
    return None


def _build_cache_title(subject: str, steps: Steps) -> Title | None:
    clears_cache = any(step["action"] in {"delete_prefix", "flush"} for step in steps)
    return Title(f"Clear the {subject} cache", f"cache purge on {subject}") if clears_cache else None


def _format_time(local_time: datetime) -> str:
    zone_name = f"{local_time:%Z}"
    if not zone_name or zone_name.startswith(("+", "-")):  # a zone without an abbreviation is an offset
        zone_name = f"UTC{zone_name}"
    return f"{local_time.day} {local_time:%b %Y, %H:%M} {zone_name}"


def can_change_release(step: StepSpec) -> bool:
    """Return True if a different release may be live after this step, as with a build or any manual step."""
    return step["kind"] == "human" or bool(step.get("changes_release"))


def _mentions_target(step: StepSpec, target: DeploymentRef) -> bool:
    """Return True if the step refers to the target by reference, version or commit."""
    step_text = json.dumps([step.get("parameters"), step.get("instructions")], ensure_ascii=False)
    for identifier in (target["reference"], target["version"], target["commit"]):
        # Match only the whole identifier, so that "v1.2" is not found in "v1.2.3" or "v1.2-rc".
        if identifier and re.search(rf"(?<![\w.-]){re.escape(identifier)}(?![\w-]|\.\d)", step_text):
            return True

    # The step may abbreviate the commit hash differently, so also match any hash with the same first characters.
    short_commit = target["commit"][:SHORT_COMMIT_LENGTH].lower()
    if len(short_commit) != SHORT_COMMIT_LENGTH:  # the target's commit is missing or too short
        return False
    return re.search(rf"\b{re.escape(short_commit)}[0-9a-f]*\b", step_text.lower()) is not None
