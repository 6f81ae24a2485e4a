"""Views for listing approval requests, voting and withdrawing votes."""

from __future__ import annotations

from dataclasses import dataclass, replace
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import pop_pending_form, require_recent_sign_in, save_pending_form
from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import can_see, may
from apps.approvals import permissions
from apps.approvals.models import ApprovalRequest, PendingAcknowledgement
from apps.approvals.requests import acknowledgements, lifecycle, request_withdrawal, vote_withdrawal
from apps.approvals.requests.confirmation import confirm_request
from apps.approvals.requests.handlers import build_section, get_facts, may_review
from apps.approvals.requests.queries import (
    get_open_requests,
    keep_one_per_decision,
    list_awaiting_vote,
    list_recent_votes,
)
from apps.approvals.requests.reasons import may_read_reason
from apps.approvals.requests.self_approval import may_start_without_approvers
from apps.approvals.requests.vote_withdrawal import get_own_vote, may_withdraw
from apps.approvals.views import vote_panel
from apps.approvals.views.forms import VoteForm, read_submitted_vote
from apps.approvals.views.request_card import CARD_PREFETCHES, build_card
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, InvalidInputError, PermissionResult
from apps.people.sign_in import get_next_url, verify_inline_password
from apps.web.decision_panel import Action, Changes, DecisionPanel, PanelForm, Why
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@dataclass(frozen=True)
class PendingApprovals:
    """What awaits a user, and the other open requests that they may see."""

    awaiting_vote: list[ApprovalRequest]
    other_requests: list[ApprovalRequest]
    acknowledgements: list[PendingAcknowledgement]


@require_GET
def approval_request_list(request: Request) -> HttpResponse:
    """List the user's pending votes, acknowledgements and recent votes, then the other visible open requests."""
    recent_votes = [(vote, may_withdraw(vote, vote.approval_request)) for vote in list_recent_votes(request.person)]
    context = {**vars(load_pending_approvals(request.person)), "recent_votes": recent_votes, "now": database_now()}
    return render(request, "approvals/request_list.html", context)


def load_pending_approvals(person: Person) -> PendingApprovals:
    awaiting_vote = list_awaiting_vote(person)
    visible_requests = [
        approval_request
        for approval_request in get_open_requests(person.organisation_id)
        if can_see(person, approval_request) and may(person, SEE_INTERNAL, approval_request)
    ]
    # Requests that are approved together are listed once. The first is kept, so `awaiting_vote` takes precedence.
    distinct_requests = keep_one_per_decision([*awaiting_vote, *visible_requests])
    return PendingApprovals(
        awaiting_vote=awaiting_vote,
        other_requests=[candidate for candidate in distinct_requests if candidate not in awaiting_vote],
        acknowledgements=list(acknowledgements.get_pending_for_person(person)),
    )


@require_GET
def approval_request_detail(request: Request, pk: UUID) -> HttpResponse:
    """Show a request with its slots and the vote form. A rollback's request redirects to the rollback's page."""
    approval_request = get_approval_request(request, pk)
    if approval_request.kind == "rollback.start":
        return redirect(approval_request.url)
    context = {
        **build_decision_context(request, approval_request),
        "section": build_section(approval_request, request.person),  # extra content from the app that made the request
    }
    return render(request, "approvals/request_detail.html", context)


