"""Roll a whole Helm release back, everything that its chart has put into the cluster, and write it down as Helm does.

`helm history` and `helm upgrade` go on from there. Source: `pkg/action/rollback.go` of Helm.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from typing import Any

from apps.providers.adapters.kubernetes import (
    helm_deletions,
    helm_gitops,
    helm_records,
    images,
    manifests,
    outcomes,
    releases,
    revisions,
    rollout,
    stale_pods,
    workloads,
)
from apps.providers.adapters.kubernetes.action_kind import Way
from apps.providers.adapters.kubernetes.actions import DELETES, ROLLBACK, UNDO_DELETES
from apps.providers.adapters.kubernetes.helm_records import DEPLOYED, FAILED, PENDING, SUPERSEDED, Release
from apps.providers.adapters.kubernetes.rollback import NOTICED_SECONDS
from apps.providers.adapters.kubernetes.workloads import STATEFUL_SET, Place, place_of
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, HostedDeployments, Live, Pinned
from rollback_portal.sdk.contract import (
    Access,
    Call,
    Observation,
    Outcome,
    OutcomeKind,
    Proof,
    ProviderError,
    Seen,
    Sending,
    Settled,
    Verification,
)
from rollback_portal.sdk.http_client import Lost, UnreadableAnswer
from rollback_portal.sdk.outcomes import quoted, refused

ROLLBACK_HOOKS = ("pre-rollback", "post-rollback")
Deed = tuple[Callable[[manifests.Body], Outcome | None], manifests.Body]


def deployments(access: Access) -> HostedDeployments:
    """Return the revisions that Helm keeps, each content once, the newest first. Raises ProviderError."""
    known = helm_records.history(access, place_of(access))
    firsts = {one.fingerprint: one for one in known}  # the newest come first, so the oldest of a content stays
    names = images.distinct((str(one.number), one.version) for one in sorted(firsts.values(), key=_number))
    found = [_deployment(one, known, names) for one in firsts.values()]
    return HostedDeployments(tuple(sorted(found, key=lambda one: int(one.reference), reverse=True)), whole=True)


def live(access: Access) -> Live:
    """Return the revision that serves: Helm's, unless the workload runs something else by now. Raises ProviderError."""
    place = place_of(access)
    known = helm_records.history(access, place)
    now = _deployed(known)
    if now is None:
        return Live("", f"Helm's records: no revision of {place.name} is deployed")
    latest = known[0]
    incomplete = latest.status == FAILED or latest.status.startswith("pending")
    desired = latest if incomplete and latest.fingerprint != now.fingerprint else now
    coming = "" if desired is now else _reference(desired, known)
    reason = f"Helm marked revision {desired.number} as failed." if desired.status == FAILED else ""
    runs, serving_image, workload_reason = _rollout_of(access, place, now)
    if workload_reason and (stuck := next((release for release in (desired, *known) if release.image == runs), None)):
        older = (release for release in (now, *known) if release.fingerprint != stuck.fingerprint)
        if serving := next((release for release in older if release.image == serving_image), None):
            source = f"the ready pods of {now.workload}"
            return Live(
                _reference(serving, known), source, moving_to=_reference(stuck, known), stuck_reason=workload_reason
            )
    if runs and runs != now.image:
        other = next((one for one in known if one.image == runs), None)
        source = f"{now.workload}, which runs {runs}, while Helm's revision {now.number} has {now.image}"
        return Live(_reference(other, known) if other else "", source, moving_to=coming, stuck_reason=reason)
    return Live(_reference(now, known), f"Helm's revision {now.number}", moving_to=coming, stuck_reason=reason)


def pinned(access: Access) -> Pinned | None:
    """Return a pin while a rollback keeps Flux or Argo CD suspended. Raises ProviderError."""
    place = place_of(access)
    history = helm_records.history(access, place)
    current = _deployed(history)
    suspended = helm_gitops.find_controllers(
        access, place, _objects(access, place, current), suspending=False
    ).pending()
    if current is None or not suspended:
        return None
    return Pinned(
        _reference(current, history), None, f"Suspended until somebody rolls forward: {', '.join(suspended)}."
    )


