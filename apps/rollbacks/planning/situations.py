"""Builds what approval rules are matched against, for every request about a run. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from apps.accounts.permission_codes import APPROVE
from apps.approvals.rules import START_KIND, Assessment, ChangeTarget, GateApproval, Situation, get_environment_scopes
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition, build_rule
from apps.rollbacks.planning.plan_types import NewReleaseSpec


@dataclass(frozen=True)
class RunContext:
    """What the requests about one run have in common. `assessments` are from `list_assessments`."""

    incident: Incident
    environment: Environment
    definition: Definition
    assessments: tuple[Assessment, ...]
    targets: tuple[ChangeTarget, ...]
    is_automatic: bool = False
    difference_cause: str = ""  # see `PlanComparison.find_difference`
    new_release: NewReleaseSpec | None = None

    def build_situation(
        self,
        kind: str,
        impacts: frozenset[str],
        *,
        in_production: bool,
        required_permission: str = APPROVE,
        revision_hash: str = "",
    ) -> Situation:
        """Return the situation of a request. `impacts` and `in_production` describe the steps that it is about."""
        is_start = kind == START_KIND
        new_release = self.new_release if is_start else None
        return Situation(
            kind=kind,
            severity=self.incident.approval_severity,
            procedure=self.definition.slug,
            scopes=get_environment_scopes(self.environment, reaches_production=in_production),
            impacts=self.incident.impacts | impacts,
            required_permission=required_permission,
            # An automatic run is exempt only because `evaluate_automatic_action` requires an approver anyway.
            changes_production=is_start and in_production and not self.is_automatic,
            assessments=add_playbook_approvers(self.assessments, self.definition) if is_start else self.assessments,
            targets=self.targets if is_start else (),
            run_targets=() if is_start else self.targets,
            difference_cause=self.difference_cause if is_start else "",
            revision_hash=revision_hash,
            ships_new_release=new_release is not None,
            gate_approval=GateApproval(new_release["approval"]) if new_release else GateApproval.NONE,
        )


def add_playbook_approvers(assessments: Sequence[Assessment], definition: Definition) -> tuple[Assessment, ...]:
    """Return the assessments for a start, each with the playbook's own approvers at its severity."""
    return tuple(
        replace(other, playbook_approvers=build_rule(definition.approvals_for(other.severity), "").required_approvers)
        for other in assessments
    )