def build_decision_context(
    request: Request, approval_request: ApprovalRequest, *, return_url: str = "", shows_facts: bool = True
) -> dict[str, object]:
    """Return the context of `approvals/_decision_card.html`, with the input of a vote that was not recorded."""
    may_decide = may_start_without_approvers if approval_request.is_self_approval else permissions.may_vote
    permission = may_decide(request.person, approval_request, now=database_now())
    permission = permission and may_review(request.person, approval_request)
    can_reject = bool(permission) and not approval_request.is_self_approval
    vote_url = reverse("approvals:create_vote", args=[approval_request.pk])
    vote_form = PanelForm(vote_url, (("content_hash", approval_request.content_hash),))
    pending_form = pop_pending_form(request, vote_url) or QueryDict()
    submitted = read_submitted_vote(pending_form)
    facts = get_facts(approval_request)
    shows_reason = may_read_reason(request.person, [approval_request])
    title = vote_panel.describe_state(approval_request, request.person, can_reject=can_reject)
    panel = DecisionPanel(
        id="vote",
        header=vote_panel.build_header(approval_request, icon="shield-check", title=title),
        why=Why(detail=approval_request.request_reason) if shows_reason else None,
        changes=Changes() if facts and shows_facts else None,
        risks=vote_panel.build_stated_risks(approval_request),
        note="" if permission else permission.reason,
        return_url=return_url or request.path,
    )
    if request_withdrawal.may_withdraw(request.person, approval_request):
        withdraw_url = reverse("approvals:withdraw_request", args=[approval_request.pk])
        panel = replace(panel, secondary=(Action("Withdraw request", post_url=withdraw_url),))
    if permission:
        environment = approval_request.environment
        label = f"Approve for {environment.service.name} {environment.name}" if environment else "Approve"
        panel = vote_panel.add_vote_form(panel, vote_form, submitted, verb="approve", label=label)
    has_voted = any(vote.person_id == request.person.pk for vote in approval_request.votes.all())
    return {
        "approval_request": approval_request,
        "approval_card": build_card(approval_request),
        "decision": vote_panel.add_own_actions(panel, approval_request, request.person, has_voted=has_voted),
        "facts": facts,
        "vote_form": vote_form,
        "confirmation_name": approval_request.confirmation_name,
        "submitted": submitted,
        "error_field": pending_form.get("error_field", ""),
        "error_message": pending_form.get("error_message", ""),
        "can_approve": bool(permission),
        "can_reject": can_reject,
    }


@sensitive_post_parameters("password")
@require_POST
def create_vote(request: Request, pk: UUID) -> HttpResponse:
    """Vote on the content that was displayed, and return to its page. After invalid input, the form is refilled."""
    approval_request = get_approval_request(request, pk)
    page_url = get_next_url(request, default=reverse("approvals:detail", args=[approval_request.pk]))
    try:
        if password_error := verify_inline_password(request):
            raise InvalidInputError(password_error, field="password")
        require_recent_sign_in(request, next_url=page_url)
        lifecycle.cast_vote(approval_request, VoteForm(request.POST).to_ballot(), by=request.person)
    except InvalidInputError as error:
        message = f"{error.message} Your decision was not recorded."
        messages.error(request, message)
        save_pending_form(request, error_field=str(error.extra.get("field", "")), error_message=message)
    return redirect(page_url)


@require_POST
def confirm_own_request(request: Request, pk: UUID) -> HttpResponse:
    """Confirm a request made in chat or by an assistant. Like making it here, this needs no reauthentication."""
    approval_request = confirm_request(get_approval_request(request, pk), by=request.person)
    messages.info(request, "Request confirmed.")
    return redirect(get_next_url(request, default=reverse("approvals:detail", args=[approval_request.pk])))


@require_POST
def withdraw_vote(request: Request, pk: UUID) -> HttpResponse:
    """Withdraw the user's own vote. This cannot start anything, so it needs no reauthentication."""
    approval_request = get_approval_request(request, pk)
    vote_withdrawal.withdraw_vote(get_own_vote(approval_request, request.person), by=request.person)
    messages.info(request, "Your decision was withdrawn. You can approve or reject again.")
    return redirect(get_next_url(request, default=reverse("approvals:detail", args=[approval_request.pk])))


@require_POST
def withdraw_request(request: Request, pk: UUID) -> HttpResponse:
    """Withdraw the user's own request before it is approved."""
    approval_request = get_approval_request(request, pk)
    request_withdrawal.withdraw(approval_request, by=request.person)
    messages.info(request, "Request withdrawn. Nothing was changed.")
    return redirect(reverse("approvals:detail", args=[approval_request.pk]))


def get_approval_request(request: Request, pk: UUID) -> ApprovalRequest:
    """Return the request with its slots and votes prefetched.

    Raises NotFoundError if it is not visible, and ForbiddenError if the user lacks SEE_INTERNAL and is not a voter.
    """
    queryset = ApprovalRequest.objects.select_related("requester", "environment__service").prefetch_related(
        *CARD_PREFETCHES
    )
    approval_request = get_or_404(queryset, request, pk=pk)
    may_view_request(request, approval_request).raise_if_denied()
    return approval_request


def may_view_request(request: Request, approval_request: ApprovalRequest) -> PermissionResult:
    """Allow users with SEE_INTERNAL in the request's scope, and those who voted or may vote on it."""
    internal_access = may(request.person, SEE_INTERNAL, approval_request)
    has_voted = any(vote.person_id == request.person.pk for vote in approval_request.votes.all())
    if internal_access or has_voted or permissions.may_vote(request.person, approval_request, now=database_now()):
        return ALLOWED
    return internal_access  # the denial, with its reason
