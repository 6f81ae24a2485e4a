"""The `watch` subcommand: follows an incident or rollback, with events scrolling above its current status."""

from __future__ import annotations

import json
import shutil
import sys
import time
from argparse import Namespace
from collections import deque
from collections.abc import Iterator, Sequence

from rollback_portal.client import groups, lookup
from rollback_portal.client.api_client import MOVED_STATUS, PortalClient, RejectedError, UnavailableError
from rollback_portal.client.resources import Event, FailureSummary, Incident, Rollback, RollbackGroup
from rollback_portal.client.rollbacks import format_status, format_title
from rollback_portal.client.terminal import fit_to_width, format_time, sanitise

BACKLOG_EVENT_COUNT = 8
MIN_RECONNECT_SECONDS, MAX_RECONNECT_SECONDS = 1.0, 15.0
MIN_REFRESH_SECONDS = 0.5  # a step emits several events in a burst
FINAL_STATES = {"succeeded", "failed", "cancelled", "rejected", "expired", "superseded"}
STEP_SYMBOLS = {"succeeded": "✓", "failed": "✗", "skipped": "–", "running": "▶", "verifying": "▶", "unknown": "?"}


def watch(portal: PortalClient, args: Namespace) -> bool:
    """Follow the rollback or incident until it ends. Return True if it ended successfully."""
    target = WatchTarget(portal, args.reference)
    screen = Screen(as_json=args.json)
    backlog: deque[Event] = deque(maxlen=BACKLOG_EVENT_COUNT)
    last_seq = 0
    for event in portal.paginate(f"/incidents/{target.incident['id']}/timeline"):
        backlog.append(event)
        last_seq = event["seq"]
    screen.show([*backlog], target.format_status_lines())
    if target.is_finished:
        return target.has_succeeded
    for update in _stream_with_reconnect(portal, target, last_seq):
        if isinstance(update, UnavailableError):
            screen.show([], [f"Reconnecting: {update}", *target.format_status_lines()])
            continue
        target.refresh(has_new_event=update is not None)
        screen.show([update] if update else [], target.format_status_lines())
        if target.is_finished:
            break
    return target.has_succeeded


class WatchTarget:
    """An incident with its latest rollback, or with the rollback that the user named."""

    def __init__(self, portal: PortalClient, reference: str | None) -> None:
        self._portal = portal
        self._rollback_path: str | None = None  # set if the user named a rollback
        self.rollback: Rollback | RollbackGroup | None = None
        self.incident: Incident
        if reference and reference.upper().startswith(("RB-", "CR-")):
            self.rollback = lookup.resolve_rollback(portal, reference)
            collection = "rollback-groups" if groups.is_group(self.rollback) else "rollbacks"
            self._rollback_path = f"/{collection}/{self.rollback['id']}"
            self.incident = portal.get(f"/incidents/{self.rollback['incident']}")
        else:
            self.incident = lookup.resolve_incident(portal, reference)
        self._refreshed_at, self._is_stale = 0.0, True
        self.refresh(has_new_event=True)

    def refresh(self, has_new_event: bool) -> None:
        """Reload the status if it is stale. Throttled: a skipped reload happens at the next event or heartbeat."""
        self._is_stale = self._is_stale or has_new_event
        if not self._is_stale or time.monotonic() - self._refreshed_at < MIN_REFRESH_SECONDS:
            return
        try:
            self.incident = self._portal.get(f"/incidents/{self.incident['id']}")
            rollback_path = self._rollback_path or self._get_latest_rollback_path()
            self.rollback = self._portal.get(rollback_path) if rollback_path else None
        except UnavailableError:
            return  # the stream reports the outage and reconnects
        self._refreshed_at, self._is_stale = time.monotonic(), False

    def _get_latest_rollback_path(self) -> str | None:
        try:
            runs = self._portal.get("/rollbacks", incident=self.incident["id"], limit=1)["items"]
        except RejectedError:  # stakeholders may not read rollbacks
            return None
        if runs and runs[0].get("group"):
            return f"/rollback-groups/{runs[0]['group']['id']}"
        return f"/rollbacks/{runs[0]['id']}" if runs else None

    @property
    def is_finished(self) -> bool:
        """Whether the named rollback has ended or, if none was named, the incident is resolved."""
        if self._rollback_path and self.rollback:
            return self.rollback["state"] in FINAL_STATES
        return bool(self.incident["resolved_at"])

    @property
    def has_succeeded(self) -> bool:
        """Whether the named rollback succeeded. Always true when watching an incident."""
        return self.rollback["state"] == "succeeded" if self._rollback_path and self.rollback else True

    def format_status_lines(self) -> list[str]:
        lines = [f"{lookup.format_incident(self.incident)} ({self.incident['state'].replace('_', ' ')})"]
        if self.rollback is None:
            return lines
        if groups.is_group(self.rollback):
            return lines + groups.list_status_lines(self.rollback)
        return lines + run_lines(self.rollback)


