"""One hub per web process: reads new events once, renders each topic once and fans out to all viewers.

LISTEN/NOTIFY is only a wake-up signal carrying an organisation id; the events table is the source of truth. A viewer
whose queue is full is disconnected and resumes from its last event id.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from typing import TypeVar
from uuid import UUID

import psycopg
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import close_old_connections, connection, connections

from apps.core.database_errors import log_database_error
from apps.core.discovery import Registry
from apps.timeline.live.fragment import Fragment, PartDigests
from apps.timeline.live.topics import (
    EVENT_PAGE_SIZE,
    Topic,
    build_frames,
    get_latest_seq,
    list_events_after,
    render_fragment,
    render_if_time_dependent,
)

logger = logging.getLogger(__name__)
T = TypeVar("T")

FALLBACK_POLL_SECONDS = 20.0
COALESCE_SECONDS = 0.25
REFRESH_SECONDS = 30.0
RENDER_CACHE_SECONDS = 1.0
MAX_QUEUED_FRAMES = 64
CREDENTIAL_CHECK_SECONDS = 2.0
# Event kind prefixes that trigger a new permission check for every viewer.
ACCESS_EVENT_PREFIXES = ("person.", "role.", "token.", "link.", "grant.", "group.")

CredentialValidator = Callable[[set[str]], set[str]]
_credential_validators: Registry[str, CredentialValidator] = Registry("pages")


def credential_validator(kind: str) -> Callable[[CredentialValidator], CredentialValidator]:
    """Declare the function that returns which credentials of `kind` (session, token, link) are still valid.

    It receives the keys of all viewers in the process, so that one query checks them.
    """

    def register(filter_valid: CredentialValidator) -> CredentialValidator:
        _credential_validators.register(kind, filter_valid)
        return filter_valid

    return register


def require_credential_validator(kind: str) -> None:
    """Raise ImproperlyConfigured if nothing would close a stream after a credential of this kind is revoked."""
    if kind not in _credential_validators:
        raise ImproperlyConfigured(f"No validator is registered for {kind} credentials.")


@dataclass
class StreamCredential:
    """The session or token that opened a stream. Empty if only permissions apply."""

    kind: str = ""
    key: str = ""


@dataclass(eq=False)
class Viewer:
    """One open stream and its queue of frames."""

    topic: Topic
    credential: StreamCredential = field(default_factory=StreamCredential)
    frames: asyncio.Queue[tuple[int | None, str] | None] = field(
        default_factory=lambda: asyncio.Queue(MAX_QUEUED_FRAMES)
    )
    recheck_permission: asyncio.Event = field(default_factory=asyncio.Event)
    known_digests: PartDigests = field(default_factory=dict)  # the client's parts once the queue has drained

    def build_initial_html(self, fragment: Fragment) -> str:
        """Return the complete fragment, to be sent before any frames that were queued in the meantime."""
        self.known_digests = {**fragment.digests, **self.known_digests}  # the queued frames' digests are newer
        return fragment.diff(known_digests={})

    def enqueue_changes(self, seq: int | None, fragment: Fragment) -> None:
        """Queue the parts of a fragment that have changed for this viewer, if any."""
        if changed_html := fragment.diff(self.known_digests):
            self.known_digests = {**self.known_digests, **fragment.digests}
            self.enqueue(seq, changed_html)

    def enqueue(self, seq: int | None, frame: str) -> None:
        """Queue a frame (`seq` is None for a refresh). If the queue is full, close the stream; it resumes by id."""
        try:
            self.frames.put_nowait((seq, frame))
        except asyncio.QueueFull:
            self.close()

    def request_permission_check(self) -> None:
        """Make the stream check the viewer's permission again immediately."""
        self.recheck_permission.set()
        self.enqueue(0, "")  # seq 0 is never sent; it only wakes the stream

    def close(self) -> None:
        """Close this stream after the queued frames, dropping the oldest if the end marker would not fit."""
        with contextlib.suppress(asyncio.QueueFull):
            while self.frames.full():
                self.frames.get_nowait()
            self.frames.put_nowait(None)  # marks the end of the stream


