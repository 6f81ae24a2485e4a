"""The long-running process: the poll loop, which is also the heartbeat, and shutdown."""

from __future__ import annotations

import logging
import queue
import signal
import socket
import sys
import threading
import time
from enum import IntEnum
from http import HTTPStatus
from pathlib import Path
from typing import Any

from rollback_portal.distribution import VERSION, is_older
from rollback_portal.runner.agent.dispatcher import JobDispatcher
from rollback_portal.runner.agent.execution import MAX_CLOCK_SKEW_SECONDS, JobExecutor
from rollback_portal.runner.agent.journal import Journal
from rollback_portal.runner.agent.portal_client import PortalClient, PortalError, generate_retry_delays
from rollback_portal.runner.agent.systemd_notify import notify_ready
from rollback_portal.runner.config.loading import Configuration
from rollback_portal.runner.local.journal import LocalJournal
from rollback_portal.runner.protocol import PROTOCOL_VERSION, Installation
from rollback_portal.runner.system.state import Identity

logger = logging.getLogger(__name__)

POLL_WAIT_SECONDS, POLL_MARGIN_SECONDS = 20, 10
MIN_IDLE_POLL_SECONDS = 0.5  # keeps a job that is dropped and delivered again from causing a busy loop
PRUNE_INTERVAL_SECONDS = 3600
FINAL_DELIVERY_SECONDS = 5.0
REPORT_RETRY_SECONDS = 30.0
SIGNAL_CHECK_SECONDS = 0.2


class ExitCode(IntEnum):
    """Why the runner exited. A restart cannot fix INVALID_SETUP or UNAUTHORISED."""

    OK = 0
    FAILED = 1
    INVALID_SETUP = 2
    UNAUTHORISED = 3


def describe_runner() -> dict[str, object]:
    """Return the fields that enrolment and every poll send."""
    return {"protocol": PROTOCOL_VERSION, "version": VERSION, "hostname": socket.gethostname()}


def _describe_installation(config_path: Path, state_directory: Path) -> Installation:
    program = Path(sys.argv[0]).absolute()
    zipapp_path = str(program) if program.suffix == ".pyz" else ""
    return Installation(zipapp_path, str(config_path.absolute()), str(state_directory))


