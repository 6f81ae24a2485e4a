"""Actions that patch a single workload setting: restart, scale, pause and resume."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from rollback_portal.adapters.kubernetes import client, field_ownership, outcomes
from rollback_portal.adapters.kubernetes.action_handler import KubernetesActionHandler
from rollback_portal.adapters.kubernetes.actions import PAUSE_ROLLOUT, RESUME_ROLLOUT, SCALE
from rollback_portal.adapters.kubernetes.client import PatchOperation
from rollback_portal.adapters.kubernetes.field_ownership import RESTARTED_ANNOTATION
from rollback_portal.adapters.kubernetes.gitops import lookup
from rollback_portal.adapters.kubernetes.workloads import rollout
from rollback_portal.adapters.kubernetes.workloads.resources import (
    DAEMON_SET,
    DEPLOYMENT,
    ROLLOUT,
    Workload,
    fetch_workload,
)
from rollback_portal.adapters.kubernetes.workloads.rollout_time import with_rollout_time
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import dig

MAX_REPLICAS = 10_000
AUTOSCALING_API = "/apis/autoscaling/v2"


@dataclass(frozen=True)
class WorkloadSetting:
    """A workload setting, defined by functions that read, patch and describe it."""

    name: str
    get_current: Callable[[Workload], Any]
    get_desired: Callable[[ActionCall, AttemptContext | None], Any]
    build_patch: Callable[[Workload, Any], list[PatchOperation]]
    describe: Callable[[Workload, Any], str]
    get_unsupported_reason: Callable[[Workload], str] = lambda workload: ""
    waits_for_pods: Callable[[Workload], bool] = lambda workload: True  # during verification

    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
        workload = self._fetch_supported_workload(access)
        current = self.get_current(workload)
        state = ObservedState.DESIRED if current == self.get_desired(call, attempt) else ObservedState.OTHER
        summary = self.describe(workload, current)
        return Observation(
            state, summary, identity={self.name: current}, readings={self.name: current}, as_of=datetime.now(UTC)
        )

    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Patch the setting, with a precondition on the workload's UID."""
        workload = self._fetch_supported_workload(access)
        desired = self.get_desired(call, attempt)
        uid_precondition: PatchOperation = {"op": "test", "path": "/metadata/uid", "value": workload.uid}
        response, warning = field_ownership.patch(
            access, attempt, workload.ref.path, workload.body, [uid_precondition, *self.build_patch(workload, desired)]
        )
        if not response.ok:
            return outcomes.build_failure(access, response, f"update {workload.ref}")
        return Outcome(OutcomeKind.SUCCEEDED, self.describe(workload, desired) + warning, status=response.status)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify that the value is set and, where relevant, that the pods are ready. Raises ProviderError."""
        workload = self._fetch_supported_workload(access)
        desired = self.get_desired(call, attempt)
        current = self.get_current(workload)
        if current != desired:
            message = f"{self.describe(workload, current)} It was changed after this step ran."
            return Verification(VerificationStatus.VIOLATED, message, (("failed", message),))
        if self.waits_for_pods(workload):
            return rollout.verify_pods(access, workload, "the current revision")
        message = self.describe(workload, desired)
        return Verification(VerificationStatus.SATISFIED, message, (("done", message),))

    def _fetch_supported_workload(self, access: ConnectionConfig) -> Workload:
        workload = fetch_workload(access)
        if reason := self.get_unsupported_reason(workload):
            raise ProviderError(reason)
        return workload


def _get_restart_marker(workload: Workload) -> str:
    """Return the annotation of the portal's last restart. A Rollout has it on itself, others on the pod template."""
    annotations = (
        workload.annotations if workload.ref.kind is ROLLOUT else dig(workload.template, "metadata", "annotations")
    )
    return str(dig(annotations, RESTARTED_ANNOTATION) or "")


def _build_restart_patch(workload: Workload, marker: str) -> list[PatchOperation]:
    """Return the JSON Patch that restarts the pods and records `marker` in an annotation."""
    if workload.ref.kind is ROLLOUT:  # a template change would run all release steps
        restart_operation: PatchOperation = {
            "op": "add",
            "path": "/spec/restartAt",
            "value": datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
        }
        return [restart_operation, *client.build_annotation_patch(workload.annotations, {RESTARTED_ANNOTATION: marker})]

    # Any change to the pod template restarts the pods, so the annotation goes there instead of on the workload.
    operations = client.build_annotation_patch(
        dig(workload.template, "metadata", "annotations"), {RESTARTED_ANNOTATION: marker}
    )
    return [{**operation, "path": f"/spec/template{operation['path']}"} for operation in operations]


