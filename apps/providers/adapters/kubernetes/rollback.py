"""Put a workload back, or forward, to a revision that the cluster keeps: one change, made only for what was seen.

The cluster has no call for it. As `kubectl rollout undo` does, the revision's pod template is written into the
workload, whose controller then replaces the pods.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.kubernetes import (
    argo_rollouts,
    client,
    gitops,
    images,
    outcomes,
    revisions,
    rollout,
    stale_pods,
)
from apps.providers.adapters.kubernetes.action_kind import Way
from apps.providers.adapters.kubernetes.actions import DELETES, PROMOTE, ROLLBACK, UNDO_DELETES
from apps.providers.adapters.kubernetes.revisions import Revision
from apps.providers.adapters.kubernetes.workloads import ROLLOUT, Workload, workload
from rollback_portal.sdk.contract import (
    Access,
    Call,
    Observation,
    Outcome,
    OutcomeKind,
    ProviderError,
    Seen,
    Sending,
    Settled,
    Verification,
)
from rollback_portal.sdk.outcomes import later

NOTICED_SECONDS = 1.0  # until the cluster has noticed a change; a pod that is ended before is made as it was
OTHER_WAY = {ROLLBACK.name: PROMOTE.name, PROMOTE.name: ROLLBACK.name}


def settle(access: Access, call: Call) -> Settled:
    """Say what the revision runs, and write down its fingerprint. Raises ProviderError where it is gone."""
    found = workload(access)
    known = revisions.revisions(access, found)
    chosen = _wanted(found, call, known)
    told = [("ok", f"Revision {chosen.reference} of {found.place} runs {described(chosen, found)}.")]
    told += _told_of_steps(call, found, chosen, revisions.current(found, known))
    if found.paused:
        told.append(("warning", f"The rollout of {found.place} is paused. This step lets it go on."))
    if not found.replicas:
        told.append(("warning", f"{found.place} is to have no pods: nothing will run after this step."))
    if release := found.holder.annotations.get("meta.helm.sh/release-name"):
        text = (
            f"Helm does not hear of it and goes on naming the newer revision. A connection to helm/{release} tells it."
        )
        told.append(("warning", text))
    if call.action == ROLLBACK.name:
        told += gitops.told(access, found.holder)
    elif (by := gitops.keeper(access, found.holder)) and by.held_by_us:
        told.append(("warning", f"{by.name} is in charge again after this step: what Git has then goes live."))
    return Settled({"template": chosen.fingerprint}, tuple(told))


def _told_of_steps(call: Call, found: Workload, chosen: Revision, now: Revision | None) -> list[tuple[str, str]]:
    """Return what becomes of the steps in which Argo Rollouts brings a release to people."""
    if found.place.kind is not ROLLOUT:
        return []
    told = []
    if now and now is not chosen and argo_rollouts.is_under_way(found):
        told.append(("ok", f"This step aborts the release of revision {now.reference}, which is under way."))
    if not argo_rollouts.is_stable(found, chosen.names):
        level = "warning" if call.action == PROMOTE.name else "ok"
        told.append((level, "The steps, pauses and analyses of its strategy are skipped."))
    return told


def observe(access: Access, call: Call, sending: Sending | None = None) -> Observation:
    """Say which revision the workload is set to. Whether its pods are ready is for `verify`.

    What something else would undo at once is not there yet, and neither is what waits in a paused rollout. What is on
    its way there needs another request, and is no drift.
    """
    found = workload(access)
    known = revisions.revisions(access, found)
    now, wanted = revisions.current(found, known), _wanted(found, call, known)
    template = revisions.set_to(found, known)
    what = f"revision {now.reference} ({described(now, found)})" if now else "a revision that is just being made"
    summary = f"{found.place} is set to {what}."
    on_its_way = _rest_of_the_way(access, found, wanted) if template == wanted.fingerprint else ""
    hindrance = on_its_way or ("Its rollout is paused." if found.paused else "")
    if template == wanted.fingerprint:
        hindrance = hindrance or _hindrance(access, call, found)
    seen = Seen.DESIRED if template == wanted.fingerprint and not hindrance else Seen.OTHER
    readings, text = {"revision": now.reference if now else ""}, f"{summary} {hindrance}".rstrip()
    under_way = bool(on_its_way) or not template
    return Observation(seen, text, {"template": template}, readings, datetime.now(UTC), under_way)


def _rest_of_the_way(access: Access, found: Workload, wanted: Revision) -> str:
    """Return why a workload that is set to the revision does not go there by itself, or an empty text."""
    broken = stale_pods.in_the_way(access, found, wanted)
    if broken:
        return f"It waits for {rollout.pod_name(broken[0])}, which is broken."
    return argo_rollouts.standstill(found)


def _hindrance(access: Access, call: Call, found: Workload) -> str:
    """Return who keeps a workload from staying at the revision, or an empty text."""
    by = gitops.keeper(access, found.holder)
    if by and by.active and call.action == ROLLBACK.name:
        return f"{by.name} may undo that."
    if by and by.held_by_us and call.action == PROMOTE.name:
        return f"{by.name} is still held back."
    return ""


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Write the revision's template into the workload, if that is still what it was a moment ago.

    Who would undo it is held back first, and let go again last. Argo Rollouts aborts what is under way before, and is
    asked again when it has noticed the template: only then can the steps be skipped.
    """
    found, back = workload(access), call.action == ROLLBACK.name
    known = revisions.revisions(access, found)
    chosen, by = _wanted(found, call, known), gitops.keeper(access, found.holder)
    is_set = revisions.set_to(found, known) == chosen.fingerprint
    if is_set and (broken := stale_pods.in_the_way(access, found, chosen)):
        return stale_pods.end(access, sending, found, broken)
    others = gitops.notes(by, holding=back)
    steps = found.place.kind is ROLLOUT

    def write() -> Outcome:
        if steps and is_set and not others:
            return argo_rollouts.finish(access, sending, found)
        notes = {**_notes(found, chosen, known), **others}
        answer = client.patch(access, sending, found.holder.place.path, _changes(found, chosen, notes))
        if not answer.ok:
            return outcomes.outcome(access, answer, f"set {found.place} to revision {chosen.reference}")
        text = f"{found.place} is set to revision {chosen.reference} ({described(chosen, found)})."
        if stale_pods.in_the_way(access, found, chosen):
            return later(f"{text} It waits for a broken pod, which the next request ends.", answer, NOTICED_SECONDS)
        if steps:
            return later(f"{text} Argo Rollouts has still to notice.", answer, NOTICED_SECONDS)
        return Outcome(OutcomeKind.SUCCEEDED, text, status=answer.status, evidence={"revision": chosen.names[0]})

    def abort() -> Outcome | None:
        return None if is_set else argo_rollouts.abort(access, sending, found)

    if back:
        return outcomes.in_turn(abort, lambda: gitops.hold(access, sending, by), write)
    return outcomes.in_turn(abort, write, lambda: gitops.let_go(access, sending, by))


