"""Topics that live pages subscribe to, their renderer registry, and queries for new events."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import TypeVar
from uuid import UUID

from django.apps import apps

from apps.core.dated_times import use_organisation_zone
from apps.core.discovery import Registry
from apps.timeline.live.fragment import Fragment
from apps.timeline.models import Event

EVENT_PAGE_SIZE = 500
EventFilter = Callable[[Event, str], bool]
RenderFunction = Callable[[str, str], str]
EventSerializer = Callable[[Event], str]
Render = TypeVar("Render", bound=RenderFunction)


@dataclass(frozen=True)
class Topic:
    """What a page subscribes to: a renderer name, an object id and the audience that shares one rendering."""

    organisation_id: UUID
    name: str
    key: str
    audience: str


@dataclass(frozen=True)
class Renderer:
    """An app's callbacks for deciding whether an event concerns its topic and for rendering it."""

    concerns: EventFilter
    render: RenderFunction | None = None
    serialize_event: EventSerializer | None = None
    needs_refresh: Callable[[str], bool] | None = None
    render_changes: Callable[[str, str, Sequence[Event]], str] | None = None


RENDERERS: Registry[str, Renderer] = Registry("pages")


def live_topic(
    name: str,
    *,
    concerns: EventFilter,
    needs_refresh: Callable[[str], bool] | None = None,
    render_changes: Callable[[str, str, Sequence[Event]], str] | None = None,
) -> Callable[[Render], Render]:
    """Declare live-updating HTML, which the decorated `render(key, audience)` returns. `key` identifies the object.

    - `concerns(event, key)` returns whether an event affects that object.
    - While `needs_refresh(key)` is true, the HTML is re-rendered every 30 seconds, even without events.
    - `render_changes(key, audience, events)` renders only the affected parts, where a full rendering is expensive.
    """

    def register(render: Render) -> Render:
        RENDERERS.register(name, Renderer(concerns, render, needs_refresh=needs_refresh, render_changes=render_changes))
        return render

    return register


def event_feed(name: str, *, concerns: EventFilter) -> Callable[[EventSerializer], EventSerializer]:
    """Declare a topic that streams each event for which `concerns(event, key)` is true, in the decorated format."""

    def register(serialize_event: EventSerializer) -> EventSerializer:
        RENDERERS.register(name, Renderer(concerns, serialize_event=serialize_event))
        return serialize_event

    return register


def get_latest_seq(organisation_id: UUID) -> int:
    """Return the sequence number of an organisation's latest event, or 0 if it has none."""
    events = Event.objects.filter(organisation_id=organisation_id, seq__isnull=False)
    return events.order_by("-seq").values_list("seq", flat=True).first() or 0


def list_events_after(organisation_id: UUID, seq: int) -> list[Event]:
    """Return up to EVENT_PAGE_SIZE events after `seq`, oldest first."""
    return list(Event.objects.filter(organisation_id=organisation_id).after(seq)[:EVENT_PAGE_SIZE])


def build_frames(topic: Topic, events: list[Event]) -> list[tuple[int, str | Fragment]]:
    """Return the `(sequence number, content)` pairs to stream to a topic's viewers after new events.

    An event feed gets one pair per relevant event. An HTML topic gets a single rendering for the whole batch.
    """
    renderer = RENDERERS[topic.name]
    relevant_events = [event for event in events if renderer.concerns(event, topic.key)]
    if not relevant_events:
        return []
    if renderer.serialize_event:  # an event feed
        return [(event.seq or 0, renderer.serialize_event(event)) for event in relevant_events]
    latest_seq = events[-1].seq or 0
    if renderer.render_changes:  # an HTML topic that can render just the affected parts
        with _use_topic_zone(topic):
            changed_html = renderer.render_changes(topic.key, topic.audience, relevant_events)
        return [(latest_seq, Fragment(changed_html))]
    return [(latest_seq, render_fragment(topic))]


def render_if_time_dependent(topic: Topic) -> Fragment | None:
    """Return the topic's fragment if it currently needs periodic refreshing, otherwise None."""
    needs_refresh = RENDERERS[topic.name].needs_refresh
    return render_fragment(topic) if needs_refresh and needs_refresh(topic.key) else None


def render_fragment(topic: Topic) -> Fragment:
    render = RENDERERS[topic.name].render
    assert render is not None
    with _use_topic_zone(topic):
        return Fragment(render(topic.key, topic.audience))


def _use_topic_zone(topic: Topic) -> AbstractContextManager[None]:
    organisations = apps.get_model("accounts", "Organisation").objects  # accounts is a higher layer
    return use_organisation_zone(lambda: organisations.get(pk=topic.organisation_id).time_zone)
