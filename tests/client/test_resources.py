"""The client's types name only fields that the OpenAPI document describes."""

import pytest

from apps.portal.api.root import api
from rollback_portal.client import resources
from rollback_portal.client.rollbacks import RecoveryOption

SCHEMA_BY_TYPE = {
    resources.ApprovalRequest: "ApprovalRequestResponse",
    resources.Approvals: "ApprovalStatus",
    resources.Deployment: "DeploymentResponse",
    resources.GroupMember: "RollbackGroupMember",
    resources.Incident: "IncidentResponse",
    resources.Rollback: "RollbackResponse",
    resources.RollbackGroup: "RollbackGroupResponse",
    resources.Step: "RollbackStep",
    RecoveryOption: "AdviceOption",
}


@pytest.mark.parametrize(("client_type", "schema_name"), SCHEMA_BY_TYPE.items())
def test_client_reads_only_documented_fields(client_type: type, schema_name: str) -> None:
    schema = api.get_openapi_schema()["components"]["schemas"][schema_name]
    assert client_type.__annotations__.keys() <= schema["properties"].keys()
