"""The root of the API for programs: one way in, one shape of errors, and every app's router."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from django.contrib.auth.decorators import login_not_required
from django.core.exceptions import RequestDataTooBig
from django.db import DatabaseError, DataError
from django.http import Http404, HttpRequest, HttpResponse
from ninja import NinjaAPI
from ninja.errors import HttpError, ValidationError
from ninja.parser import Parser

from apps.accounts import middleware, rest_api
from apps.accounts.access.api import router as access
from apps.accounts.access_review.api import router as access_review
from apps.accounts.on_call.api import router as on_call
from apps.accounts.on_call.working_days_api import router as holidays
from apps.accounts.people.api import router as accounts
from apps.accounts.requests import Request
from apps.accounts.roles.api import router as roles
from apps.approvals.api.acknowledgements import router as debts
from apps.approvals.api.break_glass import router as break_glass
from apps.approvals.api.questions import router as approvals
from apps.approvals.api.rules import router as rules
from apps.checklists.api import router as checklists
from apps.communications.api.chat import router as chats
from apps.communications.api.links import router as links
from apps.communications.api.maintenance import router as maintenance
from apps.communications.api.public_page import router as status_page
from apps.communications.api.routes import router as routes
from apps.communications.api.subscribers import router as subscribers
from apps.communications.api.updates import router as communications
from apps.deployments.api.deployments import router as deployments
from apps.detection.api import router as detection
from apps.drills.api import router as drills
from apps.incidents.api.corrections import router as corrections
from apps.incidents.api.incidents import router as incidents
from apps.incidents.api.notes import router as notes
from apps.incidents.api.terms import router as terms
from apps.metrics.api import router as figures
from apps.metrics.segregation_of_duties.api import router as duties
from apps.playbooks.api.documents import router as documents
from apps.playbooks.api.matrix import router as matrix
from apps.playbooks.api.playbooks import router as playbooks
from apps.postmortems.api import router as postmortems
from apps.providers.api.connections import router as providers
from apps.rollbacks.api.advice import router as advice
from apps.rollbacks.api.dry_run import router as trials
from apps.rollbacks.api.rollbacks import router as rollbacks
from apps.rollbacks.api.steps import router as steps
from apps.timeline.api import router as timeline
from apps.timeline.exceptions import Missing, Refused, Unacceptable
from rollback_portal.api_description import describe
from rollback_portal.distribution import VERSION
from rollback_portal.request_body import megabytes_of


class StrictParser(Parser):
    """Reads JSON the way `programs.read_json` allows it."""

    def parse_body(self, request: HttpRequest) -> Any:
        if request.headers.get("Content-Encoding", "identity").lower() != "identity":
            raise rest_api.Encoded("Send the body as it is, without Content-Encoding. Nothing was changed.")
        return rest_api.read_json(request.body)


class PortalAPI(NinjaAPI):
    """Django-ninja with our description of errors and repeats."""

    _document: Any = None

    def get_openapi_operation_id(self, operation: Any) -> str:
        """Return the view's own name; a test sees to it that there are no two alike."""
        return str(operation.view_func.__name__)

    def get_openapi_schema(self, *args: Any, **kwargs: Any) -> Any:
        """Return the OpenAPI document, completed by what every operation shares; a process makes it once."""
        if self._document is None:
            self._document = describe(super().get_openapi_schema(*args, **kwargs), self)
        return self._document


api = PortalAPI(
    title="Rollback Portal",
    version=VERSION,
    urls_namespace="api",
    docs_url=None,
    auth=rest_api.Bearer(),
    parser=StrictParser(),
)


def name_parameters(run: Callable[..., HttpResponse]) -> Callable[..., HttpResponse]:
    """Tell the request which query parameters its operation declares; the bearer refuses every other."""
    operation: Any = run.__self__  # type: ignore[attr-defined]
    queries = [model for model in operation.models if model.__ninja_param_source__ == "query"]
    declared = frozenset(name for model in queries for name in getattr(model, "__ninja_flatten_map__", {}))

    @functools.wraps(run)
    def named(request: Request, *args: Any, **kwargs: Any) -> HttpResponse:
        request.declared_parameters = declared
        return run(request, *args, **kwargs)

    return named


