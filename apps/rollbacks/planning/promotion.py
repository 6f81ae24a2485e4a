"""Adds a promotion to a plan that changes the production branch while a rollback keeps new builds from going live.

The build does not exist yet, so the step names it by the step that produces its commit. `engine.promotion` finds it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from django.db.models import Q

from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition import (
    BRANCH_ACTIONS,
    ActionStep,
    CheckStep,
    Definition,
    GateStep,
    OnFailure,
    PromotionStep,
    Step,
)
from apps.providers import registry
from apps.releases.identity import ReleaseIdentity
from apps.releases.tracking import fetch_host_report, get_active_pin, get_hosting_connection
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.availability import UnavailableStep, call_adapter
from apps.rollbacks.planning.effects import name_pull_request
from apps.rollbacks.planning.provider_state import PartReading
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.capabilities.commits import SupportsCommitComparison
from rollback_portal.sdk.capabilities.hosting import RESUME_GITOPS_ACTION
from rollback_portal.sdk.contract import Provider, find_action
from rollback_portal.sdk.shared.code_hosts import CODE_ROLE
from rollback_portal.sdk.shared.hosting.actions import HOLD_RELEASES, PROMOTE, ROLLBACK
from rollback_portal.sdk.shared.hosting.base import BaseHostingProvider
from rollback_portal.sdk.shared.hosting.state import RestorePoint

HOSTING_ROLE = "hosting"
BLOCKED_FINDING_CODE = "releases_blocked"
PROMOTING_ACTIONS = frozenset({PROMOTE.name, "promote_build", RESUME_GITOPS_ACTION})
TYPICAL_BUILD_SECONDS = 120
MIN_TIMEOUT_SECONDS = 600


def add_promotion_step(definition: Definition, environment: Environment) -> Definition:
    """Return the playbook with a promotion, if its build would not go live without one. Calls no provider."""
    steps = list(definition.steps)
    actions = [_get_action(step) for step in steps]
    # A playbook with its own switch has already decided what serves when it ends.
    if BRANCH_ACTIONS.isdisjoint(actions) or {ROLLBACK.name, "switch_alias", *PROMOTING_ACTIONS}.intersection(actions):
        return definition
    host = _find_blocking_host(environment)
    # Argo CD and Flux often deploy a commit of another repository, which approvers must see in a plan of its own.
    if host is None or environment.host_state.is_gitops_suspended or not find_action(host, PROMOTE.name):
        return definition

    index = max(index for index, action in enumerate(actions) if action in BRANCH_ACTIONS) + 1
    timeout_seconds = MIN_TIMEOUT_SECONDS
    if check := _find_replacement_check(steps[index:]):
        index = steps.index(check, index)
        timeout_seconds = max(timeout_seconds, check.timeout_seconds or check.check.within_seconds)
    else:
        while index < len(steps) and _precedes_deployment(steps[index]):
            index += 1
        if any(step.approvals for step in steps[index:]):  # that approval may be for a manual promotion
            return definition
    promotion = PromotionStep(
        name="Promote the new build",
        role=HOSTING_ROLE,
        action=PROMOTE.name,
        parameters={"deployment": "new-build"},
        on_failure=OnFailure.ASK,
        expected_seconds=TYPICAL_BUILD_SECONDS,
        timeout_seconds=timeout_seconds,
    )
    return replace(definition, steps=(*steps[:index], promotion, *steps[index:]))


def list_blocked_build_warnings(definition: Definition, environment: Environment) -> list[Finding]:
    """Warn if the plan expects a new build to go live, although the host blocks it and no step promotes it."""
    actions = {_get_action(step) for step in definition.steps}
    rolls_back = ROLLBACK.name in actions
    expects_build = _find_replacement_check(definition.steps) or (actions & BRANCH_ACTIONS and not rolls_back)
    if not expects_build or actions & PROMOTING_ACTIONS:
        return []
    host = _find_blocking_host(environment, rolls_back=rolls_back)
    if host is None:
        return []
    button = "Hand control back to Git" if environment.host_state.is_gitops_suspended else "Roll forward"
    text = (
        f"{host.name} blocks new releases after a rollback, and the portal does not promote the new build in this "
        f"run. If it does not go live, skip any step that waits for it, and then select “{button}” on the service's "
        "page."
    )
    return [Finding(level="warning", code=BLOCKED_FINDING_CODE, text=text)]


def complete_promotion(
    environment: Environment, readings: Sequence[PartReading], unavailable: Mapping[int, UnavailableStep]
) -> dict[int, UnavailableStep]:
    """Fill in the plan's promotion, if any. Return it by position if a person must perform it. Calls providers."""
    promotion = next((reading for reading in readings if reading.spec.get("promotes_build")), None)
    sources = [reading for reading in readings if get_standard_name(reading.call.action) in BRANCH_ACTIONS]
    if promotion is None or not sources:  # a preview omits a step whose input is missing
        return {}
    spec, source = promotion.spec, sources[-1]
    position = spec["commit_from"] = source.spec["position"]
    spec["parameters"] |= RestorePoint(is_held=bool(environment.host_state.is_promoted_manually)).serialize()
    promotion.call = replace(promotion.call, parameters=spec["parameters"])
    rolled_back = find_rolled_back_release(environment)
    if "commit" not in source.call.parameters:  # a reset leaves nothing newer on the branch
        name = rolled_back.version if rolled_back else "the rolled-back release"
        spec["risks"] = [
            f"The new build ends the rollback and ships the whole branch, including any part of {name} that is not "
            "reverted or fixed"
        ]

    reason = _describe_unrelated_revert(sources, rolled_back, environment.live)
    if position in unavailable:
        reason = reason or f"It needs the result of step {position}, which is manual."
    reason = reason or _describe_host_limit(environment, promotion.provider)
    return {spec["position"]: UnavailableStep(reason, promotion.access)} if reason else {}


