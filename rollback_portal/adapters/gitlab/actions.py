"""The shared code host actions with GitLab's terminology, plus GitLab's environment rollback."""

from __future__ import annotations

from rollback_portal.sdk.command_lines import CommandLine
from rollback_portal.sdk.declarations import Action, IdempotencyClass, Parameter, ResourceKind, Risk
from rollback_portal.sdk.shared import code_hosts
from rollback_portal.sdk.shared.code_hosts import CODE_ROLE

RUN_PIPELINE = CommandLine(
    "glab ci run [--repo|-R {project}] [--branch|-b {ref}] [--variables|--variables-env WORKFLOW:{workflow}] "
    "[--variables|--variables-env {inputs.key}:{inputs.value}]...",
    "Run the GitLab pipeline[ on {ref}]",
    values={"workflow": "pipeline"},
    unless=dict.fromkeys(("--input", "-i", "--mr", "--variables-file", "--variables-from", "-f"), "*"),
    note="The pipeline also gets the variable WORKFLOW.",
    instructions="Run {command}. Wait for the pipeline to succeed.",
)
TERMINOLOGY = code_hosts.CodeHostTerms(
    name="GitLab",
    request_noun="merge request",
    workflow_help="Passed to the pipeline as the WORKFLOW variable. Use it in rules to select jobs.",
    inputs_help="Pipeline variables.",
    marker_input_help="The variable that carries the tracking marker. Defaults to “rollback_portal”.",
    text_limit_help="Stored in the portal only, not in GitLab.",
    workflow_commands=(RUN_PIPELINE,),
    unmarked_workflow_commands=(RUN_PIPELINE,),
)
ROLL_BACK = Action(
    name="roll_back_environment",
    title="Roll back an environment",
    parameters=(
        Parameter("environment", "Environment", help="The GitLab environment name, such as production."),
        Parameter(
            "commit",
            "Commit or tag",
            required=False,
            help="Defaults to the previous successful deployment.",
            resource=ResourceKind.COMMIT,
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Run this action again with the newer release's commit.",
    usual_seconds=120,
    timeout_seconds=3600,
    settle_seconds=10,
    changes_release=True,
    roles=(CODE_ROLE,),
)
ACTIONS = (*code_hosts.build_code_host_actions(TERMINOLOGY), ROLL_BACK)
CHECKS = code_hosts.build_code_host_checks(TERMINOLOGY)
