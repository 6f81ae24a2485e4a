"""`watch`: an incident or a rollback as it goes on. What happens scrolls by; how it stands stays below it."""

from __future__ import annotations

import json
import shutil
import sys
import time
from argparse import Namespace
from collections import deque
from collections.abc import Iterator, Sequence
from typing import Any

from rollback_portal.client import places
from rollback_portal.client.portal import Away, Portal, Refusal
from rollback_portal.client.rollbacks import standing, title_of
from rollback_portal.client.terminal import clock, cut, plain

BEFORE = 8  # events from before one began to watch
FIRST_PAUSE, LONGEST_PAUSE = 1.0, 15.0  # seconds until a dead line is opened again
LOOK_AGAIN_AFTER = 0.5  # seconds: a step brings several events at once
OVER = {"succeeded", "failed", "cancelled", "rejected", "expired", "superseded"}
MARKS = {"succeeded": "✓", "failed": "✗", "skipped": "–", "running": "▶", "verifying": "▶", "unknown": "?"}


def watch(portal: Portal, given: Namespace) -> bool:
    """Follow until the rollback, or the incident, is over. Returns whether it ended well."""
    watched = Watched(portal, given.what)
    screen = Screen(as_json=given.json)
    past: deque[dict[str, Any]] = deque(maxlen=BEFORE)
    after = 0
    for event in portal.every(f"/incidents/{watched.incident['id']}/timeline"):
        past.append(event)
        after = event["seq"]
    screen.show([*past], watched.lines())
    if watched.is_over:
        return watched.ended_well
    for news in _events(portal, watched.incident["id"], after):
        if isinstance(news, Away):
            screen.show([], [f"Reconnecting: {news}", *watched.lines()])
            continue
        watched.look_again(news is not None)
        screen.show([news] if news else [], watched.lines())
        if watched.is_over:
            break
    return watched.ended_well


class Watched:
    """An incident, and its newest rollback or the one that was named."""

    def __init__(self, portal: Portal, what: str | None) -> None:
        self._portal = portal
        self._named = places.rollback(portal, what)["id"] if what and what.upper().startswith("RB-") else None
        self.rollback: dict[str, Any] | None = None
        self.incident: dict[str, Any] = {}
        if self._named:
            self.rollback = portal.get(f"/rollbacks/{self._named}")
            self.incident = portal.get(f"/incidents/{self.rollback['incident']}")
        else:
            self.incident = places.incident(portal, what)
        self._looked_at, self._is_old = 0.0, True
        self.look_again(True)

    def look_again(self, something_happened: bool) -> None:
        """Ask how it stands, unless that was just done: then the next sign of life is soon enough."""
        self._is_old = self._is_old or something_happened
        if not self._is_old or time.monotonic() - self._looked_at < LOOK_AGAIN_AFTER:
            return
        try:
            self.incident = self._portal.get(f"/incidents/{self.incident['id']}")
            newest = self._named or self._newest()
            self.rollback = self._portal.get(f"/rollbacks/{newest}") if newest else None
        except Away:
            return  # the stream says so as well, and goes on when it can
        self._looked_at, self._is_old = time.monotonic(), False

    def _newest(self) -> str | None:
        try:
            runs = self._portal.get("/rollbacks", incident=self.incident["id"], limit=1)["items"]
        except Refusal:  # stakeholders read what happens, and not how
            return None
        return str(runs[0]["id"]) if runs else None

    @property
    def is_over(self) -> bool:
        """Whether nothing more will come of it."""
        if self._named and self.rollback:
            return self.rollback["state"] in OVER
        return bool(self.incident["resolved_at"])

    @property
    def ended_well(self) -> bool:
        """Whether the rollback has succeeded; an incident that is resolved is over for good."""
        return self.rollback["state"] == "succeeded" if self._named and self.rollback else True

    def lines(self) -> list[str]:
        """Return how it stands."""
        told = [f"{places.in_words(self.incident)} ({self.incident['state'].replace('_', ' ')})"]
        return told + run_lines(self.rollback) if self.rollback else told


def run_lines(run: dict[str, Any]) -> list[str]:
    """Return a run's state and steps, followed by the reason if it failed or was cancelled."""
    lines = [f"{title_of(run)}: {standing(run['approvals'], run['state'])}"]
    for step in run["steps"]:
        not_run = run["state"] in OVER and step["state"] == "pending"
        message = step["message"] or ("Not run" if not_run else "")
        lines.append(f"  {MARKS.get(step['state'], '·')} {step['position']:2}  {step['name']}  {message}".rstrip())
    if run["state"] == "needs_operator":
        lines.append(f"Action needed: {run['html_url']}")
    elif run["state"] in {"failed", "cancelled"}:
        lines.append(run["reason"])
    return lines


class Screen:
    """Prints events; on a terminal the lines below them are written anew each time."""

    def __init__(self, *, as_json: bool) -> None:
        self._as_json, self._is_live = as_json, sys.stdout.isatty() and not as_json
        self._below = 0
        self._told: Sequence[str] = ()

    def show(self, events: Sequence[dict[str, Any]], below: Sequence[str]) -> None:
        """Print what happened, and how it stands now."""
        if self._as_json:
            lines = [json.dumps(event, ensure_ascii=False) for event in events]
        else:
            lines = [f"{clock(event['occurred_at'], seconds=True)}  {plain(event['text'])}" for event in events]
        if not self._is_live:
            heads = [line for line in below if not line.startswith(" ")]  # events tell of the steps
            changed = [] if self._as_json else [line for line in heads if line not in self._told]
            self._told = below
            self._write([*lines, *changed])
            return
        rows = shutil.get_terminal_size().lines - 2
        told = [cut(plain(line).replace("\n", " ")) for line in ["", *below][:rows]]
        back = f"\x1b[{self._below}A\x1b[J" if self._below else ""  # up to where it began, and clear from there
        self._below = len(told)
        self._write([*lines, *told], back)

    def _write(self, lines: Sequence[str], back: str = "") -> None:
        if lines or back:
            sys.stdout.write(back + "".join(f"{line}\n" for line in lines))
            sys.stdout.flush()


def _events(portal: Portal, incident: str, after: int) -> Iterator[dict[str, Any] | Away | None]:
    """Yield events, signs of life, and why nothing comes while the line cannot be opened again."""
    pause, lost = FIRST_PAUSE, False
    while True:
        try:
            for event in portal.stream(f"/incidents/{incident}/stream", after):
                pause, lost = FIRST_PAUSE, False
                after = event["seq"] if event else after
                yield event
        except Away as away:
            if lost:  # streams end now and then, and go on at once
                yield away
                time.sleep(pause)
                pause = min(2 * pause, LONGEST_PAUSE)
            lost = True
