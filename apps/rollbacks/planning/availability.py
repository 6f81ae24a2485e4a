"""Finds the planned steps that their connection cannot run, and decides which of them the plan can omit."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from typing import TypeVar

from django import db
from django.utils import timezone

from apps.playbooks.definition import OnFailure, Step, makes_changes
from apps.providers.connections import (
    DecryptionError,
    EncryptionKeysError,
    StoredFindings,
    get_availability,
    load_config,
    serialize_findings,
)
from apps.providers.models import Connection
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.provider_state import MAX_CONCURRENT_READS, PartReading
from apps.rollbacks.planning.read_policy import ReadPolicy
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.contract import (
    ActionCall,
    Availability,
    AvailabilityResult,
    ConnectionConfig,
    Provider,
    ProviderError,
)
from rollback_portal.sdk.results import INCONCLUSIVE_CATEGORIES

logger = logging.getLogger(__name__)

MAX_CHECK_AGE = timedelta(minutes=1)
T = TypeVar("T")


@dataclass
class AvailabilityProbe:
    """One call of a planned step, and its availability."""

    spec: StepSpec
    connection: Connection
    provider: Provider
    access: ConnectionConfig
    call: ActionCall
    result: AvailabilityResult = field(default_factory=AvailabilityResult)


@dataclass(frozen=True)
class UnavailableStep:
    """Why a step cannot run. `is_partial` means that some of its parts might."""

    reason: str
    access: ConnectionConfig
    is_partial: bool = False


def call_adapter(provider: Provider, method: Callable[[], T]) -> T | None:
    """Return the result of an adapter's method, or None if it fails. Such a failure must not block a rollback."""
    try:
        return method()
    except ProviderError:
        return None
    except Exception:
        logger.exception("%s: internal error while planning for an unavailable step", provider.slug)
        return None


def list_probes(
    steps: Sequence[StepSpec], readings: Sequence[PartReading], connections: Mapping[str, Connection]
) -> list[AvailabilityProbe]:
    """Return the calls of the actions and provider checks. `connections` is keyed by role."""
    probes = [
        AvailabilityProbe(
            reading.spec, connections[reading.spec["role"]], reading.provider, reading.access, reading.call
        )
        for reading in readings
        if not reading.skip_reason
    ]
    for step in map(PlannedStep, steps):
        if step.is_provider_check:
            connection = connections[step.spec["role"]]
            try:
                access = load_config(connection)
            except DecryptionError, EncryptionKeysError:
                continue  # the check itself reports unusable credentials
            probes.append(AvailabilityProbe(step.spec, connection, step.provider, access, step.check_call))
    return probes


def find_unavailable_steps(
    probes: Sequence[AvailabilityProbe], policy: ReadPolicy, timeout_seconds: float | None
) -> dict[int, UnavailableStep]:
    """Return the steps that are known to be unavailable, by position. Raises `TimeoutError` if providers are slow."""
    permitted = [probe for probe in probes if policy.may_check_availability(probe.spec, probe.provider, probe.call)]
    pool = ThreadPoolExecutor(MAX_CONCURRENT_READS, thread_name_prefix="availability")
    try:
        list(pool.map(_ask_provider, permitted, timeout=timeout_seconds))
        unknown: dict[Connection, list[AvailabilityProbe]] = {}
        for probe in probes:
            if probe.result.status is Availability.UNKNOWN:
                unknown.setdefault(probe.connection, []).append(probe)
        list(pool.map(_use_connection_check, unknown.values(), timeout=timeout_seconds))
    finally:
        pool.shutdown(wait=timeout_seconds is None)

    unavailable: dict[int, list[AvailabilityProbe]] = {}
    for probe in probes:
        if probe.result.status is Availability.UNAVAILABLE:
            unavailable.setdefault(probe.spec["position"], []).append(probe)
    return {position: _combine_parts(parts) for position, parts in unavailable.items()}


def _combine_parts(parts: Sequence[AvailabilityProbe]) -> UnavailableStep:
    default_reason = f"{parts[0].provider.name} does not allow it with this connection."
    reasons = dict.fromkeys(as_sentence(part.result.reason) or default_reason for part in parts)
    is_partial = len(parts) < len(PlannedStep(parts[0].spec).parts)
    return UnavailableStep(" ".join(reasons), parts[0].access, is_partial)


def _call_in_thread(provider: Provider, method: Callable[[], T]) -> T | None:
    try:
        return call_adapter(provider, method)
    finally:
        db.connections.close_all()  # a request through a runner uses the database


def _ask_provider(probe: AvailabilityProbe) -> None:
    check = partial(probe.provider.check_availability, probe.access, probe.call)
    probe.result = _call_in_thread(probe.provider, check) or AvailabilityResult()


def _use_connection_check(probes: Sequence[AvailabilityProbe]) -> None:
    """Answer the probes of one connection from its latest check.

    An old check that rules out a step is repeated, without being stored, because the account may have been upgraded.
    """
    connection, provider, access = probes[0].connection, probes[0].provider, probes[0].access
    findings = connection.findings
    statuses = {_read_check(probe, findings).status for probe in probes}
    is_old = connection.checked_at is not None and timezone.now() - connection.checked_at > MAX_CHECK_AGE
    if Availability.UNAVAILABLE in statuses and is_old and provider.may_check_unattended(access):
        new_findings = _call_in_thread(provider, partial(provider.check_connection, access))
        if new_findings is not None:
            findings = serialize_findings(new_findings, previous=findings)
    for probe in probes:
        probe.result = _read_check(probe, findings)


def _read_check(probe: AvailabilityProbe, findings: StoredFindings) -> AvailabilityResult:
    """Return what a connection check shows about the call. Any conclusive error rules out an optional message."""
    result = get_availability(probe.provider, findings, probe.call.action)
    is_optional_message = probe.spec.get("rendered_when_sent") and probe.spec["on_failure"] == OnFailure.CONTINUE
    if is_optional_message and result.status is Availability.UNKNOWN:
        for finding in findings:
            if finding["level"] == "error" and finding.get("category") not in INCONCLUSIVE_CATEGORIES:
                return AvailabilityResult(Availability.UNAVAILABLE, finding["message"])
    return result


def is_optional(step: Step, spec: StepSpec) -> bool:
    """Return True if the run continues without the step, and no approval, cleanup or later step depends on it."""
    if step.approvals or step.disables or step.on_failure != OnFailure.CONTINUE:
        return False
    if spec["kind"] != StepKind.ACTION:
        return True
    action = PlannedStep(spec).action
    return not (spec["changes_release"] or action.keeps_copy or action.creates)


def select_omitted(steps: Sequence[Step], optional: Mapping[int, UnavailableStep]) -> dict[int, str]:
    """Return the reason for omitting each step, by position: the `optional` ones, and cleanup that only they need."""
    reasons = {
        position: f"it is optional and unavailable. {step.reason.removesuffix('.')}"
        for position, step in optional.items()
    }
    remaining = {position: step for position, step in enumerate(steps, start=1) if position not in reasons}
    unused_toggles = {step.enables for step in steps if step.enables} - {step.enables for step in remaining.values()}
    for position, step in remaining.items():
        if step.disables in unused_toggles:
            reasons[position] = f"“{step.disables}” is not enabled"
    if any(makes_changes(step) for position, step in remaining.items() if position not in reasons):
        return reasons
    return {}  # the plan would succeed without doing anything
