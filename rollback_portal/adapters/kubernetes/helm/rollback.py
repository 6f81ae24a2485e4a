"""Roll back a whole Helm release, including every object in its chart, and record the revision as Helm does.

`helm history` and `helm upgrade` keep working afterwards. Source: Helm's `pkg/action/rollback.go`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from rollback_portal.adapters.kubernetes import outcomes
from rollback_portal.adapters.kubernetes.action_handler import KubernetesActionHandler
from rollback_portal.adapters.kubernetes.actions import DELETES, IMMUTABLE_ID, UNDO_DELETES
from rollback_portal.adapters.kubernetes.gitops import rollback as gitops_rollback
from rollback_portal.adapters.kubernetes.helm import changes as helm_changes
from rollback_portal.adapters.kubernetes.helm import deletions as helm_deletions
from rollback_portal.adapters.kubernetes.helm import dry_run as helm_dry_run
from rollback_portal.adapters.kubernetes.helm import manifests, pending, revision_writer
from rollback_portal.adapters.kubernetes.helm import records as helm_records
from rollback_portal.adapters.kubernetes.helm.objects import ReleaseObjects
from rollback_portal.adapters.kubernetes.helm.records import HelmRevision
from rollback_portal.adapters.kubernetes.helm.releases import (
    fetch_main_workload,
    find_controllers,
    find_deployed,
    get_immutable_id,
    get_running_image,
    get_stable_reference,
    list_current_objects,
    list_current_revisions,
    list_objects,
    list_workload_refs,
)
from rollback_portal.adapters.kubernetes.workloads import (
    argo_rollouts,
    digests,
    images,
    resources,
    revisions,
    rollout,
    stale_pods,
)
from rollback_portal.adapters.kubernetes.workloads.resources import STATEFUL_SET, WorkloadRef, get_workload_ref
from rollback_portal.adapters.kubernetes.workloads.rollback import RECONCILE_DELAY_SECONDS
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
from rollback_portal.sdk.outcomes import dig, sanitise_text

ROLLBACK_HOOKS = ("pre-rollback", "post-rollback")


def resolve_parameters(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Plan a Helm rollback and test it with a dry run. Raises ProviderError.

    The returned parameters fix what is approved: the manifest's hash, the image digest and the objects to delete.
    """
    if call.parameters.get(DELETES.name) or call.parameters.get(UNDO_DELETES.name):
        return ResolvedParameters(
            refusals=[f"Leave “{DELETES.name}” and “{UNDO_DELETES.name}” blank. The plan sets them."]
        )
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    target = _resolve_target(ref, call, history)
    if target.problem:
        return ResolvedParameters(refusals=[_describe_unreadable_target(ref, target)])
    notes = _describe_target(access, ref, target)

    current_objects = list_current_objects(access, ref, history)
    target_objects = list_objects(access, ref, target)
    cluster = manifests.ObjectReader(access, ref)
    deletion_plan = helm_deletions.plan(cluster, current_objects, target_objects)  # lists the deletions for approval
    main_workload = fetch_main_workload(access, ref, find_deployed(history))
    digest_plan = digests.plan(access, call, target.image, main_workload)

    # Derive the changes from the planned parameters as `apply` will, so that the dry run tests exactly those.
    planned_call = replace(call, parameters={**call.parameters, **digest_plan.parameters})
    pinned_digest = digests.get_pin(planned_call)
    objects_to_apply = [_pin_image(resource, target.image, pinned_digest) for resource in target_objects]
    absent_from_target = helm_deletions.removed_objects(cluster, current_objects, target_objects)
    objects_to_delete = helm_deletions.select_listed(cluster, absent_from_target, deletion_plan.parameters)
    release = ReleaseObjects(cluster, target.apply_method, current_objects, target_objects)
    dry_run = helm_dry_run.run(release, objects_to_apply, objects_to_delete)
    if refusals := [*dry_run.invalid, *dry_run.forbidden]:
        return ResolvedParameters(refusals=refusals)

    # Collect what approvers are shown.
    notes.append(("ok", dry_run.summary))
    notes += [("warning", warning) for warning in dry_run.warnings]
    notes += digest_plan.notes
    workloads = [resource for resource in target_objects if manifests.is_workload(resource)]
    templates = [dig(workload, "spec", "template") for workload in workloads]
    notes += digests.warn_about_other_images(templates, target.image)
    notes += deletion_plan.notes
    parameters = {"template": target.fingerprint, **digest_plan.parameters, **deletion_plan.parameters}
    risks = [
        f"{revision.describe_problem()} Objects and fields that it added may remain after this step."
        for revision in list_current_revisions(history)
        if revision.problem
    ]
    resolved = ResolvedParameters(parameters, tuple(notes), deletion_plan.losses, risks=risks)
    resolved = pending.add_to_plan(access, ref, history, resolved)
    resolved = helm_changes.check_services(access, ref, history, target, objects_to_delete).add_to_plan(resolved)
    resolved = with_downtime(
        resolved, helm_changes.list_restarted_workloads(cluster, current_objects, objects_to_apply)
    )
    return with_rollout_time(resolved, [_merge_live_state(cluster, workload) for workload in workloads])


