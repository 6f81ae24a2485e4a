"""The actions and reads of a Compose project's restore points, which its runner keeps on the server."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot
from rollback_portal.sdk.contract import Action, ConnectionConfig, IdempotencyClass, Parameter, Reversibility, Risk
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.runners import (
    DatabasePoint,
    Job,
    JobKind,
    RecoveryOperation,
    RestorePointReport,
    RestoreProgress,
)
from rollback_portal.sdk.shared import runner_jobs
from rollback_portal.sdk.shared.catalogue.reader import READ_TIMEOUT_SECONDS
from rollback_portal.sdk.shared.hosting.actions import DEPLOYMENT, ROLLBACK
from rollback_portal.sdk.shared.runner_catalogues import parse_response
from rollback_portal.sdk.timestamps import parse_timestamp

MAX_POINTS = 100
SAFETY_COPY_KEY = "safety_copy"  # in a restore's evidence: the copy's ID, or "" if it is known not to have swapped
POINT = Parameter("point", "Restore point", help="The ID of a restore point or a safety copy on the server.")
CHECKSUM = Parameter("checksum", "Approved checksum", required=False, help="Set during planning: that of the point.")
LIVE_RELEASE = Parameter(
    "live_release", "Replaced release", required=False, help="Set during planning: the release that is running."
)
PREVIOUS_RESTORE = Parameter(
    "previous_restore",
    "Previous restore",
    required=False,
    help="Set during planning: the safety copy of the swap before this one.",
)
RESTORE_RELEASE = replace(
    ROLLBACK,
    name="restore_release",
    title="Return to a release and its database",
    parameters=(DEPLOYMENT, POINT, CHECKSUM, LIVE_RELEASE, PREVIOUS_RESTORE),
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Undo the run, which swaps the safety copy back and needs approval.",
    lost="Everything written to the database since the restore point is removed, and kept in a safety copy.",
    usual_seconds=60,
    inverse="",
    reversibility=Reversibility.BY_HAND,
    safe_to_retry_manually=True,  # the runner continues an unfinished restore, and swaps at most once
    when_cancelled="Cancelling can leave the application stopped. After the swap, the database stays restored.",
    manual_instructions="On the server, run the runner's `rollback {deployment} --point {point}` for {target}.",
)
TAKE_RESTORE_POINT = Action(
    name="take_restore_point",
    title="Take a restore point",
    parameters=(),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="No undo needed. The restore point expires.",
    usual_seconds=10,
    timeout_seconds=60,
    safe_to_retry_manually=True,
    when_cancelled="Cancelling stops the dump. Earlier restore points remain.",
    manual_instructions="On the server, run the runner's `restore-point` command for {target}.",
)


def parse_report(data: Mapping[str, Any] | None) -> RestorePointReport | None:
    """Validate the report in a runner's status. Raises KeyError, TypeError or ValueError."""
    if data is None:
        return None
    return RestorePointReport(
        points=[_parse_point(point) for point in data["points"][:MAX_POINTS]],
        last_restore=_parse_progress(data["last_restore"]) if data["last_restore"] else None,
        good_release=sanitise_text(data["good_release"]),
        kept_points=[sanitise_text(point_id) for point_id in data["kept_points"][:MAX_POINTS]],
        last_swap=_parse_progress(data["last_swap"]) if data.get("last_swap") else None,
    )


def _parse_progress(data: Mapping[str, Any]) -> RestoreProgress:
    names = ("point", "release", "replaced_release", "safety_copy", "previous_restore", "request_id")
    return RestoreProgress(
        **{name: sanitise_text(data[name]) for name in names},
        stopped_at=_normalise_time(data["stopped_at"]) if data["stopped_at"] else "",
        is_finished=bool(data["is_finished"]),
    )


def _parse_point(data: Mapping[str, Any]) -> DatabasePoint:
    return DatabasePoint(
        id=sanitise_text(data["id"]),
        taken_at=_normalise_time(data["taken_at"]),
        release=sanitise_text(data["release"]),
        checksum=sanitise_text(data["checksum"]),
        schema_digest=sanitise_text(data["schema_digest"]),
        size_bytes=int(data["size_bytes"]),
        expires_at=_normalise_time(data["expires_at"]) if data.get("expires_at") else "",
        safety_copy_name=sanitise_text(data.get("safety_copy_name")),
    )


def _normalise_time(text: str) -> str:
    time = parse_timestamp(text)
    if time is None:
        raise ValueError(text)
    return time.astimezone(UTC).isoformat()


def get_point_time(point: DatabasePoint) -> datetime:
    return datetime.fromisoformat(point.taken_at)


def find_point(report: RestorePointReport | None, point_id: object) -> DatabasePoint | None:
    return next((point for point in report.points if point.id == point_id), None) if report else None


def find_progress(report: RestorePointReport | None, parameters: Mapping[str, object]) -> RestoreProgress | None:
    """Return the server's latest swap or attempt if it is the one that a call plans. Another run may have made it."""
    if report is None or not parameters.get(CHECKSUM.name):
        return None
    planned = (parameters[POINT.name], parameters.get(PREVIOUS_RESTORE.name, ""))
    restores = filter(None, (report.last_swap, report.last_restore))
    return next((restore for restore in restores if (restore.point, restore.previous_restore) == planned), None)


def read_point_catalogue(access: ConnectionConfig, point_id: str) -> CatalogueSnapshot:
    """Raises ProviderError."""
    return parse_response(_read(access, RecoveryOperation.READ_POINT_CATALOGUE, point=point_id))


def keep_points(access: ConnectionConfig, good_release: str, point_ids: Sequence[str]) -> None:
    """Tell the runner which points newer ones must not evict. Raises ProviderError."""
    _read(access, RecoveryOperation.KEEP_POINTS, good_release=good_release, points=list(point_ids))


def _read(access: ConnectionConfig, operation: RecoveryOperation, **arguments: object) -> Mapping[str, Any]:
    target = access.settings["target"].strip()
    job = Job(JobKind.COMPOSE, target, operation, arguments, read_only=True, timeout_seconds=READ_TIMEOUT_SECONDS)
    return runner_jobs.read_from_runner(access, job)
