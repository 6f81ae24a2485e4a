"""The decision panel of a coordinated rollback that awaits approval, for one viewer."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.views import add_own_actions, add_vote_form, build_header
from apps.deployments.models import Environment
from apps.rollbacks.diagnosis import StateReport, load_reports
from apps.rollbacks.groups.views.progress import GroupProgress
from apps.rollbacks.presenters import PlanReview
from apps.rollbacks.views.approval_panel import NO_REASON_MESSAGE, list_dependent_risks
from apps.rollbacks.views.plan_decision import build_risks, get_icon, merge_facets
from apps.web.decision_panel import Action, Changes, DecisionPanel, Facets, Link, Risks, Why


def build_group_panel(progress: GroupProgress, viewer: Person, context: Mapping[str, Any]) -> DecisionPanel:
    """Build the panel from the rest of the viewer's `context`."""
    group, ballot = progress.group, context["ballot"]
    approval_request = ballot["first_due_request"]
    is_embedded = context["panel"].is_embedded
    primary, secondary = _list_actions(progress, context)
    panel = DecisionPanel(
        id=context["id_prefix"],
        header=build_header(
            approval_request,
            icon=get_icon(progress.members[0].effects),
            title=progress.title if is_embedded else _describe_state(progress, context),
            reference=Link(f"View {group.reference}", group.get_absolute_url()) if is_embedded else None,
        ),
        why=Why(detail=ballot["request_reason"] or NO_REASON_MESSAGE),
        changes=Changes(facets=Facets() if _has_hidden_members(progress) else merge_facets(progress.members)),
        risks=_build_risks(progress, ballot),
        note=_describe_consequence(progress, ballot) if context["can_approve"] else _describe_status(progress, context),
        secondary=tuple(secondary),
        primary=primary,
        return_url=context["return_url"],
    )
    if context["can_approve"]:
        noun = "rollback of" if progress.switches_releases else "changes to"
        label = f"{ballot['verb']} {noun} {ballot['covered_environments']}"
        panel = add_vote_form(
            panel, context["vote_form"], context["submitted"], verb=ballot["verb"].lower(), label=label
        )
    return add_own_actions(panel, approval_request, viewer, has_voted=ballot["has_voted"])


def list_reports(environments: Sequence[Environment], viewer: Person) -> list[tuple[Environment, StateReport]]:
    """Return the reports of the environments whose internal information the viewer may see."""
    visible = [environment for environment in environments if may(viewer, SEE_INTERNAL, environment)]
    reports = load_reports(visible) if visible else {}
    return [(environment, reports[environment.pk]) for environment in visible]


def _has_hidden_members(progress: GroupProgress) -> bool:
    return len(progress.members) < len(progress.status.members)


def _build_risks(progress: GroupProgress, ballot: Mapping[str, Any]) -> Risks:
    risks = build_risks(PlanReview(progress.members), extra=list_dependent_risks(ballot["dependents"]))
    if _has_hidden_members(progress):  # the plans that the viewer cannot see may lose data
        risks = replace(risks, summary="")
    if not ballot["can_vote"]:
        return risks
    # A voter sees every risk, but accepts only those of the environments that their vote covers.
    items = (row if row.accept_value in ballot["statements"] else replace(row, accept_value="") for row in risks.items)
    return replace(risks, items=tuple(items))


def _describe_state(progress: GroupProgress, context: Mapping[str, Any]) -> str:
    if progress.is_stale:
        return "Plans out of date"
    if context["can_reject"]:
        return "Your approval is needed"
    if context["can_approve"]:
        return "Your confirmation is needed"
    return "Ready to start" if progress.is_ready_to_start else "Waiting for approval"


def _describe_consequence(progress: GroupProgress, ballot: Mapping[str, Any]) -> str:
    roles = f" as {ballot['roles']}" if ballot["roles"] else ""
    return (
        f"You decide for {ballot['covered_count']} of {len(progress.status.members)} environments{roles}. "
        "The rollback starts once all are approved."
    )


def _describe_status(progress: GroupProgress, context: Mapping[str, Any]) -> str:
    """Say why the viewer cannot approve."""
    ballot = context["ballot"]
    verb = ballot["verb"].lower()
    if context["is_outdated"]:
        return "Review the new plans before you decide."
    if not ballot["can_vote"]:
        return str(ballot["status_text"])
    if progress.is_stale:
        return f"You cannot {verb} until the plans are {'replaced' if progress.new_verdicts else 'updated'}."
    return f"You cannot {verb} because the background worker is not running."


def _list_actions(progress: GroupProgress, context: Mapping[str, Any]) -> tuple[Action | None, list[Action]]:
    """Return the primary and the secondary actions other than voting."""
    group = progress.group
    if context["is_outdated"]:
        return Action("Review new plans", url=group.get_absolute_url()), []
    secondary = []
    if context["actions"].get("cancel") and (progress.is_stale or not context["can_reject"]):
        secondary.append(Action("Withdraw request", dialog_id=context["cancel_id"]))
    if not context["ballot"]["is_requester"] or progress.new_verdicts:
        return None, secondary
    update = Action("Update plans", post_url=reverse("rollbacks:create_group_plan", args=[group.pk]))
    return (update, secondary) if progress.is_stale else (None, [*secondary, update])
