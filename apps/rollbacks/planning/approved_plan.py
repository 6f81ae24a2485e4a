"""Typed access to the approved plan. The engine reads all it sends from here, so nothing unapproved is sent."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from django.conf import settings
from django.utils import timezone

from apps.core.hooks import RequiredHook
from apps.playbooks.definition import render_parameters, substitute
from apps.providers import registry
from apps.providers.connections import load_config
from apps.providers.models import Connection
from apps.rollbacks.models import Attempt, Rollback
from apps.rollbacks.planning.plan_types import StepSpec, load_plan
from apps.rollbacks.planning.production_reach import FLAG_ACTIONS
from apps.rollbacks.states import NO_EFFECT_STATES, StepKind
from apps.timeline.isolation.foreign_keys import OrganisationRow
from rollback_portal.sdk.aliases import match_keys, match_name
from rollback_portal.sdk.contract import Action, ActionCall, AttemptContext, ConnectionConfig, Provider, Risk
from rollback_portal.sdk.shortening import fit_message

MENTIONS_PARAMETER = "mentions"  # lists the accounts to mention
MARKER_KEY_LENGTH = 24
RUN_DIGEST_LENGTH = 12
MAX_ATTEMPT_REASON_LENGTH = 250
_mention_resolver: RequiredHook[Callable[[Any, str], Sequence[str]]] = RequiredHook("mention resolver")


def register_mention_resolver(resolver: Callable[[Any, str], Sequence[str]]) -> None:
    """Register a function that resolves "@role" in a text to a connection's accounts. Call from `registrations.py`."""
    _mention_resolver.set(resolver)


class CredentialsReplacedError(Exception):
    """A connection's credentials differ from those approved with the plan. The message is the connection's name."""


@dataclass(frozen=True)
class PlannedStep:
    """One step of the plan. `spec` is its entry in the canonical plan."""

    spec: StepSpec

    @property
    def position(self) -> int:
        return self.spec["position"]

    @property
    def kind(self) -> StepKind:
        return self.spec["kind"]

    @property
    def parts(self) -> list[str]:
        """The parts that are applied one by one, or a single unnamed part if the action has none."""
        return self.spec.get("parts", [""])

    @property
    def provider(self) -> Provider:
        return registry.get_provider(self.spec["provider"])

    @property
    def action(self) -> Action:
        return self.provider.action(self.spec["action"])

    @property
    def is_provider_check(self) -> bool:
        return self.kind == StepKind.CHECK and bool(self.spec.get("provider"))

    @property
    def is_manual_action(self) -> bool:
        """Whether this is an unavailable action, which a person performs."""
        return self.kind == StepKind.MANUAL and "action" in self.spec

    @property
    def compares_row_counts(self) -> bool:
        """Whether this is a check that compares row counts with a baseline from before the run."""
        return bool(self.spec.get("check", {}).get("counts"))

    @property
    def mutating_connection_id(self) -> str:
        """The ID of the connection through which the step changes a live system, or "" if it changes none."""
        if "action" not in self.spec:
            return ""
        # A flag action changes a live system even if it is rated safe.
        if self.spec["risk"] == Risk.SAFE and self.spec["action"] not in FLAG_ACTIONS:
            return ""
        return str(self.spec["connection"]["id"])

    def get_call_timeout(self, kind: str = "apply") -> float:
        """Return the time limit of one call in seconds. An undo uses the default, unless it switches traffic."""
        has_declared_limit = kind == "apply" or self.spec.get("serves_traffic")
        declared_seconds = float(self.spec.get("call_seconds", 0)) if has_declared_limit else 0.0
        return max(declared_seconds, settings.ENGINE_CALL_SECONDS)

    def with_build(self, reference: str) -> PlannedStep:
        """Return this promotion with the build that the run has found for it."""
        return PlannedStep({**self.spec, "parameters": {**self.spec["parameters"], "deployment": reference}})

    def build_call(self, part: str) -> ActionCall:
        """Return the step's provider call for `part`, such as one of the feature flags that it changes."""
        action, parameters = self.spec["action"], self.spec["parameters"]
        if not self.spec.get("rendered_when_sent"):
            return ActionCall(action, parameters, part)
        values = self.spec["values"]
        now = timezone.now().replace(microsecond=0)
        if "time_zone" not in self.spec:  # send what the approvers of an older plan saw
            parameters = substitute(parameters, {**values, "time.now": f"{now:%H:%M} UTC"})
            return ActionCall(action, self._add_mentions(parameters), part)
        times = {name: datetime.fromisoformat(str(values[name])) for name in self.spec["times"]} | {"time.now": now}
        zone = ZoneInfo(self.spec["time_zone"])
        values = values | {name: time.astimezone(zone) for name, time in times.items()}
        parameters = render_parameters(parameters, values, self.action.parameters)
        return fit_message(self.provider, ActionCall(action, self._add_mentions(parameters), part))

    def _add_mentions(self, parameters: dict[str, Any]) -> dict[str, Any]:
        """Turn “@role” mentions in the message template into chat accounts, and add them to the action's parameters.

        Only the template is scanned. Substituted values, such as an incident title, are untrusted and mention no one.
        """
        text = str(self.spec["parameters"].get("text", ""))
        declared_names = {parameter.name for parameter in self.action.parameters}
        mentions_key = match_name(MENTIONS_PARAMETER, declared_names)  # the action may declare it under an alias
        if "@" not in text or mentions_key not in declared_names:
            return parameters
        resolve_mentions = _mention_resolver.get()
        mentions = resolve_mentions(self.spec["connection"]["id"], text)
        if not mentions:
            return parameters
        parameters = match_keys(parameters, declared_names)  # renames aliases to the declared names
        existing_mentions = parameters.get(mentions_key) or []
        return {**parameters, mentions_key: [*existing_mentions, *mentions]}

    def build_undo_call(self, part: str) -> ActionCall | None:
        """Return the approved call that undoes a part, or None."""
        compensation = self.spec.get("compensation", {}).get(part)
        # Not `parse_stored()`: without an unknown key, the call would differ from the approved one.
        return ActionCall(**compensation) if compensation else None

    def get_expected_identity(self, part: str) -> Mapping[str, object] | None:
        """Return the identity observed during planning, or None if it was unreadable then."""
        return self.spec.get("baseline", {}).get(part)

    @property
    def check_call(self) -> ActionCall:
        return ActionCall(self.spec["check"]["name"], self.spec["check"]["parameters"])

    def get_approved_access(self, rollback: Rollback) -> ConnectionConfig:
        """Return the connection config if its credentials were approved with the plan or accepted since.

        Raises `CredentialsReplacedError` otherwise, and propagates the same errors as `get_read_access`.
        """
        connection = self._get_connection(rollback)
        planned = self.spec["connection"]
        accepted_version = rollback.accepted_versions.get(planned["id"])
        if connection.version not in (planned["version"], accepted_version):
            raise CredentialsReplacedError(connection.name)
        return load_config(connection)

    def get_read_access(self, owner: OrganisationRow) -> ConnectionConfig:
        """Return the current connection config in the owner's organisation, for read-only use.

        Raises `Connection.DoesNotExist` if the connection was deleted.
        """
        return load_config(self._get_connection(owner))

    def _get_connection(self, owner: OrganisationRow) -> Connection:
        return Connection.objects.get(pk=self.spec["connection"]["id"], organisation_id=owner.organisation_id)


