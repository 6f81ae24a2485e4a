"""The shared code host actions with GitLab's terminology, plus GitLab's environment rollback."""

from __future__ import annotations

from rollback_portal.sdk.declarations import Action, IdempotencyClass, Parameter, Risk
from rollback_portal.sdk.shared import code_hosts
from rollback_portal.sdk.shared.code_hosts import CODE_ROLE

TERMINOLOGY = code_hosts.CodeHostTerms(
    name="GitLab",
    request_noun="merge request",
    workflow_help="A pipeline gets it as the variable WORKFLOW, by which its rules choose their jobs.",
    inputs_help="The variables of the pipeline.",
    marker_input_help="The variable that has our marker; “rollback_portal” when empty.",
    text_limit_help="GitLab keeps none; it stands in our own record.",
)
ROLL_BACK = Action(
    name="roll_back_environment",
    title="Deploy an environment's earlier release again",
    parameters=(
        Parameter("environment", "Environment", help="As GitLab calls it, such as production."),
        Parameter("commit", "Commit or tag", required=False, help="The one deployed before the newest when empty."),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Deploy the newer release again: the same action with its commit.",
    usual_seconds=120,
    gives_up_seconds=3600,
    settle_seconds=10,
    changes_release=True,
    roles=(CODE_ROLE,),
)
ACTIONS = (*code_hosts.build_code_host_actions(TERMINOLOGY), ROLL_BACK)
CHECKS = code_hosts.build_code_host_checks(TERMINOLOGY)
