"""Read-only connection check for anything in the cluster that could block a rollback."""

from __future__ import annotations

from apps.providers.adapters.kubernetes import client, helm_releases, releases, revisions, rollout
from apps.providers.adapters.kubernetes.workloads import (
    HELM,
    ROLLOUT,
    Workload,
    WorkloadRef,
    fetch_workload,
    get_workload_ref,
)
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Errors are returned as findings, not raised."""
    try:
        if get_workload_ref(access).kind is HELM:
            return _check_helm_release(access, get_workload_ref(access))
        workload = fetch_workload(access)
    except ProviderError as error:
        return [Finding("error", str(error), "workload")]
    findings = [Finding("ok", f"Authenticated. Found {workload.ref}.", "workload", {"id": workload.uid})]
    try:
        return (
            findings
            + _check_permissions(access, workload)
            + _check_live_revision(access, workload)
            + _check_rollback_targets(access, workload)
        )
    except ProviderError as error:
        return [*findings, Finding("error", str(error), "revisions")]


def _check_helm_release(access: ConnectionConfig, ref: WorkloadRef) -> list[Finding]:
    """Check a Helm release's history, live revision and permissions. Raises ProviderError."""
    history = helm_releases.deployments(access).deployments
    live = helm_releases.live(access)
    findings = [Finding("ok", f"Authenticated. Helm release {ref.name} has {len(history)} revisions.", "workload")]
    if live.reference:
        findings.append(Finding("ok", f"Revision {live.reference} is live, according to {live.source}.", "live"))
    else:
        findings.append(Finding("warning", f"Could not determine the live revision from {live.source}.", "live"))
    if not client.is_allowed(access, ref.namespace, "patch", "", "secrets"):
        message = (
            "The service account cannot write Helm release Secrets. Grant it the Helm Role from the provider's README."
        )
        findings.append(Finding("error", message, "rights"))
    return findings + [Finding("error", refusal, "rights") for refusal in helm_releases.gitops_refusals(access)]


def _check_permissions(access: ConnectionConfig, workload: Workload) -> list[Finding]:
    ref, template_ref = workload.ref, workload.template_owner.ref
    targets = [(target, "") for target in dict.fromkeys((ref, template_ref))]
    if ref.kind is ROLLOUT:
        targets.append((ref, "status"))  # needed to abort a release
    missing = [
        f"{target.kind.plural}{'/' if subresource else ''}{subresource}"
        for target, subresource in targets
        if not _can_patch(access, target, subresource)
    ]
    if not missing:
        return [Finding("ok", f"The service account has permission to update {ref}.", "rights")]
    message = (
        f"The service account has read-only access to {ref}. It needs permission to patch {' and '.join(missing)}."
    )
    return [Finding("error", f"{message} Grant it the Role from the provider's README.", "rights")]


def _can_patch(access: ConnectionConfig, ref: WorkloadRef, subresource: str) -> bool:
    return client.is_allowed(access, ref.namespace, "patch", ref.kind.api_group, ref.kind.plural, ref.name, subresource)


def _check_live_revision(access: ConnectionConfig, workload: Workload) -> list[Finding]:
    live = releases.live(access)
    findings = (
        [Finding("ok", f"{workload.ref} is serving revision {live.reference}.", "live")] if live.reference else []
    )
    if workload.paused:
        findings.append(Finding("warning", "The rollout is paused, so new releases are blocked.", "pinned"))
    for message in rollout.get_rollout_errors(workload).values():
        findings.append(Finding("warning", f"The latest rollout is stuck: {message}", "live"))
    return findings


def _check_rollback_targets(access: ConnectionConfig, workload: Workload) -> list[Finding]:
    history = revisions.list_revisions(access, workload)
    current = revisions.find_current(workload, history)
    others = [revision for revision in history if revision is not current]
    if others:
        return [
            Finding(
                "ok",
                f"{len(others)} other revision{'s' if len(others) > 1 else ''} available for rollback.",
                "deployments",
            )
        ]
    history_limit = dig(workload.body, "spec", "revisionHistoryLimit")
    hint = (
        " Increase revisionHistoryLimit, which is currently 0."
        if history_limit == 0
        else " One will be available after the next release."
    )
    return [Finding("warning", f"No other revision is available for rollback.{hint}", "deployments")]
