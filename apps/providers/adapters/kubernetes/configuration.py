"""Put a ConfigMap or Secret back to what it was. A cluster keeps no history of them, so it comes from a copy.

That is another object of the same kind, or for a ConfigMap what was last applied with `kubectl apply`, where somebody
has changed it by hand since. What stands there now is kept under another name first. No content gets into a plan.
"""

from __future__ import annotations

import hashlib
import json
import re
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.kubernetes import client, outcomes
from apps.providers.adapters.kubernetes.action_kind import Way
from apps.providers.adapters.kubernetes.actions import RESTART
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
from rollback_portal.sdk.outcomes import dig, quoted

APPLIED = "last applied"  # instead of a copy's name
NOTE = "kubectl.kubernetes.io/last-applied-configuration"
COPY_OF = "rollback-portal/copy-of"
KINDS = {"configmap": "configmaps", "cm": "configmaps", "secret": "secrets"}
Content = dict[str, Any]


@dataclass(frozen=True)
class Thing:
    """A ConfigMap or Secret as the cluster has it."""

    folder: str
    body: dict[str, Any]

    @property
    def name(self) -> str:
        """Its name."""
        return str(dig(self.body, "metadata", "name"))

    @property
    def version(self) -> str:
        """What no other content of it, or of another object of that name, ever has."""
        return f"{dig(self.body, 'metadata', 'uid')}/{dig(self.body, 'metadata', 'resourceVersion')}"

    @property
    def content(self) -> Content:
        """What it holds."""
        return {name: dig(self.body, name) or {} for name in ("data", "binaryData")}


@dataclass(frozen=True)
class Earlier:
    """The content to go back to, where it is, and which version of that."""

    copy: str
    version: str
    content: Content


def settle(access: Access, call: Call) -> Settled:
    """Choose where the earlier content is, and write down its version. Raises ProviderError where there is none."""
    now = _read(access, call.parameters["configuration"])
    earlier = _earlier(access, call, now)
    names = sorted(
        {key for part, old in earlier.content.items() for key in old.keys() | now.content[part].keys()
         if old.get(key) != now.content[part].get(key)}
    )  # fmt: skip
    source = "what was last applied with kubectl" if earlier.copy == APPLIED else f"the content of {earlier.copy}"
    text = f"{now.name} gets back {source}. It changes: {', '.join(names[:20]) or 'nothing'}."
    restart = f"Pods keep what they read when they started: let a step with “{RESTART.name}” follow."
    return Settled({"copy": earlier.copy, "version": earlier.version}, (("ok", text), ("warning", restart)))


def observe(access: Access, call: Call, sending: Sending | None = None) -> Observation:
    """Say whether it has the earlier content."""
    now = _read(access, call.parameters["configuration"])
    same = now.content == _earlier(access, call, now).content
    text = f"{now.name} {'has' if same else 'does not have'} the earlier content."
    return Observation(Seen.DESIRED if same else Seen.OTHER, text, {"version": now.version}, {}, datetime.now(UTC))


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Keep what it holds now in a copy, then write the earlier content, if nobody has changed it meanwhile."""
    now = _read(access, call.parameters["configuration"])
    earlier = _earlier(access, call, now)
    mark = re.sub("[^a-z0-9]+", "-", (sending.run or sending.marker).lower()).strip("-")
    kept = f"{now.name[:180]}-before-{mark[:60]}"

    def keep() -> Outcome | None:
        body = {
            **{name: now.body.get(name) for name in ("apiVersion", "kind", "type") if now.body.get(name)},
            **now.content, "metadata": {"name": kept, "labels": {COPY_OF: now.name[:63]}},
        }  # fmt: skip
        answer = client.API.change(client.reached(access), sending, "POST", now.folder, body=body)
        if answer.status == 409:  # an earlier try has made it
            return None
        if not answer.ok:
            return outcomes.outcome(access, answer, f"keep a copy of {now.name}")
        return Outcome(OutcomeKind.SUCCEEDED, f"What {now.name} held is kept as {kept}.", status=answer.status)

    def write() -> Outcome:
        answer = client.patch(access, sending, f"{now.folder}/{now.name}", [
            {"op": "replace", "path": "/metadata/resourceVersion", "value": now.version.partition("/")[2]},
            *({"op": "add", "path": f"/{name}", "value": value} for name, value in earlier.content.items()),
        ])  # fmt: skip
        if not answer.ok:
            return outcomes.outcome(access, answer, f"put {now.name} back")
        return Outcome(OutcomeKind.SUCCEEDED, f"{now.name} has its earlier content.", status=answer.status)

    return outcomes.in_turn(keep, write)


def verify(access: Access, call: Call, sending: Sending) -> Verification:
    """Say whether it has the earlier content. Raises ProviderError."""
    seen = observe(access, call)
    done = seen.seen is Seen.DESIRED
    mark = "done" if done else "failed"
    return Verification(Proof.SATISFIED if done else Proof.VIOLATED, seen.summary, ((mark, seen.summary),))


def _read(access: Access, written: Any) -> Thing:
    """Return what “configmap/web” names. Raises ProviderError."""
    word, slash, name = str(written).strip().partition("/")
    plural = KINDS.get(word.lower().removesuffix("s"))
    if not slash or plural is None:
        raise ProviderError(f"“{quoted(written)}” names no settings. Write configmap/NAME or secret/NAME.")
    namespace = client.name_of(access.settings.get("namespace"), "a namespace")
    folder = f"/api/v1/namespaces/{namespace}/{plural}"
    return Thing(folder, client.read(access, f"{folder}/{client.name_of(name, 'a name')}"))


def _earlier(access: Access, call: Call, now: Thing) -> Earlier:
    """Return the content to go back to. Raises ProviderError where there is none, or another than was approved."""
    wanted, approved = str(call.parameters.get("copy") or ""), call.parameters.get("version")
    applied = _applied(now)
    if wanted == APPLIED or (not wanted and applied and applied.content != now.content):
        found = applied
    elif wanted:
        copy = _read(access, f"{now.folder.rpartition('/')[2]}/{wanted}")
        found = Earlier(copy.name, copy.version, copy.content)
    else:
        found = _newest_copy(access, now)
    if found is None:
        raise ProviderError(
            f"The cluster has no earlier content of {now.name}. Name another object that has it as “copy”, or apply "
            "the earlier file."
        )
    if approved and approved != found.version:
        raise ProviderError(f"{found.copy} has changed since the plan was approved. Propose a new rollback.")
    return found


def _applied(now: Thing) -> Earlier | None:
    """Return what `kubectl apply` wrote last. Not of a Secret: the plan would hold a trace of it."""
    text = dig(now.body, "metadata", "annotations", NOTE)
    if not text or now.folder.endswith("secrets"):
        return None
    try:
        said = json.loads(text)
    except ValueError:
        return None
    return Earlier(APPLIED, hashlib.sha256(text.encode()).hexdigest()[:16], Thing(now.folder, said).content)


def _newest_copy(access: Access, now: Thing) -> Earlier | None:
    kept = client.listed(access, now.folder, {"labelSelector": f"{COPY_OF}={now.name[:63]}"})
    newest = max(kept, key=lambda one: str(dig(one, "metadata", "creationTimestamp")), default=None)
    copy = Thing(now.folder, newest) if newest else None
    return Earlier(copy.name, copy.version, copy.content) if copy else None


WAY = Way(observe, apply, verify, settle=settle)
