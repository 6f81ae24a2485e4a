"""The kubectl and Helm commands that the Kubernetes actions replace."""

from __future__ import annotations

from dataclasses import replace

from rollback_portal.sdk.contract import CommandLine

NAMESPACE = "[--namespace|-n {namespace}]"
REVISION = "[--to-revision {deployment}]"
ROLLBACK_TITLE = "Roll back the Kubernetes workload[ {workload}]"


def _declare_kubectl(verb: str, title: str, arguments: str = "") -> tuple[CommandLine, ...]:
    """Return patterns that recognise a kubectl command in a playbook's manual steps.

    In a template, `a|b` lists alternatives, `[...]` is optional and a trailing `...` repeats. Argument values must
    match a glob pattern in `only`, and none in `unless`.
    """
    command = f"kubectl|oc|k {verb}"  # `oc` is OpenShift's client, and `k` a common alias
    options = f"{arguments} {NAMESPACE}".strip()

    # As in `kubectl rollout undo deployment/web`.
    by_reference = CommandLine(
        f"{command} {{workload}}... {options}",
        title,
        only={"workload": "*/*|[<$[{]*"},  # kind/name, or a placeholder such as <name> or $NAME
        unless={"workload": "helm/*|rollout/*|*[=,;]*", "--local": "*"},  # not Helm, Argo, a selector or a list
        switches="--record",  # accepted and ignored
    )
    # As in `kubectl rollout undo deployment web`.
    by_name = replace(
        by_reference,
        template=f"{command} {{kind}} {{name}}... {options}",
        values={"workload": "{kind}/{name}"},
        only={"kind": "deploy*|sts|statefulset*|ds|daemonset*"},
        instructions="",  # only recognised, never printed as a manual fallback
    )
    # As in `kubectl rollout undo deployment -l app=web`. The selector is used as the workload, unchanged.
    by_selector = replace(
        by_name, template=f"{command} [{{kind}}] [--selector|-l {{workload}}] {options}", values={}, unless={}
    )
    return by_reference, by_name, by_selector


ARGO_UNDO = CommandLine(
    f"kubectl argo rollouts undo {{name}} {REVISION} {NAMESPACE}",
    "Roll back the Argo rollout[ {name}]",
    values={"workload": "rollout/{name}"},
    instructions="If an update is in progress, stop it with `kubectl argo rollouts abort {name}`. Run {command}.",
)
SET_IMAGE = CommandLine(
    f"kubectl|oc|k set image {{workload}} {{container}}={{image}}... {NAMESPACE}",
    ROLLBACK_TITLE,
    unless={"--local": "*"},
    switches="--record",
    note="The action restores the revision's whole pod template, not only the image.",
    instructions="",
)
ROLLBACK = (
    *_declare_kubectl("rollout undo", ROLLBACK_TITLE, REVISION),
    CommandLine(
        f"helm rollback {{release}} [{{deployment}}] {NAMESPACE} [--wait]",
        "Roll back the Helm release[ {release}]",
        values={"workload": "helm/{release}"},
        switches="--cleanup-on-fail --debug --force --no-hooks --recreate-pods --wait-for-jobs",
        ignored_options="--history-max",
    ),
    ARGO_UNDO,
    replace(ARGO_UNDO, template=f"kubectl argo rollouts abort {{name}} {NAMESPACE}", instructions=""),
    CommandLine(
        "argocd app rollback {application} [{history_id}]",
        "Roll back the Argo CD application[ {application}]",
        switches="--grpc-web",
        note="The action suspends Argo CD's sync and rolls back the connection's workloads, not other resources.",
        instructions="",
    ),
    SET_IMAGE,
    replace(
        SET_IMAGE,
        template=f"kubectl|oc|k set image {{kind}} {{name}} {{container}}={{image}}... {NAMESPACE}",
        values={"workload": "{kind}/{name}"},
    ),
)
RESTART = _declare_kubectl("rollout restart", "Restart the Kubernetes workload[ {workload}]")
SCALE = _declare_kubectl("scale", "Scale the Kubernetes workload[ {workload}][ to {replicas}]", "--replicas {replicas}")
PAUSE = _declare_kubectl("rollout pause", "Pause the rollout[ of {workload}]")
RESUME = _declare_kubectl("rollout resume", "Resume the rollout[ of {workload}]")