def gitops_refusals(access: Access) -> list[str]:
    """Return why a rollback could not suspend the release's GitOps controller. Raises ProviderError."""
    place = place_of(access)
    objects = _objects(access, place, _deployed(helm_records.history(access, place)))
    return helm_gitops.find_controllers(access, place, objects, suspending=True).refusals()


def settle(access: Access, call: Call) -> Settled:
    """Record the revision's fingerprint and what the step deletes and suspends. Raises ProviderError."""
    if call.parameters.get(DELETES.name) or call.parameters.get(UNDO_DELETES.name):
        return Settled(refusals=[f"The plan fills in “{DELETES.name}” and “{UNDO_DELETES.name}”. Leave them empty."])
    place = place_of(access)
    history = helm_records.history(access, place)
    target = _wanted(call, history)
    findings = [("ok", f"Revision {target.number} of the release {place.name} is {target.chart} with {target.image}.")]
    if hooks := helm_records.hooks_on(helm_records.record(access, place, target.number), ROLLBACK_HOOKS):
        text = (
            f"This step does not run the chart's rollback hooks ({', '.join(hooks)}). If you need them, run "
            f"`helm rollback {place.name} {target.number} --namespace {place.namespace}` instead."
        )
        findings.append(("warning", text))
    current_objects, target_objects = _objects(access, place, _deployed(history)), _objects(access, place, target)
    controllers = _controllers(access, call, [*current_objects, *target_objects])
    if refusals := controllers.refusals():
        return Settled(refusals=refusals)
    deletions = helm_deletions.plan(manifests.ObjectReader(access, place), current_objects, target_objects)
    return Settled(
        {"template": target.fingerprint, **deletions.parameters},
        (*findings, *deletions.told, *controllers.warnings()),
        deletions.losses,
    )


def observe(access: Access, call: Call, sending: Sending | None = None) -> Observation:
    """Report the deployed revision. The step is not done while a GitOps controller is in the wrong state."""
    place = place_of(access)
    history = helm_records.history(access, place)
    observation = _observe_release(access, place, call, history)
    if observation.seen is not Seen.DESIRED:
        return observation
    controllers = _controllers(access, call, _objects(access, place, _deployed(history)))
    state = "not suspended" if controllers.suspending else "still suspended"
    if problems := [f"{name} is {state}." for name in controllers.pending()] or controllers.refusals():
        return replace(observation, seen=Seen.OTHER, summary=" ".join([observation.summary, *problems]))
    return observation


