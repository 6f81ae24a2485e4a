"""Roll a workload back or forward to a retained revision, with one conditional patch.

Kubernetes has no rollback endpoint. Like `kubectl rollout undo`, this writes the revision's pod template into the
workload, and the controller replaces the pods.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from rollback_portal.adapters.kubernetes import client, field_ownership, outcomes
from rollback_portal.adapters.kubernetes.action_handler import KubernetesActionHandler
from rollback_portal.adapters.kubernetes.actions import (
    DELETES,
    IMAGE_DIGEST,
    IMMUTABLE_ID,
    PIN_DIGEST,
    PROMOTE,
    ROLLBACK,
    UNDO_DELETES,
)
from rollback_portal.adapters.kubernetes.client import PatchOperation
from rollback_portal.adapters.kubernetes.gitops import lookup
from rollback_portal.adapters.kubernetes.gitops import rollback as gitops_rollback
from rollback_portal.adapters.kubernetes.workloads import (
    argo_rollouts,
    digests,
    images,
    revisions,
    rollout,
    services,
    stale_pods,
)
from rollback_portal.adapters.kubernetes.workloads.resources import ROLLOUT, Workload, fetch_workload
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.adapters.kubernetes.workloads.rollout_time import with_downtime, with_rollout_time, with_spec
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
from rollback_portal.sdk.outcomes import continue_later_outcome

RECONCILE_DELAY_SECONDS = 1.0  # a pod deleted sooner is recreated from the old template
INVERSE_ACTIONS = {ROLLBACK.name: PROMOTE.name, PROMOTE.name: ROLLBACK.name}


@dataclass(frozen=True)
class BaselineRevision:
    """The revision that was in the workload's spec before a step. Fields that were not observed are None."""

    reference: str | None
    fingerprint: str | None  # of its pod template
    digest: str | None  # of the image that its pods ran
    is_pinned: bool  # its template named the image by digest

    @classmethod
    def from_observation(cls, observation: Observation) -> BaselineRevision:
        return cls(
            reference=observation.readings.get("revision"),
            fingerprint=observation.identity.get("template"),
            digest=observation.readings.get(IMAGE_DIGEST.name),
            is_pinned=bool(observation.identity.get(digests.PIN_KEY)),
        )


