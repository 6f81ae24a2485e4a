"""Converts check results to and from the JSON in `EnvironmentReadiness.results`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import NotRequired, TypedDict

from apps.deployments.models import Environment
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, Note, ReadinessState


@dataclass(frozen=True)
class StoredResult:
    """A result, and the first of the consecutive checks that found the same cause in the same state."""

    result: CheckResult
    since: datetime


class FixJson(TypedDict):
    instruction: str
    url: str
    action: NotRequired[str]
    version: NotRequired[str]
    reference: NotRequired[str]
    command: NotRequired[str]


class NoteJson(TypedDict):
    code: str
    message: str


class ResultJson(TypedDict):
    """A serialized `StoredResult`."""

    name: str
    state: str
    message: str
    cause: str
    fix: FixJson | None
    since: str
    fingerprint: NotRequired[str]
    notes: NotRequired[list[NoteJson]]
    is_expected: NotRequired[bool]
    value: NotRequired[str]
    lacks_evidence: NotRequired[bool]


def merge_results(
    previous: Iterable[StoredResult], results: Iterable[CheckResult], checked_at: datetime
) -> list[StoredResult]:
    """Pair each result with the time it was first seen: its previous `since`, or `checked_at` if it is new."""
    since_by_key = {_get_key(stored.result): stored.since for stored in previous}
    return [StoredResult(result, since_by_key.get(_get_key(result), checked_at)) for result in results]


def serialize_results(results: Iterable[StoredResult]) -> list[ResultJson]:
    return [_serialize(stored) for stored in results]


def parse_results(entries: Iterable[ResultJson]) -> list[StoredResult]:
    return [_parse(entry) for entry in entries]


def _get_key(result: CheckResult) -> str:
    return f"{result.name} {result.state} {result.cause}"


def _serialize(stored: StoredResult) -> ResultJson:
    result = stored.result
    return {
        "name": result.name,
        "state": result.state,
        "message": make_storable(result.message),
        "cause": result.cause,
        "fix": _serialize_fix(result.fix) if result.fix else None,
        "since": stored.since.isoformat(),
        "fingerprint": result.fingerprint,
        "notes": [{"code": note.code, "message": note.message} for note in result.notes],
        "is_expected": result.is_expected,
        "value": make_storable(result.value),
        "lacks_evidence": result.lacks_evidence,
    }


def _serialize_fix(fix: Fix) -> FixJson:
    return {
        "instruction": make_storable(fix.instruction),
        "url": fix.url,
        "action": fix.action,
        "version": make_storable(fix.version),
        "reference": make_storable(fix.reference),
        "command": fix.command,
    }


def _parse_fix(entry: FixJson) -> Fix:
    """Read a fix. If another version stored it without a known action, its button is a plain link."""
    action = FixAction(entry["action"]) if entry.get("action") in FixAction.values else FixAction.VIEW_DETAILS
    return Fix(
        entry["instruction"],
        entry["url"],
        action,
        version=entry.get("version", ""),
        reference=entry.get("reference", ""),
        command=entry.get("command", ""),
    )


def _parse(entry: ResultJson) -> StoredResult:
    fix = _parse_fix(entry["fix"]) if entry["fix"] else None
    name, state = CheckName(entry["name"]), ReadinessState(entry["state"])
    notes = tuple(Note(note["code"], note["message"]) for note in entry.get("notes", ()))
    result = CheckResult(
        name,
        state,
        entry["message"],
        entry["cause"],
        fix,
        entry.get("fingerprint", ""),
        notes,
        is_expected=entry.get("is_expected", False),
        value=entry.get("value", ""),
        lacks_evidence=entry.get("lacks_evidence", False),
    )
    return StoredResult(result, datetime.fromisoformat(entry["since"]))


def make_storable(text: str) -> str:
    """Remove NUL and replace lone surrogates, which a provider's error can contain and Postgres rejects."""
    return text.replace("\x00", "").encode("utf-8", "replace").decode("utf-8")


@dataclass(frozen=True)
class StoredCheck:
    """A check that has just been stored, and the results that it replaces. Neither is filtered for a viewer."""

    environment: Environment
    checked_at: datetime
    results: Sequence[StoredResult]
    previous_results: Sequence[StoredResult]
    is_first: bool
