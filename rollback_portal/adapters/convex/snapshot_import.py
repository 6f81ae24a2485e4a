"""Restores a snapshot: download it, upload it as an import, then confirm the import in one request.

Nothing changes before the confirmation, and unconfirmed uploads are discarded. Convex replaces each table atomically.
"""

from __future__ import annotations

import time
from dataclasses import replace
from io import BytesIO
from typing import Any
from zipfile import BadZipFile, ZipFile

from rollback_portal.adapters.convex import snapshots
from rollback_portal.adapters.convex.client import API, FunctionFailedError, get_deployment_url
from rollback_portal.sdk import http_client
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.capabilities.backups import Backup
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import Limits, NotSentError, Response, ResponseTooLargeError
from rollback_portal.sdk.outcomes import (
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    sanitise_text,
)

MAX_SNAPSHOT_BYTES = 64 * 1024 * 1024  # the portal holds the whole snapshot in memory
PART_BYTES = 5 * 1024 * 1024  # Convex's minimum for all but the last part
POLL_SECONDS = 0.2
MIN_TIMEOUT_SECONDS = 0.1
PROBE_BYTES = 64
PROBE_TIMEOUT_SECONDS = 10.0
INSPECT_TIMEOUT_SECONDS = 3.0  # to summarise a snapshot's contents
CONFIRM_TIME_SHARE, MAX_CONFIRM_SECONDS = 0.4, 20.0  # time reserved for the confirmation request


class ImportAbortedError(Exception):
    """The import was aborted before anything changed. Carries the attempt's outcome."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__()
        self.outcome = outcome


def restore_snapshot(access: ConnectionConfig, attempt: AttemptContext, snapshot_id: int, mode: str) -> Outcome:
    """Replace the deployment's data with the snapshot.

    Raises NotSentError, ResponseLostError or ProviderError.
    """
    deadline = time.monotonic() + attempt.deadline_seconds
    try:
        _require_recent_backup(access, attempt, snapshot_id)
        content = download_snapshot(access, snapshot_id, deadline).body
        import_id = _upload_snapshot(access, attempt, content, mode, deadline)
        # Stop waiting early enough to leave time for the confirmation request.
        confirm_seconds = min(attempt.deadline_seconds * CONFIRM_TIME_SHARE, MAX_CONFIRM_SECONDS)
        _wait_until_confirmable(access, attempt, import_id, deadline - confirm_seconds)
    except ImportAbortedError as aborted:
        return aborted.outcome
    except NotSentError, AccessDeniedError, FunctionFailedError:
        raise  # the caller classifies these
    except ProviderError as error:
        return _build_unconfirmed_outcome(str(error))  # nothing has changed, so the import can be retried

    # Nothing changes until this request confirms the import.
    confirm_attempt = replace(attempt, deadline_seconds=_get_remaining_seconds(deadline))
    response = API.mutate(
        access,
        confirm_attempt,
        "POST",
        "/api/perform_import",
        body={"importId": import_id},
        base_url=get_deployment_url(access),
    )
    if not response.ok:
        return classify_error_response(response, "confirm the import", API.extract_error_text(access, response))
    payload = response.json() if response.body.strip() else None
    if dig(payload, "error") is not None:
        return ambiguous_outcome(
            f"Convex returned {response.status} with an error when confirming the import.", response
        )
    message = f"Convex is restoring snapshot {snapshot_id} (import {sanitise_text(import_id)})."
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"import": import_id})


def download_snapshot(
    access: ConnectionConfig, snapshot_id: int, deadline: float, *, probe_only: bool = False
) -> Response:
    """Return the response with the snapshot's ZIP file, or with `probe_only` just its first bytes.

    Raises ImportAbortedError or ProviderError.
    """
    request = API.build_request(access, "GET", f"/api/export/zip/{snapshot_id}", base_url=get_deployment_url(access))
    timeout_seconds = _get_remaining_seconds(deadline)
    max_bytes = get_max_bytes(access)
    limits = Limits(timeout_seconds, max_bytes=PROBE_BYTES if probe_only else max_bytes, truncate=probe_only)
    try:
        response = http_client.send(request, limits)
    except ResponseTooLargeError:
        message = f"The snapshot exceeds the {max_bytes // 1024 // 1024} MB limit. Nothing was changed. "
        raise ImportAbortedError(
            rejected_outcome(f"{message} Run `npx convex import` as an allowed command instead.")
        ) from None
    except http_client.ResponseLostError as error:
        raise ProviderError(f"Could not download the snapshot: {error}") from None  # a read, so nothing changed
    # Every ZIP file starts with "PK".
    if not response.ok or not response.body.startswith(b"PK"):
        error_text = "" if response.ok else API.extract_error_text(access, response)
        failure_message = f"Could not download snapshot {snapshot_id}: Convex returned {response.status}"
        if error_text:
            failure_message += f" (“{error_text}”)"
        raise ImportAbortedError(rejected_outcome(f"{failure_message}. Nothing was changed.", response=response))
    return response


def get_max_bytes(access: ConnectionConfig) -> int:
    """Return the size limit of a snapshot. A download through a runner has the ordinary, smaller response limit."""
    return http_client.MAX_RESPONSE_BYTES if access.runner else MAX_SNAPSHOT_BYTES


def fetch_size(access: ConnectionConfig, snapshot_id: int) -> int | None:
    """Return the snapshot's size in bytes, if Convex states it. Raises ImportAbortedError or ProviderError."""
    response = download_snapshot(access, snapshot_id, time.monotonic() + PROBE_TIMEOUT_SECONDS, probe_only=True)
    length = response.headers.get("content-length", "")
    return int(length) if length.isdecimal() else None


