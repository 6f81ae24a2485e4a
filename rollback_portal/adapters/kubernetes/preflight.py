"""Read-only connection check for anything in the cluster that could block a rollback."""

from __future__ import annotations

from rollback_portal.adapters.kubernetes import client, field_ownership
from rollback_portal.adapters.kubernetes.gitops import lookup
from rollback_portal.adapters.kubernetes.gitops import rollback as gitops_rollback
from rollback_portal.adapters.kubernetes.helm import deletions as helm_deletions
from rollback_portal.adapters.kubernetes.helm import dry_run as helm_dry_run
from rollback_portal.adapters.kubernetes.helm import manifests
from rollback_portal.adapters.kubernetes.helm import records as helm_records
from rollback_portal.adapters.kubernetes.helm import releases as helm_releases
from rollback_portal.adapters.kubernetes.helm.objects import ReleaseObjects
from rollback_portal.adapters.kubernetes.workloads import releases, revisions, rollout
from rollback_portal.adapters.kubernetes.workloads.resources import (
    HELM,
    ROLLOUT,
    Workload,
    WorkloadRef,
    fetch_workload,
    get_workload_ref,
)
from rollback_portal.sdk.contract import Availability, ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.hosting.provider import SWITCHES
from rollback_portal.text import format_count


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Errors are returned as findings, not raised."""
    try:
        if get_workload_ref(access).kind is HELM:
            return _check_helm_release(access, get_workload_ref(access))
        workload = fetch_workload(access)
    except ProviderError as error:
        return [Finding.from_error(error, "workload")]
    findings = [Finding("ok", f"Authenticated. Found {workload.ref}.", "workload", {"id": workload.uid})]
    try:
        findings.append(check_permissions(access, workload))
        return (
            findings
            + _check_service_access(access, workload.ref)
            + _check_live_revision(access, workload)
            + _check_rollback_targets(access, workload)
            + gitops_rollback.check(lookup.find_controllers(access, [workload]))
        )
    except ProviderError as error:
        return [*findings, Finding.from_error(error, "revisions")]


def _check_helm_release(access: ConnectionConfig, ref: WorkloadRef) -> list[Finding]:
    """Check a Helm release's history, live revision and permissions. Raises ProviderError."""
    history = helm_releases.deployments(access).deployments
    live = helm_releases.live(access)
    findings = [Finding("ok", f"Authenticated. Helm release {ref.name} has {len(history)} revisions.", "workload")]
    if live.reference:
        findings.append(Finding("ok", f"Revision {live.reference} is live, according to {live.source}.", "live"))
    else:
        findings.append(Finding("warning", f"Could not determine the live revision from {live.source}.", "live"))
    stored_revisions = helm_records.list_revisions(access, ref)
    findings += [
        Finding("warning", f"{revision.describe_problem()} It cannot be a rollback target.", "revisions")
        for revision in stored_revisions
        if revision.problem
    ]
    findings += _dry_run_helm_rollback(access, ref, stored_revisions) + _check_service_access(access, ref)
    return findings + gitops_rollback.check(helm_releases.find_controllers(access))


def _dry_run_helm_rollback(
    access: ConnectionConfig, ref: WorkloadRef, history: list[helm_records.HelmRevision]
) -> list[Finding]:
    """Test a Helm rollback to the previous revision with a server-side dry run. Raises ProviderError."""
    deployed = helm_releases.find_readable(history)
    if deployed is None:
        return [Finding("error", f"No revision of {ref.name} is readable. Deploy it again with Helm.", "dry_run")]
    earlier = (revision for revision in history if revision.status == helm_records.SUPERSEDED and not revision.problem)
    # Use the latest earlier revision with a different manifest, or the deployed one if there is none.
    previous = next((revision for revision in earlier if revision.fingerprint != deployed.fingerprint), deployed)

    cluster = manifests.ObjectReader(access, ref)
    current_objects = helm_releases.list_current_objects(access, ref, history)  # includes leftovers of failed upgrades
    previous_objects = helm_releases.list_objects(access, ref, previous)
    absent_from_previous = helm_deletions.removed_objects(cluster, current_objects, previous_objects)
    deletion_plan = helm_deletions.plan(cluster, current_objects, previous_objects)  # decides which of those to delete

    # The deployed revision becomes the rollback target after the next release, so also test applying the objects that
    # it added. They are the ones that going back to the previous revision would remove.
    deployed_objects = helm_releases.list_objects(access, ref, deployed)
    added_since_previous = helm_deletions.removed_objects(cluster, current=deployed_objects, target=previous_objects)
    objects_to_apply = [*previous_objects, *added_since_previous]
    objects_to_delete = helm_deletions.select_listed(cluster, absent_from_previous, deletion_plan.parameters)
    release = ReleaseObjects(cluster, previous.apply_method, current_objects, objects_to_apply)
    dry_run = helm_dry_run.run(release, objects_to_apply, objects_to_delete)
    return _report_dry_run(dry_run, previous.number)


