"""Builds the decision panel of an approval request. `approvals/_vote_panel.html` renders it."""

from __future__ import annotations

from dataclasses import replace

from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests.ballot import Ballot
from apps.web.decision_panel import Action, Deadline, DecisionPanel, Header, Link, PanelForm, Risk, RiskRank, Risks
from rollback_portal.text import format_count


def build_header(approval_request: ApprovalRequest, *, icon: str, title: str, reference: Link | None = None) -> Header:
    is_overdue = approval_request.is_overdue
    deadline_label = "Due in" if approval_request.due_at and not is_overdue else "Expires in"
    deadline = Deadline(approval_request.current_deadline, deadline_label, is_overdue)
    is_automatic_proposal = approval_request.is_automatic and approval_request.subject_kind == "plan"
    return Header(
        icon=icon,
        title=title,
        caption="Proposed automatically"
        if is_automatic_proposal
        else f"Requested by {approval_request.requester_label}",
        at=approval_request.requested_at,
        reference=reference,
        deadline=deadline if approval_request.state == ApprovalState.OPEN else None,
    )


def describe_state(approval_request: ApprovalRequest, viewer: Person, *, can_reject: bool) -> str:
    """Return the panel's title on a page whose heading names the request. Reads the slots and the votes."""
    voted_request = approval_request.vote_source
    needed = len(voted_request.slots.all())
    if not needed:
        return "Review before starting" if approval_request.via_assistant else "No approval needed"
    if approval_request.awaits_assistant_owner:
        if approval_request.requester_id == viewer.pk:
            return "Your confirmation is needed"
        return f"Waiting for {approval_request.requester.name} to confirm"
    if can_reject:
        return "Your approval is needed"
    approval_count = sum(vote.decision == "approve" for vote in voted_request.votes.all())
    return f"{approval_count} of {format_count(needed, 'approval')}"


def build_stated_risks(approval_request: ApprovalRequest) -> Risks | None:
    """Return the data losses and risks that the request stores, or None if it has none."""
    items = (
        *(Risk(RiskRank.DATA_LOSS, loss, accept_value=loss) for loss in approval_request.losses),
        *(Risk(RiskRank.WARNING, risk, accept_value=risk) for risk in approval_request.risks),
    )
    return Risks(items) if items else None


def add_vote_form(panel: DecisionPanel, form: PanelForm, submitted: Ballot, *, verb: str, label: str) -> DecisionPanel:
    """Return the panel as an approver sees it: with a checkbox for each risk to accept, and Approve as its button."""
    risks = panel.risks and replace(panel.risks, accept_verb=verb, accepted=frozenset(submitted.accepts))
    approve = Action(label, name="decision", value="approve", hook="approve")
    return replace(panel, form=form, risks=risks, primary=approve)


def add_own_actions(
    panel: DecisionPanel, approval_request: ApprovalRequest, viewer: Person, *, has_voted: bool
) -> DecisionPanel:
    """Add the buttons with which viewers confirm their own request or withdraw their own vote."""
    if has_voted:
        withdraw = Action("Withdraw approval", post_url=reverse("approvals:withdraw_vote", args=[approval_request.pk]))
        panel = replace(panel, secondary=(withdraw, *panel.secondary))
    is_unconfirmed = approval_request.needs_confirmation and approval_request.state == ApprovalState.OPEN
    # A requester who has the vote form can start the request, which also confirms it.
    if not is_unconfirmed or approval_request.requester_id != viewer.pk or panel.form:
        return panel
    if approval_request.via_assistant:
        notice = "Your assistant proposed this in your name. Confirm it if you asked for it; otherwise withdraw it."
    else:
        notice = (
            "This request was made in chat in your name. If you did not make it, withdraw it and tell an administrator."
        )
    url = reverse("approvals:confirm_request", args=[approval_request.pk])
    confirm = Action("Confirm request", post_url=url, icon="check")
    panel = replace(panel, note=f"{notice} {panel.note}".strip())
    if panel.primary:  # an outdated plan must be replaced first
        return replace(panel, secondary=(*panel.secondary, confirm))
    return replace(panel, primary=confirm)
