"""What hosts of code share: the actions and checks that playbooks name, so that one works with each of them."""

from __future__ import annotations

from dataclasses import dataclass, replace

from rollback_portal.sdk.declarations import Action, Check, IdempotencyClass, Parameter, Reversibility, Risk

CODE = "code"
STATES = ("error", "failure", "inactive", "in_progress", "queued", "pending", "success")
OWN_BRANCH = Parameter("branch", "Branch", required=False, help="The connection's branch when empty.")
COMMIT = Parameter("commit", "Commit", required=False, help="Its SHA: the newest one of the branch when empty.")


@dataclass(frozen=True)
class Words:
    """How one host calls itself and a proposed change, and what `workflow`, a run's inputs and a freeze are there."""

    name: str
    request: str  # a proposed change: pull request
    workflow: str
    inputs: str
    marker_input: str
    longest_text: str


def actions(words: Words) -> tuple[Action, ...]:
    """Return what every host of code can do."""
    return (*_of_branches(words), *_of_requests(words), *_of_runs(words), *_of_freezes())


def checks(words: Words) -> tuple[Check, Check, Check]:
    """Return what every host of code can be asked: about a workflow's run, a commit and a deployment."""
    workflow = Parameter("workflow", "Workflow", help=words.workflow)
    environment = Parameter("environment", "Environment", help=f"As {words.name} calls it, such as production.")
    deployed = Parameter("commit", "Commit", required=False, help="Its SHA: whatever was deployed last when empty.")
    return (
        Check("workflow_run", "A workflow run ended well", (workflow, OWN_BRANCH, COMMIT), roles=(CODE,)),
        Check("commit_status", "All checks of a commit passed", (OWN_BRANCH, COMMIT), roles=(CODE,)),
        Check("deployment", "A deployment succeeded", (environment, deployed), roles=(CODE,)),
    )


def _create_branch(words: Words) -> Action:
    return Action(
        name="create_branch",
        title="Branch from a tag",
        parameters=(
            Parameter("branch", "New branch", help="Such as hotfix/PP-12 or rollback/to-v1.2.3."),
            Parameter("source", "Tag or commit", help="A tag, or a commit's SHA."),
        ),
        risk=Risk.SAFE,
        idempotency_class=IdempotencyClass.ABSOLUTE,
        undo=f"Delete the branch in {words.name} when nothing on it is needed.",
        usual_seconds=2,
        gives_up_seconds=60,
        roles=(CODE,),
    )


def _of_branches(words: Words) -> tuple[Action, ...]:
    create = _create_branch(words)
    keep = replace(
        create,
        name="keep_branch",
        title="Keep a branch as it is now",
        parameters=(OWN_BRANCH,),
        undo=f"Delete the kept branch in {words.name} once nobody needs it.",
    )
    restore = replace(
        create,
        name="restore_branch",
        title="Make a branch with the state of an earlier commit",
        parameters=(
            Parameter("branch", "New branch", help=f"Such as rollback/to-v1.2.3; open a {words.request} for it next."),
            Parameter("commit", "Commit or tag", help="Whose files it shall have: everything after it is taken back."),
        ),
        usual_seconds=4,
    )
    reset = Action(
        name="reset_branch",
        title="Set a branch back by force",
        parameters=(Parameter("commit", "Commit or tag", help="Where the branch shall be."), OWN_BRANCH),
        risk=Risk.DESTRUCTIVE,
        idempotency_class=IdempotencyClass.ABSOLUTE,
        undo="Set the branch to the commit of the kept branch by force.",
        usual_seconds=3,
        gives_up_seconds=60,
        lost="The commits of the branch after the chosen one; only the kept branch still has them.",
        interruptible=False,
        changes_release=True,
        roles=(CODE,),
    )
    return create, restore, keep, reset


def _of_requests(words: Words) -> tuple[Action, ...]:
    one, title = words.request, words.request.capitalize()
    opened = replace(
        _create_branch(words),
        name="open_pull_request",
        title=f"Open a {one}",
        parameters=(
            Parameter("branch", "Branch", help="Which is to be merged into the connection's branch."),
            Parameter("title", "Title"),
            Parameter("text", "Text", required=False),
        ),
        idempotency_class=IdempotencyClass.FINDABLE,
        undo=f"Close the {one} in {words.name}.",
        settle_seconds=3,
    )
    reverted = replace(
        opened,
        name="revert_pull_request",
        title=f"Open a {one} that reverts another",
        parameters=(Parameter("pull_request", title, kind="number", help="Number of the merged one."),),
        usual_seconds=5,
    )
    merged = Action(
        name="merge_pull_request",
        title=f"Merge a {one}",
        parameters=(
            Parameter("pull_request", title, kind="number", required=False, help="Its number, or one of these:"),
            Parameter("branch", "Branch", required=False, help="The branch that it comes from."),
            Parameter(
                "reverts", "Reverted one", kind="number", required=False, help="The number of the one it reverts."
            ),
            Parameter("method", "Method", kind="choice", required=False, choices=("merge", "squash", "rebase")),
        ),
        risk=Risk.DISRUPTIVE,
        idempotency_class=IdempotencyClass.ABSOLUTE,
        undo=f"Revert the {one} by another one.",
        usual_seconds=4,
        gives_up_seconds=3600,  # a merge queue runs its checks first
        changes_release=True,
        roles=(CODE,),
    )
    return reverted, opened, merged


def _of_runs(words: Words) -> tuple[Action, ...]:
    marked = Action(
        name="dispatch_workflow",
        title="Run a workflow and follow it",
        parameters=(
            Parameter("workflow", "Workflow", help=words.workflow),
            Parameter("inputs", "Inputs", kind="json", required=False, help=words.inputs),
            Parameter("ref", "Branch or tag", required=False, help="The connection's branch when empty."),
            Parameter("marker_input", "Input for our marker", required=False, help=words.marker_input),
        ),
        risk=Risk.DISRUPTIVE,
        idempotency_class=IdempotencyClass.FINDABLE,
        undo="What the workflow did stays; run the workflow that undoes it.",
        usual_seconds=120,
        gives_up_seconds=3600,
        settle_seconds=10,
        changes_release=True,
        roles=(CODE,),
    )
    unmarked = replace(
        marked,
        name="dispatch_unmarked",
        title="Run a workflow that does not know our marker",
        parameters=marked.parameters[:3],
        idempotency_class=IdempotencyClass.UNREPEATABLE,
        max_attempts=1,
    )
    status = replace(
        _create_branch(words),
        name="deployment_status",
        title="Set the status of a deployment",
        parameters=(
            Parameter("environment", "Environment", help=f"As {words.name} calls it, such as production."),
            Parameter("state", "State", kind="choice", choices=STATES),
            Parameter("commit", "Commit", required=False, help="Its SHA: whatever was deployed last when empty."),
            Parameter("text", "Text", required=False, help=words.longest_text),
        ),
        undo="Set the former state.",
    )
    return marked, unmarked, status


def _of_freezes() -> tuple[Action, ...]:
    freeze = Action(
        name="freeze",
        title="Freeze a branch",
        parameters=(OWN_BRANCH,),
        risk=Risk.DISRUPTIVE,
        idempotency_class=IdempotencyClass.ABSOLUTE,
        undo="Lift the freeze.",
        usual_seconds=2,
        gives_up_seconds=60,
        inverse="lift_freeze",
        reversibility=Reversibility.AUTOMATIC,
        roles=(CODE,),
    )
    lift = replace(
        freeze,
        name="lift_freeze",
        title="Lift the freeze of a branch",
        undo="Freeze the branch again.",
        inverse="freeze",
    )
    return freeze, lift
