"""Applies the deploy gate to a plan that ships a new release.

The gate's reasons are shown to approvers, who can overrule them. No waiver covers a release that the gate blocks, and
break-glass does not override a deployment freeze that another user set, unless they have left.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from django.db.models import Q

from apps.accounts.models import Person
from apps.approvals.rules import GateApproval, PolicyDecision, expand_slots, requires_redeployment_approval
from apps.core.exceptions import ApplicationError
from apps.core.hooks import RequiredHook
from apps.deployments.freezes import find_release_blocks
from apps.deployments.models import Deployment, Environment, Freeze
from apps.deployments.permissions import is_protected_from
from apps.releases.tracking import get_active_pin
from apps.rollbacks.models import Finding, Rollback
from apps.rollbacks.planning.new_releases import NewRelease
from apps.rollbacks.planning.plan_types import NewReleaseSpec, PlanHeader, load_plan

GATE_FINDING_CODE = "deploy_gate"
FOREIGN_FREEZE_MESSAGE = (
    "This plan ships a new release, and break-glass does not override a deployment freeze that someone else set. Have "
    "the freeze lifted, or wait until it ends."
)


@dataclass(frozen=True)
class GateAnswer:
    """Why the deploy gate blocks a plan's release, if it does, and the approval that overrules that."""

    reasons: Sequence[str]
    approval: GateApproval


DeployGate = Callable[[Environment, Deployment | None], GateAnswer]
_deploy_gate: RequiredHook[DeployGate] = RequiredHook("deploy gate")
BuildGate = Callable[[Environment, str, str], list[str]]  # the strings are the version and the commit
_build_gate: RequiredHook[BuildGate] = RequiredHook("build gate")


def register_deploy_gate(gate: DeployGate, build_gate: BuildGate) -> None:
    """Register the functions that ask the deploy gate about a plan's release, and about the commit of a run's build."""
    _deploy_gate.set(gate)
    _build_gate.set(build_gate)


def list_build_blockers(environment: Environment, version: str, commit: str) -> list[str]:
    """Return why a run must not promote its build of this commit."""
    return _build_gate.get()(environment, version, commit)


def add_new_release(header: PlanHeader, environment: Environment, release: NewRelease | None) -> list[Finding]:
    """If the plan ships a new release, add the gate's answer to `header`, and return the findings for approvers."""
    if release is None:
        return []
    freezes = list_deployment_freezes(environment)  # read first, so that the answer covers all of them
    answer = _deploy_gate.get()(environment, release.deployment)
    header["new_release"] = NewReleaseSpec(
        deployment=str(release.deployment.pk) if release.deployment else None,
        approval=answer.approval.value,
        freezes=[str(freeze.pk) for freeze in freezes],
    )
    findings = [
        Finding(level="warning", code=GATE_FINDING_CODE, text=f"Deploy gate: {text}") for text in answer.reasons
    ]
    passed = Finding(
        level="ok", code=GATE_FINDING_CODE, text="The deploy gate has found no reason to block this release."
    )
    return findings or [passed]


def describe_new_gate_block(run: Rollback) -> str:
    """Return a clause if the gate now needs more than when the run was planned, or ""."""
    spec = load_plan(run).get("new_release")
    if spec is None:
        return ""
    if any(str(freeze.pk) not in spec["freezes"] for freeze in list_deployment_freezes(run.environment)):
        return "Deployments were frozen after this new release was planned"
    if spec["approval"] == GateApproval.REDEPLOYMENT:  # the strictest
        return ""
    unmet_approvals = set()
    if not expand_slots(run.approval_request.rule) and spec["approval"] == GateApproval.NONE:
        unmet_approvals.add(GateApproval.SECOND_USER)
    if get_active_pin(run.environment) and requires_redeployment_approval(run.environment):
        unmet_approvals.add(GateApproval.REDEPLOYMENT)
    if not unmet_approvals:  # workers call this every few seconds, and the gate takes many queries
        return ""
    answer = _deploy_gate.get()(run.environment, find_planned_deployment(run, spec))
    return "The deploy gate now blocks this new release" if answer.approval in unmet_approvals else ""


def find_planned_deployment(run: Rollback, spec: NewReleaseSpec) -> Deployment | None:
    """Return the deployment that the gate was asked about, or the one that it has since been merged into."""
    if spec["deployment"] is None:
        return None
    has_id = Q(pk=spec["deployment"]) | Q(merged_ids__contains=[spec["deployment"]])
    return run.environment.deployments.filter(has_id).first()


def list_deployment_freezes(environment: Environment) -> list[Freeze]:
    """Return the deployment freezes in effect, including those of environments with the same provider resources."""
    freezes = Freeze.objects.covering(environment).filter(stops="deployments").order_by("pk").list_in_effect()
    return list(dict.fromkeys([*freezes, *(block.freeze for block in find_release_blocks(environment))]))


def get_freeze_refusal(environment: Environment, person: Person) -> str:
    """Return why break-glass does not let the person ship a new release now, or ""."""
    is_protected = any(is_protected_from(person, freeze) for freeze in list_deployment_freezes(environment))
    return FOREIGN_FREEZE_MESSAGE if is_protected else ""


def reject_frozen_self_approval(environment: Environment, requester: Person, policy_decision: PolicyDecision) -> None:
    """Raise `ApplicationError` if self-approval would ship a new release through someone else's freeze."""
    if not (policy_decision.is_self_approval and policy_decision.situation.ships_new_release):
        return
    if refusal := get_freeze_refusal(environment, requester):
        raise ApplicationError(refusal, code="frozen")
