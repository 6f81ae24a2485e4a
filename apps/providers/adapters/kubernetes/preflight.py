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
    findings = [Finding("ok", f"Signed in; {workload.ref} is there.", "workload", {"id": workload.uid})]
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
    findings = [Finding("ok", f"Signed in; Helm keeps {len(history)} revisions of {ref.name}.", "workload")]
    if live.reference:
        findings.append(Finding("ok", f"Revision {live.reference} serves, according to {live.source}.", "live"))
    else:
        findings.append(Finding("warning", f"It is not clear what serves, according to {live.source}.", "live"))
    if not client.is_allowed(access, ref.namespace, "patch", "", "secrets"):
        message = (
            "The service account may not write Helm's records. Give it the Role for Helm from the provider's README."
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
        return [Finding("ok", f"The service account may change {ref}.", "rights")]
    message = f"The service account may only look at {ref}: it lacks the right to patch {' and '.join(missing)}."
    return [Finding("error", f"{message} Give it the Role from the provider's README.", "rights")]


def _can_patch(access: ConnectionConfig, ref: WorkloadRef, subresource: str) -> bool:
    return client.is_allowed(access, ref.namespace, "patch", ref.kind.api_group, ref.kind.plural, ref.name, subresource)


def _check_live_revision(access: ConnectionConfig, workload: Workload) -> list[Finding]:
    live = releases.live(access)
    findings = [Finding("ok", f"{workload.ref} serves revision {live.reference}.", "live")] if live.reference else []
    if workload.paused:
        findings.append(Finding("warning", "Its rollout is paused: new releases wait.", "pinned"))
    for message in rollout.get_rollout_errors(workload).values():
        findings.append(Finding("warning", f"Its last rollout is stuck: {message}", "live"))
    return findings


def _check_rollback_targets(access: ConnectionConfig, workload: Workload) -> list[Finding]:
    history = revisions.list_revisions(access, workload)
    current = revisions.find_current(workload, history)
    others = [revision for revision in history if revision is not current]
    if others:
        return [
            Finding(
                "ok",
                f"The cluster keeps {len(others)} other revision{'s' if others[1:] else ''} to go back to.",
                "deployments",
            )
        ]
    history_limit = dig(workload.body, "spec", "revisionHistoryLimit")
    hint = (
        " Its revisionHistoryLimit is 0: raise it."
        if history_limit == 0
        else " There will be one after the next release."
    )
    return [Finding("warning", f"The cluster keeps no other revision to go back to.{hint}", "deployments")]