def run_lines(run: Rollback) -> list[str]:
    """Return a run's state and steps, followed by a summary if it is stuck, failed or was cancelled."""
    lines = [f"{format_title(run)}: {format_status(run['approvals'], run['state'])}"]
    for step in run["steps"]:
        not_run = run["state"] in FINAL_STATES and step["state"] == "pending"
        message = step["message"] or ("Not run" if not_run else "")
        lines.append(
            f"  {STEP_SYMBOLS.get(step['state'], '·')} {step['position']:2}  {step['name']}  {message}".rstrip()
        )
    if failure := run.get("failure_summary"):
        lines += _format_failure(failure)
    elif run["state"] in {"needs_operator", "failed", "cancelled"}:  # withdrawn before approval, or an older portal
        lines += [run["reason"], run["html_url"]]
    return lines


def _format_failure(failure: FailureSummary) -> list[str]:
    lines = list(failure["lines"])
    if failure["connection_url"]:
        lines.append(f"Connection: {failure['connection_url']}")
    if labels := [option["label"] for option in failure["options"] if not option["unavailable_reason"]]:
        lines += [f"Options: {', '.join(labels)}", f"Action needed: {failure['html_url']}"]
    return [sanitise(line) for line in lines]


class Screen:
    """Prints events. On a terminal, the status lines below them are redrawn each time."""

    def __init__(self, *, as_json: bool) -> None:
        self._as_json, self._is_live = as_json, sys.stdout.isatty() and not as_json
        self._status_height = 0
        self._last_status: Sequence[str] = ()

    def show(self, events: Sequence[Event], status_lines: Sequence[str]) -> None:
        """Print new events and the current status."""
        if self._as_json:
            lines = [json.dumps(event, ensure_ascii=False) for event in events]
        else:
            lines = [
                f"{format_time(event['occurred_at'], seconds=True)}  {sanitise(event['text'])}" for event in events
            ]
        if not self._is_live:
            headlines = [line for line in status_lines if not line.startswith(" ")]  # events already cover the steps
            new_headlines = [] if self._as_json else [line for line in headlines if line not in self._last_status]
            self._last_status = status_lines
            self._write([*lines, *new_headlines])
            return
        max_rows = shutil.get_terminal_size().lines - 2
        visible_status = [fit_to_width(sanitise(line).replace("\n", " ")) for line in ["", *status_lines][:max_rows]]
        # ANSI escapes: move the cursor up over the previous status, then clear to the end of the screen.
        erase_sequence = f"\x1b[{self._status_height}A\x1b[J" if self._status_height else ""
        self._status_height = len(visible_status)
        self._write([*lines, *visible_status], erase_sequence)

    def _write(self, lines: Sequence[str], erase_sequence: str = "") -> None:
        if lines or erase_sequence:
            sys.stdout.write(erase_sequence + "".join(f"{line}\n" for line in lines))
            sys.stdout.flush()


def _stream_with_reconnect(
    portal: PortalClient, target: WatchTarget, after: int
) -> Iterator[Event | UnavailableError | None]:
    """Yield events, None for heartbeats, and the error while reconnecting with exponential backoff.

    If the incident is merged, the stream continues with its survivor.
    """
    delay, was_disconnected = MIN_RECONNECT_SECONDS, False
    while True:
        incident_id = target.incident["id"]
        try:
            for event in portal.stream(f"/incidents/{incident_id}/stream", after):
                delay, was_disconnected = MIN_RECONNECT_SECONDS, False
                after = event["seq"] if event else after
                yield event
                if target.incident["id"] != incident_id:
                    break
        except RejectedError as rejection:
            if rejection.problem.get("status") != MOVED_STATUS:
                raise
            target.incident = portal.get(f"/incidents/{incident_id}")
        except UnavailableError as error:
            if was_disconnected:  # streams end routinely; the first retry is immediate
                yield error
                time.sleep(delay)
                delay = min(2 * delay, MAX_RECONNECT_SECONDS)
            was_disconnected = True