class RunnerService:
    """An enrolled runner. The caller holds the lock on the state directory."""

    def __init__(
        self, configuration: Configuration, identity: Identity, state_directory: Path, config_path: Path
    ) -> None:
        self._name = identity.name
        self._configuration = configuration
        self._installation = _describe_installation(config_path, state_directory)
        self._local_journal = LocalJournal(state_directory)
        self._next_report_at = 0.0  # monotonic
        self._client = PortalClient(identity.url, identity.ca_file, identity.token)
        self._journal = Journal(state_directory)
        self._executor = JobExecutor(configuration, identity, self._client, self._journal, state_directory)
        self._dispatcher = JobDispatcher(
            self._executor, self._client, self._journal, bytes.fromhex(identity.signing_key)
        )
        self._exit_requests: queue.SimpleQueue[ExitCode] = queue.SimpleQueue()  # safe to use in a signal handler
        self._signal_count = 0

    def run(self) -> ExitCode:
        """Serve jobs until a signal or revocation, then let the running jobs finish. Call on the main thread."""
        for signal_number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(signal_number, self._handle_signal)
        self._dispatcher.recover()
        threading.Thread(target=self._poll_until_stopped, name="poll", daemon=True).start()
        recorder = self._executor.history_recorder
        threading.Thread(target=recorder.run, args=(self._executor.draining,), name="history", daemon=True).start()
        while True:
            self._prune_journal()
            try:
                exit_code = self._exit_requests.get(timeout=PRUNE_INTERVAL_SECONDS)
            except queue.Empty:
                continue
            self._drain()
            return exit_code

    def _handle_signal(self, *_: object) -> None:
        self._signal_count += 1
        self._exit_requests.put(ExitCode.OK)

    def _drain(self) -> None:
        """Refuse new jobs, wait for the running ones, then wait briefly for their results to be delivered."""
        self._executor.draining.set()
        if count := self._dispatcher.count_running():
            logger.info("Waiting for running jobs to finish (%d). A second SIGTERM or Ctrl-C stops them.", count)
        while not self._dispatcher.wait_until_finished(SIGNAL_CHECK_SECONDS):
            if self._signal_count > 1:
                self._executor.aborting.set()
        are_all_delivered = self._dispatcher.wait_until_reported(FINAL_DELIVERY_SECONDS)
        if not are_all_delivered:
            logger.warning("Some results were not delivered. They are sent after the next start.")
        logger.info("Stopped.")

    def _prune_journal(self) -> None:
        try:
            self._journal.prune()
        except OSError as error:
            logger.warning("Could not prune the journal (%s).", error.strerror)

    def _poll_until_stopped(self) -> None:
        try:
            self._poll_with_retries()
        except PortalError:  # only a rejected token is not retried
            logger.error("The portal has revoked or does not know this runner. Enrol it again with a new token.")
            self._exit_requests.put(ExitCode.UNAUTHORISED)
        except Exception:  # exit and be restarted, rather than stay alive without polling
            logger.exception("The poll loop failed.")
            self._exit_requests.put(ExitCode.FAILED)

    def _poll_with_retries(self) -> None:
        """Poll until shutdown. Raises PortalError if the runner's token is rejected."""
        shutdown = self._executor.draining
        is_connected = False
        last_error = ""
        delays = generate_retry_delays()
        while not shutdown.is_set():
            polled_at = time.monotonic()
            # Long-poll only once connected, so that a new connection is confirmed immediately.
            is_long_poll = is_connected
            wait_seconds = POLL_WAIT_SECONDS if is_long_poll else 0
            try:
                response = self._poll(wait_seconds)
            except PortalError as error:
                if error.status == HTTPStatus.UNAUTHORIZED:
                    raise
                if str(error) != last_error:  # log a repeated error only once
                    logger.warning("Could not poll %s; retrying. %s", self._client.url, error)
                    notify_ready(f"Could not poll {self._client.url}. {error}", is_connected=False)
                is_connected = False
                last_error = str(error)
                shutdown.wait(next(delays))
                continue

            if not is_connected:
                self._log_connection(response.get("now"), str(response.get("version", "")))
                notify_ready(f"Connected to {self._client.url} as “{self._name}”.", is_connected=True)
            # Report rollbacks made on this server first, so that the portal knows why a job finds another release.
            self._report_local_rollbacks()
            has_new_job = self._accept_jobs(response["jobs"])
            if is_long_poll and not has_new_job:
                # A long poll returns at once if the portal resends a job that this runner drops. Avoid a busy loop.
                next_poll_at = polled_at + MIN_IDLE_POLL_SECONDS
                shutdown.wait(next_poll_at - time.monotonic())
            is_connected = True
            last_error = ""
            delays = generate_retry_delays()

    def _report_local_rollbacks(self) -> None:
        if time.monotonic() < self._next_report_at:
            return
        try:
            self._local_journal.report_pending(self._client)
        except (PortalError, OSError) as error:
            logger.warning("Could not report a local rollback; retrying. %s", error)
            self._next_report_at = time.monotonic() + REPORT_RETRY_SECONDS

    def _accept_jobs(self, messages: list[object]) -> bool:
        """Pass every message to the dispatcher. Return True if it accepted at least one."""
        results = [self._dispatcher.accept(message) for message in messages]
        return any(results)

    def _poll(self, wait_seconds: int) -> dict[str, Any]:
        known_ids = self._dispatcher.list_open_ids()  # jobs already received, which the portal need not send again
        # Built for every poll, because it has the fingerprint of an after_switch script, which can change at any time.
        inventory = self._configuration.build_inventory(self._installation)
        body = {**describe_runner(), "inventory": inventory, "known": known_ids, "wait_seconds": wait_seconds}
        response = self._client.post("poll", body, wait_seconds + POLL_MARGIN_SECONDS)
        if not isinstance(response.get("jobs"), list):
            raise PortalError("The response has no list of jobs.")
        return response

    def _log_connection(self, portal_time: object, portal_version: str) -> None:
        logger.info("Connected to %s as “%s” (version %s).", self._client.url, self._name, VERSION)
        if is_older(portal_version, VERSION):
            logger.warning(
                "This runner is newer than the portal, which is not supported. Upgrade the portal, or install the "
                "runner from %s/runner.pyz.",
                self._client.url,
            )
        if not isinstance(portal_time, int | float):
            return
        skew_seconds = time.time() - portal_time
        if abs(skew_seconds) > MAX_CLOCK_SKEW_SECONDS / 2:  # warn well before the limit
            logger.warning(
                "This clock differs from the portal's by %+.0fs. Jobs are rejected if it is more than %ds ahead.",
                skew_seconds,
                MAX_CLOCK_SKEW_SECONDS,
            )
