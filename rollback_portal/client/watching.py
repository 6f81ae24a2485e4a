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
from rollback_portal.client.impact import iter_next_action_lines, iter_repair_undo_lines
from rollback_portal.client.resources import Event, FailureSummary, Incident, Rollback, RollbackGroup
from rollback_portal.client.rollbacks import format_status, format_title
from rollback_portal.client.terminal import fit_to_width, format_time, sanitise
from rollback_portal.distribution import format_command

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
    target.refresh()  # after the timeline, because the stream does not repeat an event that was read above
    screen.show(list(backlog), target.format_status_lines(), target.list_instructions())
    if target.is_finished:
        return target.has_succeeded

    # An update is an event, None for a heartbeat, or the error that interrupted the stream.
    for update in _stream_with_reconnect(portal, target, last_seq):
        if isinstance(update, UnavailableError):
            screen.show([], [f"Reconnecting: {update}", *target.format_status_lines()])
            continue
        target.refresh(update)
        new_events = [update] if update else []
        screen.show(new_events, target.format_status_lines(), target.list_instructions())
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
        self._final_event_kinds = {"incident.resolved"}
        # RB-7 names a rollback and CR-3 a coordinated rollback. Any other reference names an incident.
        if reference and reference.upper().startswith(("RB-", "CR-")):
            self.rollback = lookup.resolve_rollback(portal, reference)
            collection = "rollback-groups" if groups.is_group(self.rollback) else "rollbacks"
            self._rollback_path = f"/{collection}/{self.rollback['id']}"
            noun = "rollback_group" if groups.is_group(self.rollback) else "rollback"
            self._final_event_kinds = {f"{noun}.{state}" for state in FINAL_STATES}
            self.incident = portal.get(f"/incidents/{self.rollback['incident']}")
        else:
            self.incident = lookup.resolve_incident(portal, reference)
        self._active_runs: list[Rollback] = []
        self._refreshed_at = float("-inf")
        self._is_stale = True

    def refresh(self, event: Event | None = None) -> None:
        """Reload the status if it is stale. Throttled: a skipped reload happens at the next event or heartbeat.

        An event that may end the watch is not throttled, because the next heartbeat can be seconds away.
        """
        if event:
            self._is_stale = True
        if not self._is_stale:
            return
        is_throttled = time.monotonic() - self._refreshed_at < MIN_REFRESH_SECONDS
        if is_throttled and not (event and event["kind"] in self._final_event_kinds):
            return
        try:
            self.incident = self._portal.get(f"/incidents/{self.incident['id']}")
            rollback_path = self._rollback_path or self._get_latest_rollback_path()
            self.rollback = self._portal.get(rollback_path) if rollback_path else None
            self._active_runs = self._fetch_active_runs()
        except UnavailableError:
            return  # the stream reports the outage and reconnects
        self._refreshed_at = time.monotonic()
        self._is_stale = False

    def _fetch_active_runs(self) -> list[Rollback]:
        """Return the rollback itself, or the members of a coordinated rollback that may be waiting for an operator."""
        if self.rollback is None:
            return []
        if not groups.is_group(self.rollback):
            return [self.rollback]
        return [
            self._portal.get(f"/rollbacks/{member['id']}")
            for stage in self.rollback["stages"]
            for member in stage["members"]
            if member["state"] == "needs_operator"
        ]

    def _get_latest_rollback_path(self) -> str | None:
        try:
            runs = self._portal.get("/rollbacks", incident=self.incident["id"], limit=1)["items"]
        except RejectedError:  # stakeholders may not read rollbacks
            return None
        if not runs:
            return None
        latest_run = runs[0]
        if group := latest_run.get("group"):
            return f"/rollback-groups/{group['id']}"
        return f"/rollbacks/{latest_run['id']}"

    @property
    def is_finished(self) -> bool:
        """Whether the named rollback has ended or, if none was named, the incident is resolved."""
        if self._rollback_path and self.rollback:
            return self.rollback["state"] in FINAL_STATES
        return bool(self.incident["resolved_at"])

    @property
    def has_succeeded(self) -> bool:
        """Whether the named rollback succeeded. Always true when watching an incident."""
        if self._rollback_path and self.rollback:
            return self.rollback["state"] == "succeeded"
        return True

    def format_status_lines(self) -> list[str]:
        state = "mitigating" if self.incident["state"] == "rolling_back" else self.incident["state"]
        lines = [f"{lookup.format_incident(self.incident)} ({state})"]
        if self.rollback is None:
            return lines
        if groups.is_group(self.rollback):
            return lines + groups.list_status_lines(self.rollback)
        return lines + run_lines(self.rollback)

    def list_instructions(self) -> list[str]:
        return [line for run in self._active_runs for line in list_instruction_lines(run)]


