"""Actions and checks common to all code hosts, so that a playbook works with any of them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from rollback_portal.sdk.command_lines import CommandLine
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    ValueFormat,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.declarations import (
    Action,
    Check,
    IdempotencyClass,
    Parameter,
    ResourceKind,
    Reversibility,
    Risk,
)
from rollback_portal.sdk.outcomes import sanitise_text

CODE_ROLE = "code"
DEPLOYMENT_STATES = ("error", "failure", "inactive", "in_progress", "queued", "pending", "success")
FULL_SHA_RE = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}", re.IGNORECASE)
SHORT_SHA_RE = re.compile(r"[0-9a-f]{7,39}", re.IGNORECASE)  # a branch or tag can have such a name too
COMMIT_REF_MESSAGE = "A workflow runs only on a branch or tag. Name one, and pass the commit as an input."
_INVALID_REF_RE = re.compile(r"\.\.|//|@\{|/\.|\.lock(/|\Z)|[/.]\Z")
OPTIONAL_BRANCH_PARAMETER = Parameter("branch", "Branch", required=False, help="Defaults to the connection's branch.")
OPTIONAL_COMMIT_PARAMETER = Parameter(
    "commit", "Commit", required=False, help="Commit SHA. Defaults to the latest commit on the branch."
)


@dataclass(frozen=True)
class CodeHostTerms:
    """A code host's name, its term for a pull request, and its help texts for the shared parameters."""

    name: str
    request_noun: str  # such as "pull request"
    workflow_help: str
    inputs_help: str
    marker_input_help: str
    text_limit_help: str
    workflow_commands: tuple[CommandLine, ...] = ()
    unmarked_workflow_commands: tuple[CommandLine, ...] = ()


def build_code_host_actions(terms: CodeHostTerms) -> tuple[Action, ...]:
    """Return the actions that every code host supports."""
    return (
        *_build_branch_actions(terms),
        *_build_pull_request_actions(terms),
        *_build_workflow_actions(terms),
        *_build_freeze_actions(),
    )


def build_code_host_checks(terms: CodeHostTerms) -> tuple[Check, ...]:
    """Return the checks that every code host supports: workflow run, commit status and deployment."""
    workflow = Parameter("workflow", "Workflow", help=terms.workflow_help)
    environment = Parameter("environment", "Environment", help=f"Environment name in {terms.name}, such as production.")
    deployed_commit = Parameter(
        "commit", "Commit", required=False, help="Commit SHA. Defaults to the last deployed commit."
    )
    return (
        Check(
            "workflow_run",
            "Workflow run succeeded",
            (workflow, OPTIONAL_BRANCH_PARAMETER, OPTIONAL_COMMIT_PARAMETER),
            roles=(CODE_ROLE,),
        ),
        Check(
            "commit_status",
            "Commit checks passed",
            (OPTIONAL_BRANCH_PARAMETER, OPTIONAL_COMMIT_PARAMETER),
            roles=(CODE_ROLE,),
        ),
        Check("deployment", "Deployment succeeded", (environment, deployed_commit), roles=(CODE_ROLE,)),
    )


def get_ref_name_error(name: object, *, allow_hash: bool = False) -> str:
    """Return an error message for an invalid branch or tag name (git check-ref-format), or ""."""
    ref_name = str(name)
    is_well_formed = re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9._/+=@#-]{0,199}", ref_name)
    if is_well_formed and not _INVALID_REF_RE.search(ref_name) and (allow_hash or "#" not in ref_name):
        return ""
    return f"Invalid branch or tag name “{sanitise_text(ref_name)}”: use letters, digits, “/”, “.”, “_” and “-”."


def validate_pull_request_numbers(action: str, parameters: Mapping[str, Any], request_noun: str) -> list[str]:
    """Return the errors in the parameters that identify a pull request. `parameters` has no empty values."""
    errors = []
    for name in ("pull_request", "reverts"):
        if name not in parameters:
            continue
        number = parameters[name]
        if number != int(number) or number < 1:
            errors.append(f"“{name}” must be a {request_noun} number.")
    selectors = [name for name in ("pull_request", "branch", "reverts") if name in parameters]
    if action == "merge_pull_request" and len(selectors) != 1:
        errors.append("Specify exactly one of “pull_request”, “branch” or “reverts”.")
    return errors


