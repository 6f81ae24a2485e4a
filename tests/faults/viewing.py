"""SSE clients that follow incidents, lose their connections and resume with Last-Event-ID.

Each records every complete event; a partial event is discarded and requested again.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import random
import socket
import threading
import time
from pathlib import Path
from typing import Any

import psycopg

from tests.faults.rig import Rig, Slot

SILENCE_SECONDS = 10.0  # two missed heartbeats
PAUSE_SECONDS = 0.2
LATEST_SEQ_SQL = "SELECT coalesce(max(seq), 0) FROM timeline_event WHERE incident_id = %s"


class Viewer(threading.Thread):
    """An SSE client that follows one incident; `last_seq` is the last event it received."""

    def __init__(self, rig: Rig, slot: Slot, name: str, history: Any, rng: random.Random) -> None:
        super().__init__(name=name, daemon=True)
        self.rig, self.slot, self.history, self.rng = rig, slot, history, rng
        self.last_seq = self.connections = 0
        self.stopping = threading.Event()
        self.socket: socket.socket | None = None

    def run(self) -> None:
        """Follow the stream, reconnecting as needed."""
        while not self.stopping.is_set():
            self.connections += 1
            http_connection = http.client.HTTPConnection(
                "127.0.0.1", self.rig.links.port["viewers"], timeout=SILENCE_SECONDS
            )
            try:
                self._follow(http_connection)
            except OSError, http.client.HTTPException, ValueError:
                pass  # expected: reconnect and resume
            finally:
                http_connection.close()
            self.stopping.wait(PAUSE_SECONDS)

    def _follow(self, http_connection: http.client.HTTPConnection) -> None:
        """Read the SSE stream and record each complete event until the connection ends or the viewer leaves."""
        token = self.rig.people[self.slot.organisation]["commander"].token
        headers = {"Authorization": f"Bearer {token}", "Accept": "text/event-stream"}
        if self.last_seq:
            headers["Last-Event-ID"] = str(self.last_seq)
        http_connection.connect()
        self.socket = http_connection.sock
        http_connection.request("GET", f"/api/v1/incidents/{self.slot.incident}/stream", headers=headers)
        response = http_connection.getresponse()
        leaves_at = time.monotonic() + self.rng.uniform(3.0, 60.0)  # voluntary disconnect
        fields: dict[str, str] = {}
        while response.status == 200 and not self.stopping.is_set() and time.monotonic() < leaves_at:
            text = response.readline().decode()
            if not text.endswith("\n"):
                return
            name, _, value = text.rstrip("\n").partition(": ")
            if name:
                fields[name] = value
                continue
            # A blank line ends an SSE message; only messages with an ID are events.
            if "id" in fields:
                self._record_event(fields)
            fields = {}

    def _record_event(self, fields: dict[str, str]) -> None:
        event = json.loads(fields["data"])
        self.last_seq = int(fields["id"])
        self._write_history(seq=self.last_seq, kind=event["kind"], subject=event["subject"]["id"])

    def leave(self) -> None:
        """Disconnect and record the time; events committed well before it must have been received."""
        self.stopping.set()
        self._write_history(left=time.time())
        if self.socket is not None:
            with contextlib.suppress(OSError):  # already disconnected
                self.socket.shutdown(socket.SHUT_RDWR)  # unblock the reader

    def _write_history(self, **fields: Any) -> None:
        context = {"viewer": self.name, "incident": self.slot.incident, "connection": self.connections}
        self.history.write(json.dumps(context | fields) + "\n")


class Viewers:
    """Context manager that runs viewers on different incidents."""

    def __init__(self, rig: Rig, folder: Path, count: int, seed: int) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.rig = rig
        self.history = (folder / "viewers.jsonl").open("a", buffering=1)
        # Pick `count` evenly spaced slots.
        slots = rig.slots[:: max(1, len(rig.slots) // count)][:count]
        self.viewers = [
            Viewer(rig, slot, f"viewer-{slot.name}", self.history, random.Random(f"{seed}/{slot.name}"))
            for slot in slots
        ]

    def __enter__(self) -> Viewers:
        for viewer in self.viewers:
            viewer.start()
        return self

    def __exit__(self, *_: object) -> None:
        for viewer in self.viewers:
            viewer.leave()
        for viewer in self.viewers:
            viewer.join(SILENCE_SECONDS + 5)
        self.history.close()

    def wait_until_caught_up(self, within: float) -> None:
        """Wait up to `within` seconds for all viewers to receive the latest event."""
        deadline = time.monotonic() + within
        while time.monotonic() < deadline and not self._are_caught_up():
            time.sleep(PAUSE_SECONDS)

    def _are_caught_up(self) -> bool:
        """Return whether every viewer has received its incident's latest event; False if Postgres is down."""
        try:
            with self.rig.connect_database() as connection:
                return all(
                    connection.execute(LATEST_SEQ_SQL, [viewer.slot.incident]).fetchall()[0][0] <= viewer.last_seq
                    for viewer in self.viewers
                )
        except psycopg.Error:
            return False