def _merge_live_state(cluster: manifests.ObjectReader, workload: manifests.Resource) -> Mapping[str, object]:
    """Add what a chart leaves to the cluster, such as the pod count of an autoscaled workload or a DaemonSet."""
    live_workload = cluster.read(workload) or workload
    return with_spec(live_workload, workload.get("spec") or {})


def _describe_unreadable_target(ref: WorkloadRef, target: HelmRevision) -> str:
    return f"{target.describe_problem()} Choose another revision of {ref.name}."


def _describe_target(access: ConnectionConfig, ref: WorkloadRef, target: HelmRevision) -> list[tuple[str, str]]:
    """Return plan notes that name the target's chart and image, and warn about its rollback hooks."""
    notes = [
        ("ok", f"Revision {target.number} of release {ref.name} uses chart {target.chart} and image {target.image}.")
    ]
    record = helm_records.get_record(access, ref, target.number)
    if hooks := helm_records.list_hooks(record, ROLLBACK_HOOKS):
        message = (
            f"This step does not run the chart's rollback hooks ({', '.join(hooks)}). If you need them, run "
            f"`helm rollback {ref.name} {target.number} --namespace {ref.namespace}` instead."
        )
        notes.append(("warning", message))
    return notes


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
    """Report which revision Helm has deployed, and whether the workload still runs it."""
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    target = _resolve_target(ref, call, history)
    deployed = find_deployed(history)
    workload = fetch_main_workload(access, ref, deployed)
    running_image = get_running_image(workload)
    has_drifted = deployed is not None and running_image not in ("", deployed.image)  # changed outside Helm
    latest = history[0]

    revision_text = f"revision {deployed.number} ({deployed.version})" if deployed else "no revision"
    summary = f"Helm has deployed {revision_text} of {ref.name}."
    if deployed and has_drifted:
        summary += f" However, {deployed.workload} is running {running_image}."
    if latest is not deployed:
        summary += f" Revision {latest.number} is {'unfinished' if latest.unfinished_step else latest.status}."

    # A rollback creates a new revision number, so compare fingerprints, which are hashes of the manifests.
    is_target_deployed = latest is deployed and latest.fingerprint == target.fingerprint
    has_approved_image_digest = workload is None or digests.is_pin_applied(call, workload)
    is_at_target = is_target_deployed and has_approved_image_digest and not has_drifted
    state = ObservedState.DESIRED if is_at_target else ObservedState.OTHER

    fingerprint = deployed.fingerprint if deployed else ""
    first_identical_revision = get_stable_reference(deployed, history) if deployed else ""
    identity = {"template": fingerprint, **digests.get_identity(workload)}  # compared later to detect drift
    readings = {"revision": first_identical_revision, **digests.get_readings(access, workload)}  # for display
    is_partial = bool(latest.unfinished_step) and latest.fingerprint == target.fingerprint
    return Observation(state, summary, identity, readings, as_of=datetime.now(UTC), is_partial=is_partial)


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Roll a Helm release back by applying the target revision's objects as a new revision.

    Every request is idempotent, and a retry continues an unfinished revision.
    """
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    target = _resolve_target(ref, call, history)
    if target.problem:
        raise ProviderError(_describe_unreadable_target(ref, target))
    current_objects = list_current_objects(access, ref, history)
    target_objects = list_objects(access, ref, target)
    cluster = manifests.ObjectReader(access, ref)
    for resource in target_objects:
        cluster.path_of(resource)  # called only to raise for an unknown kind, before anything changes

    absent_from_target = helm_deletions.removed_objects(cluster, current_objects, target_objects)
    pinned_digest = digests.get_pin(call)  # "" unless the plan fixes the image to a digest
    objects_to_apply = [_pin_image(resource, target.image, pinned_digest) for resource in target_objects]
    release = ReleaseObjects(cluster, target.apply_method, current_objects, target_objects)
    operations = [revision_writer.ObjectOperation(release.apply, resource) for resource in objects_to_apply]

    # Of the objects that the target revision lacks, delete only those that were approved, and report the rest.
    objects_to_delete = helm_deletions.select_listed(cluster, absent_from_target, call.parameters)
    operations += [revision_writer.ObjectOperation(release.delete, resource) for resource in objects_to_delete]
    approved_identifiers = call.parameters.get(DELETES.name) or ()
    skipped_deletions = helm_deletions.unapproved(cluster, absent_from_target, approved_identifiers)

    outcome = revision_writer.deploy(access, attempt, ref, history, target, operations)
    if outcome.kind is OutcomeKind.SUCCEEDED and skipped_deletions:
        message = f"{outcome.message} Not deleted (not in the approved plan): {', '.join(skipped_deletions)}."
        return replace(outcome, message=message, evidence={**outcome.evidence, "not_deleted": skipped_deletions})
    return outcome


def _pin_image(resource: manifests.Resource, image: str, digest: str) -> manifests.Resource:
    """Return the resource with `image` fixed to `digest`, if it is a workload and a digest is given.

    Helm's record keeps the chart's original manifest, so the next upgrade removes the digest.
    """
    template = dig(resource, "spec", "template")
    if not digest or not template or not manifests.is_workload(resource):
        return resource
    return {**resource, "spec": {**resource["spec"], "template": images.pin(template, image, digest)}}


def _fetch_workloads(access: ConnectionConfig, ref: WorkloadRef, revision: HelmRevision) -> list[resources.Workload]:
    return [resources.fetch_by_ref(access, workload_ref) for workload_ref in list_workload_refs(access, ref, revision)]


def verify(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
    """Verify that the pods of every workload in the revision are ready. Raises ProviderError."""
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    target = _resolve_target(ref, call, history)
    deployed = find_deployed(history)
    if deployed is None or deployed.fingerprint != target.fingerprint:
        current = deployed.number if deployed else "none"
        message = f"The deployed revision of {ref.name} has changed since this step ran. Current revision: {current}."
        return Verification(VerificationStatus.VIOLATED, message, (("failed", message),))

    target_workloads = _fetch_workloads(access, ref, target)
    results = [
        rollout.verify_pods(access, workload, f"revision {target.number} of {ref.name}")
        for workload in target_workloads
    ]
    status_lines = tuple(line for result in results for line in result.readings)
    for status in (VerificationStatus.VIOLATED, VerificationStatus.NOT_YET):  # report the worst result
        for result in results:
            if result.status is status:
                return Verification(status, result.message, status_lines)

    message = f"Revision {target.number} of {ref.name} is deployed and its pods are ready."
    pods_ready = Verification(VerificationStatus.SATISFIED, message, status_lines or (("done", message),))
    # Finally, check which image digest the pods run, and that their Services reach them.
    verification = digests.verify(access, call, target.image, target_workloads, pods_ready)
    if verification.status is not VerificationStatus.SATISFIED:
        return verification
    return helm_changes.check_services(access, ref, history, target).add_to_verification(verification)


def _observe_stale_pods(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None
) -> Observation:
    """Report how many pods of earlier revisions remain."""
    ref = get_workload_ref(access)
    pods = _list_stale_pods(access, ref)
    stale_count = len(pods)
    summary = stale_pods.describe_remaining(pods, f"earlier revisions of {ref.name}")
    state = ObservedState.OTHER if stale_count else ObservedState.DESIRED
    # A change in `identity` counts as drift, so it has only whether any pods are left. The count is for display.
    return Observation(state, summary, identity={"left": stale_count > 0}, readings={"pods": stale_count})


def _wait_for_stale_pods(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Send nothing: Kubernetes terminates the old pods when the new ones are ready."""
    return stale_pods.wait_for_controller(_list_stale_pods(access, get_workload_ref(access)), "Kubernetes")