def build_freeze_inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that undoes freezing or unfreezing a branch, or None if that changed nothing.

    `baseline` is the branch's state before `call` ran.
    """
    if baseline.state is not ObservedState.OTHER:  # the branch was already as desired, or could not be read
        return None
    previous_state = baseline.identity.get("freeze")
    if call.action == "freeze" and previous_state == "free":
        return ActionCall("lift_freeze", dict(call.parameters))
    if call.action == "lift_freeze" and previous_state == "frozen":
        return ActionCall("freeze", dict(call.parameters))
    return None


def verify_workflow_run(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, observation: Observation
) -> Verification:
    """Map a CI workflow run to a verification: satisfied if it succeeded, violated if it ended otherwise."""
    if observation.state is ObservedState.DESIRED:  # the run succeeded
        return Verification(
            VerificationStatus.SATISFIED,
            observation.summary,
            (("done", observation.summary),),
            workflow_url=str(observation.readings.get("page") or ""),
            workflow_commit=str(observation.readings.get("commit") or ""),
        )
    conclusion = observation.readings.get("conclusion")  # set once the run has ended
    if observation.state is ObservedState.OTHER and conclusion:
        message = f"{observation.summary} See the logs: {observation.readings.get('page')}"
        return Verification(VerificationStatus.VIOLATED, message, (("failed", f"conclusion: {conclusion}"),))
    return Verification(VerificationStatus.NOT_YET, observation.summary, (("running", observation.summary),))


def _build_create_branch_action(terms: CodeHostTerms) -> Action:
    return Action(
        name="create_branch",
        title="Create a branch from a tag",
        parameters=(
            Parameter("branch", "New branch", help="For example, hotfix/PP-12 or rollback/to-v1.2.3."),
            Parameter("source", "Tag or commit", help="Tag name or commit SHA.", resource=ResourceKind.COMMIT),
        ),
        risk=Risk.SAFE,
        idempotency_class=IdempotencyClass.ABSOLUTE,
        undo=f"Delete the branch in {terms.name} if it is no longer needed.",
        usual_seconds=2,
        timeout_seconds=60,
        roles=(CODE_ROLE,),
        creates="branch",
    )


def _build_branch_actions(terms: CodeHostTerms) -> tuple[Action, ...]:
    """Declare the branch actions in a code host's own terms. Backup and restore inherit the settings of `create`."""
    create = _build_create_branch_action(terms)
    back_up = replace(
        create,
        name="keep_branch",
        title="Back up a branch",
        parameters=(OPTIONAL_BRANCH_PARAMETER,),
        undo=f"Delete the backup branch in {terms.name} when it is no longer needed.",
        creates="",  # its parameter is the existing branch
    )
    restore = replace(
        create,
        name="restore_branch",
        title="Create a branch that restores an earlier commit",
        parameters=(
            Parameter(
                "branch",
                "New branch",
                help=f"For example, rollback/to-v1.2.3. Open a {terms.request_noun} for this branch in a later step.",
            ),
            Parameter(
                "commit",
                "Commit or tag",
                help="Commit to restore. All later changes are reverted.",
                resource=ResourceKind.COMMIT,
            ),
        ),
        usual_seconds=4,
    )
    reset = Action(
        name="reset_branch",
        title="Force-reset a branch",
        parameters=(
            Parameter(
                "commit", "Commit or tag", help="Commit or tag to reset the branch to.", resource=ResourceKind.COMMIT
            ),
            OPTIONAL_BRANCH_PARAMETER,
        ),
        risk=Risk.DESTRUCTIVE,
        idempotency_class=IdempotencyClass.ABSOLUTE,  # sets a fixed state, so it is safe to repeat
        undo="Force-reset the branch to the head of the backup branch.",
        usual_seconds=3,
        timeout_seconds=60,
        lost="Commits after the chosen commit are removed from the branch and remain only on the backup branch.",
        interruptible=False,
        changes_release=True,
        roles=(CODE_ROLE,),
    )
    return create, restore, back_up, reset


def _build_revert_command(terms: CodeHostTerms) -> CommandLine:
    """Describe `git revert`, so that a playbook's manual step that runs it can be replaced by the revert action.

    In the templates, `a|b` lists alternatives and `[...]` is optional.
    """
    return CommandLine(
        "git revert {commit}",
        f"Revert the {terms.request_noun}",
        unless={"commit": "*..*"},  # not for a range of commits
        switches="--edit -e --no-edit --signoff -s",  # ignored options that take no value
        ignored_options="--mainline -m",  # ignored options that take a value
        covers=(  # commands that usually accompany `git revert`, and are replaced along with it
            "git commit|pull|push",
            "git pull|push origin [{branch}]",
            "git checkout|switch main|master",
            "git checkout|switch -b|-c {branch} [{start}]",
            "gh|glab pr|mr create|merge [{number}]",
        ),
        note=f"The action reverts a whole {terms.request_noun}, whose number the requester enters, and merges it.",
        instructions=f"In {terms.name}: {terms.request_noun} {{pull_request}} → Revert. Or run {{command}} on a new "
        f"branch, and open a {terms.request_noun}.",
        rolls_back=True,
        next_action="merge_pull_request",  # the revert only opens a pull request, so a second step merges it
        next_values={"reverts": "{pull_request}"},
    )