def load_planned_steps(rollback: Rollback) -> dict[int, PlannedStep]:
    """Return the steps of a run's plan, keyed by position."""
    steps = {spec["position"]: PlannedStep(spec) for spec in load_plan(rollback)["steps"]}
    for position, step in steps.items():
        if step.spec.get("promotes_build") and (build := rollback.steps.get(position=position).baseline.get("build")):
            steps[position] = step.with_build(build["reference"])
    return steps


def build_idempotency_key(rollback: Rollback, position: int, part: str, kind: str) -> str:
    """Return a key that is stable across all attempts of one part of one step, and unique to it."""
    text = "|".join((str(rollback.organisation_id), str(rollback.pk), str(position), part, kind, rollback.plan_hash))
    return hashlib.sha256(text.encode()).hexdigest()


def hash_request(call: ActionCall) -> str:
    """Return the SHA-256 digest of the call's canonical JSON."""
    payload = {"action": call.action, "parameters": call.parameters, "part": call.part}
    return hashlib.sha256(json.dumps(payload, sort_keys=True, separators=(",", ":")).encode()).hexdigest()


def build_attempt_context(
    rollback: Rollback,
    planned_step: PlannedStep,
    part: str,
    kind: str,
    attempt_id: UUID | str,
    *,
    earlier_attempts: Iterable[Attempt],
) -> AttemptContext:
    """Build the context that identifies one request to a provider.

    `part` is the item that the step acts on, such as one feature flag, and `kind` is "apply" or "compensate".
    `earlier_attempts` are the previous requests for that item, oldest first.
    """
    key = build_idempotency_key(rollback, planned_step.position, part, kind)
    run_digest = hashlib.sha256(rollback.pk.bytes).hexdigest()
    attempts = list(earlier_attempts)
    last_attempt_details = attempts[-1].evidence if attempts else {}
    last_response_data = last_attempt_details.get("evidence", {})

    incident = rollback.incident
    reason = f"{incident.reference}, {rollback.reference} step {planned_step.position}"
    # The reason appears in the run's log. Add the title only in the incident's primary environment, because viewers
    # of other environments may not have access to the incident. Providers can publish the reason, for example in a
    # commit message, so omit an assistant's unconfirmed title too.
    is_primary_environment = rollback.environment_id == incident.environment_id
    if is_primary_environment and not incident.needs_confirmation:
        reason += f": {incident.title}"
    return AttemptContext(
        idempotency_key=key,
        attempt_id=str(attempt_id),
        marker=f"rollback-portal:{key[:MARKER_KEY_LENGTH]}",  # left at the provider, so a retry can find the effect
        reason=reason[:MAX_ATTEMPT_REASON_LENGTH],
        run=run_digest[:RUN_DIGEST_LENGTH],  # goes into the names of the backups that this run takes
        run_started_at=rollback.approved_at,
        baseline_readings=_get_prior_readings(attempts),  # the provider's state before any change
        accepted_evidence=last_response_data,
    )


def _get_prior_readings(attempts: Iterable[Attempt]) -> Mapping[str, object] | None:
    """Return the provider's state as read before the first attempt that may have changed it, or None if none did."""
    for attempt in attempts:
        if attempt.state not in NO_EFFECT_STATES:
            readings: Mapping[str, object] = attempt.evidence.get("before", {})
            return readings
    return None
