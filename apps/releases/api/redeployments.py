"""REST API for redeployment after a rollback."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Self
from uuid import UUID

from ninja import Query, Router, Status
from pydantic import Field

from apps.approvals.models import ApprovalRequest
from apps.approvals.rules import may_self_approve
from apps.deployments import permissions
from apps.deployments.api import get_environment_or_404
from apps.releases.gate import redeployment
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["deployments"])
REDEPLOYMENTS_PATH = "/services/{slug}/environments/{name}/redeployments"


class NewRedeployment(rest_api.Body):
    """The version to redeploy, the root cause, and evidence of the fix."""

    version: str
    root_cause: str
    evidence: str


class RedeploymentResponse(rest_api.ResponseSchema):
    """A request to redeploy a version after a rollback."""

    approval: UUID
    version: str
    root_cause: str
    evidence: str
    state: str = Field(description="The state of the approval request.")
    requester: str = Field(description="The requester's email address.")
    requested_at: datetime
    expires_at: datetime

    @classmethod
    def from_model(cls, approval_request: ApprovalRequest, details: Mapping[str, str]) -> Self:
        return cls.from_row(
            approval_request,
            approval=approval_request.pk,
            version=details["version"],
            root_cause=details["root_cause"],
            evidence=details["evidence"],
            requester=approval_request.requester.email,
        )


@router.get(REDEPLOYMENTS_PATH, response=rest_api.Page[RedeploymentResponse], summary="List redeployment requests")
def list_redeployments(
    request: Request, slug: str, name: str, listing: Query[rest_api.Listing]
) -> rest_api.Page[RedeploymentResponse]:
    """Newest first, since the rollback that pinned the environment to a version. Empty if it is not pinned."""
    permissions.may_see_freezes(request.actor).raise_if_denied()
    environment = get_environment_or_404(request, slug, name)
    details_by_request = dict(redeployment.list_requests(environment))

    def render(approval_request: ApprovalRequest) -> RedeploymentResponse:
        return RedeploymentResponse.from_model(approval_request, details_by_request[approval_request])

    return rest_api.paginate_list(request, list(details_by_request), render=render)


@router.post(
    REDEPLOYMENTS_PATH, response={202: RedeploymentResponse}, summary="Request a redeployment after a rollback"
)
@rest_api.idempotent
def create_redeployment(request: Request, slug: str, name: str, body: NewRedeployment) -> Status[RedeploymentResponse]:
    """Returns 202 with `approval`. `/gate` rejects the version until that request is granted.

    Self-approval grants it immediately, which also needs the `approve` scope.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    environment = get_environment_or_404(request, slug, name)
    person = rest_api.require_person(request)
    if may_self_approve(person):
        rest_api.require_scope(request, rest_api.APPROVE)
    approval_request = redeployment.request_redeployment(
        environment,
        by=person,
        version=body.version,
        root_cause=body.root_cause,
        evidence=body.evidence,
    )
    return Status(202, RedeploymentResponse.from_model(approval_request, body.model_dump()))