def resolve_parameters(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Return notes for the rollback plan, and parameters that tie it to the target's exact template and image.

    Raises ProviderError if the revision was pruned.
    """
    workload = fetch_workload(access)
    history = revisions.list_revisions(access, workload)
    target = resolve_target(workload, call, history)

    notes = [("ok", f"Revision {target.reference} of {workload.ref} uses {describe_image(target, workload)}.")]
    image = images.get_main_image(target.template, workload.ref.name)
    digest_plan = digests.plan(access, call, image, workload)  # guards against an image tag that has since moved
    notes += digest_plan.notes
    notes += digests.warn_about_other_images([target.template], image)
    current = revisions.find_current(workload, history)
    notes += _describe_strategy_effects(call, workload, target, current)

    if workload.paused:
        notes.append(
            ("warning", f"The rollout of {workload.ref} is paused. This step resumes it. Undo does not pause it.")
        )
    if not workload.replicas:
        notes.append(("warning", f"{workload.ref} is scaled to 0, so no pods will run after this step."))
    if release := workload.template_owner.annotations.get("meta.helm.sh/release-name"):
        message = (
            f"This bypasses Helm, which will still report the newer revision. Use a helm/{release} connection "
            "to roll back the Helm release."
        )
        notes.append(("warning", message))
    template_hash = target.fingerprint
    resolved = ResolvedParameters({"template": template_hash, **digest_plan.parameters}, tuple(notes))
    resolved = services.check(access, _list_template_changes(workload, target, history)).add_to_plan(resolved)
    # Estimate the rollout's duration from the workload as it will be after the rollback.
    restored_workload = with_spec(workload.body, {"template": target.template})
    planned_call = ActionCall(call.action, {**call.parameters, **resolved.parameters})
    if current is not target or not digests.is_pin_applied(planned_call, workload):  # otherwise the pods stay
        resolved = with_downtime(resolved, [restored_workload])
    return with_rollout_time(resolved, [restored_workload])


def _list_template_changes(
    workload: Workload, target: Revision, history: list[Revision]
) -> list[services.TemplateChange]:
    """Pair the target with the revision that it replaces, which is the latest other one before and after the step."""
    replaced = next((revision for revision in history if revision is not target), None)
    if replaced is None or not workload.replicas:
        return []
    return [services.TemplateChange(workload.ref, replaced.template, target.template)]


def _describe_strategy_effects(
    call: ActionCall, workload: Workload, target: Revision, current: Revision | None
) -> list[tuple[str, str]]:
    """Return (level, text) notes on how the action overrides an Argo Rollout's canary or blue-green strategy."""
    if workload.ref.kind is not ROLLOUT:
        return []
    notes = []
    if current and current is not target and argo_rollouts.is_in_progress(workload):
        notes.append(("ok", f"This step aborts the in-progress rollout of revision {current.reference}."))
    is_target_fully_promoted = argo_rollouts.is_stable(workload, target.names)
    if not is_target_fully_promoted:
        # Skipping the strategy is expected in a rollback, but deserves a warning when rolling forward.
        level = "warning" if call.action == PROMOTE.name else "ok"
        notes.append((level, "The rollout strategy's steps, pauses and analyses are skipped."))
    return notes


def _describe_spec(workload: Workload, current: Revision | None, stall_reason: str) -> str:
    """Describe the revision that the workload is set to, and anything that keeps it from rolling out."""
    if current:
        summary = f"{workload.ref} is set to revision {current.reference} ({describe_image(current, workload)})."
    else:
        summary = f"{workload.ref} is set to a revision that is still being created."
    if stall_reason:
        return f"{summary} {stall_reason}".rstrip()
    if workload.paused:
        return f"{summary} The rollout is paused."
    return summary


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
    """Report whether the workload is set to the target revision and free to roll out. `verify` checks the pods."""
    workload = fetch_workload(access)
    history = revisions.list_revisions(access, workload)
    current = revisions.find_current(workload, history)
    target = resolve_target(workload, call, history)

    template_hash = revisions.get_spec_fingerprint(workload, history)
    awaits_controller = not template_hash  # the hash is "" until Argo Rollouts has processed the latest change
    # The pod template must match, and so must the image digest if the call pins one.
    is_set_to_target = template_hash == target.fingerprint and digests.is_pin_applied(call, workload)
    stall_reason = _get_pending_reason(access, workload, target) if is_set_to_target else ""
    can_roll_out = not stall_reason and not workload.paused
    current_reference = current.reference if current else ""

    return Observation(
        state=ObservedState.DESIRED if is_set_to_target and can_roll_out else ObservedState.OTHER,
        summary=_describe_spec(workload, current, stall_reason),
        identity={"template": template_hash, **digests.get_identity(workload)},  # compared later to detect drift
        readings={"revision": current_reference, **digests.get_readings(access, workload)},
        as_of=datetime.now(UTC),
        in_progress=awaits_controller or bool(stall_reason),  # an unfinished change must not count as drift
    )


def _get_pending_reason(access: ConnectionConfig, workload: Workload, target: Revision) -> str:
    """Return what stalls the rollout of a workload whose spec already has the target revision, or ""."""
    blocking_pods = stale_pods.list_blocking_pods(access, workload, target)
    if blocking_pods:
        return f"The rollout is blocked by failing pod {rollout.get_pod_name(blocking_pods[0])}."
    return argo_rollouts.get_hold_reason(workload)


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Patch the target revision's pod template into the workload, or unblock its rollout if that is already done.

    An Argo Rollout takes two attempts: one to patch the template, and one to skip the strategy's remaining steps.
    """
    workload = fetch_workload(access)
    history = revisions.list_revisions(access, workload)
    target = resolve_target(workload, call, history)
    spec_fingerprint = revisions.get_spec_fingerprint(workload, history)
    spec_matches = spec_fingerprint == target.fingerprint and digests.is_pin_applied(call, workload)
    patch_template = partial(_patch_template, access, call, attempt, workload, target, history)
    if not spec_matches:
        # If an Argo Rollout is in progress, first send all traffic back to its stable revision.
        abort_rollout = partial(argo_rollouts.abort, access, attempt, workload)
        return outcomes.run_in_sequence(abort_rollout, patch_template)

    # The template is already in place, so remove whatever keeps it from rolling out.
    if blocking_pods := stale_pods.list_blocking_pods(access, workload, target):
        return stale_pods.delete_pods(access, attempt, workload, blocking_pods)
    if workload.ref.kind is ROLLOUT:
        return argo_rollouts.promote_fully(access, attempt, workload)
    return patch_template()  # also resumes a paused workload


def _patch_template(
    access: ConnectionConfig,
    call: ActionCall,
    attempt: AttemptContext,
    workload: Workload,
    target: Revision,
    history: list[Revision],
) -> Outcome:
    """Write the target's pod template to the workload.

    If a pod must still be deleted or an Argo Rollout promoted, the outcome makes the engine call `apply` again.
    """
    image = images.get_main_image(target.template, workload.ref.name)
    template = images.pin(target.template, image, digests.get_pin(call))  # by digest, if the call specifies one
    annotations = _build_annotations(workload, target, history)
    operations = _build_patch(workload, template, annotations)
    owner = workload.template_owner  # the workload itself, or the Deployment that an Argo Rollout refers to
    response, warning = field_ownership.patch(access, attempt, owner.ref.path, owner.body, operations)
    if not response.ok:
        return outcomes.build_failure(access, response, f"set {workload.ref} to revision {target.reference}")

    message = f"{workload.ref} is set to revision {target.reference} ({describe_image(target, workload)}).{warning}"
    if stale_pods.list_blocking_pods(access, workload, target):
        message += " The rollout is blocked by a failing pod. The next attempt will delete the pod."
        return continue_later_outcome(message, response, RECONCILE_DELAY_SECONDS)
    if workload.ref.kind is ROLLOUT:
        message += " Waiting for Argo Rollouts to pick up the change."
        return continue_later_outcome(message, response, RECONCILE_DELAY_SECONDS)
    revision_object_name = target.names[0]  # of a ReplicaSet or ControllerRevision that stores the revision
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"revision": revision_object_name})


def verify(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, *, checks_services: bool = True
) -> Verification:
    """Verify that every pod runs the target revision and its digest, is ready, and is reached by its Services.

    Raises ProviderError.
    """
    workload = fetch_workload(access)
    history = revisions.list_revisions(access, workload)
    target = resolve_target(workload, call, history)
    template_hash = revisions.get_spec_fingerprint(workload, history)
    awaits_controller = not template_hash  # the hash is "" until Argo Rollouts has processed the latest change
    has_other_template = template_hash != target.fingerprint and not awaits_controller
    if has_other_template or not digests.is_pin_applied(call, workload):  # the spec lacks a requested image digest
        return rollout.build_drift_violation(workload, f"revision {target.reference}")
    image = describe_image(target, workload)
    verification = rollout.verify_pods(access, workload, f"revision {target.reference} ({image})")
    verification = digests.verify(access, call, image, [workload], verification)
    if not checks_services or verification.status is not VerificationStatus.SATISFIED:
        return verification
    return services.check(access, _list_template_changes(workload, target, history)).add_to_verification(verification)


def build_inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that undoes `call` by restoring the revision observed before it (`baseline`).

    Returns None if that revision is unknown, or if `call` changes neither the pod template nor the image digest.
    """
    previous = BaselineRevision.from_observation(baseline)
    if not previous.reference:
        return None
    new_digest = digests.get_pin(call)  # "" unless the call writes an image digest into the template
    changes_template = previous.fingerprint != call.parameters.get("template")
    changes_digest = bool(new_digest and previous.digest) and new_digest != previous.digest
    if not changes_template and not changes_digest:
        return None

    # "deployment" is the revision number, and "template" the hash of its pod template.
    parameters: dict[str, object] = {"deployment": previous.reference, "template": previous.fingerprint}
    if previous.digest:
        parameters[IMAGE_DIGEST.name] = previous.digest
        # Write the old digest into the template if this call wrote one, or if the template had one before.
        parameters[PIN_DIGEST.name] = bool(new_digest) or previous.is_pinned
    # A Helm rollback can create Kubernetes objects, which its plan lists so that the undo can delete them.
    if created_objects := call.parameters.get(UNDO_DELETES.name):
        parameters[DELETES.name] = created_objects
    return ActionCall(INVERSE_ACTIONS[call.action], parameters)


def describe_image(revision: Revision, workload: Workload) -> str:
    return images.get_main_image(revision.template, workload.ref.name) or "no image"


def resolve_target(workload: Workload, call: ActionCall, history: list[Revision]) -> Revision:
    """Return the approved revision. Raises ProviderError if it is gone or its pod template has changed.

    The "deployment" parameter is a revision number, which can be reused, so an immutable ID takes precedence.
    """
    if immutable_id := call.parameters.get(IMMUTABLE_ID.name):
        target = revisions.find_by_immutable_id(immutable_id, workload, history)
        if target is None:
            raise revisions.RevisionGoneError(call.parameters["deployment"], workload.ref)
    else:
        target = revisions.resolve(call.parameters["deployment"], history)
    approved_fingerprint = call.parameters.get("template")  # a hash of the pod template
    if approved_fingerprint and approved_fingerprint != target.fingerprint:
        raise ProviderError(
            f"Revision {target.reference} of {workload.ref} has changed since it was approved and now uses "
            f"{describe_image(target, workload)}. Propose a new rollback."
        )
    return target


def _build_patch(workload: Workload, template: object, annotations: Mapping[str, str | None]) -> list[PatchOperation]:
    """Return the JSON Patch that sets the pod template, unless the object or its template changed since the read."""
    owner = workload.template_owner  # the workload itself, or the Deployment that an Argo Rollout refers to
    operations: list[PatchOperation] = [
        {"op": "test", "path": "/metadata/uid", "value": owner.uid},
        {"op": "test", "path": "/spec/template", "value": workload.template},
        {"op": "replace", "path": "/spec/template", "value": template},
    ]
    if workload.paused and owner is workload:  # a patch to another object cannot resume the workload
        operations.append({"op": "replace", "path": "/spec/paused", "value": False})
    # Update kubectl's last-applied annotation too, so that the next `kubectl apply` can remove what this restores.
    last_applied = field_ownership.build_last_applied(owner.body, ("spec", "template"), template)
    annotation_operations = client.build_annotation_patch(owner.annotations, {**annotations, **last_applied})
    return operations + annotation_operations


def _build_annotations(workload: Workload, target: Revision, history: list[Revision]) -> dict[str, str | None]:
    """Return the annotations to write with the template: the change cause, or the revision numbers to preserve."""
    if workload.ref.kind in revisions.REVISION_ANNOTATIONS:  # Deployments and Rollouts track former numbers themselves
        return {revisions.CHANGE_CAUSE_ANNOTATION: target.change_cause or None}  # None removes the annotation
    # StatefulSets and DaemonSets forget a revision's old number when a rollback renumbers it.
    return {revisions.SAVED_NUMBERS_ANNOTATION: revisions.serialize_numbers(history)}


_TEMPLATE_HANDLER = KubernetesActionHandler(
    observe,
    apply,
    verify,
    lasting_effects=(
        "ConfigMaps, Secrets and Services are not restored unless you roll back an entire Helm release. Pods "
        "use their current values.",
        "Databases, queues and files are not restored.",
    ),
    inverse=build_inverse,
    resolve_parameters=resolve_parameters,
)
ROLLBACK_HANDLER = gitops_rollback.with_holds(_TEMPLATE_HANDLER, lookup.find_controllers)
