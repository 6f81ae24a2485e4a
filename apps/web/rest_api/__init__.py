"""The REST API toolkit shared by all apps. Only apps/portal/api/root.py mounts the apps' routers.

An app's `api.py`:

    from ninja import Query, Router, Status
    from apps.web import rest_api
    router = Router(tags=["incidents"])
    class NewIncident(rest_api.Body):                  # unknown fields are rejected by name
        title: str = Field(min_length=1, max_length=200)
        service: str
        started_at: rest_api.Timestamp | None = None   # must include a time zone
    class IncidentListing(rest_api.Listing):           # provides after and limit; add filters here
        state: str | None = None
    class IncidentResponse(rest_api.ResponseSchema):   # the name must be unique across all apps
        id: UUID
        title: str
        service: str
        @classmethod
        def from_model(cls, incident: Incident) -> Self:
            return cls.from_row(incident, service=incident.service.slug)   # list only computed fields
    @router.get("/incidents", response=rest_api.Page[IncidentResponse], summary="List incidents")
    def list_incidents(request: Request, listing: Query[IncidentListing]) -> rest_api.Page[IncidentResponse]:
        incidents = Incident.objects.filter(organisation=request.organisation)
        return rest_api.paginate(request, incidents, order="-declared_at", render=IncidentResponse.from_model)
    @router.post("/incidents", response={201: IncidentResponse}, summary="Declare an incident")
    @rest_api.idempotent                               # below the route; also opens the transaction
    def create_incident(request: Request, body: NewIncident) -> Status[IncidentResponse]:
        rest_api.require_scope(request, rest_api.WRITE)
        service = rest_api.resolve_reference(Service, request, "service", slug=body.service)   # 422 if unknown
        incident = lifecycle.declare(service, by=rest_api.require_person(request), title=body.title)
        return Status(201, IncidentResponse.from_model(incident))
    @router.get("/incidents/{id}", response=IncidentResponse, summary="Get an incident")
    def get_incident(request: Request, id: str) -> IncidentResponse:
        return IncidentResponse.from_model(get_unmerged_or_404(request, id))   # other models: rest_api.get_or_404

Conventions:

- Every JSON operation declares a response schema and returns an instance of it. Where all fields are attributes of the
  object, `model_validate(row)` replaces `from_model`.
- A `datetime` field is truncated to milliseconds. `PreciseTimestamp` keeps microseconds.
- The request has `token`, `organisation`, `person` (None for a service token) and `actor`.
- Use `require_person(request)` where a human is needed (403 for a service token), and `get_actor(request)` where a
  service account may act.
- Raise ApplicationError, ForbiddenError, NotFoundError or InvalidInputError(…, field="name"); they are rendered as
  problem+json.
- Write paths in full from the API root, without a trailing slash: the router is mounted at "".
- Undeclared query parameters are rejected. Path IDs are plain `str`.
- A view can have only one body. Read raw bodies (YAML, Markdown) from `request.body`.
- Paginate a computed list with `paginate_list(request, rows, render=…)`.
- A view that reads from providers first uses `@idempotent_after_reading` and returns its action as a function.
- A stream is a plain `def` that returns a StreamingHttpResponse over an async generator.
- `has_recent_sign_in(request)` is true for a token with the `approve` scope.
"""

from apps.accounts.authentication import ADMIN, APPROVE, READ, WRITE
from apps.core.api.bodies import (
    AS_MINUTES,
    Body,
    Listing,
    Minutes,
    OneOf,
    Timestamp,
    exceeds_json_limits,
    parse_json,
)
from apps.core.api.problems import (
    BodyTooLargeError,
    RateLimitError,
    UnauthenticatedError,
    UnsupportedEncodingError,
    error_to_problem,
    problem_response,
)
from apps.core.api.responses import Page, PreciseTimestamp, ResponseSchema
from apps.web.rest_api.bearer import BearerAuth, ServiceAccount, get_actor, require_person, require_scope
from apps.web.rest_api.csv_files import csv_response, record_download
from apps.web.rest_api.idempotency import created_with_secret, idempotent, idempotent_after_reading
from apps.web.rest_api.pagination import (
    get_keyset_page,
    paginate,
    paginate_history,
    paginate_list,
    paginate_pinned_first,
)
from apps.web.rest_api.pending_changes import PendingChangesResponse, PendingChangeSummary
from apps.web.rest_api.references import get_or_404, get_viewer, resolve_reference
from apps.web.rest_api.tokens import SCIM_SCOPE, authenticate, count_call
