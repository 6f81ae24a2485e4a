"""Live updates for incidents: which events each audience may see, and their server-sent event streams."""

from __future__ import annotations

from collections.abc import Callable
from uuid import UUID

from django.db.models import Case, Prefetch, Value, When
from django.http import HttpResponse, StreamingHttpResponse

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import (
    Principal,
    can_see,
    filter_by_visibility,
    get_internal_visibility,
    get_visibility,
    may,
    may_in_any_scope,
    parse_visibility_key,
)
from apps.accounts.permissions import Visibility as ScopeVisibility
from apps.incidents.duplicates import list_duplicates
from apps.incidents.models import Incident
from apps.incidents.permissions import can_see_internal
from apps.incidents.timeline.event_visibility import filter_events
from apps.timeline import entries
from apps.timeline.event_kinds import EVENT_KINDS
from apps.timeline.isolation.foreign_keys import OrganisationRow
from apps.timeline.live import (
    EVENT_PAGE_SIZE,
    Topic,
    as_json,
    build_event_stream,
    build_fragment_response,
    build_fragment_stream,
    event_feed,
)
from apps.timeline.models import Event, EventQuerySet, Visibility
from apps.timeline.schemas import EventResponse, TimelineEventResponse
from apps.web.requests import Request

INTERNAL, EXTERNAL = "inside", "outside"
PUBLIC = Visibility.PUBLIC
SHARED_ITEM_TOPIC, PUBLIC_ITEM_TOPIC = "told-items", "public-items"  # for readers who are not signed in
ITEM_TOPICS = {INTERNAL: "incident-items", EXTERNAL: "incident-items-for-outsiders"}


def get_audience(by: Principal, incident: Incident) -> str:
    """Return the actor's audience for an incident, internal or external. An audience shares one rendering."""
    return get_internal_audience(by) if can_see_internal(by, incident) else get_member_audience(by)


def get_internal_audience(by: Principal) -> str:
    """Return the audience of internal viewers who can see the same services as `by`."""
    return INTERNAL + get_internal_visibility(by).key


def get_member_audience(by: Principal) -> str:
    """Return the audience of status page readers who can see the same services as `by`."""
    return EXTERNAL + get_visibility(by).key


def get_audience_visibility(audience: str) -> ScopeVisibility:
    """Return the services that an internal or member audience can see."""
    return parse_visibility_key(audience.removeprefix(INTERNAL).removeprefix(EXTERNAL))


def load_incident(incident_id: UUID | str, audience: str) -> Incident | None:
    """Return the incident as an internal or member audience sees it, or None if a move has hidden it from them."""
    incidents = filter_by_visibility(Incident.objects.with_related(), get_audience_visibility(audience))
    return incidents.filter(pk=incident_id).first()


def get_visible_events(incident_id: UUID, audience: str) -> EventQuerySet:
    """Return the incident's events that an audience may read, oldest first. Only committed events have a `seq`.

    Internal audiences also get the events of visible incidents that were merged into this one. Those events are
    annotated with `merged_from`, the merged incident's reference, such as "INC-7".
    """
    events = Event.objects.for_incident(incident_id).filter(seq__isnull=False)
    visibility = get_audience_visibility(audience)
    if not audience.startswith(INTERNAL):
        external_events = filter_events(entries.filter_external(events), visibility)
        return prefetch_corrections(external_events, incident_id)

    if duplicates := list_duplicates(incident_id, visibility):
        reference_cases = [When(incident=duplicate, then=Value(duplicate.reference)) for duplicate in duplicates]
        incident_ids = [incident_id, *(duplicate.pk for duplicate in duplicates)]
        events = Event.objects.filter(incident__in=incident_ids, seq__isnull=False).order_by("seq")
        events = events.annotate(merged_from=Case(*reference_cases))
    return filter_events(events, visibility)


def prefetch_corrections(events: EventQuerySet, incident_id: UUID) -> EventQuerySet:
    """Prefetch each event's corrections for `apply_corrections`, so that external readers see the corrected text."""
    corrections = entries.filter_external(Event.objects.for_incident(incident_id).filter(revises__isnull=False))
    return events.prefetch_related(Prefetch("revisions", corrections, to_attr="corrections"))


