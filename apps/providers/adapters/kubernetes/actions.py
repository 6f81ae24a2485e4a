"""Declarations of the actions on a Kubernetes workload."""

from __future__ import annotations

from dataclasses import replace

from rollback_portal.sdk.contract import Action, IdempotencyClass, Parameter, Reversibility, Risk

TEMPLATE_PARAMETER = Parameter(
    "template",
    "Pod template",
    required=False,
    help="Left empty: the plan writes down the fingerprint of what the revision runs, so that an approval can never "
    "come to mean another one.",
)
DELETES = Parameter(
    "deletes",
    "Objects to delete",
    kind="list",
    required=False,
    help="Leave empty: the plan of a Helm release lists the objects that the step deletes.",
)
UNDO_DELETES = Parameter(
    "undo_deletes",
    "Objects to delete on undo",
    kind="list",
    required=False,
    help="Leave empty: the plan of a Helm release lists the objects that undoing the step deletes.",
)
ROLLBACK = Action(
    name="rollback",
    title="Roll the workload back to a revision",
    parameters=(
        Parameter("deployment", "Revision", help="A number of `kubectl rollout history` that the cluster still keeps."),
        TEMPLATE_PARAMETER,
        DELETES,
        UNDO_DELETES,
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Roll forward to the revision that ran before; the cluster keeps it.",
    usual_seconds=45,
    gives_up_seconds=180,  # playbooks state durations; a step with slower pods overrides this
    settle_seconds=2,
    inverse="promote",
    reversibility=Reversibility.AUTOMATIC,
    serves_traffic=True,
)
PROMOTE = replace(
    ROLLBACK,
    name="promote",
    title="Roll forward to a revision of the workload",
    undo="Roll back to the revision that ran before; the cluster keeps it.",
    inverse="rollback",
)
DELETE_STALE_PODS = Action(
    name="cut_off_pages",
    title="End what is left of a revision",
    parameters=(Parameter("deployment", "Revision", help="The revision whose last pods are to go."),),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Nothing has to be undone: the workload is set to another revision.",
    usual_seconds=10,
    gives_up_seconds=30,
)
RESTART = Action(
    name="restart",
    title="Restart the pods of the workload",
    parameters=(),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Nothing has to be undone: the new pods run the same revision.",
    usual_seconds=45,
    gives_up_seconds=600,
)
SCALE = Action(
    name="scale",
    title="Change how many pods the workload has",
    parameters=(Parameter("replicas", "Pods", kind="number", help="0 stops the workload."),),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Scale it to the number that it had before.",
    usual_seconds=30,
    gives_up_seconds=600,
    inverse="scale",
    reversibility=Reversibility.AUTOMATIC,
)
PAUSE_ROLLOUT = Action(
    name="pause_rollout",
    title="Pause the rollout",
    parameters=(),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Go on with the rollout.",
    usual_seconds=2,
    gives_up_seconds=60,
    inverse="resume_rollout",
    reversibility=Reversibility.AUTOMATIC,
)
RESUME_ROLLOUT = replace(
    PAUSE_ROLLOUT,
    name="resume_rollout",
    title="Go on with the rollout",
    risk=Risk.DISRUPTIVE,
    undo="Pause the rollout. Pods that are replaced by then stay so: roll back to have the old ones.",
    usual_seconds=45,
    gives_up_seconds=600,
    inverse="pause_rollout",
    changes_release=True,
)
RESTORE_CONFIGURATION = Action(
    name="put_configuration_back",
    title="Put a ConfigMap or Secret back",
    parameters=(
        Parameter("configuration", "Settings", help="configmap/NAME or secret/NAME in the namespace."),
        Parameter(
            "copy",
            "Copy",
            required=False,
            help="Another object of that kind, which has the earlier content. Left empty: what was last applied with "
            "kubectl, where it was changed by hand since, else the newest copy that such a step has kept.",
        ),
        Parameter("version", "Version of the copy", required=False, help="Left empty: the plan writes it down."),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Use the same step with the copy that this one has kept: its name ends with “-before-” and the run.",
    usual_seconds=2,
    gives_up_seconds=60,
)
ACTIONS = (ROLLBACK, PROMOTE, DELETE_STALE_PODS, RESTART, SCALE, PAUSE_ROLLOUT, RESUME_ROLLOUT, RESTORE_CONFIGURATION)
