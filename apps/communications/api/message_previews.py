"""API for previewing a message template on each channel."""

from __future__ import annotations

from typing import Annotated

from ninja import Field, Router

from apps.communications.template_preview import TemplateRenderer
from apps.core.exceptions import InvalidInputError
from apps.playbooks import permissions
from apps.playbooks.definition import Audience, Message
from apps.playbooks.editor import STARTER_PLAYBOOK, Delivery, get_content, list_placeholders
from apps.playbooks.file_format import MAX_TEXT_LENGTH, parse
from apps.playbooks.models import Playbook
from apps.timeline.models import Visibility
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["playbooks"])
MAX_LINE_LENGTH = 200


class MessageToPreview(rest_api.Body):
    """A message template, with the fields that it has in a playbook."""

    text: str = Field(max_length=MAX_TEXT_LENGTH)
    audience: Annotated[str, rest_api.OneOf(Visibility)] = Audience.INTERNAL.value
    channel: str = Field("", max_length=MAX_LINE_LENGTH)
    subject: str = Field("", max_length=MAX_LINE_LENGTH)
    playbook: str | None = Field(None, description="Slug of the playbook that supplies inputs and the update interval")


class MessagePreviewRendering(rest_api.ResponseSchema):
    """A message as one channel shows it."""

    channel: str = Field(description="`chat`, `email`, `status_page` or `paging`.")
    title: str
    delivery: Delivery
    note: str
    subject: str
    text: str


class MessagePlaceholder(rest_api.ResponseSchema):
    """A placeholder that a template may use, such as `{release.version}`."""

    text: str
    description: str


class MessagePreviewResponse(rest_api.ResponseSchema):
    """A template rendered with sample values."""

    renderings: list[MessagePreviewRendering]
    notes: list[str]
    placeholders: list[MessagePlaceholder]


@router.post("/message-previews", response=MessagePreviewResponse, summary="Preview a message template")
def create_message_preview(request: Request, body: MessageToPreview) -> MessagePreviewResponse:
    """Renders the template with sample values for chat, email and the status page. Nothing is saved or sent.

    `delivery` is `enabled`, `not_configured` or `not_in_audience`. An unknown placeholder returns 422.
    """
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    permissions.may_edit(rest_api.require_person(request), request.organisation).raise_if_denied()
    # The playbook determines the available placeholders. Without one, use the template for new playbooks.
    content = STARTER_PLAYBOOK
    if body.playbook is not None:
        playbook = rest_api.resolve_reference(Playbook, request, "playbook", slug=body.playbook)
        content = get_content(playbook)
    definition = parse(content)

    unnamed_message = Message("", Audience(body.audience), body.text, body.channel.strip(), body.subject.strip())
    preview = TemplateRenderer(request.organisation, definition).render(unnamed_message)
    if not preview.renderings:
        raise InvalidInputError(preview.error or "“text” is required.", field="text")
    return MessagePreviewResponse(
        renderings=[MessagePreviewRendering.model_validate(rendering) for rendering in preview.renderings],
        notes=list(preview.notes),
        placeholders=[MessagePlaceholder.model_validate(entry) for entry in list_placeholders(definition)],
    )