def apply_corrections(event: Event) -> Event:
    """Apply the prefetched corrections to the event in memory. The audit log keeps the original text."""
    for correction in getattr(event, "corrections", ()):
        corrected_details = {name: value for name, value in correction.details.items() if name in event.details}
        event.details = {**event.details, **corrected_details}
        event.text = EVENT_KINDS[event.kind].render({"actor": event.actor_name, **event.details})
    return event


def item_stream(incident: Incident, by: Principal, after: int) -> StreamingHttpResponse:
    """Return a stream of the incident's events as JSON, starting after the sequence number `after`."""
    audience = get_audience(by, incident)
    topic_name = ITEM_TOPICS[INTERNAL] if audience.startswith(INTERNAL) else ITEM_TOPICS[EXTERNAL]
    visibility = get_audience_visibility(audience)
    # For a viewer who sees only some services, the key includes their visibility, so that live events are filtered too.
    key = str(incident.pk) if visibility.unrestricted else f"{incident.pk}/{visibility.key}"
    topic = Topic(incident.organisation_id, topic_name, key, audience)

    def load_page(seq: int) -> list[Event]:
        events = get_visible_events(incident.pk, audience).after(seq)
        return list(events[:EVENT_PAGE_SIZE])

    access_check = build_access_check(by, audience, incident)
    return build_event_stream(topic, after=after, allowed=access_check, load_page=load_page)


def anonymous_item_stream(
    organisation_id: UUID, incident_id: UUID, audience: str, after: int, *, allowed: Callable[[], bool]
) -> StreamingHttpResponse:
    """Return the event stream for a reader without an account: stakeholder events, or only public ones."""
    events = Event.objects.for_incident(incident_id).filter(seq__isnull=False)  # only committed events have a `seq`
    is_public = audience == PUBLIC
    if is_public:
        events = events.filter(visibility=PUBLIC)
    events = prefetch_corrections(entries.filter_external(events), incident_id)
    topic_name = PUBLIC_ITEM_TOPIC if is_public else SHARED_ITEM_TOPIC
    topic = Topic(organisation_id, topic_name, str(incident_id), audience)
    return build_event_stream(
        topic, after=after, allowed=allowed, load_page=lambda seq: list(events.after(seq)[:EVENT_PAGE_SIZE])
    )


def page_stream(
    request: Request, topic_name: str, subject: OrganisationRow, *, visibility: ScopeVisibility | None = None
) -> StreamingHttpResponse:
    """Stream the live HTML updates of an internal page about `subject`. Raises `ForbiddenError`.

    `visibility` is the set of services to show, by default those whose internal details the viewer may see.
    """
    may(request.person, SEE_INTERNAL, subject).raise_if_denied()
    visibility = visibility or get_internal_visibility(request.person)
    audience = INTERNAL + visibility.key  # a key for this access level; viewers with the same key share one rendering
    topic = Topic(request.organisation.pk, topic_name, key=str(subject.pk), audience=audience)
    is_still_allowed = build_access_check(request.person, INTERNAL, subject)
    return build_fragment_stream(topic, allowed=is_still_allowed)


def poll_incident(
    request: Request, topic_name: str, subject: OrganisationRow, *, visibility: ScopeVisibility | None = None
) -> HttpResponse:
    """Return what the stream would send now, for polling clients. Raises `ForbiddenError`."""
    may(request.person, SEE_INTERNAL, subject).raise_if_denied()
    visibility = visibility or get_internal_visibility(request.person)
    audience = INTERNAL + visibility.key  # viewers with the same audience share one rendering
    return build_fragment_response(topic_name, subject.pk, audience)


