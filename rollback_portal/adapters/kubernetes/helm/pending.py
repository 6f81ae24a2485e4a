"""Warn of a Helm command that has not finished, such as a `helm upgrade --wait` whose pods keep crashing.

Helm waits for the live workloads, so a rollback's pods end that wait. A killed command leaves the same status, so a
pending revision never blocks a rollback. Source: Helm's `pkg/action/upgrade.go` and `pkg/kube/ready.go`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from rollback_portal.adapters.kubernetes.helm import records as helm_records
from rollback_portal.adapters.kubernetes.helm.records import HelmRevision
from rollback_portal.adapters.kubernetes.helm.releases import list_current_revisions
from rollback_portal.adapters.kubernetes.workloads.resources import WorkloadRef
from rollback_portal.sdk.contract import ConnectionConfig, ResolvedParameters
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.text import join_names

COMMAND_BY_STATUS = {"pending-install": "install", "pending-upgrade": "upgrade", "pending-rollback": "rollback"}


def add_to_plan(
    access: ConnectionConfig, ref: WorkloadRef, history: Sequence[HelmRevision], resolved: ResolvedParameters
) -> ResolvedParameters:
    """Add a warning for each pending revision, and a risk if it has hooks left to run. Raises ProviderError."""
    notes, risks = list(resolved.notes), list(resolved.risks)
    for revision in list_current_revisions(history):
        command = COMMAND_BY_STATUS.get(revision.status)
        if command is None or revision.unfinished_step:
            continue
        warning = (
            f"Revision {revision.number} of {ref.name} is {revision.status}. If its `helm {command}` is still running, "
            "cancel it or its pipeline first. Otherwise it can overwrite this step's changes, or take the restored "
            "pods for its own and report success."
        )
        notes.append(("warning", warning))
        record = {} if revision.problem else helm_records.get_record(access, ref, revision.number)
        if hooks := helm_records.list_hooks(record, [f"post-{command}"]):
            risks.append(
                f"If the `helm {command}` of revision {revision.number} is still waiting for pods, this step lets it "
                f"run that revision's post-{command} hooks: {join_names(map(sanitise_text, hooks))}. Cancel it first."
            )
    return replace(resolved, notes=tuple(notes), risks=risks)
