"""The consequences and approvers of a proposal, for one environment or several."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.rollbacks.advice.approvers import list_approval_cards
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.presenters import PlanReview, ReviewFinding, SharedItem, group_by_value
from apps.rollbacks.views.plan_decision import build_risks
from apps.rollbacks.views.proposal_submission import Submission
from apps.web.decision_panel import Action, Changes, DecisionPanel, Header, Risk, Risks, Why

PANEL_ID = "proposal"


@dataclass(frozen=True)
class RequesterReview(PlanReview):
    """A requester sees every plan's losses, but findings and destructive steps only with internal access."""

    internal: PlanReview

    @cached_property
    def findings(self) -> list[ReviewFinding]:
        return self.internal.findings

    @property
    def destructive_previews(self) -> Sequence[SharedItem[Any]]:
        return self.internal.destructive_previews


@dataclass(frozen=True)
class ProposalSummary:
    """There is one preview per environment, unless one of them has no playbook (`is_partial`).

    `unstored_version` is that of a selected release that must be registered before it can be planned.
    """

    submission: Submission
    previews: Sequence[ProposalPreview]
    is_partial: bool = False
    unstored_version: str = ""

    @cached_property
    def review(self) -> PlanReview:
        internal = [row for row in self.previews if may(self.submission.person, SEE_INTERNAL, row.environment)]
        return RequesterReview(self.previews, PlanReview(internal))

    @cached_property
    def approvals(self) -> list[SharedItem[list[dict[str, Any]]]]:
        return group_by_value(self.previews, lambda preview: [list_approval_cards(preview)], key=_format_approvers)

    def build_context(self) -> dict[str, object]:
        return {
            "submission": self.submission,
            "incident": self.submission.incident,
            # It detects a plan that changes before submission.
            "fingerprint": self.submission.compute_fingerprint(self.previews),
            "refresh_attributes": _build_refresh_attributes(self.submission.request.path),
            "blockers": group_by_value(self.previews, lambda preview: [preview.blocker] if preview.blocker else []),
            "approvals": self.approvals,
            "review": self.review,
        }

    def build_panel(self, header: Header, changes: Changes, other_risks: Sequence[Risk]) -> DecisionPanel:
        """`other_risks` are known without a plan. One that a plan states too is listed once."""
        permission, lacks_approver = self.submission.permission, any(map(_lacks_approver, self.previews))
        if not permission:
            note = permission.reason
        elif lacks_approver:
            note = "No one could approve this plan."
        elif self.submission.declares_incident and not self.unstored_version:
            note = f"This also declares a {self.submission.incident.severity} incident. {self._describe_next_step()}"
        else:
            note = self._describe_next_step()
        return DecisionPanel(
            id=PANEL_ID,
            header=header,
            why=Why(),  # the template adds the field for the reason
            changes=changes,
            risks=self._build_risks(other_risks),
            note=note,
            primary=Action(self._submit_label, is_disabled=not permission or lacks_approver),
        )

    def _build_risks(self, other_risks: Sequence[Risk]) -> Risks:
        texts = [finding.text for finding in self.review.warnings]
        texts += [item.text for item in (*self.review.losses, *self.review.risks)]
        stated = " ".join(texts)
        extra = [risk for risk in other_risks if risk.detail.rstrip(".") not in stated]
        return build_risks(self.review, extra=extra, is_partial=self.is_partial)

    @property
    def _needs_no_approval(self) -> bool:
        return bool(self.previews) and all(preview.policy.needs_no_approval for preview in self.previews)

    @property
    def _needs_break_glass(self) -> bool:
        return any(preview.needs_break_glass for preview in self.previews)

    @property
    def _submit_label(self) -> str:
        if self.unstored_version:
            return "Register release"
        return "Review plan" if self._needs_no_approval or self._needs_break_glass else "Request approval"

    def _describe_next_step(self) -> str:
        if self.unstored_version:
            return f"Next, you review the plan for {self.unstored_version} and submit it."
        if self._needs_no_approval:
            return "Next, you review the plan and start the run."
        may_use_break_glass = bool(self.previews) and all(preview.may_use_break_glass for preview in self.previews)
        if may_use_break_glass and self._needs_break_glass:
            return "Next, you give a reason and start the run with break-glass."
        alternative = ", or when you use break-glass" if may_use_break_glass else ""
        return f"The run starts once it is approved{alternative}."


def _lacks_approver(preview: ProposalPreview) -> bool:
    if preview.target is None and preview.definition.kind == "forward":
        # An unregistered build is planned only on submission, when the deploy gate can add approvers but remove none.
        return bool(list_approval_cards(preview)[0]["blocker"])
    return preview.lacks_approver


def _format_approvers(cards: Sequence[Mapping[str, object]]) -> str:
    """Return a key that is equal for environments that need the same approvers."""
    return repr([(card["label"], card["rows"], card["blocker"]) for card in cards])


def _build_refresh_attributes(url: str) -> dict[str, str]:
    """Return the htmx attributes of an element that renders the page again when a field in it changes."""
    return {
        "hx-post": url,
        "hx-trigger": "change",
        "hx-vals": json.dumps({"refresh": "on"}),
        "hx-target": "#content",
        "hx-select": "#content",
        "hx-swap": "outerMorph",
        "hx-sync": "#propose:replace",
        "hx-indicator": "#propose",
    }
