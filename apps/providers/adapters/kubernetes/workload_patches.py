"""Set one thing of a workload, restart its pods, scale it, or pause its rollout, and follow what comes of it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.kubernetes import client, gitops, outcomes, rollout
from apps.providers.adapters.kubernetes.action_kind import Way
from apps.providers.adapters.kubernetes.actions import PAUSE_ROLLOUT, RESUME_ROLLOUT, SCALE
from apps.providers.adapters.kubernetes.revisions import RESTARTED
from apps.providers.adapters.kubernetes.workloads import DAEMON_SET, DEPLOYMENT, ROLLOUT, Workload, workload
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
from rollback_portal.sdk.outcomes import dig

MOST_PODS = 10_000
AUTOSCALERS = "/apis/autoscaling/v2"


@dataclass(frozen=True)
class Setting:
    """One thing that is set: what it is now, what a call wants it to be, and the change that makes it so."""

    name: str
    now: Callable[[Workload], Any]
    wanted: Callable[[Call, Sending | None], Any]
    changes: Callable[[Workload, Any], list[dict[str, Any]]]
    words: Callable[[Workload, Any], str]
    refusal: Callable[[Workload], str] = lambda found: ""
    follows: Callable[[Workload], bool] = lambda found: True  # until the pods are ready

    def observe(self, access: Access, call: Call, sending: Sending | None) -> Observation:
        """Say what it is set to."""
        found = self._read(access)
        now = self.now(found)
        seen = Seen.DESIRED if now == self.wanted(call, sending) else Seen.OTHER
        return Observation(seen, self.words(found, now), {self.name: now}, {self.name: now}, datetime.now(UTC))

    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Set it, if it is still the same workload."""
        found, wanted = self._read(access), self.wanted(call, sending)
        same = {"op": "test", "path": "/metadata/uid", "value": found.uid}
        answer = client.patch(access, sending, found.place.path, [same, *self.changes(found, wanted)])
        if not answer.ok:
            return outcomes.outcome(access, answer, f"change {found.place}")
        return Outcome(OutcomeKind.SUCCEEDED, self.words(found, wanted), status=answer.status)

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Say whether it is set, and the pods follow. Raises ProviderError."""
        found, wanted = self._read(access), self.wanted(call, sending)
        if self.now(found) != wanted:
            text = f"{self.words(found, self.now(found))} Something else has changed it since."
            return Verification(Proof.VIOLATED, text, (("failed", text),))
        if self.follows(found):
            return rollout.verification(access, found, "what it is set to")
        return Verification(Proof.SATISFIED, self.words(found, wanted), (("done", self.words(found, wanted)),))

    def _read(self, access: Access) -> Workload:
        found = workload(access)
        if why := self.refusal(found):
            raise ProviderError(why)
        return found


def _restarted(found: Workload) -> str:
    notes = found.annotations if found.place.kind is ROLLOUT else dig(found.template, "metadata", "annotations")
    return str(dig(notes, RESTARTED) or "")


def _restart(found: Workload, mark: str) -> list[dict[str, Any]]:
    if found.place.kind is ROLLOUT:  # another template would go through all steps of a release
        now = {"op": "add", "path": "/spec/restartAt", "value": datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")}
        return [now, *client.annotated(found.annotations, {RESTARTED: mark})]
    changes = client.annotated(dig(found.template, "metadata", "annotations"), {RESTARTED: mark})
    return [{**one, "path": f"/spec/template{one['path']}"} for one in changes]


RESTARTING = Setting(
    "restart",
    now=_restarted,
    wanted=lambda call, sending: sending.marker if sending else None,
    changes=_restart,
    words=lambda found, mark: f"The pods of {found.place} {'are replaced' if mark else 'were not restarted by us'}.",
)
SCALING = Setting(
    "replicas",
    now=lambda found: found.replicas,
    wanted=lambda call, sending: int(call.parameters["replicas"]),
    changes=lambda found, wanted: [{"op": "add", "path": "/spec/replicas", "value": wanted}],
    words=lambda found, count: f"{found.place} is set to {count} pods.",
    refusal=lambda found: (
        f"{found.place} has one pod on each machine and cannot be scaled." if found.place.kind is DAEMON_SET else ""
    ),
)


def _pausing(wanted: bool) -> Setting:
    return Setting(
        "paused",
        now=lambda found: found.paused,
        wanted=lambda call, sending: wanted,
        changes=lambda found, paused: [{"op": "add", "path": "/spec/paused", "value": paused}],
        words=lambda found, paused: f"The rollout of {found.place} is {'paused' if paused else 'not paused'}.",
        refusal=lambda found: (
            ""
            if found.place.kind in (DEPLOYMENT, ROLLOUT)
            else f"Kubernetes can pause only Deployments and Rollouts, not {found.place}."
        ),
        follows=lambda found: not wanted and found.place.kind is DEPLOYMENT,  # a Rollout may wait at a step of its own
    )


def scale_problem(call: Call) -> str:
    """Return why a number of pods can be none, or an empty text."""
    wanted = call.parameters["replicas"]
    if wanted != int(wanted) or not 0 <= wanted <= MOST_PODS:
        return f"“replicas” must be a whole number from 0 to {MOST_PODS}."
    return ""


def _settle_scale(access: Access, call: Call) -> Settled:
    """Warn of an autoscaler, which decides the number itself, and of what keeps the one in Git."""
    found = workload(access)
    told = gitops.may_undo(access, found)
    try:
        scalers = client.listed(access, found.place.beside("horizontalpodautoscalers", AUTOSCALERS))
    except ProviderError:
        return Settled(told=told)  # it may not be read; the step then shows what becomes of the number
    for one in scalers:
        aim = dig(one, "spec", "scaleTargetRef")
        if (dig(aim, "kind"), dig(aim, "name")) == (found.place.kind.title, found.place.name):
            least, most = dig(one, "spec", "minReplicas") or 1, dig(one, "spec", "maxReplicas")
            text = (
                f"An autoscaler keeps {found.place} between {least} and {most} pods and will change the number again."
            )
            told.append(("warning", text))
    return Settled(told=told)


def _settle_pause(access: Access, call: Call) -> Settled:
    return Settled(told=gitops.may_undo(access, workload(access)))


def _scale_back(call: Call, baseline: Observation) -> Call | None:
    before = baseline.identity.get("replicas")
    return None if before in (None, call.parameters["replicas"]) else Call(SCALE.name, {"replicas": before})


def _other(name: str) -> Callable[[Call, Observation], Call | None]:
    return lambda call, baseline: Call(name, {}) if baseline.seen is Seen.OTHER else None


def _way(setting: Setting, **more: Any) -> Way:
    return Way(setting.observe, setting.apply, setting.verify, **more)


RESTART_WAY = _way(RESTARTING, stays=("Requests that a pod has not answered when its time to end is over.",))
SCALE_WAY = _way(SCALING, inverse=_scale_back, settle=_settle_scale)
PAUSE_WAY = _way(_pausing(True), inverse=_other(RESUME_ROLLOUT.name), settle=_settle_pause)
RESUME_WAY = _way(_pausing(False), inverse=_other(PAUSE_ROLLOUT.name), settle=_settle_pause)