def overview_stream(request: Request, topic_name: str) -> StreamingHttpResponse:
    """Return the stream of an organisation-wide page. Viewers with the same visibility share a rendering."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    visibility_key = get_internal_visibility(request.person).key
    audience = INTERNAL + visibility_key
    topic = Topic(request.organisation.pk, topic_name, key=str(request.organisation.pk), audience=audience)

    def has_same_visibility(person: Person) -> bool:
        return get_internal_visibility(person).key == visibility_key

    return build_fragment_stream(topic, allowed=_build_recheck(request.person, has_same_visibility))


def poll_overview(request: Request, topic_name: str) -> HttpResponse:
    """Return what the overview stream would send now. Raises `ForbiddenError`."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    return build_fragment_response(topic_name, request.organisation.pk, get_internal_audience(request.person))


def build_access_check(by: Principal, audience: str, subject: OrganisationRow) -> Callable[[], bool]:
    """Return a callback that checks whether the viewer of an open stream is still active and may see `subject`.

    An audience is a key for an access level: INTERNAL or EXTERNAL, followed by the visible services. The stream's
    content depends on it, so the check also fails if the viewer's access level changes.
    """
    is_internal = audience.startswith(INTERNAL)
    get_current_audience = get_internal_audience if is_internal else get_member_audience
    initial_audience = get_current_audience(by)

    def has_same_access(person: Person) -> bool:
        if isinstance(subject, Incident) and not get_internal_visibility(person).unrestricted:
            # This person sees only some environments, and the incident may have moved since the stream opened.
            subject.refresh_from_db(fields=["service", "environment"])
        if not can_see(person, subject) or get_current_audience(person) != initial_audience:
            return False
        if is_internal:
            return bool(may(person, SEE_INTERNAL, subject))
        return True

    return _build_recheck(by, has_same_access)


def _build_recheck(by: Principal, condition: Callable[[Person], bool]) -> Callable[[], bool]:
    """Return a callback that reloads the user and re-evaluates `condition`. Service tokens are not rechecked."""

    def is_allowed() -> bool:
        if not isinstance(by, Person):
            return True
        person = Person.objects.filter(pk=by.pk, active=True).select_related("user").first()
        return person is not None and condition(person)

    return is_allowed


def is_incident_event(event: Event, key: str) -> bool:
    """Return True if the event belongs to the incident, and the stream's viewers may see it.

    `key` is the incident's ID, followed by "/<visibility key>" for viewers who see only some services.
    """
    incident_id, _, visibility_key = key.partition("/")
    if str(event.incident_id) != incident_id:
        return False
    if not visibility_key:
        return True
    visibility = parse_visibility_key(visibility_key)
    is_incident_visible = filter_by_visibility(Incident.objects.filter(pk=incident_id), visibility).exists()
    if not is_incident_visible:
        return False
    # Even in a visible incident, an event can be about a hidden run, release or alert.
    return filter_events(Event.objects.filter(pk=event.pk), visibility).exists()


def is_stakeholder_event(event: Event, key: str) -> bool:
    """Return True if the event belongs to the incident and stakeholders may read it."""
    return is_incident_event(event, key) and event.visibility != Visibility.INTERNAL


def is_public_event(event: Event, key: str) -> bool:
    """Return True if the event belongs to the incident and is public."""
    return is_incident_event(event, key) and event.visibility == PUBLIC


def build_timeline_item(event: Event) -> TimelineEventResponse:
    """Return an event as a timeline item for members of the organisation."""
    item = TimelineEventResponse.from_model(apply_corrections(event))
    item.merged_from = getattr(event, "merged_from", None)
    return item


@event_feed(ITEM_TOPICS[INTERNAL], concerns=is_incident_event)
@event_feed(ITEM_TOPICS[EXTERNAL], concerns=is_stakeholder_event)
def serialize_event(event: Event) -> str:
    """Serialize an event as JSON for members of the organisation."""
    return as_json(build_timeline_item(event).model_dump(mode="json"))


@event_feed(SHARED_ITEM_TOPIC, concerns=is_stakeholder_event)
@event_feed(PUBLIC_ITEM_TOPIC, concerns=is_public_event)
def serialize_public_event(event: Event) -> str:
    """Serialize an event as JSON for readers without an account."""
    item = EventResponse.for_anonymous_reader(apply_corrections(event))
    return as_json(item.model_dump(mode="json"))
