"""Asks the deploy gate about the new release that a plan ships."""

from __future__ import annotations

from apps.accounts.permissions import Visibility
from apps.approvals.rules import GateApproval, requires_redeployment_approval
from apps.deployments.models import Deployment, Environment
from apps.readiness.deploy_gate import (
    check_migrations_reversible,
    evaluate_gate,
    list_freeze_blocks,
    list_verdict_reasons,
)
from apps.readiness.release_assessment import assess_release
from apps.releases.gate import RequirementState, check_requirement, get_pin_block_reason, resolve_release_name
from apps.releases.identity import add_digest, parse_name
from apps.releases.tracking import get_active_pin
from apps.rollbacks.planning import GateAnswer

REDEPLOYMENT_MESSAGE = "After the rollback, a new release needs approval. Approving this plan counts as that approval."
UNVERIFIED_MESSAGE = "Releases must be verified in another environment first. This one cannot be identified in advance."


def check_planned_release(environment: Environment, deployment: Deployment | None) -> GateAnswer:
    """Return the gate's answer. Without a deployment, only the checks that need no name apply."""
    visibility = Visibility(environments=frozenset({environment.pk}))  # the plan's readers may see no other
    # Another run's exemption from a freeze does not extend to this plan.
    reasons = [reason.render(visibility) for _, reason in list_freeze_blocks(environment)]
    if deployment:
        version = add_digest(deployment.version, deployment.image_digest)
        gate_reasons = evaluate_gate(
            environment.service, environment, version, deployment.commit, visibility, is_planned=True
        ).reasons
        pin_reason = get_pin_block_reason(environment, version, deployment.commit)
        needs_redeployment_approval = pin_reason in gate_reasons
        reasons += [reason for reason in gate_reasons if reason != pin_reason and reason not in reasons]
    else:
        needs_redeployment_approval = bool(get_active_pin(environment)) and requires_redeployment_approval(environment)
        if environment.requires_verification_in_id:
            reasons.append(UNVERIFIED_MESSAGE)

    if needs_redeployment_approval:
        return GateAnswer([*reasons, REDEPLOYMENT_MESSAGE], GateApproval.REDEPLOYMENT)
    return GateAnswer(reasons, GateApproval.SECOND_USER if reasons else GateApproval.NONE)


def check_run_build(environment: Environment, version: str, commit: str) -> list[str]:
    """Return the gate's reasons against a commit that was unknown when its run was approved.

    That approval has settled freezes, the redeployment approval and a missing verification. It does not clear a
    rolled-back release, which the approvers did not know that they were shipping.
    """
    visibility = Visibility(environments=frozenset({environment.pk}))
    resolution = resolve_release_name(environment, parse_name(version, commit))
    reasons = list_verdict_reasons(environment, resolution, visibility, counts_run_approval=False)
    migrations = check_migrations_reversible(environment.service, environment, version, commit)
    reasons += [reason.render(visibility) for reason in migrations]
    requirement = check_requirement(environment, resolution, visibility)
    if requirement and requirement.state == RequirementState.FAILED:
        reasons.append(requirement.reason)
    return [*reasons, *assess_release(environment, resolution, visibility).reasons]
