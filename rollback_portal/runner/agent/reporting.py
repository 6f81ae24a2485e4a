"""The requests about one job: permission to start, live output and the result."""

from __future__ import annotations

import json
import logging
import threading
import time
from dataclasses import asdict, replace
from http import HTTPStatus

from rollback_portal.runner.agent.portal_client import PortalClient, PortalError, generate_retry_delays
from rollback_portal.runner.protocol import JobKind, JobResult, JobStatus
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.text import shorten_message

logger = logging.getLogger(__name__)

MAX_GRANT_SECONDS = 10.0
OUTPUT_INTERVAL_SECONDS, HEARTBEAT_SECONDS, OUTPUT_TIMEOUT_SECONDS = 0.25, 0.75, 5.0
MAX_CHUNK_LENGTH, MAX_MESSAGE_LENGTH = 32 * 1024, 1000
MAX_RESULT_BYTES, MAX_LARGE_RESULT_BYTES = 1024 * 1024, 16 * 1024 * 1024
_GONE_STATUSES = (HTTPStatus.UNAUTHORIZED, HTTPStatus.NOT_FOUND)


def request_start(client: PortalClient, job_id: str, claim: str, deadline: float) -> str:
    """Ask for permission to start, retrying until the monotonic deadline. Return "" if granted, else the reason.

    `claim` is a random token for this copy of the job. The portal grants only one token, so retrying with it is safe.
    """
    body = {"claim": claim}
    delays = generate_retry_delays()
    while (remaining_seconds := deadline - time.monotonic()) > 0:
        try:
            response = client.post(f"jobs/{job_id}/start", body, remaining_seconds)
        except PortalError as error:
            if error.status:  # set only for a final rejection by the portal
                return f"The portal did not permit the job. {error}"
            logger.warning("Job %s: could not request permission to start. %s", job_id, error)
            time.sleep(min(next(delays), remaining_seconds))
            continue
        if response.get("granted") is True:
            return ""
        return str(response.get("reason") or "The portal did not permit the job.")
    return "The runner could not reach the portal for permission to start."


class OutputStreamer:
    """While entered, sends a job's output and heartbeats from its own thread, and learns whether to stop the job."""

    def __init__(self, client: PortalClient, job_id: str, output: JobOutput) -> None:
        self.stop_reason = ""
        self._client = client
        self._job_id = job_id
        self._output = output
        self._offset = 0
        self._is_connected = True
        self._job_ended = threading.Event()
        self._thread = threading.Thread(target=self._stream, name=f"output-{job_id}", daemon=True)

    def __enter__(self) -> OutputStreamer:
        self._thread.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self._job_ended.set()
        self._thread.join()

    def _stream(self) -> None:
        """Send new output, or a heartbeat, until the job ends. Then send the remaining output."""
        sent_at = time.monotonic()
        while not self._job_ended.wait(OUTPUT_INTERVAL_SECONDS):
            is_heartbeat_due = time.monotonic() - sent_at >= HEARTBEAT_SECONDS
            if self._has_unsent_text() or is_heartbeat_due:
                sent_at = time.monotonic()
                self._send()
        while self._has_unsent_text():
            has_progressed = self._send()
            if not has_progressed:
                break

    def _has_unsent_text(self) -> bool:
        return bool(self._output.read(self._offset, 1))

    def _send(self) -> bool:
        """Send the next chunk, which may be empty. Return whether the portal stored more text."""
        offset = self._offset
        body = {"offset": offset, "text": self._output.read(offset, MAX_CHUNK_LENGTH)}
        try:
            response = self._client.post(f"jobs/{self._job_id}/output", body, OUTPUT_TIMEOUT_SECONDS)
        except PortalError as error:
            if self._is_connected:  # warn once per outage
                logger.warning("Job %s: could not send output; the job continues. %s", self._job_id, error)
            self._is_connected = False
            return False
        self._is_connected = True
        if not self.stop_reason:  # the portal cancels a job by putting a reason in this response
            self.stop_reason = str(response.get("stop") or "")
        next_offset = response.get("next_offset")
        if isinstance(next_offset, int) and next_offset >= 0:
            self._offset = next_offset
        return self._offset > offset


def finalise_result(result: JobResult, kind: JobKind, masker: Masker) -> JobResult:
    """Return the result masked and within the portal's size limits."""
    data = dict(result.data)
    if isinstance(data.get("stdout"), str):  # unlike streamed output, captured stdout has not been masked yet
        data["stdout"] = masker.sanitise(data["stdout"])
    message = shorten_message(masker.sanitise(result.message), MAX_MESSAGE_LENGTH)
    result = replace(result, message=message, output=masker.sanitise(result.output), data=data)
    max_bytes = MAX_LARGE_RESULT_BYTES if kind.has_large_results else MAX_RESULT_BYTES
    if len(json.dumps(asdict(result))) > max_bytes:
        return JobResult(JobStatus.INTERRUPTED, f"The job's result is larger than {max_bytes // 1024**2} MB.")
    return result


def deliver_result(
    client: PortalClient, job_id: str, result: JobResult, *, claim: str = "", deadline: float = float("inf")
) -> None:
    """Send the result until the portal acknowledges or refuses it, or the monotonic deadline passes.

    `claim` is the token with which the runner asked to start the job. Read-only jobs have none.
    """
    for attempt, delay in enumerate(generate_retry_delays()):
        try:
            client.post(f"jobs/{job_id}/result", {**asdict(result), "claim": claim})
        except PortalError as error:
            if error.status in _GONE_STATUSES or time.monotonic() > deadline:
                logger.warning("Job %s: its result (%s) was not delivered. %s", job_id, result.status, error)
                return
            if attempt == 0:
                logger.warning("Job %s: could not deliver its result; retrying. %s", job_id, error)
            if error.status in (HTTPStatus.REQUEST_ENTITY_TOO_LARGE, HTTPStatus.UNPROCESSABLE_ENTITY):
                # The portal will never accept this result, so retry with a minimal one.
                result = JobResult(JobStatus.INTERRUPTED, "The portal did not accept the job's result.")
            time.sleep(delay)
        else:
            return
