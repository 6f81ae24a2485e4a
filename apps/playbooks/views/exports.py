"""Views for printing and downloading a revision."""

from __future__ import annotations

from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.playbooks import permissions
from apps.playbooks.definition.field_names import standardise_text
from apps.playbooks.library import MARKDOWN_CONTENT_TYPE, YAML_CONTENT_TYPE, render_markdown
from apps.playbooks.models import Revision
from apps.playbooks.printing.elements import parse_printed_playbook
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_GET
def print_view(request: Request, slug: str, number: int) -> HttpResponse:
    revision = _get_revision(request, slug, number)
    context = {
        "revision": revision,
        "playbook": revision.playbook,
        "elements": parse_printed_playbook(render_markdown(revision, request.person)),
    }
    return render(request, "playbooks/print.html", context)


@require_GET
def download_markdown(request: Request, slug: str, number: int) -> HttpResponse:
    """Download a revision as Markdown, for use while the portal is down."""
    return _build_download_response(
        render_markdown(_get_revision(request, slug, number), request.person),
        f"{slug}-{number}.md",
        MARKDOWN_CONTENT_TYPE,
    )


@require_GET
def download_yaml(request: Request, slug: str, number: int) -> HttpResponse:
    """Download a revision's original YAML. Uploading it again gives the same hash."""
    return _build_download_response(
        standardise_text(_get_revision(request, slug, number).content), f"{slug}-{number}.yaml", YAML_CONTENT_TYPE
    )


def _get_revision(request: Request, slug: str, number: int) -> Revision:
    permissions.may_read(request.person).raise_if_denied()
    return get_or_404(Revision.objects.select_related("playbook"), request, playbook__slug=slug, number=number)


def _build_download_response(text: str, filename: str, content_type: str) -> HttpResponse:
    return HttpResponse(
        text, content_type=content_type, headers={"Content-Disposition": f'attachment; filename="{filename}"'}
    )