api.default_router.add_decorator(name_parameters, mode="view")
for router in (
    accounts,
    access,
    access_review,
    roles,
    on_call,
    holidays,
    providers,
    deployments,
    approvals,
    break_glass,
    debts,
    rules,
    documents,
    playbooks,
    matrix,
    incidents,
    corrections,
    notes,
    terms,
    advice,
    checklists,
    rollbacks,
    steps,
    trials,
    detection,
    communications,
    chats,
    links,
    routes,
    subscribers,
    status_page,
    maintenance,
    figures,
    duties,
    postmortems,
    drills,
    timeline,
):
    api.add_router("", router)


@api.exception_handler(Refused)
def refused(request: HttpRequest, refusal: Refused) -> HttpResponse:
    """Tell a refusal of our own, and keep it where a person lacked a right."""
    middleware.keep(request, refusal)
    return rest_api.problem_of(refusal)


@api.exception_handler(ValidationError)
def invalid(request: HttpRequest, problem: ValidationError) -> HttpResponse:
    """Name the fields that cannot be used; an unreadable id in the path is an id that is not here."""
    if any(error["loc"][0] == "path" for error in problem.errors):
        return rest_api.problem_of(Missing("There is no such thing here."))
    faults = [{"field": _field(error["loc"]), "message": error["msg"]} for error in problem.errors]
    first = faults[0]
    detail = f"{first['field']}: {first['message']}" if first["field"] else str(first["message"])
    return rest_api.problem(422, "invalid", detail, field=first["field"], errors=faults)


def _field(place: tuple[Any, ...]) -> str:
    """Return the dotted name: ("body", "<argument>", "settings", "token") → "settings.token"."""
    parts = place[2:] if place[0] in {"body", "query"} and len(place) > 2 else place[1:]
    return ".".join(str(part) for part in parts)


@api.exception_handler(HttpError)
def unreadable(request: HttpRequest, error: HttpError) -> HttpResponse:
    """Tell what the strict parser found; ninja wraps it."""
    if isinstance(error.__cause__, Refused):
        return rest_api.problem_of(error.__cause__)
    return rest_api.problem(error.status_code, "invalid", error.message)


@api.exception_handler(RequestDataTooBig)
def too_large(request: HttpRequest, error: Exception) -> HttpResponse:
    """Refuse a body above DATA_UPLOAD_MAX_MEMORY_SIZE, and files above LARGEST_UPLOAD."""
    told = f"The body is larger than {megabytes_of(error)} MB. Nothing was changed."
    return rest_api.problem_of(rest_api.TooLarge(told))


@api.exception_handler(DatabaseError)
def raced(request: HttpRequest, error: Exception) -> HttpResponse:
    """Tell a lost race; every other error of the database is ours, and ends as a 500."""
    if refusal := middleware.lost_race(error):
        return rest_api.problem_of(refusal)
    raise error


@api.exception_handler(DataError)
def unstorable(request: HttpRequest, error: Exception) -> HttpResponse:
    """The last net: a number or text that passed every form and that Postgres still cannot hold."""
    return rest_api.problem_of(
        Unacceptable("A value is too long, too large, or cannot be stored. Nothing was changed.")
    )


@api.exception_handler(Http404)
def not_here(request: HttpRequest, error: Exception) -> HttpResponse:
    """Tell Django's own kind of missing the same way."""
    return rest_api.problem_of(Missing("There is no such thing here."))


def open_addresses() -> tuple[Any, str, str]:
    """Return the API's addresses, let through by the pages' sign-in wall: here tokens are asked for."""
    patterns, app_name, namespace = api.urls
    for pattern in patterns:
        view: Any = pattern.callback
        pattern.callback = login_not_required(view)
    return patterns, app_name, namespace
