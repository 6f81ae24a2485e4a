"""The REST API root: authentication, uniform error responses and every app's router."""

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
from ninja.openapi.schema import OpenAPISchema
from ninja.operation import Operation
from ninja.parser import Parser

from apps.approvals.api.acknowledgements import router as acknowledgements
from apps.approvals.api.approval_requests import router as approvals
from apps.approvals.api.break_glass import router as break_glass
from apps.approvals.api.rules import router as rules
from apps.approvals.api.unreviewed_changes import router as unreviewed_changes
from apps.checklists.api import router as checklists
from apps.checks.api import router as check_runs
from apps.communications.api.chat import router as chats
from apps.communications.api.message_previews import router as message_previews
from apps.communications.api.reminders import router as reminders
from apps.communications.api.routes import router as routes
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.detection.api.alerts import router as alerts
from apps.detection.api.signals import router as detection
from apps.drills.api import router as drills
from apps.incidents.api.corrections import router as corrections
from apps.incidents.api.environments import router as incident_environments
from apps.incidents.api.incidents import router as incidents
from apps.incidents.api.merging import router as merging
from apps.incidents.api.notes import router as notes
from apps.incidents.api.terms import router as terms
from apps.metrics.api import router as metrics
from apps.metrics.segregation_of_duties.api import router as segregation_of_duties
from apps.paging.api import router as pages
from apps.people.access.api import router as access
from apps.people.access_review.api import router as access_review
from apps.people.audit_log.api import router as audit_log
from apps.people.on_call.api import router as on_call
from apps.people.on_call.working_days_api import router as holidays
from apps.people.roles.api import router as roles
from apps.people.users.api import router as accounts
from apps.playbooks.api.git import router as playbook_files
from apps.playbooks.api.matrix import router as matrix
from apps.playbooks.api.playbooks import router as playbooks
from apps.portal.api.openapi import add_shared_definitions
from apps.portal.http.request_body import get_limit_megabytes
from apps.postmortems.api import router as postmortems
from apps.postmortems.similar_incidents.api import router as similar_incidents
from apps.providers.api.connections import router as providers
from apps.providers.api.runners import router as runners
from apps.providers.api.webhooks import router as webhooks
from apps.readiness.api import router as readiness
from apps.readiness.gate_api import router as deploy_gate
from apps.readiness.separation_api import router as separation
from apps.releases.api.deployments import router as deployments
from apps.releases.api.learned_pages import router as learned_pages
from apps.rollbacks.api.advice import router as advice
from apps.rollbacks.api.dry_run import router as dry_runs
from apps.rollbacks.api.groups import router as rollback_groups
from apps.rollbacks.api.rollbacks import router as rollbacks
from apps.rollbacks.api.schema import router as schema
from apps.rollbacks.api.steps import router as steps
from apps.runbook_import.api.documents import router as documents
from apps.status_pages.api.links import router as links
from apps.status_pages.api.maintenance import router as maintenance
from apps.status_pages.api.outages import router as outages
from apps.status_pages.api.public_page import router as status_page
from apps.status_pages.api.subscribers import router as subscribers
from apps.status_pages.api.updates import router as communications
from apps.web import middleware, rest_api
from apps.web.requests import Request
from apps.web.search.api import router as search
from apps.webhooks.api import router as webhook_endpoints
from apps.webhooks.openapi import add_webhooks
from rollback_portal.distribution import VERSION


class StrictParser(Parser):
    """Parses request bodies with the strict JSON reader of `rest_api`."""

    def parse_body(self, request: HttpRequest) -> Any:
        """Parse an uncompressed JSON body."""
        if request.headers.get("Content-Encoding", "identity").lower() != "identity":
            raise rest_api.UnsupportedEncodingError(
                "Content-Encoding is not supported. Send the request body uncompressed. Nothing was changed."
            )
        return rest_api.parse_json(request.body)


class PortalAPI(NinjaAPI):
    """NinjaAPI whose OpenAPI document also describes error responses and idempotency keys."""

    _document: OpenAPISchema | None = None

    def get_openapi_operation_id(self, operation: Operation) -> str:
        """Return the view's name. A test ensures that these are unique."""
        return operation.view_func.__name__

    def get_openapi_schema(
        self, *, path_prefix: str | None = None, path_params: dict[str, object] | None = None
    ) -> OpenAPISchema:
        """Return the OpenAPI document with the shared definitions added. Built once per process."""
        if self._document is None:
            document = super().get_openapi_schema(path_prefix=path_prefix, path_params=path_params)
            add_shared_definitions(document, self)
            add_webhooks(document)
            self._document = document
        return self._document


api = PortalAPI(
    title="Rollback Portal",
    version=VERSION,
    urls_namespace="api",
    docs_url=None,
    auth=rest_api.BearerAuth(),
    parser=StrictParser(),
)


