"""Declarations of the actions on a Kubernetes workload."""

from __future__ import annotations

from dataclasses import replace

from rollback_portal.adapters.kubernetes import command_lines
from rollback_portal.sdk.capabilities.hosting import RESUME_GITOPS_ACTION
from rollback_portal.sdk.contract import Action, IdempotencyClass, Parameter, Reversibility, Risk

TEMPLATE_PARAMETER = Parameter(
    "template",
    "Pod template",
    required=False,
    help="Leave blank. The plan records the revision's fingerprint so that only the approved template is deployed.",
)
IMMUTABLE_ID = Parameter(
    "immutable_id",
    "Revision ID",
    required=False,
    help="Leave blank. The plan records the revision's identity, because revision numbers can be reused.",
)
IMAGE_DIGEST = Parameter(
    "image_digest",
    "Image digest",
    required=False,
    help="The digest that the revision must run. The plan sets it if the portal has recorded one.",
)
PIN_DIGEST = Parameter(
    "pin_digest",
    "Pin the digest",
    kind="yes_no",
    required=False,
    help="Writes the digest into the pod template. The plan sets this if the image tag may have moved.",
)
REJECTED_DIGESTS = Parameter(
    "rejected_digests",
    "Digests to roll back",
    kind="list",
    required=False,
    help="Leave blank. If the target's digest is unknown, the plan lists the digests that must stop running.",
)
DELETES = Parameter(
    "deletes",
    "Objects to delete",
    kind="list",
    required=False,
    help="Leave blank. For a Helm release, the plan lists the objects that this step deletes.",
)
UNDO_DELETES = Parameter(
    "undo_deletes",
    "Objects to delete on undo",
    kind="list",
    required=False,
    help="Leave blank. For a Helm release, the plan lists the objects that are deleted if this step is undone.",
)
MEMBERS = Parameter(
    "members",
    "Workloads",
    kind="json",
    required=False,
    help="Leave blank. For a list or selector, the plan records each workload with its current and target template.",
)
WORKLOAD = Parameter(
    "workload",
    "Workload",
    required=False,
    help="For a list or selector, the workloads to act on. Defaults to all that support the action.",
)
ROLLBACK = Action(
    name="rollback",
    title="Roll back the workload to a revision",
    parameters=(
        Parameter("deployment", "Revision", help="A revision number from `kubectl rollout history`."),
        TEMPLATE_PARAMETER,
        IMMUTABLE_ID,
        IMAGE_DIGEST,
        PIN_DIGEST,
        REJECTED_DIGESTS,
        DELETES,
        UNDO_DELETES,
        MEMBERS,
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Roll forward to the revision that was running before. The cluster retains it.",
    usual_seconds=45,
    timeout_seconds=180,  # a plan adds the workload's rollout time and progress deadline
    settle_seconds=2,
    max_attempts=10,  # waiting for a terminated Argo CD sync takes attempts too
    inverse="promote",
    reversibility=Reversibility.AUTOMATIC,
    serves_traffic=True,
    commands=command_lines.ROLLBACK,
    manual_instructions="For each workload in {workload} (namespace {namespace}), find the revision that belongs to "
    "release {deployment} with `kubectl rollout history`. Run `kubectl rollout undo` with that revision.",
)
PROMOTE = replace(
    ROLLBACK,
    name="promote",
    title="Roll forward the workload to a revision",
    undo="Roll back to the revision that was running before. The cluster retains it.",
    inverse="rollback",
)
DELETE_STALE_PODS = Action(
    name="drain_release",
    title="Terminate a revision's remaining pods",
    parameters=(
        Parameter("deployment", "Revision", help="The revision whose pods should be terminated."),
        IMMUTABLE_ID,
        replace(IMAGE_DIGEST, help="Leave blank. The plan records the digest that the revision runs."),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="No undo needed. The workload uses a different revision.",
    usual_seconds=10,
    timeout_seconds=120,  # a pod that ignores SIGTERM runs until its grace period ends, by default for 30 seconds
    manual_instructions="Delete any pods of revision {deployment} that still run in namespace {namespace}.",
)
RESTART = Action(
    name="restart",
    title="Restart the workload's pods",
    parameters=(WORKLOAD,),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="No undo needed. The new pods run the same revision.",
    usual_seconds=45,
    timeout_seconds=600,
    commands=command_lines.RESTART,
    manual_instructions="Run `kubectl rollout restart` for the workloads in {workload} (namespace {namespace}).",
)
SCALE = Action(
    name="scale",
    title="Scale the workload",
    parameters=(
        Parameter("replicas", "Replicas", kind="number", help="Set to 0 to stop the workload."),
        replace(WORKLOAD, help="For a list or selector, the workload to scale."),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Scale back to the previous replica count.",
    usual_seconds=30,
    timeout_seconds=600,
    inverse="scale",
    reversibility=Reversibility.AUTOMATIC,
    commands=command_lines.SCALE,
    manual_instructions="Run `kubectl scale --replicas {replicas}` for {workload} (namespace {namespace}).",
)
PAUSE_ROLLOUT = Action(
    name="pause_rollout",
    title="Pause the rollout",
    parameters=(WORKLOAD,),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Resume the rollout.",
    usual_seconds=2,
    timeout_seconds=60,
    inverse="resume_rollout",
    reversibility=Reversibility.AUTOMATIC,
    commands=command_lines.PAUSE,
    manual_instructions="Run `kubectl rollout pause` for the workloads in {workload} (namespace {namespace}).",
)
RESUME_ROLLOUT = replace(
    PAUSE_ROLLOUT,
    name="resume_rollout",
    title="Resume the rollout",
    risk=Risk.DISRUPTIVE,
    undo="Pause the rollout. To restore pods that were already replaced, roll back.",
    usual_seconds=45,
    timeout_seconds=600,
    inverse="pause_rollout",
    changes_release=True,
    commands=command_lines.RESUME,
    manual_instructions="Run `kubectl rollout resume` for the workloads in {workload} (namespace {namespace}).",
)
RESTORE_CONFIGURATION = Action(
    name="roll_back_configuration",
    title="Restore a ConfigMap or Secret",
    parameters=(
        Parameter(
            "configuration", "ConfigMap or Secret", help="configmap/NAME or secret/NAME, in the connection's namespace."
        ),
        Parameter(
            "copy",
            "Source copy",
            required=False,
            help="An object of the same kind to restore from. Defaults to the last `kubectl apply` if the "
            "ConfigMap was edited manually since then, otherwise to the latest backup made by this action.",
        ),
        Parameter("version", "Source version", required=False, help="Leave blank. The plan records the version."),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Run this step again from its backup, whose name ends with “-before-” and the run reference.",
    usual_seconds=2,
    timeout_seconds=60,
)
GIT_REVISIONS = Parameter(
    "git_revisions",
    "Git revisions",
    kind="list",
    required=False,
    help="Leave blank. The plan records what Git has, so that only the approved revision is deployed.",
)
RESUME_GITOPS = Action(
    name=RESUME_GITOPS_ACTION,
    title="Hand control back to Git",
    parameters=(GIT_REVISIONS,),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Roll back again, which suspends Argo CD or Flux again.",
    usual_seconds=60,
    timeout_seconds=600,
    max_attempts=30,  # one for each check of a parent application's sync
    changes_release=True,
)
ACTIONS = (
    ROLLBACK,
    PROMOTE,
    DELETE_STALE_PODS,
    RESTART,
    SCALE,
    PAUSE_ROLLOUT,
    RESUME_ROLLOUT,
    RESTORE_CONFIGURATION,
    RESUME_GITOPS,
)
