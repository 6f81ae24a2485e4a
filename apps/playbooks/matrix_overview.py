"""Read-only view models for the decision matrix: each row with its required approvers and conflicting rows."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache

from apps.accounts.models import Organisation
from apps.approvals.requests import get_role_names
from apps.approvals.rules import (
    ANY_ROLE,
    ChangeTarget,
    Situation,
    describe_requirement,
    evaluate_situations,
    list_procedures,
)
from apps.playbooks.definition.vocabulary import Recommendation
from apps.playbooks.matrix.matrix import MatrixRow, find_conflicts
from apps.playbooks.matrix.wording import RECOMMENDATION_LABELS, describe_conditions


@dataclass(frozen=True)
class MatrixLine:
    """One matrix row for display. `conflicts` are the milder or stricter rows that can match the same incident."""

    row: MatrixRow
    condition: str
    recommendation: str
    approvers: str
    conflicts: tuple[MatrixRow, ...]

    @property
    def pk(self) -> str:
        """The row's anchor on the page, and its id in the API."""
        return self.row.pk


def build_lines(
    organisation: Organisation, rows: Sequence[MatrixRow], conflicts: Mapping[MatrixRow, Sequence[MatrixRow]]
) -> list[MatrixLine]:
    """Add the required approvers and conflicts to each row.

    `conflicts` is `get_conflicts_by_row` of the whole matrix.
    """
    approvers = _describe_approvers(organisation, rows)
    return [
        MatrixLine(
            row=row,
            condition=describe_conditions(row.rule),
            recommendation=RECOMMENDATION_LABELS[row.rule.recommendation],
            approvers=approvers[row],
            conflicts=tuple(conflicts.get(row, ())),
        )
        for row in rows
    ]


@lru_cache(maxsize=32)  # compares every pair of rows
def get_conflicts_by_row(rows: tuple[MatrixRow, ...]) -> Mapping[MatrixRow, Sequence[MatrixRow]]:
    """Map each row to the milder or stricter rows that can match the same incident."""
    conflicts: dict[MatrixRow, list[MatrixRow]] = defaultdict(list)
    for conflict in find_conflicts(rows):
        conflicts[conflict.stricter].append(conflict.milder)
        conflicts[conflict.milder].append(conflict.stricter)
    return conflicts


def get_search_text(row: MatrixRow) -> str:
    rule = row.rule
    return (
        f"{rule.severity} {rule.issue} {describe_conditions(rule)} {RECOMMENDATION_LABELS[rule.recommendation]} "
        f"{row.playbook} {row.slug} {' '.join(row.services)}"
    )


def _describe_approvers(organisation: Organisation, rows: Sequence[MatrixRow]) -> dict[MatrixRow, str]:
    """Describe who must approve the rollback that each row of the decision matrix recommends.

    Rows that recommend a fix instead get an empty description, because a fix is approved when it is deployed.
    """
    published_playbooks = {playbook.slug: playbook for playbook in list_procedures(organisation.pk)}
    rollback_rows = [row for row in rows if row.rule.recommendation == Recommendation.THIS]  # "run this playbook"
    situations_with_policies = []
    for row in rollback_rows:
        playbook = published_playbooks[row.slug]
        situation = Situation(
            "rollback.start", row.rule.severity, row.slug, impacts=playbook.impacts(), targets=(ChangeTarget(ANY_ROLE),)
        )
        situations_with_policies.append((situation, playbook.get_policy(row.rule.severity)))

    role_labels = get_role_names(organisation.pk)
    policy_decisions = evaluate_situations(organisation.pk, situations_with_policies)
    descriptions = dict.fromkeys(rows, "")
    for row, decision in zip(rollback_rows, policy_decisions, strict=True):
        descriptions[row] = describe_requirement(decision.required_approvers, role_labels)
    return descriptions