def verify(access: Access, call: Call, sending: Sending) -> Verification:
    """Say whether every pod runs the revision and is ready, and why one is not. Raises ProviderError."""
    found = workload(access)
    known = revisions.revisions(access, found)
    chosen, template = _wanted(found, call, known), revisions.set_to(found, known)
    if template and template != chosen.fingerprint:
        return rollout.replaced(found, f"revision {chosen.reference}")
    return rollout.verification(access, found, f"revision {chosen.reference} ({described(chosen, found)})")


def inverse(call: Call, baseline: Observation) -> Call | None:
    """Return the call that sets the workload to what it was."""
    revision, template = baseline.readings.get("revision"), baseline.identity.get("template")
    if not revision or template == call.parameters.get("template"):
        return None
    parameters = {"deployment": revision, "template": template}
    if undo_deletes := call.parameters.get(UNDO_DELETES.name):
        parameters[DELETES.name] = undo_deletes
    return Call(OTHER_WAY[call.action], parameters)


def described(revision: Revision, found: Workload) -> str:
    """Return the image that a revision runs."""
    return images.main_image(revision.template, found.place.name) or "no image"


def _wanted(found: Workload, call: Call, known: list[Revision]) -> Revision:
    """Return the revision that was approved. Raises ProviderError where its number means something else by now."""
    chosen = revisions.called(call.parameters["deployment"], known)
    approved = call.parameters.get("template")
    if approved and approved != chosen.fingerprint:
        raise ProviderError(
            f"Revision {chosen.reference} of {found.place} is not the one that was approved: it runs "
            f"{described(chosen, found)} now. The workload was probably deleted and made anew. Propose a new rollback."
        )
    return chosen


def _changes(found: Workload, chosen: Revision, notes: Mapping[str, str | None]) -> list[dict[str, Any]]:
    """Return the change, with what must still be so for it to be made."""
    changes: list[dict[str, Any]] = [
        {"op": "test", "path": "/metadata/uid", "value": found.holder.uid},
        {"op": "test", "path": "/spec/template", "value": found.template},
        {"op": "replace", "path": "/spec/template", "value": chosen.template},
    ]
    if found.paused and found.holder is found:
        changes.append({"op": "replace", "path": "/spec/paused", "value": False})
    return changes + client.annotated(found.holder.annotations, notes)


def _notes(found: Workload, chosen: Revision, known: list[Revision]) -> dict[str, str | None]:
    """Return what is written beside the template: why the revision was made, or the numbers that would be forgotten."""
    if found.place.kind in revisions.NUMBERS:
        return {revisions.CAUSE: chosen.cause or None}
    return {revisions.NUMBERS_KEPT: revisions.with_numbers(known)}


WAY = Way(
    observe,
    apply,
    verify,
    stays=(
        "ConfigMaps, Secrets and services, unless it is a whole release of Helm: the pods read them as they are now.",
        "Databases, queues and files.",
    ),
    inverse=inverse,
    settle=settle,
)