def list_backups(access: ConnectionConfig) -> list[Backup]:
    """Return the restorable snapshots, with a content summary if they download quickly. Raises ProviderError."""
    backups = []
    for backup in snapshots.list_snapshots(access):
        try:
            content = download_snapshot(access, int(backup.reference), time.monotonic() + INSPECT_TIMEOUT_SECONDS).body
        except ImportAbortedError, ProviderError:  # planning reports the reason
            summary = "contents unknown"
        else:
            summary = f"{_summarize_tables(content)} ({len(content) / 1e6:.1f} MB)"
        backups.append(replace(backup, holds=f"{backup.holds}: {summary}"))
    return backups


def _get_remaining_seconds(deadline: float) -> float:
    return max(deadline - time.monotonic(), MIN_TIMEOUT_SECONDS)


def _summarize_tables(content: bytes) -> str:
    """Return the document count of each table in a snapshot, as text."""
    document_counts = {}
    try:
        with ZipFile(BytesIO(content)) as archive:
            for path in archive.namelist():
                table, _, _ = path.partition("/")
                is_system_table = table.startswith("_")
                if path.endswith("/documents.jsonl") and not is_system_table:
                    lines = archive.read(path).splitlines()
                    document_counts[table] = sum(1 for line in lines if line.strip())
    except BadZipFile, OSError:
        return "unreadable"
    return ", ".join(f"{table} {count:,}" for table, count in document_counts.items())


def _require_recent_backup(access: ConnectionConfig, attempt: AttemptContext, snapshot_id: int) -> None:
    """Abort unless this run recently took an export or a dashboard backup with which the import can be undone."""
    for query in snapshots.LABEL_BY_QUERY:
        try:
            backup = snapshots.get_latest_export(access, query)
        except FunctionFailedError:
            if query == snapshots.EXPORT_QUERY:
                raise
            continue  # older self-hosted versions lack the dashboard's query
        # A snapshot's ID is its timestamp. The snapshot being imported cannot be its own backup.
        if backup and backup.timestamp_ns != snapshot_id and backup.is_backup_for(attempt.run_started_at):
            return
    message = (
        f"This run has not taken a backup snapshot in the last {snapshots.MAX_BACKUP_AGE_MINUTES:g} minutes. Nothing "
        "was changed. Run “export_snapshot” first, or select Backup Now in the Convex dashboard and retry."
    )
    raise ImportAbortedError(rejected_outcome(message))


