"""Decides from a plan's resolved steps and target whether it ships a new release, or restores an earlier one.

May call the hosting provider, so it must run outside a transaction.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from apps.accounts.models import Person
from apps.deployments.events import DEPLOYMENT_REGISTERED
from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition import Operation, classify_steps
from apps.releases.gate import find_latest_match
from apps.releases.tracking import fetch_host_report, get_active_pin
from apps.releases.verdicts import get_verdict
from apps.rollbacks.planning.effects import get_traits
from apps.rollbacks.planning.plan_types import PlanHeader, StepSpec, get_purpose
from apps.timeline.audit_log import get_events_about
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.capabilities.hosting import RESUME_GITOPS_ACTION

RESTORING_ACTIONS = frozenset({"redeploy", "restore_branch", "reset_branch"})  # each names a deployment or a commit


@dataclass(frozen=True)
class NewRelease:
    """What a plan ships. `deployment` is None if the portal cannot identify it, as when the run builds it."""

    deployment: Deployment | None = None


def find_new_release(
    environment: Environment,
    target: Deployment,
    header: PlanHeader,
    steps: Sequence[StepSpec],
    has_served: Callable[[Deployment, str], bool] | None = None,
) -> NewRelease | None:
    """Return the new release that the plan ships, or None if it only restores or reverts.

    A prediction passes its own `has_served`, because the default may call the host.
    """
    has_served = has_served or was_live
    deployments = _list_deployed(environment, target, header, steps)
    new_deployments = [
        deployment for deployment in deployments if not (deployment and has_served(deployment, header["requester"]))
    ]
    if len(new_deployments) > 1 or _ships_from_git(header, steps):
        return NewRelease()
    if new_deployments:
        return NewRelease(new_deployments[0])
    if not get_purpose(header).deploys_fix:
        return None

    # Whatever its steps, a roll-forward ends the pin and clears its target's rollback marks, which opens the gate.
    deployment = deployments[-1] if deployments else None
    may_ship = bool(get_verdict(deployment)) if deployment else any(get_traits(step).may_deploy for step in steps)
    return NewRelease(deployment) if may_ship or get_active_pin(environment) else None


def _list_deployed(
    environment: Environment, target: Deployment, header: PlanHeader, steps: Sequence[StepSpec]
) -> list[Deployment | None]:
    """Return the distinct deployments that the steps switch to, rebuild or restore, with None for an unknown one."""
    has_target = header["target"] != header["previous"]
    traits = [get_traits(step, header["target"] if has_target else None) for step in steps]
    operations = classify_steps(traits, assume_switch=header.get("assumes_switch", False))
    deployments: list[Deployment | None] = []
    for step, step_traits, operation in zip(steps, traits, operations, strict=True):
        parameters = step.get("parameters", {})
        name = str(parameters.get("deployment") or parameters.get("commit") or "")
        is_switch = step_traits.serves_traffic or step.get("is_untargeted_switch")
        if name and (is_switch or step_traits.action in RESTORING_ACTIONS):
            deployments.append(_find_deployment(environment, target, name))
        elif operation == Operation.ROLL_BACK or (step_traits.action == "build" and step_traits.names_target):
            deployments.append(target)
    return list(dict.fromkeys(deployments))


def _find_deployment(environment: Environment, target: Deployment, name: str) -> Deployment | None:
    """A step can name another deployment than the plan's target, for example through an input."""
    if name == target.reference or name in target.aliases:
        return target
    if deployment := environment.deployments.filter(reference=name).first():
        return deployment
    if name in (target.version, target.commit):
        return target
    return find_latest_match(environment.deployments.all(), name, "", accept_similar=False)


def _ships_from_git(header: PlanHeader, steps: Sequence[StepSpec]) -> bool:
    """Return whether the plan merges, builds or syncs code other than its target or its own revert."""
    traits = [get_traits(step, header["target"]) for step in steps]
    if any(step.promotes_build for step in traits):  # it ends a rollback, and ships all that was merged since
        return True
    actions = {get_standard_name(step.action) for step in traits}
    restored_branches = [step["parameters"].get("branch") for step in steps if step.get("action") == "restore_branch"]
    merges = [step["parameters"] for step in steps if get_standard_name(step.get("action", "")) == "merge_pull_request"]
    if not all(merge.get("reverts") or merge.get("branch") in restored_branches for merge in merges):
        return True
    reset_branches = [step["parameters"].get("branch") for step in steps if step.get("action") == "reset_branch"]
    # The plan does not say which branch a revert is merged into, so a merge exempts no build.
    target_names = (header["target"]["version"], header["target"]["commit"], *restored_branches, *reset_branches)
    branches = [step["parameters"].get("branch") for step in steps if step.get("action") == "build"]
    promotes_branch = "promote_build" in actions and any(branch not in target_names for branch in branches)
    return promotes_branch or (RESUME_GITOPS_ACTION in actions and not (merges or reset_branches))


def was_live(deployment: Deployment, requester_id: str, *, query_host: bool = True) -> bool:
    """Return whether the deployment's release has served its environment.

    Many hosts keep no such record, and the portal does not see every release. Without evidence either way, a deployment
    that is older than the latest one to go live counts as history, so that a rollback to it is not held up.
    """
    if deployment.served_at:
        return True
    served = deployment.environment.deployments.exclude(served_at=None)
    if deployment.release_id and served.filter(release=deployment.release_id).exists():
        return True
    report = fetch_host_report(deployment.environment) if query_host else None
    hosted = report.find(deployment) if report else None
    if hosted and hosted.served_production is not None:
        return hosted.served_production
    latest = served.order_by("-deployed_at").first()
    if latest is None:
        return True
    if hosted and hosted.created_at:
        return hosted.created_at <= latest.deployed_at
    if deployment.deployed_at > latest.deployed_at:
        return False
    if deployment.discovered or (deployment.confirmed and not hosted):  # the host's outage must not block a rollback
        return True
    # Whoever registers a build chooses its date, so that date alone cannot make it history.
    return deployment.created_at <= latest.created_at or _predates_portal(deployment, requester_id)


def _predates_portal(deployment: Deployment, requester_id: str) -> bool:
    """Return whether it is older than its environment, on more than the word of a requester who needs approval."""
    if deployment.deployed_at >= deployment.environment.created_at:
        return False
    registrations = get_events_about(deployment).filter(kind=DEPLOYMENT_REGISTERED.name)
    if {str(pk) for pk in registrations.values_list("actor", flat=True)} - {requester_id}:
        return True
    people = Person.objects.filter(organisation=deployment.organisation_id, created_at__lte=deployment.created_at)
    return people.count() == 1  # entered at set-up, before there was an approver to bypass
