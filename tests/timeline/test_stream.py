"""The stream hub reads and renders once per change and audience, and delivers every frame in order."""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any

import psycopg
import pytest
from asgiref.sync import sync_to_async
from django.db import connection, transaction

from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.event_kinds import EVENT_KINDS, EventKind, register_event_kind
from apps.timeline.live import hub, stream
from apps.timeline.live.fragment import Fragment
from apps.timeline.live.topics import RENDERERS, Topic, event_feed, live_topic
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory
from tests.support.waiting import wait_until


def get_said_kind() -> EventKind:
    """Return the `test.said` event kind, registering it if needed."""
    return EVENT_KINDS.get("test.said") or register_event_kind("test.said", "{actor} said {word}")


@pytest.fixture
def topic(transactional_db: None) -> Iterator[Topic]:
    """A topic of a new organisation that renders as its event count."""
    organisation = OrganisationFactory()
    rendered_audiences: list[str] = []

    def render(key: str, audience: str) -> str:
        rendered_audiences.append(audience)
        count = Event.objects.filter(organisation=organisation, kind="test.said").count()
        return f"<p>{count}\r\nfor {audience}</p>"

    live_topic("test", concerns=lambda event, key: event.kind == "test.said")(render)
    event_feed("test-items", concerns=lambda event, key: event.kind == "test.said")(lambda event: event.text)
    # Topic(organisation, renderer name, key, audience); "inside" is the internal audience.
    new_topic = Topic(organisation.pk, "test", "key", "inside")
    renders_by_topic[new_topic] = rendered_audiences
    yield new_topic
    del RENDERERS["test"], RENDERERS["test-items"]


renders_by_topic: dict[Topic, list[str]] = {}


def record_word(organisation_id: Any, word: str) -> None:
    from apps.accounts.models import Organisation

    with transaction.atomic():
        record_event(get_said_kind(), Organisation.objects.get(pk=organisation_id), by=SYSTEM, word=word)


async def wait_for_frame(frames: AsyncIterator[str], predicate: Callable[[str], bool]) -> str:
    """Return the first frame that matches `predicate`; fail after ten seconds."""
    async with asyncio.timeout(10):
        async for frame in frames:
            if predicate(frame):
                return frame
    raise AssertionError("the stream ended")


def run_async(test_body: Callable[[], Awaitable[None]]) -> None:
    """Run an async test body in a new event loop, then cancel the hub's background tasks."""

    async def run_and_cancel_tasks() -> None:
        try:
            await test_body()
        finally:
            for task in hub.get_hub().tasks:
                task.cancel()

    asyncio.run(run_and_cancel_tasks())


def test_change_is_rendered_once_and_sent_to_all_viewers(topic: Topic) -> None:
    async def story() -> None:
        # The topic renders as "<p>{event count} for {audience}</p>"; the lambda is the permission check.
        viewers = [stream._stream_fragments(topic, lambda: True) for _ in range(5)]
        for viewer in viewers:
            await wait_for_frame(viewer, lambda frame: "<p>0" in frame)
        initial_renders = len(renders_by_topic[topic])
        await sync_to_async(record_word)(topic.organisation_id, "hello")
        for viewer in viewers:
            frame = await wait_for_frame(viewer, lambda frame: "<p>1" in frame)
            assert "data: <p>1\ndata: for inside</p>\n\n" in frame
            assert frame.startswith("id: ")
        assert len(renders_by_topic[topic]) - initial_renders == 1
        for viewer in viewers:
            await viewer.aclose()  # type: ignore[attr-defined]
        assert topic.organisation_id not in hub.get_hub().viewers

    run_async(story)


