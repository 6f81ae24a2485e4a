"""Read-only views of a coordinated rollback: its page and the page's live fragments."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from django.http import HttpResponse, QueryDict, StreamingHttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.http import require_GET

from apps.accounts.authentication import pop_pending_form
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may
from apps.approvals.requests import Ballot
from apps.approvals.views import read_submitted_vote
from apps.core.exceptions import NotFoundError
from apps.incidents.timeline import page_stream, poll_incident
from apps.people.sign_in import get_next_url
from apps.rollbacks.groups.views.progress import GroupProgress, load_progress
from apps.rollbacks.groups.views.shared_context import TOPIC, build_shared_context
from apps.rollbacks.groups.views.viewer_context import build_viewer_context
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.views.panel import PanelOptions, get_return_url, read_submitted_ballot
from apps.timeline.live import get_latest_seq
from apps.web.requests import Request


@require_GET
def group_detail(request: Request, pk: UUID) -> HttpResponse:
    """The group page, which shows the plans for approval, then each stage's progress, then the result."""
    return render_page(request, pk)


@require_GET
def group_stream(request: Request, pk: UUID) -> StreamingHttpResponse:
    return page_stream(request, TOPIC, get_first_member_or_404(request, pk))


@require_GET
def group_progress(request: Request, pk: UUID) -> HttpResponse:
    """Return the stream's fragments for clients that poll."""
    return poll_incident(request, TOPIC, get_first_member_or_404(request, pk))


@require_GET
def group_controls(request: Request, pk: UUID) -> HttpResponse:
    """The viewer's parts of the page, reloaded after each change.

    The request includes the hash of the displayed plans. If they have changed since, voting is disabled.
    """
    progress = get_progress_or_404(request, pk)
    options = PanelOptions.from_query(request, progress.group)
    return render(request, "rollbacks/groups/_viewer_partials.html", build_panel_context(request, progress, options))


def build_panel_context(request: Request, progress: GroupProgress, options: PanelOptions) -> dict[str, object]:
    """Return the context of `rollbacks/groups/_panel.html`."""
    return {
        **build_shared_context(progress, get_internal_visibility(request.person)),
        **build_viewer_context(request, progress, options),
    }


def render_page(
    request: Request, pk: UUID, *, error_field: str = "", error_message: str = "", status: int = 200
) -> HttpResponse:
    """Render a rollback group's page. The approval form keeps what the user had entered."""
    # Live updates resume from this event. Read it before the page's data, so that no change in between is missed.
    cursor = get_latest_seq(request.organisation.pk)
    progress = get_progress_or_404(request, pk)
    group = progress.group
    submitted = read_submitted_ballot(group, request.POST)
    options = PanelOptions(get_return_url(request, group), group.plan_hash, submitted=submitted)
    context = {
        **build_panel_context(request, progress, options),
        "cursor": cursor,
        "error_field": error_field,
        "error_message": error_message,
        "services": list(dict.fromkeys(member.rollback.service for member in progress.members)),
    }
    return render(request, "rollbacks/groups/detail.html", context, status=status)


def get_progress_or_404(request: Request, pk: UUID) -> GroupProgress:
    """Load the group as the viewer may see it. Raises `NotFoundError` or `ForbiddenError`."""
    get_first_member_or_404(request, pk)
    return load_progress(pk, get_internal_visibility(request.person))


def get_first_member_or_404(request: Request, pk: UUID) -> Rollback:
    """Return the group's first rollback that the viewer may open. Raises `NotFoundError` or `ForbiddenError`."""
    members = list(Rollback.objects.visible_to(request.person).filter(group_id=pk).order_by("number"))
    if not members:
        raise NotFoundError("Not found.")
    accessible_members = (member for member in members if may(request.person, SEE_INTERNAL, member))
    member = next(accessible_members, members[0])  # if none is accessible, the check below raises
    may(request.person, SEE_INTERNAL, member).raise_if_denied()
    return member