def run_lines(run: Rollback) -> list[str]:
    """Return a run's state and steps, followed by a summary if it is stuck, failed or was cancelled."""
    status = format_status(run["approvals"], run["state"], run.get("pending_approvers", ()))
    if run.get("outdated"):
        status = groups.OUTDATED_LABEL
    lines = [f"{format_title(run)}: {status}"]
    for step in run["steps"]:
        never_started = run["state"] in FINAL_STATES and step["state"] == "pending"
        default_message = "Not run" if never_started else ""
        message = step["message"] or default_message
        symbol = STEP_SYMBOLS.get(step["state"], "·")
        line = f"  {symbol} {step['position']:2}  {step['name']}  {message}"
        lines.append(line.rstrip())
    if failure := run.get("failure_summary"):
        lines += _format_failure(failure)
    elif run["state"] in {"needs_operator", "failed", "cancelled"}:
        # There is no summary if the run was withdrawn before approval, or if the portal is an older version.
        lines += [run["reason"], run["html_url"]]
    elif run["state"] == "succeeded":
        lines += [sanitise(f"Result: {effect['result']}") for effect in run.get("effect_results", ())]
        lines += iter_next_action_lines(run)
    if run["state"] in FINAL_STATES:
        lines += iter_repair_undo_lines(run)
    return lines + [sanitise(line) for line in _iter_outcome_lines(run)]


def list_instruction_lines(run: Rollback) -> list[str]:
    """Return the instructions of the manual step for which the run is waiting."""
    for step in run["steps"]:
        if step["state"] == "running" and (instructions := step.get("instructions")):
            heading = f"Instructions for step {step['position']} of {run['reference']}: {step['name']}"
            lines = [heading, step.get("unavailable_reason", ""), *instructions.splitlines()]
            if expected_result := step.get("expected_result"):
                lines.append(f"Expected result: {expected_result}")
            return [sanitise(line) for line in lines if line]
    failure = run.get("failure_summary")
    if failure and (procedure := failure.get("manual_procedure")):
        lines = [f"To perform the stopped step of {run['reference']} manually:", *procedure.splitlines()]
        return [sanitise(line) for line in lines if line]
    return []


def _iter_outcome_lines(run: Rollback) -> Iterator[str]:
    outcome = run.get("outcome")
    if outcome is None:
        return
    yield f"Outcome: {outcome['verdict']}. {outcome['reason']}"
    if undo := outcome["undo"]:
        for risk in undo.get("accepted_risks", ()):
            yield f"Accepted risk: {risk}"
        if undo["run"]:
            command = format_command(f"portal watch {run['incident']}")
            yield f"An undo has been proposed. Next: {command}"
            return
        command = format_command(f"portal undo {run['reference']}")
        yield undo["unavailable_reason"] or f"Next: {command}. {undo['description']}"
    elif outcome.get("target_recovered"):
        yield "The target has since recovered without another switch."
    elif outcome["verdict"] == "worse":
        yield "The service has since recovered, or its release has changed."


