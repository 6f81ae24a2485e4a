"""The approved plan as values. Everything the engine sends is read from here, so nothing unapproved can be sent."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.conf import settings
from django.utils import timezone

from apps.playbooks.definition.placeholders import substitute
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.models import Connection
from apps.rollbacks.models import Attempt, Rollback
from apps.rollbacks.planning.production_reach import SWITCHES
from apps.rollbacks.states import WITHOUT_EFFECT
from apps.timeline.isolation.foreign_keys import OrganisationRow
from rollback_portal.sdk.contract import Access, Action, Call, Provider, Risk, Sending

CALLS = "calls"  # the parameter of a message that says whom it calls
_callers: list[Callable[[Any, str], Sequence[str]]] = []


def offer_calls(ask: Callable[[Any, str], Sequence[str]]) -> None:
    """Register who knows the accounts that “@role” in a text calls through a connection. Called from ready()."""
    _callers.append(ask)


class CredentialsReplaced(Exception):
    """The credentials of a connection are not those that the plan was approved with; the text is its name."""


@dataclass(frozen=True)
class PlannedStep:
    """One step of the plan. `said` is its entry in the canonical plan."""

    said: Mapping[str, Any]

    @property
    def position(self) -> int:
        return self.said["position"]

    @property
    def kind(self) -> str:
        return self.said["kind"]

    @property
    def parts(self) -> list[str]:
        """The parts that are applied one by one; one unnamed part when the action has none."""
        return self.said.get("parts", [""])

    @property
    def provider(self) -> Provider:
        return registry.provider(self.said["provider"])

    @property
    def action(self) -> Action:
        return self.provider.action(self.said["action"])

    @property
    def counts(self) -> bool:
        """Whether it is a check that compares rows with those from before the run."""
        return bool(self.said.get("check", {}).get("counts"))

    @property
    def changes_through(self) -> str:
        """The id of the connection by which it changes something that runs; empty where it only tells or prepares."""
        if self.kind != "action" or (self.said["risk"] == Risk.SAFE and self.said["action"] not in SWITCHES):
            return ""
        return str(self.said["connection"]["id"])

    def call_seconds(self, kind: str = "apply") -> float:
        """Return how long one call of the step may take; putting back takes no longer than any other."""
        longest = float(self.said.get("call_seconds", 0)) if kind == "apply" else 0.0
        return max(longest, settings.ENGINE_CALL_SECONDS)

    def call(self, part: str) -> Call:
        """Return the approved call of a part; a message is filled here, when it is about to be sent."""
        parameters = self.said["parameters"]
        if self.said.get("rendered_when_sent"):
            parameters = substitute(parameters, {**self.said["values"], "time.now": f"{timezone.now():%H:%M} UTC"})
            parameters = self._calling(parameters)
        return Call(self.said["action"], parameters, part)

    def _calling(self, parameters: dict[str, Any]) -> dict[str, Any]:
        """Add whom the playbook's own words call by their role, where the action can call people.

        What is filled into them calls nobody: a title may have been written by anybody.
        """
        text = str(self.said["parameters"].get("text", ""))
        if "@" not in text or all(one.name != CALLS for one in self.action.parameters):
            return parameters
        called = [one for ask in _callers for one in ask(self.said["connection"]["id"], text)]
        return {**parameters, CALLS: [*(parameters.get(CALLS) or []), *called]} if called else parameters

    def inverse(self, part: str) -> Call | None:
        """Return the approved call that puts a part back, or None."""
        planned = self.said.get("compensation", {}).get(part)
        return Call(planned["action"], planned["parameters"], planned["part"]) if planned else None

    def expected(self, part: str) -> Mapping[str, Any] | None:
        """Return the identity seen when the plan was made, or None when it could not be read then."""
        return self.said.get("baseline", {}).get(part)

    @property
    def question(self) -> Call:
        """What a check that a provider answers asks it."""
        return Call(self.said["check"]["name"], self.said["check"]["parameters"])

    def access(self, rollback: Rollback) -> Access:
        """Open the connection with the credentials that were approved, or accepted since.

        Raises CredentialsReplaced where they are others, and what `access_to_read` raises.
        """
        connection, planned = self._connection(rollback), self.said["connection"]
        if connection.version not in (planned["version"], rollback.accepted_versions.get(planned["id"])):
            raise CredentialsReplaced(connection.name)
        return credentials.access(connection)

    def access_to_read(self, owner: OrganisationRow) -> Access:
        """Open the connection of the owner's organisation as it is now, to look only.

        Raises Connection.DoesNotExist when it is gone.
        """
        return credentials.access(self._connection(owner))

    def _connection(self, owner: OrganisationRow) -> Connection:
        return Connection.objects.get(pk=self.said["connection"]["id"], organisation_id=owner.organisation_id)


def steps_of(rollback: Rollback) -> dict[int, PlannedStep]:
    """Return the steps of a rollback's plan by their position."""
    plan = json.loads(bytes(rollback.plan.canonical))
    return {said["position"]: PlannedStep(said) for said in plan["steps"]}


def idempotency_key(rollback: Rollback, position: int, part: str, kind: str) -> str:
    """Return the key that is the same for every attempt of one part of one step, and for nothing else."""
    text = "|".join((str(rollback.organisation_id), str(rollback.pk), str(position), part, kind, rollback.plan_hash))
    return hashlib.sha256(text.encode()).hexdigest()


def request_digest(call: Call) -> str:
    """Return the digest of what a call asks for, over canonical parameters."""
    said = {"action": call.action, "parameters": call.parameters, "part": call.part}
    return hashlib.sha256(json.dumps(said, sort_keys=True, separators=(",", ":")).encode()).hexdigest()


def sending(
    rollback: Rollback, planned: PlannedStep, part: str, kind: str, attempt_id: UUID | str, *,
    tries: Iterable[Attempt], **more: Any,
) -> Sending:  # fmt: skip
    """Return what identifies an attempt to the provider. The marker is the same for all attempts of a part.

    `tries` are the attempts of this part so far, oldest first.
    """
    key = idempotency_key(rollback, planned.position, part, kind)
    title = rollback.incident.title
    return Sending(
        idempotency_key=key,
        attempt_id=str(attempt_id),
        marker=f"rollback-portal:{key[:24]}",
        reason=f"{rollback.incident.reference}, {rollback.reference} step {planned.position}: {title}"[:250],
        run=hashlib.sha256(rollback.pk.bytes).hexdigest()[:12],
        run_began=rollback.approved_at,
        before=_seen_before(tries),
        **more,
    )


def _seen_before(tries: Iterable[Attempt]) -> Mapping[str, Any] | None:
    """Return what was read before the first attempt that may have done something; None where there was none."""
    first = next((one for one in tries if one.state not in WITHOUT_EFFECT), None)
    return None if first is None else first.evidence.get("before", {})