def _build_pull_request_actions(terms: CodeHostTerms) -> tuple[Action, ...]:
    noun = terms.request_noun
    open_action = replace(
        _build_create_branch_action(terms),  # for its risk, timing, roles and `creates`
        name="open_pull_request",
        title=f"Open a {noun}",
        parameters=(
            Parameter("branch", "Branch", help="Source branch to merge into the connection's branch."),
            Parameter("title", "Title", value_format=ValueFormat.TEXT),
            Parameter("text", "Description", required=False, value_format=ValueFormat.TEXT),
        ),
        idempotency_class=IdempotencyClass.FINDABLE,  # a retry can find the request that an earlier attempt opened
        undo=f"Close the {noun} in {terms.name}.",
        settle_seconds=3,
    )
    revert_action = replace(
        open_action,
        name="revert_pull_request",
        title=f"Revert a {noun}",
        parameters=(
            Parameter(
                "pull_request",
                noun.capitalize(),
                kind="number",
                help="Number of the merged request to revert.",
                resource=ResourceKind.MERGED_PULL_REQUEST,
            ),
        ),
        usual_seconds=5,
        commands=(_build_revert_command(terms),),
        creates="pull_request",
    )
    return revert_action, open_action, _build_merge_action(noun)


def _build_merge_action(noun: str) -> Action:
    return Action(
        name="merge_pull_request",
        title=f"Merge a {noun}",
        parameters=(
            Parameter(
                "pull_request",
                noun.capitalize(),
                kind="number",
                required=False,
                help="Request number. Alternatively, use one of the next two fields.",
                resource=ResourceKind.OPEN_PULL_REQUEST,
            ),
            Parameter(
                "branch", "Branch", required=False, help="Source branch of the request.", resource=ResourceKind.BRANCH
            ),
            Parameter(
                "reverts",
                "Reverted request",
                kind="number",
                required=False,
                help="Number of the request being reverted.",
                resource=ResourceKind.MERGED_PULL_REQUEST,
            ),
            Parameter("method", "Merge method", kind="choice", required=False, choices=("merge", "squash", "rebase")),
        ),
        risk=Risk.DISRUPTIVE,
        idempotency_class=IdempotencyClass.ABSOLUTE,  # safe to repeat
        undo=f"Revert the {noun}.",
        usual_seconds=4,
        timeout_seconds=3600,  # a merge queue runs its checks first
        changes_release=True,
        roles=(CODE_ROLE,),
    )


def _build_workflow_actions(terms: CodeHostTerms) -> tuple[Action, ...]:
    """Declare the CI workflow and deployment status actions.

    A marker is a tracking ID passed as a workflow input, by which a retry finds the run that it already started.
    Without one, a retry could start a second run, so `dispatch_unmarked` is attempted only once.
    """
    dispatch = Action(
        name="dispatch_workflow",
        title="Run a workflow and wait for the result",
        parameters=(
            Parameter("workflow", "Workflow", help=terms.workflow_help),
            Parameter("inputs", "Inputs", kind="json", required=False, help=terms.inputs_help),
            Parameter("ref", "Branch or tag", required=False, help="Defaults to the connection's branch."),
            Parameter("marker_input", "Marker input", required=False, help=terms.marker_input_help),
        ),
        risk=Risk.DISRUPTIVE,
        idempotency_class=IdempotencyClass.FINDABLE,
        undo="The workflow's changes remain. Run a workflow that reverses them.",
        usual_seconds=120,
        timeout_seconds=3600,
        settle_seconds=10,
        changes_release=True,
        roles=(CODE_ROLE,),
        commands=terms.workflow_commands,
    )
    dispatch_unmarked = replace(
        dispatch,
        name="dispatch_unmarked",
        title="Run a workflow without a marker input",
        parameters=tuple(parameter for parameter in dispatch.parameters if parameter.name != "marker_input"),
        idempotency_class=IdempotencyClass.UNREPEATABLE,
        max_attempts=1,
        commands=terms.unmarked_workflow_commands,
    )
    deployment_status = replace(
        _build_create_branch_action(terms),  # for its risk, timing and roles
        name="deployment_status",
        title="Set deployment status",
        parameters=(
            Parameter("environment", "Environment", help=f"Environment name in {terms.name}, such as production."),
            Parameter("state", "State", kind="choice", choices=DEPLOYMENT_STATES),
            Parameter("commit", "Commit", required=False, help="Commit SHA. Defaults to the last deployed commit."),
            Parameter("text", "Description", required=False, help=terms.text_limit_help, value_format=ValueFormat.TEXT),
        ),
        undo="Restore the previous status.",
    )
    return dispatch, dispatch_unmarked, deployment_status


def _build_freeze_actions() -> tuple[Action, ...]:
    freeze = Action(
        name="freeze",
        title="Freeze a branch",
        parameters=(OPTIONAL_BRANCH_PARAMETER,),
        risk=Risk.DISRUPTIVE,
        idempotency_class=IdempotencyClass.ABSOLUTE,
        undo="Lift the freeze.",
        usual_seconds=2,
        timeout_seconds=60,
        inverse="lift_freeze",
        reversibility=Reversibility.AUTOMATIC,
        roles=(CODE_ROLE,),
    )
    lift = replace(
        freeze,
        name="lift_freeze",
        title="Lift a branch freeze",
        undo="Freeze the branch again.",
        inverse="freeze",
    )
    return freeze, lift