class Hub:
    """Reads and renders once for all viewers. Bound to one event loop."""

    def __init__(self) -> None:
        self.viewers: dict[UUID, set[Viewer]] = defaultdict(set)  # by organisation ID
        self.last_seq: dict[UUID, int] = {}  # the sequence number of each organisation's last broadcast event
        self.pending_organisations: set[UUID] = set()  # those that may have new events
        self.render_cache: dict[Topic, tuple[int, float, Fragment]] = {}  # (event seq, render time, fragment)
        self.render_tasks: dict[tuple[Topic, int], asyncio.Task[Fragment]] = {}  # by (topic, event seq)
        self.wakeup = asyncio.Event()
        self.refreshed_at = time.monotonic()
        self.is_closing = False
        self.executor = ThreadPoolExecutor(max_workers=3, thread_name_prefix="hub")
        self.tasks = [
            asyncio.create_task(run_loop())
            for run_loop in (self._listen, self._dispatch_loop, self._close_unauthenticated_streams)
        ]

    async def run_in_thread(self, func: Callable[[], T]) -> T:
        """Run a synchronous read in the hub's thread pool and release its database connection afterwards."""
        return await asyncio.get_running_loop().run_in_executor(self.executor, _call_with_connection, func)

    async def subscribe(self, viewer: Viewer) -> int:
        """Add a viewer and return the sequence number of the latest event that a fresh rendering includes."""
        organisation_id = viewer.topic.organisation_id
        if organisation_id not in self.last_seq:
            latest_seq = await self.run_in_thread(lambda: get_latest_seq(organisation_id))
            self.last_seq.setdefault(organisation_id, latest_seq)
        self.viewers[organisation_id].add(viewer)
        if self.is_closing:
            viewer.close()
        return self.last_seq[organisation_id]  # newer events arrive as separate frames

    async def get_fragment(self, topic: Topic, seq: int) -> Fragment:
        """Return the topic's HTML fragment as of event number `seq`. Concurrent callers share one rendering."""
        if topic in self.render_cache:
            cached_seq, rendered_at, fragment = self.render_cache[topic]
            if cached_seq == seq and time.monotonic() - rendered_at < RENDER_CACHE_SECONDS:
                return fragment
        if (topic, seq) not in self.render_tasks:
            task = asyncio.create_task(self._render(topic, seq))
            self.render_tasks[topic, seq] = task
            task.add_done_callback(lambda _: self.render_tasks.pop((topic, seq), None))
        return await asyncio.shield(self.render_tasks[topic, seq])

    async def _render(self, topic: Topic, seq: int) -> Fragment:
        fragment = await self.run_in_thread(lambda: render_fragment(topic))
        self.render_cache[topic] = (seq, time.monotonic(), fragment)
        return fragment

    def unsubscribe(self, viewer: Viewer) -> None:
        """Remove a viewer and drop cached state that no other viewer needs."""
        viewers = self.viewers[viewer.topic.organisation_id]
        viewers.discard(viewer)
        if not viewers:
            del self.viewers[viewer.topic.organisation_id]
            self.last_seq.pop(viewer.topic.organisation_id, None)
        if not any(other_viewer.topic == viewer.topic for other_viewer in viewers):
            self.render_cache.pop(viewer.topic, None)

    def close(self) -> None:
        """Close every stream after its queued frames. Streams opened later close after their first frame."""
        self.is_closing = True
        for viewer in self._list_viewers():
            viewer.close()

    def _list_viewers(self) -> list[Viewer]:
        return [viewer for viewers in self.viewers.values() for viewer in viewers]

    def wake(self, organisation_id: UUID) -> None:
        self.pending_organisations.add(organisation_id)
        self.wakeup.set()

    async def _listen(self) -> None:
        """Wake the dispatcher on each Postgres notification of new events, and reconnect after an error."""
        while True:
            try:
                listen_connection = await _open_listen_connection()
                try:
                    await listen_connection.execute("LISTEN timeline")
                    for organisation_id in list(self.viewers):
                        self.wake(organisation_id)  # catch up on missed notifications
                    async for notification in listen_connection.notifies():
                        self.wake(UUID(notification.payload))
                finally:  # `async with` rolls back first, and leaves the connection open if that is cancelled
                    await listen_connection.close()
            except (psycopg.Error, OSError, ValueError) as error:  # streams fall back to polling meanwhile
                log_database_error(logger, error, "Listening for new events")
                await asyncio.sleep(1)

    async def _dispatch_loop(self) -> None:
        """Broadcast new events after each wake-up or poll interval, and refresh time-dependent topics."""
        while True:
            until_refresh = max(0.0, self.refreshed_at + REFRESH_SECONDS - time.monotonic())
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(FALLBACK_POLL_SECONDS, until_refresh)):
                    await self.wakeup.wait()
            self.wakeup.clear()
            watched_ids = set(self.viewers)
            due_ids = self.pending_organisations or watched_ids  # after a timeout, poll all organisations with viewers
            self.pending_organisations = set()
            for organisation_id in due_ids & watched_ids:
                try:
                    await self._broadcast_new_events(organisation_id)
                except Exception:
                    logger.exception("Could not read new events; retrying on the next wake-up.")
            if time.monotonic() - self.refreshed_at >= REFRESH_SECONDS:
                await self._refresh_topics()
            await asyncio.sleep(COALESCE_SECONDS)

    async def _close_unauthenticated_streams(self) -> None:
        """Poll for streams whose session or token is gone and close them; sign-out and expiry emit no event."""
        while True:
            await asyncio.sleep(CREDENTIAL_CHECK_SECONDS)
            try:
                for kind in _credential_validators:
                    await self._close_streams_with_invalid_credential(kind)
            except Exception:
                logger.exception("Could not validate stream credentials; retrying in %ss.", CREDENTIAL_CHECK_SECONDS)

    async def _close_streams_with_invalid_credential(self, kind: str) -> None:
        """Validate all credentials of one kind, such as sessions, and close the streams that use an invalid one."""
        viewers = [viewer for viewer in self._list_viewers() if viewer.credential.kind == kind]
        if not viewers:
            return
        filter_valid = _credential_validators[kind]
        keys = {viewer.credential.key for viewer in viewers}
        valid_keys = await self.run_in_thread(partial(filter_valid, keys))
        for viewer in viewers:
            if viewer.credential.key not in valid_keys:
                viewer.close()

    async def _broadcast_new_events(self, organisation_id: UUID) -> None:
        """Read an organisation's new events and queue the resulting frames for its viewers."""
        events = await self.run_in_thread(
            lambda: list_events_after(organisation_id, self.last_seq.get(organisation_id, 0))
        )
        if not events:
            return
        self.last_seq[organisation_id] = events[-1].seq or 0
        if len(events) == EVENT_PAGE_SIZE:
            self.wake(organisation_id)  # a full page means that there may be more
        permissions_may_have_changed = any(event.kind.startswith(ACCESS_EVENT_PREFIXES) for event in events)
        if permissions_may_have_changed:
            for viewer in self.viewers[organisation_id]:
                viewer.request_permission_check()

        for topic, viewers in _group_by_topic(self.viewers[organisation_id]).items():
            frames = await self.run_in_thread(partial(build_frames, topic, events))
            for seq, frame in frames:
                for viewer in viewers:
                    if isinstance(frame, Fragment):  # HTML, of which a viewer needs only the changed parts
                        viewer.enqueue_changes(seq, frame)
                    else:  # a serialised event
                        viewer.enqueue(seq, frame)

    async def _refresh_topics(self) -> None:
        """Re-render the live page fragments that change with time, and send the changes to their viewers.

        This runs in the dispatch loop, so it cannot overwrite a newer rendering caused by an event.
        """
        self.refreshed_at = time.monotonic()
        for topic, viewers in _group_by_topic(self._list_viewers()).items():
            try:
                fragment = await self.run_in_thread(partial(render_if_time_dependent, topic))
            except Exception:
                logger.exception("Could not refresh a live page; retrying in %ss.", REFRESH_SECONDS)
                continue
            if fragment:
                for viewer in viewers:
                    viewer.enqueue_changes(seq=None, fragment=fragment)  # no event caused this change


def _group_by_topic(viewers: Iterable[Viewer]) -> dict[Topic, list[Viewer]]:
    groups: dict[Topic, list[Viewer]] = defaultdict(list)
    for viewer in viewers:
        groups[viewer.topic].append(viewer)
    return groups


def _call_with_connection(func: Callable[[], T]) -> T:
    close_old_connections()
    try:
        return func()
    finally:
        connections.close_all()


_hubs: dict[asyncio.AbstractEventLoop, Hub] = {}


def get_hub() -> Hub:
    """Return the hub of the running event loop, starting it on first use."""
    loop = asyncio.get_running_loop()
    if loop not in _hubs:
        _hubs[loop] = Hub()
    return _hubs[loop]


def close_all_streams() -> None:
    """Close this process's streams gracefully; clients reconnect elsewhere and resume where they left off."""
    for loop_hub in _hubs.values():
        loop_hub.close()


async def _open_listen_connection() -> psycopg.AsyncConnection:
    """Open a dedicated LISTEN connection. A listening connection that is never read would block the server."""
    return await psycopg.AsyncConnection.connect(
        settings.DATABASE_CONNINFO, dbname=connection.settings_dict["NAME"], autocommit=True
    )
