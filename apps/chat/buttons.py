"""Buttons in chat, and the rules for when a card offers a vote."""

from __future__ import annotations

import html
from collections.abc import Sequence
from dataclasses import replace
from uuid import UUID

from django.conf import settings

from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import get_facts, has_section, hash_content, needs_no_approvers
from apps.approvals.rules import is_production
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.deployments.production import reaches_production
from apps.rollbacks.planning import list_remarks
from rollback_portal.sdk.capabilities.chat import Button, Message

APPROVE = "approve"
REJECT = "reject"
READ = "read"
ACKNOWLEDGE_PAGE = "acknowledge_page"
# What a Slack card is sure to show in full. The text is measured after escaping, and leaves room for mentions.
MAX_CARD_TEXT_LENGTH, MAX_CARD_FACTS, MAX_CARD_FACT_LENGTH = 1900, 10, 333
MAX_STORED_TITLE_LENGTH = 300  # a request's title is cut at this length


def may_vote_in_chat(requests: Sequence[ApprovalRequest]) -> PermissionResult:
    """Check whether a single click in chat may decide all these requests, or the user must open the portal."""
    if any(map(affects_production, requests)):
        return deny("Production changes must be approved in the portal.")
    if all(map(needs_no_approvers, requests)):
        return deny("No approval is required. Open the request in the portal to start it.")
    if any(request.losses or request.confirmation_text for request in requests):
        return deny("Data loss must be accepted in the portal.")
    if any(request.risks for request in requests):
        return deny("Risks must be accepted in the portal.")
    if any(has_section(request) or len(request.title) >= MAX_STORED_TITLE_LENGTH for request in requests):
        return deny("This request can be read in full only in the portal.")
    only_some_need_votes = any(map(needs_no_approvers, requests))  # the "all" case has returned above
    if only_some_need_votes:
        return deny("Some of these plans must be confirmed in the portal.")
    return ALLOWED


def affects_production(approval_request: ApprovalRequest) -> bool:
    # A request without an environment is treated as production, the stricter case.
    if approval_request.environment is None:
        return True
    # A request can affect several environments. They are among the inputs stored with its approval policy decision.
    policy_decision = approval_request.rule
    policy_inputs = policy_decision.get("decided_by")
    affected_scopes = policy_inputs["situation"]["places"] if policy_inputs else []
    if affected_scopes:
        return any(is_production(scope["kind"]) for scope in affected_scopes)
    return reaches_production(approval_request.environment)


def add_approval_buttons(card: Message, requests: Sequence[ApprovalRequest], *, shows_all: bool = True) -> Message:
    """Add a link to the requests. If they can be decided in chat and shown in full, add their facts and vote buttons.

    `shows_all` is False if the card omits some requests, which its readers must not approve unseen.
    """
    approval_request = requests[0]  # the requests are decided together, so any one stands for all
    url = get_request_url(approval_request)
    if any(request.state != ApprovalState.OPEN for request in requests):
        return replace(card, buttons=(Button("View result", READ, url=url),))
    link_card = replace(card, buttons=(Button("Review request", READ, url=url),))
    if not shows_all or not may_vote_in_chat(requests):
        return link_card

    lines = [f"{fact.label}: {fact.text}" for request in requests for fact in get_facts(request)]
    lines += [remark for request in requests for remark in list_remarks(request) if remark not in card.facts]
    text = "\n".join([card.text, *dict.fromkeys(lines)])
    is_cut = (
        len(html.escape(text, quote=False)) > MAX_CARD_TEXT_LENGTH
        or len(card.facts) > MAX_CARD_FACTS
        or any(len(fact) > MAX_CARD_FACT_LENGTH for fact in card.facts)
    )
    if is_cut:
        return link_card
    # The value identifies the text beside the button, so that a button on an outdated card can be refused.
    button_value = f"{approval_request.pk}:{hash_content(text.encode())}:{approval_request.decision_hash}"
    buttons = (
        Button("Approve", APPROVE, button_value, tone="primary", confirm=f"Approve: {approval_request.decision_title}"),
        Button("Reject", REJECT, button_value, tone="danger"),
        Button("View details", READ, url=url),
    )
    return replace(card, text=text, buttons=buttons)


def build_page_buttons(page_id: UUID | None) -> tuple[Button, ...]:
    """Return the Acknowledge button for a message about a page, or no button for any other message."""
    return (Button("Acknowledge", ACKNOWLEDGE_PAGE, str(page_id), tone="primary"),) if page_id else ()


def get_request_url(approval_request: ApprovalRequest) -> str:
    return approval_request.url if approval_request.url.startswith("http") else settings.BASE_URL + approval_request.url


def build_reply(text: str) -> Message:
    """Build a message to one person, turning a trailing URL into a button because it may be long."""
    body, _, url = text.rpartition(" ")
    if not url.startswith(("https://", "http://")):
        return Message(text)
    return Message(body, buttons=(Button("Open in portal", READ, url=url),))
