"""Detect Argo CD, Flux or an operator that manages a workload, and stop it from reverting a rollback.

Argo CD reverts drift from Git within seconds, Flux at its next reconciliation. A rollback therefore suspends
reconciliation for the workload. Rolling forward resumes it, but only if the portal suspended it.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from apps.providers.adapters.kubernetes import client, outcomes
from apps.providers.adapters.kubernetes.workloads import ROLLOUT, Workload
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.outcomes import dig

ARGO_TRACKING_ANNOTATION = "argocd.argoproj.io/tracking-id"
ARGO_INSTANCE_LABEL = "argocd.argoproj.io/instance"
ARGO_FIELD_MANAGER = "argocd-controller"
ARGO_NAMESPACES = ("argocd", "openshift-gitops")  # default installation namespaces
ARGO_API = ROLLOUT.api_path  # shared by Argo CD and Argo Rollouts
SUSPENDED_ANNOTATION = "rollback-portal/held"  # stores the state before suspension
FLUX_OWNER_LABELS = {  # owner label: (Flux kind, annotation that disables reconciliation)
    "kustomize.toolkit.fluxcd.io/name": ("Kustomization", "kustomize.toolkit.fluxcd.io/reconcile"),
    "helm.toolkit.fluxcd.io/name": ("HelmRelease", "helm.toolkit.fluxcd.io/driftDetection"),
}


@dataclass(frozen=True)
class GitOpsController:
    """The GitOps controller that reconciles a workload. If `active` is None, `unknown_reason` explains why.

    `disable_annotation` excludes the workload from reconciliation (Flux). `application` is the Argo CD Application
    object.
    """

    name: str
    active: bool | None
    suspended_by_portal: bool = False
    disable_annotation: str = ""
    application: Any = None
    unknown_reason: str = ""

    @property
    def is_generated(self) -> bool:
        """Whether the Application has an owner, which may restore its sync policy."""
        return bool(dig(self.application, "metadata", "ownerReferences"))


def find_controller(access: ConnectionConfig, workload: Workload) -> GitOpsController | None:
    """Return the workload's GitOps controller, or None. An unreadable Application is not an error."""
    for label, (kind, annotation) in FLUX_OWNER_LABELS.items():
        if name := workload.labels.get(label):
            disabled = "disabled" in (workload.annotations.get(annotation), workload.labels.get(annotation))
            return GitOpsController(
                f"Flux ({kind} {name})",
                not disabled,
                disabled and SUSPENDED_ANNOTATION in workload.annotations,
                annotation,
            )
    tracking_name = workload.annotations.get(ARGO_TRACKING_ANNOTATION, "").partition(":")[0] or workload.labels.get(
        ARGO_INSTANCE_LABEL, ""
    )
    field_managers = [str(dig(entry, "manager")) for entry in dig(workload.body, "metadata", "managedFields") or []]
    if not tracking_name and ARGO_FIELD_MANAGER in field_managers:  # charts also set this label
        tracking_name = workload.labels.get("app.kubernetes.io/instance", "")
    return _read_argo_controller(access, tracking_name) if tracking_name else None


def get_rollback_warnings(access: ConnectionConfig, workload: Workload) -> list[tuple[str, str]]:
    """Return warnings for the approvers of a rollback about other controllers that manage the workload."""
    warnings = []
    owner = next(
        (
            owner_ref
            for owner_ref in dig(workload.body, "metadata", "ownerReferences") or []
            if dig(owner_ref, "controller")
        ),
        None,
    )
    if owner:
        owner_name = f"{dig(owner, 'kind')}/{dig(owner, 'name')}"
        warnings.append(
            ("warning", f"{workload.ref} belongs to {owner_name}, which may undo this step. Change it there instead.")
        )
    controller = find_controller(access, workload)
    if controller is None or controller.active is False:
        return warnings
    if controller.active is None:
        message = (
            f"{controller.name} keeps {workload.ref} as Git has it and may undo this step within seconds. "
            f"{controller.unknown_reason} Switch its "
            "automatic sync off first, or change the revision in Git."
        )
        return [*warnings, ("warning", message)]
    message = (
        f"{controller.name} would undo this step, so the step switches that off for {workload.ref}. "
        "Rolling forward ends it."
    )
    warnings.append(("warning", message))
    if controller.is_generated:
        warnings.append(
            ("warning", f"{controller.name} is made by something else, which may switch it on again: look there too.")
        )
    return warnings


