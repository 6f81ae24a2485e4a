"""The schema of a change in the segregation of duties report, for the API and the CSV and JSON exports."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Self
from uuid import UUID

from pydantic import Field

from apps.metrics.segregation_of_duties.report import Change
from apps.web.rest_api import PreciseTimestamp, ResponseSchema

CSV_COLUMNS = (
    *("change", "started_at", "environment", "proposed_by", "approved_by", "playbook", "published_by", "rule"),
    *("rule_changed_by", "rule_changed_at", "plan_hash", "state", "remarks"),
    *("coordinated_rollback", "approved_hash", "proposed_automatically"),
)


class AuditedChangeApproval(ResponseSchema):
    """Who approved a change, in which role and when."""

    name: str
    role: str
    at: PreciseTimestamp


class AuditedChangeResponse(ResponseSchema):
    """A started rollback, with the people involved in it."""

    id: UUID
    change: str = Field(description="The rollback's reference, such as RB-7.")
    incident: UUID
    started_at: PreciseTimestamp | None
    environment: str = Field(description="The service's slug and the environment's name.")
    state: str
    proposed_by: str = Field(description="The requester's name.")
    proposed_automatically: bool = Field(
        description="Whether the portal proposed it, with the requester's permissions."
    )
    approved_by: list[AuditedChangeApproval]
    playbook: str = Field(description="The playbook's slug and revision.")
    published_by: str
    rule: str = Field(description="The name of the rule that determined the approvers.")
    rule_changed_by: str = Field(description="Empty if the playbook defines the approvers.")
    rule_changed_at: PreciseTimestamp | None
    plan_hash: str
    remarks: list[str] = Field(description="Where one user performed duties that are meant for two.")
    coordinated_rollback: str | None = Field(description="The reference of the coordinated rollback it belongs to.")
    approved_hash: str = Field(description="The hash of the coordinated rollback's plan, otherwise `plan_hash`.")

    @classmethod
    def from_change(cls, change: Change) -> Self:
        rollback = change.rollback
        return cls.from_row(
            change,
            id=rollback.pk,
            change=rollback.reference,
            incident=rollback.incident_id,
            started_at=rollback.approved_at,
            environment=f"{rollback.service.slug} {rollback.environment.name}",
            state=rollback.state,
            proposed_by=rollback.requester.name,
            proposed_automatically=rollback.approval_request.is_automatic,
            approved_by=[
                AuditedChangeApproval(name=vote.person.name, role=vote.role, at=vote.cast_at) for vote in change.votes
            ],
            playbook=f"{rollback.revision.playbook.slug} revision {rollback.revision.number}",
            rule_changed_at=change.rule_change.occurred_at if change.rule_change else None,
            plan_hash=rollback.plan_hash,
            coordinated_rollback=rollback.group.reference if rollback.group else None,
            # A rollback that is part of a coordinated group is approved through the group's plan.
            approved_hash=(rollback.group or rollback).plan_hash,
        )


def iter_csv_rows(changes: Iterable[Change]) -> Iterator[dict[str, str]]:
    for change in changes:
        response = AuditedChangeResponse.from_change(change)
        values = response.model_dump()
        row = {column: str(values[column] or "") for column in CSV_COLUMNS}
        row["approved_by"] = "; ".join(f"{approval.name} ({approval.role})" for approval in response.approved_by)
        row["remarks"] = "; ".join(response.remarks)
        yield row
