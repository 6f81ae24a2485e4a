"""Put a snapshot of the deployment back: fetch it, upload it as an import, and confirm that import with one request.

Nothing changes before the confirmation: uploads that are never confirmed are forgotten. Convex replaces each table at
once or not at all.
"""

from __future__ import annotations

import time
from dataclasses import replace
from io import BytesIO
from typing import Any
from zipfile import BadZipFile, ZipFile

from apps.providers.adapters.convex import snapshots
from apps.providers.adapters.convex.client import API, FunctionFailed, home
from rollback_portal.sdk import http_client
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.capabilities.backups import Backup
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind, ProviderError, Sending
from rollback_portal.sdk.http_client import Answer, Limits, NotSent, TooMuch
from rollback_portal.sdk.outcomes import dig, outcome_of, quoted, refused, unknown

LARGEST = 64 * 1024 * 1024  # bytes of a snapshot that goes through the portal, which holds it in memory
PART = 5 * 1024 * 1024  # Convex takes no smaller parts but the last
POLL_SECONDS = 0.2
LOOKING_SECONDS = 3.0  # to tell what is in a snapshot
LEFT_FOR_CONFIRMING, MOST_LEFT = 0.4, 20.0  # share of the time that must be left for the confirmation, and its most


class Stopped(Exception):
    """It cannot go on; carries how the attempt ends. Nothing was changed."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__()
        self.outcome = outcome


def put_back(access: Access, sending: Sending, stamp: int, mode: str) -> Outcome:
    """Replace the deployment's data by those of the snapshot. Raises NotSent, Lost or ProviderError."""
    until = time.monotonic() + sending.deadline_seconds
    try:
        _insist_on_a_copy(access, sending, stamp)
        content = fetched(access, stamp, until)
        import_id = _uploaded(access, sending, content, mode, until)
        left_over = min(sending.deadline_seconds * LEFT_FOR_CONFIRMING, MOST_LEFT)
        _await_confirmation(access, sending, import_id, until - left_over)
    except Stopped as stopped:
        return stopped.outcome
    except (NotSent, Denied, FunctionFailed):
        raise
    except ProviderError as error:
        return _not_confirmed(str(error))
    left = replace(sending, deadline_seconds=max(until - time.monotonic(), 0.1))
    answer = API.change(
        access, left, "POST", "/api/perform_import", body={"importId": import_id}, base_url=home(access)
    )
    if not answer.ok:
        return outcome_of(answer, "confirm the import", API.said(access, answer))
    if dig(answer.json() if answer.body.strip() else None, "error") is not None:
        return unknown(f"Convex answered {answer.status} with an error to the confirmation of the import.", answer)
    text = f"Convex puts back the snapshot {stamp} (import {quoted(import_id)})."
    return Outcome(OutcomeKind.SUCCEEDED, text, status=answer.status, evidence={"import": import_id})


def fetched(access: Access, stamp: int, until: float, *, only_look: bool = False) -> bytes:
    """Return the snapshot's ZIP file, or its beginning to see that it is there. Raises Stopped or ProviderError."""
    request = API.request(access, "GET", f"/api/export/zip/{stamp}", base_url=home(access))
    seconds = max(until - time.monotonic(), 0.1)
    limits = Limits(seconds, max_bytes=64 if only_look else LARGEST, cut=only_look)
    try:
        answer = http_client.send(request, limits)
    except TooMuch:
        text = f"The snapshot is larger than {LARGEST // 1024 // 1024} MB, more than one call can carry. Nothing was "
        raise Stopped(refused(f"{text}changed; run `npx convex import` as an allowed command.")) from None
    except http_client.Lost as error:
        raise ProviderError(f"The snapshot could not be fetched: {error}") from None  # a read: nothing was changed
    if not answer.ok or not answer.body.startswith(b"PK"):
        said = "" if answer.ok else API.said(access, answer)
        what = f"The snapshot {stamp} cannot be fetched: Convex answered {answer.status}" + (
            f" (“{said}”)" if said else ""
        )
        raise Stopped(refused(f"{what}. Nothing was changed.", answer=answer))
    return answer.body


def listed(access: Access) -> list[Backup]:
    """Return the newest export with what is in it, as far as that is read within moments. Raises ProviderError."""
    export = snapshots.newest(access)
    if export is None or export.stamp is None or export.taken_at is None:
        return []
    try:
        content = fetched(access, export.stamp, time.monotonic() + LOOKING_SECONDS)
    except Stopped as stopped:
        return [Backup(str(export.stamp), export.taken_at, stopped.outcome.message)]
    except ProviderError:
        return [Backup(str(export.stamp), export.taken_at)]
    return [Backup(str(export.stamp), export.taken_at, f"{_rows(content)} ({len(content) / 1e6:.1f} MB)")]