def _upload_snapshot(
    access: ConnectionConfig, attempt: AttemptContext, content: bytes, mode: str, deadline: float
) -> str:
    """Upload the file in parts and return the import ID. The import has no effect until it is confirmed."""
    token = dig(_post_upload_step(access, attempt, "start_upload", deadline, b""), "uploadToken")
    if not isinstance(token, str):
        raise ProviderError("Convex did not return an upload token.")

    part_tokens = []
    offsets = range(0, len(content), PART_BYTES)
    for part_number, offset in enumerate(offsets, 1):
        attempt.progress.report(f"Uploading part {part_number} of {len(offsets)}")
        part = content[offset : offset + PART_BYTES]
        part_tokens.append(
            _post_upload_step(access, attempt, "upload_part", deadline, part, uploadToken=token, partNumber=part_number)
        )
    payload = {"import": {"mode": mode, "format": "zip"}, "uploadToken": token, "partTokens": part_tokens}
    import_id = dig(_post_upload_step(access, attempt, "finish_upload", deadline, payload), "importId")
    if not isinstance(import_id, str):
        raise ProviderError("Convex did not return an import ID.")
    return import_id


def _post_upload_step(
    access: ConnectionConfig, attempt: AttemptContext, step: str, deadline: float, body: Any, **query: str | int
) -> object:
    """Send one upload step and return its JSON. Raises ImportAbortedError, NotSentError or ProviderError."""
    path = f"/api/import/{step}"
    is_binary = isinstance(body, bytes)
    headers = {"X-Attempt-Id": attempt.attempt_id}
    if is_binary:
        headers["Content-Type"] = "application/octet-stream"
    request = API.build_request(
        access,
        "POST",
        path,
        query,
        body=None if is_binary else body,
        headers=headers,
        base_url=get_deployment_url(access),
        shown=path,  # logs the path without the query string, which contains the upload token
    )
    request = replace(request, attempt_id=attempt.attempt_id)
    if is_binary:  # build_request() would encode the body as JSON
        request = replace(request, body=body)
    try:
        response = http_client.send(request, Limits(_get_remaining_seconds(deadline)), permit=attempt.permit)
    except http_client.ResponseLostError as error:
        raise ImportAbortedError(_build_unconfirmed_outcome(f"The snapshot upload was interrupted: {error}")) from None
    if not response.ok:
        raise ImportAbortedError(_classify_upload_failure(access, response, step))
    return response.json()


def _wait_until_confirmable(access: ConnectionConfig, attempt: AttemptContext, import_id: str, deadline: float) -> None:
    """Poll until Convex has parsed the file and awaits confirmation.

    Raises ImportAbortedError or ProviderError.
    """
    while True:
        state = snapshots.get_import_state(access, import_id)
        if state["state"] == "waiting_for_confirmation":
            return
        if state["state"] == "failed":
            raise ImportAbortedError(
                rejected_outcome(
                    f"Convex could not import the snapshot: “{sanitise_text(state.get('error_message'))}”. "
                    "Nothing was changed."
                )
            )
        attempt.progress.report(sanitise_text(state.get("progress_message") or "Convex is parsing the snapshot"))
        if stop_reason := attempt.progress.get_stop_reason():
            raise ImportAbortedError(_build_unconfirmed_outcome(stop_reason))
        if time.monotonic() + POLL_SECONDS > deadline:
            raise ImportAbortedError(_build_unconfirmed_outcome("Timed out waiting for Convex to parse the snapshot."))
        time.sleep(POLL_SECONDS)


def _classify_upload_failure(access: ConnectionConfig, response: Response, step: str) -> Outcome:
    """Classify a failed upload step. Uploads change nothing, so the outcome is never ambiguous."""
    outcome = classify_error_response(
        response, f"upload the snapshot ({step})", API.extract_error_text(access, response)
    )
    return _build_unconfirmed_outcome(outcome.message) if outcome.kind is OutcomeKind.AMBIGUOUS else outcome


def _build_unconfirmed_outcome(reason: str) -> Outcome:
    message = f"{reason} The import was not confirmed, so nothing was changed."
    return Outcome(OutcomeKind.RETRY_LATER, message, retry_after_seconds=10.0, retryable=True)