def _observe_release(access: Access, place: Place, call: Call, known: Sequence[Release]) -> Observation:
    """Say which revision Helm has deployed, and whether the workload still runs it."""
    wanted, now = _wanted(call, known), _deployed(known)
    runs = _image_of(access, place, now) if now else ""
    changed = f" But {now.workload} runs {runs}." if now and runs and runs != now.image else ""
    begun = f" Revision {known[0].number} is {known[0].status}." if known[0] is not now else ""
    what = f"revision {now.number} ({now.version})" if now else "no revision"
    reached = now is not None and now.fingerprint == wanted.fingerprint and not changed and not begun
    return Observation(
        Seen.DESIRED if reached else Seen.OTHER,
        f"Helm has deployed {what} of {place.name}.{changed}{begun}",
        {"template": now.fingerprint if now else ""},
        {"revision": _reference(now, known) if now else ""},
        datetime.now(UTC),
    )


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Deploy the target as the next revision. GitOps controllers are suspended first, or resumed last.

    Only objects that the approved call lists are deleted. Every request is idempotent, and a retry continues an
    unfinished revision.
    """
    place = place_of(access)
    history = helm_records.history(access, place)
    target = _wanted(call, history)
    current_objects, target_objects = _objects(access, place, _deployed(history)), _objects(access, place, target)
    controllers = _controllers(access, call, [*current_objects, *target_objects])
    if refusals := controllers.refusals():
        return refused(f"{' '.join(refusals)} Nothing was sent.")
    gitops_changes = controllers.changes(sending)
    if gitops_changes and _observe_release(access, place, call, history).seen is Seen.DESIRED:
        return outcomes.in_turn(*gitops_changes)

    cluster = manifests.Objects(access, sending, place)
    for item in target_objects:
        cluster.path_of(item)  # fail on an unknown kind before anything changes
    removed = helm_deletions.removed_objects(cluster, current_objects, target_objects)
    approved_deletions = call.parameters.get(DELETES.name) or ()
    deeds: list[Deed] = [(cluster.apply, item) for item in target_objects]
    deeds += [(cluster.delete, item) for item in removed if cluster.identifier(item) in approved_deletions]
    not_deleted = helm_deletions.unapproved(cluster, removed, approved_deletions)
    deploy: Callable[[], Outcome | None] = partial(_deploy, access, sending, place, history, target, deeds)
    changes = [*gitops_changes, deploy] if controllers.suspending else [deploy, *gitops_changes]
    outcome = outcomes.in_turn(*changes)
    if outcome.kind is not OutcomeKind.SUCCEEDED or not not_deleted:
        return outcome
    message = f"{outcome.message} Not deleted, because the approved plan does not list them: {', '.join(not_deleted)}."
    return replace(outcome, message=message, evidence={**outcome.evidence, "not_deleted": not_deleted})


def _deploy(
    access: Access, sending: Sending, place: Place, known: Sequence[Release], target: Release, deeds: Sequence[Deed]
) -> Outcome:
    """Write the next revision's record, apply and delete the objects, and mark that revision as deployed."""
    newest = known[0]
    if newest.status == PENDING and newest.fingerprint == target.fingerprint:
        number = newest.number
    else:
        number = newest.number + 1
        try:
            target_record = helm_records.record(access, place, target.number)
            record = helm_records.following(target_record, helm_records.record(access, place, newest.number), number)
            labels = helm_records.labels_of(access, place, target.number)
        except ProviderError as error:  # a controller may be suspended by now, so this is not "nothing was sent"
            return Outcome(OutcomeKind.REJECTED, str(error), retryable=True)
        creation = helm_records.create(access, sending, place, record, labels)
        if creation.kind is not OutcomeKind.SUCCEEDED:
            return creation
    try:
        failed = _put_back(sending, deeds)
        if failed and failed.kind is OutcomeKind.REJECTED and not failed.retryable:
            helm_records.mark(access, sending, place, number, FAILED, f"Rollback failed: {failed.message}")
        marks = [(one.number, SUPERSEDED) for one in known if one.status == DEPLOYED] + [(number, DEPLOYED)]
        return failed or outcomes.in_turn(*(_marking(access, sending, place, *mark) for mark in marks))
    except (Lost, UnreadableAnswer):
        raise
    except ProviderError as error:
        text = f"The release {place.name} is between two revisions: {error} The next try goes on from there."
        return Outcome(OutcomeKind.REJECTED, text, retryable=True)


def verify(access: Access, call: Call, sending: Sending) -> Verification:
    """Say whether the pods of each workload in the revision are ready, and why one is not. Raises ProviderError."""
    place = place_of(access)
    known = helm_records.history(access, place)
    wanted, now = _wanted(call, known), _deployed(known)
    if now is None or now.fingerprint != wanted.fingerprint:
        text = f"Helm has deployed another revision of {place.name} since: {now.number if now else 'none'}."
        return Verification(Proof.VIOLATED, text, (("failed", text),))
    found = [
        rollout.verification(access, workloads.read(access, one), f"revision {wanted.number} of {place.name}")
        for one in _workloads(access, place, wanted)
    ]
    worst = next((one for proof in (Proof.VIOLATED, Proof.NOT_YET) for one in found if one.proof is proof), None)
    lines = tuple(line for one in found for line in one.readings)
    if worst:
        return Verification(worst.proof, worst.message, lines)
    text = f"Everything of revision {wanted.number} of {place.name} is there, and its pods are ready."
    return Verification(Proof.SATISFIED, text, lines or (("done", text),))