def test_cancellation_during_listen_closes_connection(topic: Topic, monkeypatch: pytest.MonkeyPatch) -> None:
    """An unread connection accumulates notifications, which blocks its backend and then DROP DATABASE."""
    execute = psycopg.AsyncConnection.execute
    listeners: dict[int, Any] = {}  # by backend PID; a reference keeps garbage collection from closing them

    async def execute_then_cancel(pg_connection: Any, statement: str) -> None:
        listeners[pg_connection.info.backend_pid] = pg_connection
        await execute(pg_connection, statement)
        raise asyncio.CancelledError

    monkeypatch.setattr(psycopg.AsyncConnection, "execute", execute_then_cancel)

    async def story() -> None:
        # asyncio.wait returns (done, pending): at least one hub task must have ended.
        assert (await asyncio.wait(hub.get_hub().tasks, timeout=10, return_when=asyncio.FIRST_COMPLETED))[0]

    run_async(story)
    assert listeners
    wait_until(lambda: count_backends(list(listeners)) == 0, timeout=10, description="the listener to disconnect")


def count_backends(pids: list[int]) -> int:
    """Return how many of these backends exist. An earlier test's hub may still be listening in the same database."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM pg_stat_activity WHERE pid = ANY(%s)", [pids])
        return int(cursor.fetchone()[0])


def test_streams_close_gracefully_on_shutdown(topic: Topic) -> None:
    async def story() -> None:
        open_stream = stream._stream_fragments(topic, lambda: True)
        await wait_for_frame(open_stream, lambda frame: "<p>0" in frame)
        hub.close_all_streams()
        late_stream = stream._stream_fragments(topic, lambda: True)
        async with asyncio.timeout(10):
            # The open stream just ends; one opened afterwards gets its initial frame and then ends too.
            assert [frame async for frame in open_stream] == []
            assert "<p>0" in "".join([frame async for frame in late_stream])

    run_async(story)


def test_time_dependent_topic_is_rerendered_for_all_viewers(topic: Topic, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hub, "REFRESH_SECONDS", 0.1)
    monkeypatch.setattr(hub, "FALLBACK_POLL_SECONDS", 0.1)
    default_renderer = RENDERERS["test"]
    renderings = iter(range(100))
    RENDERERS["test"] = dataclasses.replace(
        default_renderer,
        render=lambda *_: f"<p>{next(renderings)}</p>",
        needs_refresh=lambda key: key == "key",
    )

    async def story() -> None:
        viewers = [stream._stream_fragments(topic, lambda: True) for _ in range(2)]
        for viewer in viewers:
            await wait_for_frame(viewer, lambda frame: frame.startswith("id: "))
        for viewer in viewers:
            await wait_for_frame(viewer, lambda frame: frame.startswith("data: <p>"))
            await viewer.aclose()  # type: ignore[attr-defined]

    run_async(story)


def test_viewer_receives_only_changed_partials(topic: Topic) -> None:
    """This includes a viewer who joined during a render and received the full fragment afterwards."""
    old_head, main, new_head, sidebar = (
        build_partial("head", "1"),
        build_partial("main", "2"),
        build_partial("head", "3"),
        build_partial("side", "4"),
    )
    early, late = hub.Viewer(topic), hub.Viewer(topic)
    assert early.build_initial_html(Fragment(f"{old_head}\n{main}\n")) == old_head + main
    for viewer in (early, late):
        viewer.enqueue_changes(1, Fragment(new_head + main))
    assert late.build_initial_html(Fragment(old_head + main + sidebar)) == old_head + main + sidebar
    for viewer in (early, late):
        viewer.enqueue_changes(2, Fragment(new_head + main + sidebar))
        viewer.enqueue_changes(3, Fragment(new_head + main + sidebar))
    # Frames are (sequence number, HTML). Unchanged partials are omitted, and update 3 changes nothing.
    assert drain_frames(early) == [(1, new_head), (2, sidebar)]
    assert drain_frames(late) == [(1, new_head + main)]


def build_partial(name: str, text: str) -> str:
    return f'<hx-partial hx-target="#{name}" hx-swap="outerMorph"><p id="{name}">{text}</p></hx-partial>'


def drain_frames(viewer: hub.Viewer) -> list[tuple[int | None, str] | None]:
    """Remove and return the viewer's queued (sequence number, HTML) frames; None marks the end of the stream."""
    return [viewer.frames.get_nowait() for _ in range(viewer.frames.qsize())]