def _list_stale_pods(access: ConnectionConfig, ref: WorkloadRef) -> list[Mapping[str, object]]:
    deployed = find_deployed(helm_records.list_revisions(access, ref))
    stale: list[Mapping[str, object]] = []
    for workload in _fetch_workloads(access, ref, deployed) if deployed else []:
        history = revisions.list_revisions(access, workload)
        current = revisions.find_current(workload, history)
        pods = stale_pods.list_pods(access, workload)
        for revision in history:
            if revision is not current and not argo_rollouts.is_idle(workload, revision.names):
                stale += stale_pods.filter_remaining(pods, revision)
    return stale


def _verify_no_stale_pods(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
    observation = _observe_stale_pods(access, call)
    done = observation.state is ObservedState.DESIRED
    return Verification(VerificationStatus.SATISFIED if done else VerificationStatus.NOT_YET, observation.summary)


def _resolve_target(ref: WorkloadRef, call: ActionCall, history: Sequence[HelmRevision]) -> HelmRevision:
    """Return the Helm revision that the call was approved for. Raises ProviderError if it is gone.

    Revision numbers can be reused, so the call's immutable ID, or else its manifest hash, overrides the number.
    """
    requested = str(call.parameters["deployment"]).strip()  # a revision number
    target = next((revision for revision in history if str(revision.number) == requested), None)

    if immutable_id := call.parameters.get(IMMUTABLE_ID.name):  # the release's install time plus the manifest hash
        matches = [revision for revision in history if get_immutable_id(ref, revision, history) == immutable_id]
        if not matches:
            raise revisions.RevisionGoneError(requested, ref)
        if target is not None and target in matches:
            return target
        return matches[0]  # the latest revision with the approved content

    approved_manifest_hash = call.parameters.get("template")
    if approved_manifest_hash and (target is None or target.fingerprint != approved_manifest_hash):
        target = next((revision for revision in history if revision.fingerprint == approved_manifest_hash), None)
    if target is None:
        available = ", ".join(str(revision.number) for revision in history)
        raise ProviderError(
            f"Revision {sanitise_text(requested)} is no longer in the Helm history. Choose an available "
            f"revision: {available}."
        )
    return target


def _observe_with_pods(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None
) -> Observation:
    """Like `observe`, but the step is not done while a broken pod blocks one of the release's StatefulSets."""
    observation = observe(access, call, attempt)
    if observation.state is not ObservedState.DESIRED or not _list_blocked_statefulsets(access, call):
        return observation
    summary = f"{observation.summary} A StatefulSet is blocked by a failing pod."
    return replace(observation, state=ObservedState.OTHER, summary=summary, in_progress=True)


def _apply_with_pods(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Apply the rollback, and delete any broken pods that a StatefulSet would wait for indefinitely.

    The pods are deleted in a second attempt, because a pod that is deleted before the controller has seen the new
    template is recreated with the old one.
    """
    is_already_applied = observe(access, call).state is ObservedState.DESIRED
    blocked = _list_blocked_statefulsets(access, call) if is_already_applied else []
    if blocked:  # this is the second attempt
        deletions = [partial(stale_pods.delete_pods, access, attempt, workload, pods) for workload, pods in blocked]
        return outcomes.run_in_sequence(*deletions)

    outcome = apply(access, call, attempt)
    if outcome.kind is not OutcomeKind.SUCCEEDED:
        return outcome

    # Request the second attempt unless the pods are known to be fine.
    try:
        if not _list_blocked_statefulsets(access, call):
            return outcome
        message = f"{outcome.message} A StatefulSet is blocked by a failing pod. The next attempt will delete the pod."
    except ProviderError as error:  # the release has changed by now, so this must not count as "nothing was sent"
        message = f"{outcome.message} Could not read the release's pods: {error}"
    return replace(
        outcome,
        kind=OutcomeKind.RETRY_LATER,
        message=message,
        retry_after_seconds=RECONCILE_DELAY_SECONDS,
        retryable=True,
    )


def _list_blocked_statefulsets(
    access: ConnectionConfig, call: ActionCall
) -> list[tuple[resources.Workload, Sequence[Mapping[str, object]]]]:
    """Return the target's StatefulSets that wait for broken pods of another revision, each with those pods."""
    ref = get_workload_ref(access)
    target = _resolve_target(ref, call, helm_records.list_revisions(access, ref))
    blocked = []
    for workload_ref in list_workload_refs(access, ref, target):
        if workload_ref.kind is not STATEFUL_SET:
            continue
        workload = resources.fetch_by_ref(access, workload_ref)
        desired_revision = revisions.find_current(workload, revisions.list_revisions(access, workload))
        if not desired_revision:
            continue
        if pods := stale_pods.list_blocking_pods(access, workload, desired_revision):
            blocked.append((workload, pods))
    return blocked


_RELEASE_HANDLER = KubernetesActionHandler(
    _observe_with_pods,
    _apply_with_pods,
    verify,
    lasting_effects=(
        "Data in databases, queues and volumes is not restored.",
        "Chart hooks are not run.",
    ),
    resolve_parameters=resolve_parameters,
)
ROLLBACK_HANDLER = gitops_rollback.with_holds(_RELEASE_HANDLER, find_controllers)
STALE_PODS_HANDLER = KubernetesActionHandler(_observe_stale_pods, _wait_for_stale_pods, _verify_no_stale_pods)