def _older_pods(access: Access, call: Call, sending: Sending | None = None) -> Observation:
    """Say how many pods of earlier revisions are left."""
    place = place_of(access)
    now = _deployed(helm_records.history(access, place))
    found = [workloads.read(access, one) for one in _workloads(access, place, now)] if now else []
    left = sum(rollout.numbers(one).older for one in found)
    text = f"{left or 'No'} pods of an earlier revision of {place.name} are left."
    return Observation(Seen.OTHER if left else Seen.DESIRED, text, {"left": left > 0}, {"pods": left})


def _wait_for_them(access: Access, call: Call, sending: Sending) -> Outcome:
    """Send nothing: the cluster ends them by itself as soon as the new pods are ready."""
    text = "Kubernetes ends the older pods as soon as the new ones are ready. Nothing was sent."
    return Outcome(OutcomeKind.RETRY_LATER, text, retry_after_seconds=5.0, retryable=True)


def _none_left(access: Access, call: Call, sending: Sending) -> Verification:
    seen = _older_pods(access, call)
    done = seen.seen is Seen.DESIRED
    return Verification(Proof.SATISFIED if done else Proof.NOT_YET, seen.summary)


def _marking(access: Access, sending: Sending, place: Place, number: int, status: str) -> Callable[[], Outcome]:
    return lambda: helm_records.mark(access, sending, place, number, status)


def _objects(access: Access, place: Place, revision: Release | None) -> list[manifests.Body]:
    """Return the objects in a revision's manifest. Raises ProviderError."""
    if revision is None:
        return []
    return manifests.objects(str(helm_records.record(access, place, revision.number).get("manifest") or ""))


def _controllers(access: Access, call: Call, objects: Sequence[manifests.Body]) -> helm_gitops.Controllers:
    return helm_gitops.find_controllers(access, place_of(access), objects, suspending=call.action == ROLLBACK.name)


def _put_back(sending: Sending, deeds: Sequence[Deed]) -> Outcome | None:
    """Do one after the other. Returns how that failed, with how far it came, or None."""
    for at, (deed, one) in enumerate(deeds):
        if why := sending.course.why_end():
            return Outcome(OutcomeKind.REJECTED, f"{why} {at} objects were put back.", retryable=True)
        if failed := deed(one):
            text = f"{failed.message} {at} of {len(deeds)} objects were put back before."
            return Outcome(failed.kind, text, failed.status, failed.retry_after_seconds, failed.retryable)
        sending.course.tell(f"{manifests.kind_of(one)} {manifests.name_of(one)}")
    return None


def _deployment(one: Release, known: Sequence[Release], names: dict[str, str]) -> HostedDeployment:
    same = [other for other in known if other.fingerprint == one.fingerprint]
    return HostedDeployment(
        reference=str(one.number),
        created_at=one.deployed_at,
        ready=True,
        served_production=None,
        commit=images.commit_in(images.tag_of(one.image)),
        message=one.image or one.chart,
        is_candidate=False if all(other.status == FAILED for other in same) else None,
        version=names[str(one.number)],
        aliases=tuple(str(other.number) for other in same if other is not one),
    )


def _wanted(call: Call, known: Sequence[Release]) -> Release:
    """Return the revision that was approved. Raises ProviderError where Helm no longer has it, or has another."""
    text = str(call.parameters["deployment"]).strip()
    chosen = next((one for one in known if str(one.number) == text), None)
    approved = call.parameters.get("template")
    if approved and (chosen is None or chosen.fingerprint != approved):
        chosen = next((one for one in known if one.fingerprint == approved), None)  # under a newer number
    if chosen is None:
        there = ", ".join(str(one.number) for one in known)
        raise ProviderError(f"Helm no longer has revision {quoted(text)}. It keeps: {there}. Choose one of these.")
    return chosen


def _deployed(known: Sequence[Release]) -> Release | None:
    return next((one for one in known if one.status == DEPLOYED), None)


