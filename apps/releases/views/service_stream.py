"""Live updates for the service page. Viewers with the same visibility share a rendering."""

from __future__ import annotations

from django.http import HttpResponse, StreamingHttpResponse
from django.shortcuts import render
from django.template.loader import render_to_string
from django.views.decorators.http import require_GET

from apps.accounts.models import Person
from apps.accounts.permissions import get_internal_visibility, get_visibility, parse_visibility_key
from apps.deployments import permissions
from apps.deployments.models import Service
from apps.releases.matrix import build_matrix
from apps.releases.views.service_page import build_environment_panels
from apps.timeline.live import Topic, build_fragment_stream, live_topic
from apps.timeline.models import Event
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

TOPIC = "service"
SUBJECT_KINDS = {"environment", "deployment", "release"}


@require_GET
def service_stream(request: Request, slug: str) -> StreamingHttpResponse:
    """Stream live HTML updates to the service page, until the viewer is deactivated or their access changes."""
    service = _get_service(request, slug)
    person_id = request.person.pk
    audience = _get_audience(request.person)  # a key for the environments and releases that the viewer may see

    def is_allowed() -> bool:
        person = Person.objects.filter(pk=person_id, active=True).select_related("user").first()
        return person is not None and _get_audience(person) == audience

    topic = Topic(service.organisation_id, TOPIC, str(service.pk), audience)
    return build_fragment_stream(topic, allowed=is_allowed)


@require_GET
def service_poll(request: Request, slug: str) -> HttpResponse:
    """Polling fallback for `service_stream`."""
    service = _get_service(request, slug)
    return HttpResponse(render_fragments(str(service.pk), _get_audience(request.person)))


@require_GET
def matrix_fragment(request: Request, slug: str) -> HttpResponse:
    """Render the release matrix. The page polls it, because release confirmations record no event to stream."""
    visibility = get_visibility(request.person)
    release_visibility = permissions.get_release_visibility(request.person)
    matrix = build_matrix(_get_service(request, slug), visibility, release_visibility)
    context = {"matrix": matrix, "internal_visibility": get_internal_visibility(request.person)}
    return render(request, "deployments/_matrix.html", context)


def is_relevant_event(event: Event, key: str) -> bool:
    """Return True if the event may change the page. An event does not identify its service."""
    return event.subject_kind in SUBJECT_KINDS


@live_topic(TOPIC, concerns=is_relevant_event, needs_refresh=lambda key: True)
def render_fragments(key: str, audience: str) -> str:
    """Render the partials of the service whose id is `key`.

    `audience` holds the keys of the viewers' environment, release and internal visibility, joined by "|".
    """
    service = Service.objects.get(pk=key)
    visibility, release_visibility, internal_visibility = map(parse_visibility_key, audience.split("|"))
    context = {
        "service": service,
        "internal_visibility": internal_visibility,
        "matrix": build_matrix(service, visibility, release_visibility),
        "panels": build_environment_panels(service, visibility, release_visibility),
    }
    return render_to_string("deployments/_service_partials.html", context)


def _get_service(request: Request, slug: str) -> Service:
    service: Service = get_or_404(Service, request, slug__or_former=slug)
    permissions.may_see_service_releases(request.person, service).raise_if_denied()
    return service


def _get_audience(person: Person) -> str:
    visibilities = [get_visibility(person), permissions.get_release_visibility(person), get_internal_visibility(person)]
    return "|".join(visibility.key for visibility in visibilities)