RESTART_SETTING = WorkloadSetting(
    "restart",
    get_current=_get_restart_marker,
    get_desired=lambda call, attempt: attempt.marker if attempt else None,
    build_patch=_build_restart_patch,
    describe=lambda workload, marker: (
        f"The pods of {workload.ref} "
        f"{'have been set to restart' if marker else 'have not been restarted by the portal'}."
    ),
)
REPLICAS_SETTING = WorkloadSetting(
    "replicas",
    get_current=lambda workload: workload.replicas,
    get_desired=lambda call, attempt: int(call.parameters["replicas"]),
    build_patch=lambda workload, replicas: [{"op": "add", "path": "/spec/replicas", "value": replicas}],
    describe=lambda workload, count: f"{workload.ref} is scaled to {count} replicas.",
    get_unsupported_reason=lambda workload: (
        f"{workload.ref} runs one pod per node and cannot be scaled." if workload.ref.kind is DAEMON_SET else ""
    ),
)


def _build_pause_setting(should_pause: bool) -> WorkloadSetting:
    def get_unsupported_reason(workload: Workload) -> str:
        if workload.ref.kind in (DEPLOYMENT, ROLLOUT):
            return ""
        return f"Cannot pause or resume {workload.ref}: only Deployments and Rollouts support it."

    return WorkloadSetting(
        "paused",
        get_current=lambda workload: workload.paused,
        get_desired=lambda call, attempt: should_pause,
        build_patch=lambda workload, paused: [{"op": "add", "path": "/spec/paused", "value": paused}],
        describe=lambda workload, paused: f"The rollout of {workload.ref} is {'paused' if paused else 'not paused'}.",
        get_unsupported_reason=get_unsupported_reason,
        # Only a resumed Deployment is awaited: a Rollout may stop again at one of its pause steps.
        waits_for_pods=lambda workload: not should_pause and workload.ref.kind is DEPLOYMENT,
    )


def validate_replicas(call: ActionCall) -> str:
    """Return an error message if the replica count is invalid, or ""."""
    replicas = call.parameters["replicas"]
    if replicas != int(replicas) or not 0 <= replicas <= MAX_REPLICAS:
        return f"“replicas” must be a whole number from 0 to {MAX_REPLICAS}."
    return ""


def _resolve_scale(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Warn if an autoscaler or a GitOps controller may override the replica count."""
    workload = fetch_workload(access)
    warnings = lookup.get_revert_warnings(access, workload)
    try:
        autoscalers = client.list_items(
            access, workload.ref.get_collection_path("horizontalpodautoscalers", AUTOSCALING_API)
        )
    except ProviderError:
        return ResolvedParameters(notes=warnings)  # unreadable; verification will reveal an override
    for autoscaler in autoscalers:
        target_ref = dig(autoscaler, "spec", "scaleTargetRef")
        if dig(target_ref, "kind") == workload.ref.kind.title and dig(target_ref, "name") == workload.ref.name:
            min_replicas = dig(autoscaler, "spec", "minReplicas") or 1
            max_replicas = dig(autoscaler, "spec", "maxReplicas")
            message = (
                f"An autoscaler keeps {workload.ref} between {min_replicas} and {max_replicas} replicas and "
                "will override this change."
            )
            warnings.append(("warning", message))
    return ResolvedParameters(notes=warnings)


def _resolve_pause(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    return ResolvedParameters(notes=lookup.get_revert_warnings(access, fetch_workload(access)))


def _resolve_resume(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    workload = fetch_workload(access)
    resolved = ResolvedParameters(notes=lookup.get_revert_warnings(access, workload))
    return with_rollout_time(resolved, [workload.body])


def _resolve_restart(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    return with_rollout_time(ResolvedParameters(), [fetch_workload(access).body])


def _build_scale_inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    previous_replicas = baseline.identity.get("replicas")
    if previous_replicas is None or previous_replicas == call.parameters["replicas"]:
        return None
    return ActionCall(SCALE.name, {"replicas": previous_replicas})


def _make_inverse_builder(action_name: str) -> Callable[[ActionCall, Observation], ActionCall | None]:
    """Return an inverse builder that calls `action_name`, unless the step had nothing to change."""
    return lambda call, baseline: ActionCall(action_name, {}) if baseline.state is ObservedState.OTHER else None


def _build_handler(setting: WorkloadSetting, **kwargs: Any) -> KubernetesActionHandler:
    return KubernetesActionHandler(setting.observe, setting.apply, setting.verify, **kwargs)


RESTART_HANDLER = _build_handler(
    RESTART_SETTING,
    resolve_parameters=_resolve_restart,
    lasting_effects=("Requests still in flight when a pod's termination grace period ends are dropped.",),
)
SCALE_HANDLER = _build_handler(REPLICAS_SETTING, inverse=_build_scale_inverse, resolve_parameters=_resolve_scale)
PAUSE_HANDLER = _build_handler(
    _build_pause_setting(True), inverse=_make_inverse_builder(RESUME_ROLLOUT.name), resolve_parameters=_resolve_pause
)
RESUME_HANDLER = _build_handler(
    _build_pause_setting(False), inverse=_make_inverse_builder(PAUSE_ROLLOUT.name), resolve_parameters=_resolve_resume
)