def find_rolled_back_release(environment: Environment) -> Deployment | None:
    """Return the latest deployment that the rollback in effect took out of service, or None."""
    pin = get_active_pin(environment)
    if pin is None:
        return None
    is_reverted = Q(rolled_back_to=pin.deployment) | Q(deployed_at__gt=pin.deployment.deployed_at)
    return environment.deployments.filter(is_reverted).exclude(rolled_back_by="").order_by("-deployed_at").first()


def _describe_unrelated_revert(
    sources: Sequence[PartReading], rolled_back: Deployment | None, live: Deployment | None
) -> str:
    """Return a sentence if the plan is known to revert none of the changes that were rolled back, or ""."""
    provider, access = sources[0].provider, sources[0].access
    only_reverts = all(source.call.parameters.get("reverts") for source in sources)
    if not (only_reverts and rolled_back and live and isinstance(provider, SupportsCommitComparison)):
        return ""
    commits = [ReleaseIdentity(commit=deployment.commit).commit_hash for deployment in (rolled_back, live)]
    comparison = call_adapter(provider, partial(provider.compare_commits, access, *commits)) if all(commits) else None
    if comparison is None:
        return ""
    removed = comparison.removed
    is_complete = 0 < removed.total == len(removed.commits) and not removed.pull_request_error
    numbers = {request.reference.lstrip("#!") for request in removed.pull_requests}
    if not is_complete or any(name_pull_request(source.spec).lstrip("#") in numbers for source in sources):
        return ""
    return (
        f"The plan reverts none of the changes that were rolled back with {rolled_back.version}, so the build may "
        "still have that fault. Select another pull request, or test the build first."
    )


def _describe_host_limit(environment: Environment, host: Provider) -> str:
    """Return why the portal cannot find the build at this host, or ""."""
    if not (isinstance(host, BaseHostingProvider) and host.builds_while_pinned):
        return f"{host.name} has no build to promote while releases are blocked. {environment.hold_reason}".strip()
    report = fetch_host_report(environment)
    if report and report.deployments and not any(hosted.commit for hosted in report.deployments.values()):
        return f"{host.name} does not report the commits of this service's builds."
    return ""


def _find_blocking_host(environment: Environment, *, rolls_back: bool = False) -> Provider | None:
    """Return the hosting provider if it blocks new releases now, or will once the plan `rolls_back`."""
    pin = get_active_pin(environment)
    connection = get_hosting_connection(environment) if pin or rolls_back else None
    if connection is None:
        return None
    host = registry.get_provider(connection.provider)
    if pin and pin.is_enforced_by_provider is not None and not rolls_back:
        return host if pin.is_enforced_by_provider else None
    return host if find_action(host, HOLD_RELEASES.name) else None  # it has not been polled since the rollback


def _get_action(step: Step) -> str:
    if isinstance(step, ActionStep) and step.role in (CODE_ROLE, HOSTING_ROLE):
        return get_standard_name(step.action)
    return ""


def _find_replacement_check(steps: Sequence[Step]) -> CheckStep | None:
    return next((step for step in steps if isinstance(step, CheckStep) and step.check.use == "hosting.replaced"), None)


def _precedes_deployment(step: Step) -> bool:
    """Return True for an approval, or a pipeline that may produce the build."""
    if isinstance(step, ActionStep):
        return step.role == CODE_ROLE
    return isinstance(step, GateStep) or (isinstance(step, CheckStep) and step.check.role == CODE_ROLE)
