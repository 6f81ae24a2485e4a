"""Who approved a run, for the rollback log, the change report and the post-mortem."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from uuid import UUID

from apps.approvals.models import ApprovalRequest, ApprovalState, Vote
from apps.rollbacks.models import Rollback, Step


@dataclass(frozen=True)
class RunApproval:
    """A granted request and its approving votes, oldest first. Those of a pre-approved run were cast in advance."""

    request: ApprovalRequest
    votes: list[Vote]


def load_approvals(runs: Collection[Rollback]) -> dict[UUID, list[RunApproval]]:
    """Return the approvals of each approved run by its ID: of its start, then of its steps. Uses three queries.

    A step's approvals include those to skip, resend or resume it. A request without approving votes is left out.
    Load the runs with their `approval_request`.
    """
    steps = Step.objects.filter(rollback__in=[run.pk for run in runs]).values_list("pk", "rollback")
    run_ids_by_step = {str(step_id): run_id for step_id, run_id in steps}
    step_requests = ApprovalRequest.objects.filter(state=ApprovalState.GRANTED, subject_id__in=run_ids_by_step)
    requests = [(run.pk, run.approval_request) for run in runs]
    requests += [(run_ids_by_step[request.subject_id], request) for request in step_requests.order_by("decided_at")]

    source_ids = {request.pk: request.pre_approval_id or request.pk for _, request in requests}
    votes = Vote.objects.filter(approval_request__in=source_ids.values(), decision="approve").select_related("person")
    votes_by_source = defaultdict(list)
    for vote in votes.only("approval_request", "role", "cast_at", "person__name").order_by("cast_at"):
        votes_by_source[vote.approval_request_id].append(vote)

    approvals: dict[UUID, list[RunApproval]] = {run.pk: [] for run in runs}
    for run_id, request in requests:
        if request_votes := votes_by_source[source_ids[request.pk]]:
            approvals[run_id].append(RunApproval(request, request_votes))
    return approvals


def list_first_votes(approvals: Iterable[RunApproval]) -> list[Vote]:
    """Return each approver's first vote, so that no one is listed twice."""
    votes_by_person: dict[UUID, Vote] = {}
    for approval in approvals:
        for vote in approval.votes:
            votes_by_person.setdefault(vote.person_id, vote)
    return list(votes_by_person.values())