def test_item_stream_resumes_after_cursor_without_gaps_or_duplicates(topic: Topic) -> None:
    items_topic = Topic(topic.organisation_id, "test-items", "key", "inside")

    def list_events_after(seq: int) -> list[Event]:
        return list(Event.objects.filter(organisation_id=topic.organisation_id, kind="test.said").after(seq)[:3])

    async def story() -> None:
        for number in range(10):
            await sync_to_async(record_word)(topic.organisation_id, f"w{number}")
        frames = stream._stream_events(items_topic, 0, lambda: True, list_events_after)
        received: list[tuple[int, str]] = []

        async def read(count: int) -> None:
            while len(received) < count:
                frame = await wait_for_frame(frames, lambda frame: frame.startswith("id: "))
                id_line, data_line = frame.split("\n")[:2]
                # Strip the "id: " and "data: " prefixes.
                received.append((int(id_line[4:]), data_line[6:]))

        # Ten events are replayed in pages of three, then five more arrive live.
        await read(10)
        for number in range(10, 15):
            await sync_to_async(record_word)(topic.organisation_id, f"w{number}")
        await read(15)
        assert [text.split()[-1] for _, text in received] == [f"w{number}" for number in range(15)]
        assert [seq for seq, _ in received] == sorted({seq for seq, _ in received})
        await frames.aclose()  # type: ignore[attr-defined]
        # Resuming after w11 continues with w12.
        resumed_stream = stream._stream_events(items_topic, received[11][0], lambda: True, list_events_after)
        frame = await wait_for_frame(resumed_stream, lambda frame: frame.startswith("id: "))
        assert frame.endswith("w12\n\n")
        await resumed_stream.aclose()  # type: ignore[attr-defined]

    run_async(story)


def test_dispatcher_stops_when_cancelled_during_a_wake_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hub.Hub, "_listen", lambda self: asyncio.sleep(0))  # needs no database

    async def story() -> None:
        live_hub = hub.get_hub()
        live_hub.wakeup.set()
        for _ in range(2):  # one loop iteration starts the wait, and the next completes it
            await asyncio.sleep(0)
        for task in live_hub.tasks:
            task.cancel()
        _, pending = await asyncio.wait(live_hub.tasks, timeout=10)
        assert not pending

    run_async(story)


def test_slow_viewer_is_disconnected(topic: Topic) -> None:
    async def story() -> None:
        viewer = hub.Viewer(topic)
        for seq in range(hub.MAX_QUEUED_FRAMES + 5):
            viewer.enqueue(seq, "x")
        frames = [viewer.frames.get_nowait() for _ in range(viewer.frames.qsize())]
        # None in the queue ends the viewer's stream.
        assert frames[-1] is None or None in frames
        hub.get_hub()

    run_async(story)


def test_stream_ends_when_permission_is_revoked(topic: Topic) -> None:
    allowed = [True]

    async def story() -> None:
        frames = stream._stream_fragments(topic, lambda: allowed[0])
        await wait_for_frame(frames, lambda frame: "<p>0" in frame)
        allowed[0] = False
        # Recording that a role was revoked makes the stream check its permission again.
        revocation_kind = EVENT_KINDS.get("role.taken") or register_event_kind("role.taken", "x")

        def withdraw() -> None:
            from apps.accounts.models import Organisation

            with transaction.atomic():
                record_event(
                    revocation_kind, Organisation.objects.get(pk=topic.organisation_id), by=SYSTEM, name="x", role="x"
                )

        await sync_to_async(withdraw)()
        # The stream must end before the timeout.
        async with asyncio.timeout(6):
            async for _ in frames:
                pass

    run_async(story)


def test_frame_data_cannot_inject_sse_fields() -> None:
    text = stream.format_frame("a\nevent: evil\rid: 9\r\ndata: x", seq=4)
    assert text == "id: 4\ndata: a\ndata: event: evil\ndata: id: 9\ndata: data: x\n\n"


@pytest.mark.parametrize(
    ("header", "query", "expected"), [("5", "3", 5), ("3", "5", 5), ("x", "-1", 0), ("9" * 30, "", 0)]
)
def test_cursor_is_highest_valid_value_of_header_and_query(rf: Any, header: str, query: str, expected: int) -> None:
    assert stream.get_resume_seq(rf.get("/", {"after": query}, headers={"Last-Event-ID": header})) == expected