def declare_parameters(run: Callable[..., HttpResponse]) -> Callable[..., HttpResponse]:
    """Decorate an API operation so that each request carries its allowed query parameters.

    The authentication step uses `request.declared_parameters` to reject any other query parameter.
    """
    # django-ninja passes the bound method `Operation.run` to decorators in "view" mode.
    operation: Operation = run.__self__  # type: ignore[attr-defined]
    query_names: set[str] = set()
    for model in operation.models:
        if model.__ninja_param_source__ == "query":
            # The keys of this django-ninja attribute are the model's parameter names.
            query_names.update(getattr(model, "__ninja_flatten_map__", {}))
    declared = frozenset(query_names)

    @functools.wraps(run)
    def wrapper(request: Request, *args: object, **kwargs: object) -> HttpResponse:
        request.declared_parameters = declared
        return run(request, *args, **kwargs)

    return wrapper


api.default_router.add_decorator(declare_parameters, mode="view")
for router in (
    accounts,
    access,
    access_review,
    roles,
    on_call,
    holidays,
    providers,
    check_runs,
    runners,
    webhooks,
    webhook_endpoints,
    deployments,
    learned_pages,
    approvals,
    reminders,
    pages,
    break_glass,
    acknowledgements,
    rules,
    unreviewed_changes,
    documents,
    playbooks,
    playbook_files,
    matrix,
    incidents,
    corrections,
    merging,
    incident_environments,
    notes,
    terms,
    advice,
    checklists,
    rollbacks,
    rollback_groups,
    steps,
    schema,
    dry_runs,
    detection,
    alerts,
    communications,
    message_previews,
    chats,
    links,
    routes,
    subscribers,
    status_page,
    outages,
    maintenance,
    metrics,
    segregation_of_duties,
    postmortems,
    similar_incidents,
    drills,
    readiness,
    deploy_gate,
    separation,
    audit_log,
    search,
):
    api.add_router("", router)


@api.exception_handler(ApplicationError)
def handle_application_error(request: HttpRequest, error: ApplicationError) -> HttpResponse:
    """Return a problem response for an application error, and audit it if a permission was missing."""
    middleware.record_denial(request, error)
    return rest_api.error_to_problem(error)


@api.exception_handler(ValidationError)
def handle_validation_error(request: HttpRequest, exc: ValidationError) -> HttpResponse:
    """Return 422 with the invalid fields. A malformed id in the path is a 404."""
    parameter_sources = (error["loc"][0] for error in exc.errors)
    if "path" in parameter_sources:
        return rest_api.error_to_problem(NotFoundError("Resource not found."))
    field_errors = [{"field": _format_field_path(error["loc"]), "message": error["msg"]} for error in exc.errors]

    first_error = field_errors[0]
    field = first_error["field"]
    message = first_error["message"]
    detail = f"{field}: {message}" if field else message
    return rest_api.problem_response(422, "invalid", detail, field=field, errors=field_errors)


def _format_field_path(location: tuple[str | int, ...]) -> str:
    """Return the dotted name: ("body", "<argument>", "settings", "token") → "settings.token"."""
    source, *parts = location
    starts_with_view_argument = source in {"body", "query"} and len(parts) > 1
    if starts_with_view_argument:
        parts = parts[1:]
    return ".".join(str(part) for part in parts)


@api.exception_handler(HttpError)
def handle_http_error(request: HttpRequest, error: HttpError) -> HttpResponse:
    """Return a problem response, unwrapping parser errors that django-ninja wrapped in HttpError."""
    if isinstance(error.__cause__, ApplicationError):
        return rest_api.error_to_problem(error.__cause__)
    return rest_api.problem_response(error.status_code, "invalid", error.message)


@api.exception_handler(RequestDataTooBig)
def handle_body_too_large(request: HttpRequest, error: Exception) -> HttpResponse:
    """Reject a body above DATA_UPLOAD_MAX_MEMORY_SIZE or files above the upload limit."""
    message = f"The request body exceeds the {get_limit_megabytes(error)} MB limit. Nothing was changed."
    return rest_api.error_to_problem(rest_api.BodyTooLargeError(message))


@api.exception_handler(DatabaseError)
def handle_database_error(request: HttpRequest, error: Exception) -> HttpResponse:
    """Report a lost race as a conflict. Any other database error is re-raised and becomes a 500."""
    if conflict := middleware.translate_write_conflict(error):
        return rest_api.error_to_problem(conflict)
    raise error


@api.exception_handler(DataError)
def handle_data_error(request: HttpRequest, error: Exception) -> HttpResponse:
    """Last resort for a number or string that passed validation but that Postgres cannot store."""
    return rest_api.error_to_problem(
        InvalidInputError("A value is too long, too large, or cannot be stored. Nothing was changed.")
    )


@api.exception_handler(Http404)
def handle_not_found(request: HttpRequest, error: Exception) -> HttpResponse:
    """Return Django's Http404 as a problem response."""
    return rest_api.error_to_problem(NotFoundError("Resource not found."))


def get_api_urls() -> tuple[Any, str, str]:
    """Return the API's URL patterns, exempt from the login middleware because the API uses bearer tokens."""
    patterns, app_name, namespace = api.urls
    for pattern in patterns:
        view: Any = pattern.callback
        pattern.callback = login_not_required(view)
    return patterns, app_name, namespace
