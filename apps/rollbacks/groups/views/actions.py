"""Views for user actions on the group page. Each action is a POST and works without JavaScript."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_POST

from apps.core.exceptions import InvalidInputError
from apps.rollbacks import commands
from apps.rollbacks.groups import proposals
from apps.rollbacks.groups.views.pages import get_first_member_or_404, render_page
from apps.rollbacks.models import RollbackGroup
from apps.rollbacks.views.actions import apply_control_action, submit_vote
from apps.rollbacks.views.panel import get_return_url
from apps.web.requests import Request


@sensitive_post_parameters("password")
@require_POST
def create_approval(request: Request, pk: UUID) -> HttpResponse:
    """Approve or reject the plans that the user viewed. If they have changed, respond with 409 and a diff."""
    return submit_vote(request, _get_group_or_404(request, pk), partial(_render_with_error, request, pk))


@require_POST
def create_plan(request: Request, pk: UUID) -> HttpResponse:
    """Replan every member with the same inputs."""
    group = _get_group_or_404(request, pk)
    try:
        drafts = proposals.prepare_replan(group, by=request.person)
        proposals.replan(group, drafts)
    except InvalidInputError as error:
        advice = "To change a target or leave an environment out, withdraw this request and propose it again."
        return _render_with_error(request, pk, f"The plans were not updated. {error.message} {advice}")
    messages.success(request, "Plans updated. Previous approvals were cleared.")
    return redirect(get_return_url(request, group))


@require_POST
def create_pause(request: Request, pk: UUID) -> HttpResponse:
    """Pause every environment before its next request."""
    return apply_control_action(request, _get_group_or_404(request, pk), commands.pause)


@require_POST
def create_resumption(request: Request, pk: UUID) -> HttpResponse:
    """Resume a multi-environment rollback."""
    response = apply_control_action(request, _get_group_or_404(request, pk), commands.resume)
    # An environment that was paused for a long time stays paused until it is approved again.
    still_paused = RollbackGroup.objects.filter(pk=pk, members__pause_requested=True, members__finished_at=None)
    if still_paused.exists():
        messages.info(request, "After a long pause, one more user must approve before some environments resume.")
    return response


@require_POST
def create_continuation(request: Request, pk: UUID, position: int) -> HttpResponse:
    """Start the next stage although the stage at `position` has not succeeded."""
    return apply_control_action(
        request, _get_group_or_404(request, pk), partial(commands.continue_after_failure, stage=position)
    )


@require_POST
def create_cancellation(request: Request, pk: UUID) -> HttpResponse:
    """Cancel every environment that has not ended."""
    return apply_control_action(request, _get_group_or_404(request, pk), commands.cancel)


def _render_with_error(request: Request, pk: UUID, message: str, field: str = "", status: int = 422) -> HttpResponse:
    messages.error(request, message)
    return render_page(request, pk, error_field=field, error_message=message, status=status)


def _get_group_or_404(request: Request, pk: UUID) -> RollbackGroup:
    get_first_member_or_404(request, pk)  # checks access
    return RollbackGroup.objects.get(pk=pk)