def _report_dry_run(dry_run: helm_dry_run.DryRunResult, revision_number: int) -> list[Finding]:
    """Report missing permissions as errors. An invalid object affects only this revision, so it is a warning."""
    findings = [Finding("error", message, "rights", may_write=False) for message in dry_run.forbidden]
    findings += [
        Finding("warning", f"A rollback to revision {revision_number} would fail. {message}", "dry_run")
        for message in dry_run.invalid
    ]
    findings += [Finding("warning", message, "dry_run") for message in dry_run.warnings]
    return findings or [
        Finding("ok", f"A dry run of a rollback to revision {revision_number} passed.", "dry_run", may_write=True)
    ]


def check_permissions(access: ConnectionConfig, workload: Workload) -> Finding:
    """Check that the service account may patch the workload, and the object that holds its pod template."""
    ref = workload.ref
    template_ref = workload.template_owner.ref
    targets = [ref] if template_ref == ref else [ref, template_ref]
    missing = [target.kind.plural for target in targets if not _can_patch(access, target, subresource="")]
    if ref.kind is ROLLOUT and not _can_patch(access, ref, subresource="status"):  # needed to abort a release
        missing.append(f"{ref.kind.plural}/status")

    if not missing:
        message = f"The service account has permission to update {ref}."
        availability = dict.fromkeys(SWITCHES, Availability.AVAILABLE)
        return Finding("ok", message, "rights", may_write=True, availability=availability)
    message = (
        f"The service account has read-only access to {ref}. It needs permission to patch {' and '.join(missing)}."
    )
    message += " Grant it the Role from the provider's README."
    # Every rollback patches the pod template, but only some need the other permissions.
    status = Availability.UNAVAILABLE if template_ref.kind.plural in missing else Availability.UNKNOWN
    return Finding("error", message, "rights", may_write=False, availability=dict.fromkeys(SWITCHES, status))


def _check_service_access(access: ConnectionConfig, ref: WorkloadRef) -> list[Finding]:
    """Only warn, because a rollback works without this permission."""
    if client.is_allowed(access, ref.namespace, "list", "", "services"):
        return []
    message = (
        "The service account cannot list Services, so a rollback does not check that they reach the restored pods. "
        "Grant it the Role from the provider's README."
    )
    return [Finding("warning", message, "services")]


def _can_patch(access: ConnectionConfig, ref: WorkloadRef, subresource: str) -> bool:
    return client.is_allowed(access, ref.namespace, "patch", ref.kind.api_group, ref.kind.plural, ref.name, subresource)


def _check_live_revision(access: ConnectionConfig, workload: Workload) -> list[Finding]:
    """Report the serving revision, a paused or stuck rollout, and fields that the portal still owns."""
    live = releases.live(access)
    findings = []
    if live.reference:
        findings.append(Finding("ok", f"{workload.ref} is serving revision {live.reference}.", "live"))
    if workload.paused:
        findings.append(Finding("warning", "The rollout is paused, so new releases are blocked.", "pinned"))
    for reason, message in rollout.get_rollout_errors(workload).items():
        if reason != "Paused":
            findings.append(Finding("warning", f"The latest rollout is stuck: {message}", "live"))
        elif not workload.paused:  # paused by Argo Rollouts, not in the spec
            findings.append(_check_strategy_pause(workload))
    # With server-side apply, fields that the portal last wrote would conflict with the team's next deployment.
    if field_ownership.blocks_next_apply(workload.template_owner.body):
        message = f"The portal still owns fields of {workload.template_owner.ref}. {field_ownership.CONFLICT_ADVICE}"
        findings.append(Finding("warning", message, "field_ownership"))
    return findings


def _check_strategy_pause(workload: Workload) -> Finding:
    """Describe an Argo Rollout that its controller has paused: at a step, or for an inconclusive analysis."""
    reasons = [str(dig(condition, "reason")) for condition in dig(workload.body, "status", "pauseConditions") or []]
    if any(reason.startswith("Inconclusive") for reason in reasons):
        return Finding("warning", "The latest rollout is paused because its analysis was inconclusive.", "live")
    return Finding("ok", "The latest rollout is at a planned pause. A rollback would abort it.", "live")


def _check_rollback_targets(access: ConnectionConfig, workload: Workload) -> list[Finding]:
    history = revisions.list_revisions(access, workload)
    current = revisions.find_current(workload, history)
    others = [revision for revision in history if revision is not current]
    if others:
        return [Finding("ok", f"{format_count(len(others), 'other revision')} available for rollback.", "deployments")]

    history_limit = dig(workload.body, "spec", "revisionHistoryLimit")
    hint = (
        " Increase revisionHistoryLimit, which is currently 0."
        if history_limit == 0
        else " One will be available after the next release."
    )
    return [Finding("warning", f"No other revision is available for rollback.{hint}", "deployments")]
