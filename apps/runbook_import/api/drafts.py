"""`POST /playbooks`, which is here because its body may be a runbook. It shares its path with the playbooks' list."""

from __future__ import annotations

from ninja import Status
from pydantic import Field

from apps.playbooks import lifecycle, permissions
from apps.playbooks.api import (
    MARKDOWN_TYPES,
    OPENAPI_REQUEST_BODY,
    RevisionResponse,
    get_content_type,
    read_body,
    read_body_as_yaml,
    router,
)
from apps.runbook_import import stored_drafts
from apps.runbook_import.api.documents import DocumentResponse
from apps.runbook_import.lifecycle import create_from_upload
from apps.web import rest_api
from apps.web.requests import Request


class CreatedDraftResponse(RevisionResponse):
    """A new draft."""

    document: DocumentResponse | None = Field(
        None, exclude_if=lambda document: document is None, description="Present only if the body was Markdown."
    )


@router.post(
    "/playbooks",
    response={201: CreatedDraftResponse},
    openapi_extra=OPENAPI_REQUEST_BODY,
    summary="Create a draft from YAML, JSON or Markdown",
)
@rest_api.idempotent
def create_draft(request: Request) -> Status[CreatedDraftResponse]:
    """Stores the body as a new draft revision; the first draft creates the playbook. A 422 lists every invalid line.

    A Markdown document becomes one draft per procedure. The response is the first draft, with a `document` field.
    """
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    person = rest_api.require_person(request)
    permissions.may_edit(person, request.organisation).raise_if_denied()  # before any validation error is revealed
    if get_content_type(request) in MARKDOWN_TYPES:
        document = create_from_upload(request.organisation, by=person, data=read_body(request))
        first_draft = stored_drafts.list_drafts(document)[0]
        response = CreatedDraftResponse.from_model(first_draft)
        response.document = DocumentResponse.from_model(document, person)
        return Status(201, response)
    revision = lifecycle.create_draft(request.organisation, by=person, content=read_body_as_yaml(request))
    return Status(201, CreatedDraftResponse.from_model(revision))
