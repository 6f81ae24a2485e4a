"""Reads a playbook from a request body, in any of the accepted formats."""

from __future__ import annotations

from apps.core.exceptions import InvalidInputError
from apps.core.parsing import ParseError
from apps.core.parsing.uploads import decode_upload
from apps.playbooks import lifecycle
from apps.playbooks.file_format import writer
from apps.playbooks.file_format.parser import parse_json_text
from apps.playbooks.yaml_text.nodes import MAX_PLAYBOOK_BYTES
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.web import rest_api
from apps.web.requests import Request

JSON_TYPES = {"application/json", "text/json"}
MARKDOWN_TYPES = {"text/markdown", "text/x-markdown"}
OPENAPI_REQUEST_BODY = {
    "requestBody": {
        "required": True,
        "content": {
            "application/yaml": {"schema": {"type": "string"}},
            "application/json": {"schema": {"type": "object"}},
            "text/markdown": {"schema": {"type": "string"}},
        },
    }
}


def get_content_type(request: Request) -> str:
    return (request.content_type or "").lower()


def read_body(request: Request) -> bytes:
    # Check the header first: reading a very large body would fail with the message of the general 1 MB limit.
    declared_length = int(request.META.get("CONTENT_LENGTH") or 0)
    if declared_length > MAX_PLAYBOOK_BYTES or len(request.body) > MAX_PLAYBOOK_BYTES:
        raise rest_api.BodyTooLargeError("The playbook exceeds the 256 KB limit. Nothing was saved.")
    return request.body


def read_body_as_yaml(request: Request) -> str:
    """Return the body as YAML text, converting it from JSON if needed. Raises if it is too large or invalid."""
    try:
        text = decode_upload(read_body(request))
    except ParseError as error:
        raise InvalidInputError(f"{error} Nothing was saved.", code="malformed") from error
    if get_content_type(request) in JSON_TYPES:
        try:
            return writer.to_yaml(parse_json_text(text))
        except InvalidPlaybookError as parse_error:
            raise lifecycle.build_parse_error(parse_error) from parse_error
    return text
