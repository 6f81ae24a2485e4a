"""Who else decides what a workload runs: Argo CD, Flux or an operator, and how to keep them from undoing a rollback.

Argo CD puts back within seconds what differs from Git, Flux at its next turn. So a rollback switches that off for the
workload, and rolling forward switches it on again where we had switched it off.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from apps.providers.adapters.kubernetes import client, outcomes
from apps.providers.adapters.kubernetes.workloads import ROLLOUT, Workload
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind, ProviderError, Sending
from rollback_portal.sdk.outcomes import dig

TRACKED = "argocd.argoproj.io/tracking-id"
INSTANCE = "argocd.argoproj.io/instance"
ARGO_WRITES = "argocd-controller"  # as whom it changes objects
ARGO_NAMESPACES = ("argocd", "openshift-gitops")  # where Argo CD is installed unless somebody chose another place
ARGO = ROLLOUT.group  # Argo CD and Argo Rollouts share it
HELD = "rollback-portal/held"  # on what we hold back: what it was before
FLUX = {  # the label by which Flux knows its own, how it is called there, and the note that takes a workload out
    "kustomize.toolkit.fluxcd.io/name": ("Kustomization", "kustomize.toolkit.fluxcd.io/reconcile"),
    "helm.toolkit.fluxcd.io/name": ("HelmRelease", "helm.toolkit.fluxcd.io/driftDetection"),
}


@dataclass(frozen=True)
class Keeper:
    """What keeps a workload as Git has it. `active` is None where nobody can tell; `why` then says so.

    `note` is the annotation that takes the workload out (Flux); `application` is Argo CD's own object.
    """

    name: str
    active: bool | None
    held_by_us: bool = False
    note: str = ""
    application: Any = None
    why: str = ""

    @property
    def is_made(self) -> bool:
        """Whether something else makes the application, and may put its settings back."""
        return bool(dig(self.application, "metadata", "ownerReferences"))


def keeper(access: Access, found: Workload) -> Keeper | None:
    """Return who keeps the workload as Git has it, or None. Raises nothing for what may not be read."""
    for label, (kind, note) in FLUX.items():
        if name := found.labels.get(label):
            disabled = "disabled" in (found.annotations.get(note), found.labels.get(note))
            return Keeper(f"Flux ({kind} {name})", not disabled, disabled and HELD in found.annotations, note)
    tracked = found.annotations.get(TRACKED, "").partition(":")[0] or found.labels.get(INSTANCE, "")
    writers = [str(dig(one, "manager")) for one in dig(found.body, "metadata", "managedFields") or []]
    if not tracked and ARGO_WRITES in writers:  # charts set this label too, so it alone says nothing
        tracked = found.labels.get("app.kubernetes.io/instance", "")
    return _of_argo(access, tracked) if tracked else None


def told(access: Access, found: Workload) -> list[tuple[str, str]]:
    """Return what those who approve a rollback must know of others that decide about the workload."""
    said = []
    owner = next((one for one in dig(found.body, "metadata", "ownerReferences") or [] if dig(one, "controller")), None)
    if owner:
        name = f"{dig(owner, 'kind')}/{dig(owner, 'name')}"
        said.append(("warning", f"{found.place} belongs to {name}, which may undo this step. Change it there instead."))
    by = keeper(access, found)
    if by is None or by.active is False:
        return said
    if by.active is None:
        text = (
            f"{by.name} keeps {found.place} as Git has it and may undo this step within seconds. {by.why} Switch its "
            "automatic sync off first, or change the revision in Git."
        )
        return [*said, ("warning", text)]
    text = f"{by.name} would undo this step, so the step switches that off for {found.place}. Rolling forward ends it."
    said.append(("warning", text))
    if by.is_made:
        said.append(("warning", f"{by.name} is made by something else, which may switch it on again: look there too."))
    return said


def may_undo(access: Access, found: Workload) -> list[tuple[str, str]]:
    """Return a warning where something else may undo a step that does not hold it back."""
    by = keeper(access, found)
    if by is None or by.active is False:
        return []
    return [("warning", f"{by.name} keeps {found.place} as Git has it and may undo this step: change it in Git.")]


def hold(access: Access, sending: Sending, by: Keeper | None) -> Outcome | None:
    """Switch Argo CD's automatic sync off. Returns how that ended, or None where it is not on.

    Flux needs no request of its own: see `notes`.
    """
    if by is None or not by.application or not by.active:
        return None
    policy = dig(by.application, "spec", "syncPolicy", "automated")
    changes = [
        {"op": "test", "path": "/spec/syncPolicy/automated", "value": policy},
        {"op": "remove", "path": "/spec/syncPolicy/automated"},
    ]
    notes = client.annotated(dig(by.application, "metadata", "annotations"), {HELD: json.dumps(policy)})
    return _change(access, sending, by, [*changes, *notes], "off")


def let_go(access: Access, sending: Sending, by: Keeper | None) -> Outcome | None:
    """Switch Argo CD's automatic sync on again. Returns how that ended, or None where we had not switched it off."""
    if by is None or not by.application or not by.held_by_us:
        return None
    annotations = dig(by.application, "metadata", "annotations")
    policy = json.loads(annotations[HELD])
    changes = client.annotated(annotations, {HELD: None})
    if dig(by.application, "spec", "syncPolicy") is None:
        changes.append({"op": "add", "path": "/spec/syncPolicy", "value": {}})
    changes.append({"op": "add", "path": "/spec/syncPolicy/automated", "value": policy})
    return _change(access, sending, by, changes, "on")


def notes(by: Keeper | None, *, holding: bool) -> dict[str, str | None]:
    """Return the annotations that take the workload itself out of Flux' care, or give it back."""
    if by is None or not by.note:
        return {}
    if holding:
        return {by.note: "disabled", HELD: "true"} if by.active else {}
    return {by.note: None, HELD: None} if by.held_by_us else {}


def _of_argo(access: Access, tracked: str) -> Keeper:
    """Return what Argo CD's application says; one outside its own namespace is tracked as NAMESPACE_NAME."""
    own, _, name = tracked.rpartition("_")
    title = f"Argo CD (application {name})"
    why = ""
    for namespace in (own,) if own else ARGO_NAMESPACES:
        try:
            answer = client.ask(access, f"{ARGO}/namespaces/{namespace}/applications/{name}")
        except ProviderError as error:
            return Keeper(title, None, why=str(error))
        if answer.ok:
            application = answer.json()
            policy = dig(application, "spec", "syncPolicy", "automated")
            active = policy is not None and dig(policy, "enabled") is not False
            held = not active and bool(dig(application, "metadata", "annotations", HELD))
            return Keeper(title, active, held, application=application)
        why = why or f"Its settings cannot be read from here (the API server answered {answer.status})."
    return Keeper(title, None, why=why)


def _change(access: Access, sending: Sending, by: Keeper, changes: Sequence[dict[str, Any]], to: str) -> Outcome:
    metadata = dig(by.application, "metadata")
    path = f"{ARGO}/namespaces/{dig(metadata, 'namespace')}/applications/{dig(metadata, 'name')}"
    answer = client.patch(access, sending, path, list(changes))
    if not answer.ok:
        return outcomes.outcome(access, answer, f"switch the automatic sync of {by.name} {to}")
    return Outcome(OutcomeKind.SUCCEEDED, f"The automatic sync of {by.name} is {to}.", status=answer.status)