def _rows(content: bytes) -> str:
    """Return how many documents each table of a snapshot has."""
    try:
        with ZipFile(BytesIO(content)) as archive:
            files = {path.partition("/")[0]: path for path in archive.namelist() if path.endswith("/documents.jsonl")}
            own = {name: archive.read(path) for name, path in files.items() if not name.startswith("_")}
    except (BadZipFile, OSError):
        return "unreadable"
    return ", ".join(f"{name} {sum(1 for line in text.splitlines() if line.strip()):,}" for name, text in own.items())


def _insist_on_a_copy(access: Access, sending: Sending, stamp: int) -> None:
    """Stop where this run has not made another snapshot just now, by which this import could be undone."""
    copy = snapshots.newest(access)
    minutes = snapshots.COPY_AGE_MINUTES
    if copy is None or copy.stamp == stamp or not copy.is_copy_for(sending.run_began):
        text = f"This run has made no snapshot in the last {minutes:g} minutes to come back to. Nothing was changed; "
        raise Stopped(refused(f"{text}let “export_snapshot” make one first."))


def _uploaded(access: Access, sending: Sending, content: bytes, mode: str, until: float) -> str:
    """Upload the file in parts and return the id of the import, which does nothing until it is confirmed."""
    token = dig(_posted(access, sending, "start_upload", until, b""), "uploadToken")
    if not isinstance(token, str):
        raise ProviderError("Convex opened no upload.")
    parts, begins = [], range(0, len(content), PART)
    for number, at in enumerate(begins, 1):
        sending.course.tell(f"Uploading part {number} of {len(begins)}")
        part = content[at : at + PART]
        parts.append(_posted(access, sending, "upload_part", until, part, uploadToken=token, partNumber=number))
    said = {"import": {"mode": mode, "format": "zip"}, "uploadToken": token, "partTokens": parts}
    import_id = dig(_posted(access, sending, "finish_upload", until, said), "importId")
    if not isinstance(import_id, str):
        raise ProviderError("Convex named no import.")
    return import_id


def _posted(access: Access, sending: Sending, step: str, until: float, body: Any, **query: Any) -> Any:
    """Send one step of the upload and return its JSON. Raises Stopped, NotSent or ProviderError."""
    path = f"/api/import/{step}"
    raw = isinstance(body, bytes)
    headers = {"X-Attempt-Id": sending.attempt_id, **({"Content-Type": "application/octet-stream"} if raw else {})}
    request = API.request(
        access, "POST", path, query, body=None if raw else body, headers=headers, base_url=home(access), shown=path
    )
    request = replace(request, body=body) if raw else request
    try:
        answer = http_client.send(request, Limits(max(until - time.monotonic(), 0.1)), permit=sending.permit)
    except http_client.Lost as error:
        raise Stopped(_not_confirmed(f"Uploading the snapshot broke off: {error}")) from None
    if not answer.ok:
        raise Stopped(_refusal(access, answer, step))
    return answer.json()


def _await_confirmation(access: Access, sending: Sending, import_id: str, until: float) -> None:
    """Wait until Convex has read the file and asks for the confirmation. Raises Stopped or ProviderError."""
    while True:
        state = snapshots.import_state(access, import_id)
        if state["state"] == "waiting_for_confirmation":
            return
        if state["state"] == "failed":
            raise Stopped(
                refused(f"Convex cannot import it: “{quoted(state.get('error_message'))}”. Nothing was changed.")
            )
        sending.course.tell(quoted(state.get("progress_message") or "Convex reads the snapshot"))
        if because := sending.course.why_end():
            raise Stopped(_not_confirmed(because))
        if time.monotonic() + POLL_SECONDS > until:
            raise Stopped(_not_confirmed("Convex was still reading the snapshot when the time was over."))
        time.sleep(POLL_SECONDS)


def _refusal(access: Access, answer: Answer, step: str) -> Outcome:
    """A step of the upload changes nothing, so a failure there is never unknown."""
    outcome = outcome_of(answer, f"take the upload ({step})", API.said(access, answer))
    return _not_confirmed(outcome.message) if outcome.kind is OutcomeKind.AMBIGUOUS else outcome


def _not_confirmed(text: str) -> Outcome:
    said = f"{text} The import was not confirmed, so nothing was changed."
    return Outcome(OutcomeKind.RETRY_LATER, said, retry_after_seconds=10.0, retryable=True)
