"""Intentional incompatibilities with released versions, each with its reason."""

from collections.abc import Iterable

# These fields always accepted a fixed set of values. The OpenAPI document now declares it as an enum.
DOCUMENTED_ENUMS = (
    "POST /api/v1/tokens body.scopes[]",
    "POST /api/v1/roles body.rights[]",
    "PATCH /api/v1/roles/{slug} body.rights[]",
    "PUT /api/v1/roles/{slug}/grants body.rights[]",
    "POST /api/v1/approvals/{id}/votes body.decision",
    "POST /api/v1/rules body.kinds[]",
    "POST /api/v1/rules/{id}/changes body.kinds[]",
    "GET /api/v1/authority query kind",
    "POST /api/v1/incidents body.severity",
    "POST /api/v1/incidents/{id}/decisions body.way",
    "POST /api/v1/checklist-items/{id}/ticks body.result",
    "POST /api/v1/rollbacks/{id}/approvals body.decision",
    "POST /api/v1/watches body.severity",
    "POST /api/v1/alert-rules body.severity",
    "POST /api/v1/incidents/{id}/updates body.audience",
    "PUT /api/v1/loudness body.everybody[]",
    "PUT /api/v1/loudness body.present[]",
    "POST /api/v1/incidents/{id}/links body.audience",
    "POST /api/v1/routes body.audience",
    "POST /api/v1/routes body.moment",
    "POST /api/v1/drills/{id}/outcome body.outcome",
)
# Any string was accepted as an environment kind, so a misspelt `production` had none of its safeguards.
ENVIRONMENT_KINDS = (
    "POST /api/v1/services/{slug}/environments body.kind",
    "POST /api/v1/rules body.environment_kinds[]",
    "POST /api/v1/rules/{id}/changes body.environment_kinds[]",
)
# Two request bodies shared a class name, so these operations were documented with another operation's body.
MISDOCUMENTED_BODIES = (
    "PATCH /api/v1/incidents/{id} body.text is no longer accepted",
    "PUT /api/v1/business-days body.name is no longer accepted",
    *(
        f"POST /api/v1/deployments/{{id}}/{action} body.{change}"
        for action in ("status", "verdict")
        for change in ("good is now required", "reason is now required", "right is no longer accepted")
    ),
    *(
        f"POST /api/v1/{resource}/{{id}}/{action} body.reason has maxLength 1000, was none"
        for resource in ("rollbacks", "rollback-groups")
        for action in ("cancellation", "pause", "resume")
    ),
    *(
        f"POST /api/v1/playbooks/documents/{{id}}/corrections body.{change}"
        for change in ("line is now required", "treat_as is now required", "text is no longer accepted")
    ),
)

ACCEPTED_CHANGES: dict[str, str] = {  # the change as a test reports it: the reason
    **{f"{field} is now an enum": "other values were always rejected" for field in DOCUMENTED_ENUMS},
    **{f"{field} is now an enum": "an unknown kind bypassed the production safeguards" for field in ENVIRONMENT_KINDS},
    **dict.fromkeys(MISDOCUMENTED_BODIES, "the operation is unchanged; its documentation was wrong"),
    "/deployments/<>/rollbacks/ detection:create_failure_rollback was removed": "no page posted to it",
    "event_handlers: announce failed verifications was removed": "the response loop finds them from stored state",
    "event_handlers: announce stuck rollouts was removed": "the response loop finds them from stored state",
    "event_handlers: apply update deadlines was removed": "chat steps no longer set the update deadline",
}


def list_unaccepted(changes: Iterable[str]) -> list[str]:
    """Return the breaking changes that have no documented reason."""
    return [change for change in changes if not ACCEPTED_CHANGES.get(change)]