def _reference(one: Release, known: Sequence[Release]) -> str:
    """Return the first number that this content had, by which it is known for good."""
    return str(min(other.number for other in known if other.fingerprint == one.fingerprint))


def _workloads(access: Access, place: Place, one: Release) -> list[Place]:
    return manifests.workloads(_objects(access, place, one), place)


def _image_of(access: Access, place: Place, one: Release) -> str:
    """Return the image that the release's main workload runs in truth; empty where there is none to ask."""
    workload = _main_workload(access, place, one)
    return images.main_image(workload.template, workload.place.name) if workload else ""


def _rollout_of(access: Access, place: Place, release: Release) -> tuple[str, str, str]:
    """Return the main workload's desired image, its serving image and, if its rollout is stuck, the reason."""
    workload = _main_workload(access, place, release)
    if workload is None:
        return "", "", ""
    desired_image = images.main_image(workload.template, workload.place.name)
    if not rollout.numbers(workload).done:
        history = revisions.revisions(access, workload)
        state = releases.live_revision(access, workload, history)
        if state.stuck_reason:
            serving = revisions.called(state.reference, history)
            return desired_image, images.main_image(serving.template, workload.place.name), state.stuck_reason
    return desired_image, desired_image, ""


def _main_workload(access: Access, place: Place, release: Release) -> workloads.Workload | None:
    main = next((each for each in _workloads(access, place, release) if str(each) == release.workload), None)
    return workloads.read(access, main) if main else None


def _observe_with_pods(access: Access, call: Call, sending: Sending | None = None) -> Observation:
    """Like `observe`, but the step is not done while a broken pod blocks one of the release's StatefulSets."""
    observation = observe(access, call, sending)
    if observation.seen is not Seen.DESIRED or not _blocked_statefulsets(access, call):
        return observation
    summary = f"{observation.summary} A StatefulSet waits for a broken pod."
    return replace(observation, seen=Seen.OTHER, summary=summary, under_way=True)


def _apply_with_pods(access: Access, call: Call, sending: Sending) -> Outcome:
    """Like `apply`, then delete the broken pods that a StatefulSet would wait for indefinitely.

    That takes a second attempt: a pod deleted before the controller sees the new template is recreated as it was.
    """
    if observe(access, call).seen is Seen.DESIRED and (blocked := _blocked_statefulsets(access, call)):
        return outcomes.in_turn(*(partial(stale_pods.end, access, sending, *statefulset) for statefulset in blocked))
    outcome = apply(access, call, sending)
    try:
        if outcome.kind is not OutcomeKind.SUCCEEDED or not _blocked_statefulsets(access, call):
            return outcome
        message = f"{outcome.message} A StatefulSet waits for a broken pod, which the next attempt deletes."
    except ProviderError as error:  # the release has changed by now, so this must not count as "nothing was sent"
        message = f"{outcome.message} Its pods could not be read: {error}"
    return replace(
        outcome, kind=OutcomeKind.RETRY_LATER, message=message, retry_after_seconds=NOTICED_SECONDS, retryable=True
    )


def _blocked_statefulsets(access: Access, call: Call) -> list[tuple[workloads.Workload, list[Any]]]:
    """Return the target's StatefulSets that wait for broken pods of another revision, each with those pods."""
    place = place_of(access)
    target = _wanted(call, helm_records.history(access, place))
    blocked = []
    for statefulset in (each for each in _workloads(access, place, target) if each.kind is STATEFUL_SET):
        workload = workloads.read(access, statefulset)
        desired = revisions.current(workload, revisions.revisions(access, workload))
        if desired and (pods := stale_pods.in_the_way(access, workload, desired)):
            blocked.append((workload, pods))
    return blocked


def _number(one: Release) -> int:
    return one.number


WAY = Way(
    _observe_with_pods,
    _apply_with_pods,
    verify,
    stays=("What charts never contain: data in databases, queues and volumes.", "Hooks of the chart are not run."),
    settle=settle,
)
LEFTOVERS = Way(_older_pods, _wait_for_them, _none_left)
