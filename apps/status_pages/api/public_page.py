"""REST API for administering the public status page."""

from __future__ import annotations

from ninja import Field, File, Router, Status
from ninja.files import UploadedFile

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.deployments.models import Environment
from apps.providers.models import Connection
from apps.status_pages.api.schemas import StatusPageResponse
from apps.status_pages.status_page import public_page
from apps.status_pages.status_page.logo import MAX_LOGO_BYTES, remove_logo, set_logo
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["communications"])


class StatusPageSettings(rest_api.Body):
    """The complete status page configuration. Anything omitted is removed, except `show_outages`."""

    open: bool = Field(description="Whether the page is publicly accessible")
    introduction: str = Field("", description="Introduction shown at the top of the page")
    components: dict[str, str] = Field(
        {}, description="Map of environment ID to public component name, in display order"
    )
    email_connection: str | None = Field(
        None, description="ID of the email connection for subscriber notifications. If null, subscriptions are disabled"
    )
    show_outages: bool | None = Field(
        None, description="Whether measured outages are shown automatically. True for a new page. If null, it is kept"
    )


@router.get("/status-page", response=StatusPageResponse, summary="Get status page settings")
def get_status_page(request: Request) -> StatusPageResponse:
    """`url` is the page's public URL, available while `open` is true. `components` has those that you can see."""
    may(request.actor, ADMINISTER).raise_if_denied()
    return StatusPageResponse.from_model(request.organisation, request.actor)


@router.put("/status-page", response=StatusPageResponse, summary="Update status page settings")
@with_edit_lock
def put_status_page(request: Request, body: StatusPageSettings) -> StatusPageResponse:
    """Replaces the configuration, except for the logo and the components that you cannot see. Idempotent."""
    rest_api.require_scope(request, rest_api.ADMIN)
    component_names = {}
    for environment_id, name in body.components.items():
        environment = rest_api.resolve_reference(Environment, request, "components", pk=environment_id)
        component_names[environment.pk] = name
    email_connection = None
    if body.email_connection:
        connections = Connection.objects.active_in(request.organisation)
        email_connection = rest_api.resolve_reference(
            connections, request, "email_connection", pk=body.email_connection
        )

    public_page.configure(
        request.organisation,
        by=request.actor,
        open=body.open,
        intro=body.introduction,
        names=component_names,
        email_connection=email_connection,
        shows_outages=body.show_outages,
    )
    return StatusPageResponse.from_model(request.organisation, request.actor)


@router.post("/status-page/logo", response=StatusPageResponse, summary="Upload the status page logo")
@rest_api.idempotent
def upload_status_page_logo(
    request: Request,
    logo: UploadedFile | None = File(None),  # noqa: B008 # ninja idiom
) -> StatusPageResponse:
    """`multipart/form-data`: a PNG, JPEG or WebP image of up to 512 KB. Replaces the current logo."""
    rest_api.require_scope(request, rest_api.ADMIN)
    content = logo.read(MAX_LOGO_BYTES + 1) if logo else b""  # one extra byte, to detect an oversized file
    set_logo(request.organisation, content, by=request.actor)
    return StatusPageResponse.from_model(request.organisation, request.actor)


@router.delete("/status-page/logo", response={204: None}, summary="Remove the status page logo")
def delete_status_page_logo(request: Request) -> Status:
    """Idempotent."""
    rest_api.require_scope(request, rest_api.ADMIN)
    remove_logo(request.organisation, by=request.actor)
    return Status(204, None)