def _format_failure(failure: FailureSummary) -> list[str]:
    lines = list(failure["lines"])
    if failure["connection_url"]:
        lines.append(f"Connection: {failure['connection_url']}")
    available_options = [option for option in failure["options"] if not option["unavailable_reason"]]
    if available_options:
        labels = ", ".join(option["label"] for option in available_options)
        lines += [f"Options: {labels}", f"Action needed: {failure['html_url']}"]
    return [sanitise(line) for line in lines]


class Screen:
    """Prints events. On a terminal, the status lines below them are redrawn each time."""

    def __init__(self, *, as_json: bool) -> None:
        self._as_json = as_json
        self._is_live = sys.stdout.isatty() and not as_json
        self._status_height = 0
        self._last_status: Sequence[str] = ()
        self._last_instructions: Sequence[str] = ()

    def show(self, events: Sequence[Event], status_lines: Sequence[str], instructions: Sequence[str] = ()) -> None:
        """Print new events and the current status. New instructions follow the events, so that none is truncated."""
        if self._as_json:
            self._write([json.dumps(event, ensure_ascii=False) for event in events])
            return
        event_lines = []
        for event in events:
            timestamp = format_time(event["occurred_at"], seconds=True)
            event_lines.append(f"{timestamp}  {sanitise(event['text'])}")
        if instructions and instructions != self._last_instructions:
            event_lines += instructions
            self._last_instructions = instructions
        if self._is_live:
            self._redraw(event_lines, status_lines)
        else:
            self._append(event_lines, status_lines)

    def _append(self, event_lines: Sequence[str], status_lines: Sequence[str]) -> None:
        """Print the events and the status lines that have changed, for output that cannot be redrawn."""
        # Skip the indented lines: they list the steps, which the events already cover.
        headlines = [line for line in status_lines if not line.startswith(" ")]
        new_headlines = [line for line in headlines if line not in self._last_status]
        self._last_status = status_lines
        self._write([*event_lines, *new_headlines])

    def _redraw(self, event_lines: Sequence[str], status_lines: Sequence[str]) -> None:
        """Erase the previous status, print the events, then print as much of the new status as fits the terminal."""
        max_rows = shutil.get_terminal_size().lines - 2
        rows = ["", *status_lines]  # a blank line separates the status from the events
        visible_status = []
        for row in rows[:max_rows]:
            single_line = sanitise(row).replace("\n", " ")
            visible_status.append(fit_to_width(single_line))
        # ANSI escapes: move the cursor up over the previous status, then clear to the end of the screen.
        erase_sequence = f"\x1b[{self._status_height}A\x1b[J" if self._status_height else ""
        self._status_height = len(visible_status)
        self._write([*event_lines, *visible_status], erase_sequence)

    def _write(self, lines: Sequence[str], erase_sequence: str = "") -> None:
        if lines or erase_sequence:
            sys.stdout.write(erase_sequence + "".join(f"{line}\n" for line in lines))
            sys.stdout.flush()


def _stream_with_reconnect(
    portal: PortalClient, target: WatchTarget, after: int
) -> Iterator[Event | UnavailableError | None]:
    """Follow the incident's events after the sequence number `after`, across disconnections and incident merges.

    So that the caller can redraw its status, this also yields None for a heartbeat, and the error before each backoff.
    """
    delay = MIN_RECONNECT_SECONDS
    was_disconnected = False
    while True:
        incident_id = target.incident["id"]
        try:
            for event in portal.stream(f"/incidents/{incident_id}/stream", after):
                delay = MIN_RECONNECT_SECONDS
                was_disconnected = False
                if event:
                    after = event["seq"]
                yield event
                if target.incident["id"] != incident_id:  # the caller refreshed the target and found it merged
                    break
        except RejectedError as rejection:
            if rejection.problem.get("status") != MOVED_STATUS:
                raise
            target.incident = portal.get(f"/incidents/{incident_id}")  # returns the incident it was merged into
        except UnavailableError as error:
            # Streams end routinely, so report the error and back off only if the previous attempt also failed.
            if was_disconnected:
                yield error
                time.sleep(delay)
                delay = min(2 * delay, MAX_RECONNECT_SECONDS)
            was_disconnected = True