def get_revert_warnings(access: ConnectionConfig, workload: Workload) -> list[tuple[str, str]]:
    """Return a warning if a GitOps controller may revert a step that does not suspend it."""
    controller = find_controller(access, workload)
    if controller is None or controller.active is False:
        return []
    return [
        ("warning", f"{controller.name} keeps {workload.ref} as Git has it and may undo this step: change it in Git.")
    ]


def suspend_auto_sync(access: ConnectionConfig, attempt: AttemptContext, by: GitOpsController | None) -> Outcome | None:
    """Disable Argo CD's automated sync and save its policy in an annotation. Return None if it is not enabled.

    Flux needs no separate request: see `build_flux_annotations`.
    """
    if by is None or not by.application or not by.active:
        return None
    policy = dig(by.application, "spec", "syncPolicy", "automated")
    operations = [
        {"op": "test", "path": "/spec/syncPolicy/automated", "value": policy},
        {"op": "remove", "path": "/spec/syncPolicy/automated"},
    ]
    annotation_operations = client.build_annotation_patch(
        dig(by.application, "metadata", "annotations"), {SUSPENDED_ANNOTATION: json.dumps(policy)}
    )
    return _patch_application(access, attempt, by, [*operations, *annotation_operations], "off")


def resume_auto_sync(access: ConnectionConfig, attempt: AttemptContext, by: GitOpsController | None) -> Outcome | None:
    """Restore Argo CD's automated sync policy. Return None unless the portal suspended it."""
    if by is None or not by.application or not by.suspended_by_portal:
        return None
    annotations = dig(by.application, "metadata", "annotations")
    policy = json.loads(annotations[SUSPENDED_ANNOTATION])
    operations = client.build_annotation_patch(annotations, {SUSPENDED_ANNOTATION: None})
    if dig(by.application, "spec", "syncPolicy") is None:
        operations.append({"op": "add", "path": "/spec/syncPolicy", "value": {}})
    operations.append({"op": "add", "path": "/spec/syncPolicy/automated", "value": policy})
    return _patch_application(access, attempt, by, operations, "on")


def build_flux_annotations(controller: GitOpsController | None, *, suspend: bool) -> dict[str, str | None]:
    """Return the workload annotations that suspend or resume Flux reconciliation."""
    if controller is None or not controller.disable_annotation:
        return {}
    if suspend:
        return {controller.disable_annotation: "disabled", SUSPENDED_ANNOTATION: "true"} if controller.active else {}
    return {controller.disable_annotation: None, SUSPENDED_ANNOTATION: None} if controller.suspended_by_portal else {}


def _read_argo_controller(access: ConnectionConfig, tracking_name: str) -> GitOpsController:
    """Read the Argo CD Application. One outside Argo CD's namespace is tracked as NAMESPACE_NAME."""
    app_namespace, _, name = tracking_name.rpartition("_")
    title = f"Argo CD (application {name})"
    reason = ""
    for namespace in (app_namespace,) if app_namespace else ARGO_NAMESPACES:
        try:
            response = client.send_read(access, f"{ARGO_API}/namespaces/{namespace}/applications/{name}")
        except ProviderError as error:
            return GitOpsController(title, None, unknown_reason=str(error))
        if response.ok:
            application = response.json()
            policy = dig(application, "spec", "syncPolicy", "automated")
            active = policy is not None and dig(policy, "enabled") is not False
            suspended = not active and bool(dig(application, "metadata", "annotations", SUSPENDED_ANNOTATION))
            return GitOpsController(title, active, suspended, application=application)
        reason = reason or f"Its settings cannot be read from here (the API server answered {response.status})."
    return GitOpsController(title, None, unknown_reason=reason)


def _patch_application(
    access: ConnectionConfig,
    attempt: AttemptContext,
    controller: GitOpsController,
    operations: Sequence[dict[str, Any]],
    sync_state: str,
) -> Outcome:
    metadata = dig(controller.application, "metadata")
    path = f"{ARGO_API}/namespaces/{dig(metadata, 'namespace')}/applications/{dig(metadata, 'name')}"
    response = client.patch(access, attempt, path, list(operations))
    if not response.ok:
        return outcomes.build_failure(access, response, f"switch the automatic sync of {controller.name} {sync_state}")
    return Outcome(
        OutcomeKind.SUCCEEDED, f"The automatic sync of {controller.name} is {sync_state}.", status=response.status
    )
