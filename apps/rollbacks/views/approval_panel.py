"""The decision panel of a run that awaits approval, for one viewer."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any
from urllib.parse import urlencode

from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_permissions
from apps.approvals.views import add_own_actions, add_vote_form, build_header, describe_state
from apps.health.signals import format_percent
from apps.rollbacks.dependents import list_cached_dependents
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.commits.code_changes import get_code_changes
from apps.rollbacks.planning.title import get_run_noun
from apps.rollbacks.presenters import LoadedRun, PlanReview
from apps.rollbacks.views.plan_decision import build_changes, build_risks, get_icon
from apps.web.decision_panel import Action, DecisionPanel, Link, Risk, RiskRank, Risks, Signal, Why

MAX_NAMED_DEPENDENTS = 5
NO_REASON_MESSAGE = "No reason was given."


@dataclass(frozen=True)
class RunApproval:
    """Builds the panel from the rest of the context of `rollbacks/_panel.html`."""

    run: LoadedRun
    viewer: Person
    context: Mapping[str, Any]

    @property
    def rollback(self) -> Rollback:
        return self.run.rollback

    @property
    def ballot(self) -> Mapping[str, Any]:
        ballot: Mapping[str, Any] = self.context["ballot"]
        return ballot

    @property
    def verb(self) -> str:
        return "start" if self.ballot["needs_no_approver"] else "approve"

    def build_panel(self) -> DecisionPanel:
        rollback, context = self.rollback, self.context
        url = rollback.get_absolute_url()
        is_embedded = context["panel"].is_embedded
        primary, secondary = self._list_actions()
        panel = DecisionPanel(
            id=context["id_prefix"],
            header=build_header(
                rollback.approval_request,
                icon=get_icon(self.run.effects),
                title=context["title"] if is_embedded else self._describe_state(),
                reference=Link(rollback.reference, url) if is_embedded else None,
            ),
            why=self._build_why(),
            changes=build_changes(self.run, code_changes=get_code_changes(rollback), steps_url=f"{url}#rb-main"),
            risks=self._build_risks(),
            note=self._describe_consequence() if context["can_approve"] else self._describe_status(),
            secondary=tuple(secondary),
            primary=primary,
            return_url=context["return_url"],
        )
        if context["can_approve"]:
            label = f"{self.verb.capitalize()} {self.ballot['action_label']}"
            panel = add_vote_form(panel, context["vote_form"], context["submitted"], verb=self.verb, label=label)
        return add_own_actions(panel, rollback.approval_request, self.viewer, has_voted=self.ballot["has_voted"])

    def _describe_state(self) -> str:
        if self.rollback.is_outdated:
            return "Outdated plan"
        return describe_state(self.rollback.approval_request, self.viewer, can_reject=self.context["can_reject"])

    def _build_why(self) -> Why:
        rollback, readings = self.rollback, self.context["readings"]
        reason = rollback.approval_request.request_reason
        # A reverse relation from a higher app. Only a request by the portal is worth its query.
        if rollback.approval_request.is_automatic and hasattr(rollback, "automatic_proposal"):
            reason = f"When it was proposed: {rollback.automatic_proposal.description}"
        signals: tuple[Signal, ...] = ()
        if self.context["is_failing"]:
            before = "" if readings.baseline_error_percent is None else format_percent(readings.baseline_error_percent)
            signals = (Signal("Error rate", before, format_percent(readings.error_percent)),)
            reason = reason or "Synthetic checks are failing."
        return Why(detail=reason or NO_REASON_MESSAGE, signals=signals)

    def _build_risks(self) -> Risks:
        dependents = list_cached_dependents(self.rollback.service, self.viewer)
        extra = list_dependent_risks([dependent.service.name for dependent in dependents])
        if self.context["will_miss_rto"]:
            extra.insert(0, _build_rto_risk(self.context["recovery_deadline"]))
        risks = build_risks(PlanReview([self.run]), loss_window_start=self.context["loss_window_start"], extra=extra)
        if all(risk.code != "awaits_review" for risk in risks.items) or SEE_INTERNAL not in get_permissions(
            self.viewer
        ):
            return risks
        link = Link("View unreviewed changes", reverse("rules:unreviewed_changes"))
        items = (replace(risk, link=link) if risk.code == "awaits_review" else risk for risk in risks.items)
        return replace(risks, items=tuple(items))

    def _describe_consequence(self) -> str:
        """Say what the viewer's approval leads to."""
        rollback, ballot, run_ahead = self.rollback, self.ballot, self.context["run_ahead"]
        if not ballot["is_last_vote"] and not ballot["needs_no_approver"]:
            return f"Approval {ballot['vote_number']} of {ballot['required_count']}."
        if self.context["freezes"] or self.context["frozen_steps"]:
            return "The run starts when the freeze is lifted."
        if run_ahead and run_ahead.rollback.pk == rollback.undoes_id:
            return f"This also cancels {run_ahead.rollback.reference}."
        if run_ahead and not run_ahead.can_be_superseded:
            return f"The run starts when {run_ahead.rollback.reference} ends."
        if ballot["needs_no_approver"]:
            return "You can start the run yourself."
        if rollback.approval_request.needs_confirmation:
            return "The requester must also confirm this request."
        return f"Your approval starts the {get_run_noun(self.run.effects)}."

    def _describe_status(self) -> str:
        """Say why the viewer cannot approve."""
        rollback, ballot, context = self.rollback, self.ballot, self.context
        if rollback.group:
            return f"This plan is approved together with the others of {rollback.group.reference}."
        if context["is_outdated"]:
            return "Review the changes before you decide."
        if rollback.is_outdated and not context["new_verdict"]:
            return "This plan is outdated, so it cannot start until it is updated."
        awaits_owner = rollback.approval_request.awaits_assistant_owner
        if ballot["is_requester"] and awaits_owner and not ballot["needs_no_approver"]:
            return "No one can approve until you confirm."
        if not ballot["can_vote"]:
            return str(ballot["status_text"])
        if context["is_stale"]:
            return f"You cannot {self.verb} until the plan is replaced."
        return f"You cannot {self.verb} because the background worker is not running."

    def _list_actions(self) -> tuple[Action | None, list[Action]]:
        """Return the primary and the secondary actions other than voting."""
        rollback, context = self.rollback, self.context
        urgent, others = [], []  # the first urgent action is primary
        if rollback.group:
            urgent.append(Action(f"Review {rollback.group.reference}", url=rollback.group.get_absolute_url()))
        elif context["is_outdated"]:
            query = urlencode({"read": context["panel"].viewed_hash})
            urgent.append(Action("View changes", url=f"{reverse('rollbacks:changes', args=[rollback.pk])}?{query}"))
            others.append(Action("Review new plan", url=rollback.get_absolute_url()))
        elif self.ballot["is_requester"]:
            if context["actions"].get("cancel") and not context["can_reject"]:
                others.append(Action("Withdraw request", dialog_id=context["cancel_id"]))
            if not context["new_verdict"] and (rollback.is_outdated or not rollback.approval_request.is_automatic):
                update = Action("Update plan", post_url=reverse("rollbacks:create_plan", args=[rollback.pk]))
                (urgent if rollback.is_outdated and not context["can_approve"] else others).append(update)
        if context["replacement_url"]:
            label = "Propose another plan" if context["new_verdict"] else "Propose again"
            urgent.append(Action(label, url=context["replacement_url"], hook="propose-again"))
        if self.ballot["may_take_over"] and not context["is_outdated"] and not context["is_stale"]:
            others.append(Action("Take over plan", post_url=reverse("rollbacks:create_takeover", args=[rollback.pk])))
        return next(iter(urgent), None), [*others, *urgent[1:]]


def list_dependent_risks(service_names: Sequence[str]) -> list[Risk]:
    """Return a warning that names the dependent services, or nothing if there are none."""
    if not service_names:
        return []
    names = ", ".join(service_names[:MAX_NAMED_DEPENDENTS])
    if len(service_names) > MAX_NAMED_DEPENDENTS:
        names += f" and {len(service_names) - MAX_NAMED_DEPENDENTS} more"
    return [Risk(RiskRank.WARNING, "Dependent services may be affected:", f"{names}.", code="dependents")]


def _build_rto_risk(deadline: datetime) -> Risk:
    text = f"The run is expected to finish after the RTO expires at {timezone.localtime(deadline):%H:%M %Z}."
    return Risk(RiskRank.WARNING, text, code="rto")
