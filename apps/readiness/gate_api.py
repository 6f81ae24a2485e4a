"""REST API for the deploy gate."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from ninja import Query, Router
from pydantic import Field

from apps.accounts.permissions import get_internal_visibility
from apps.communications import token_expiry
from apps.core.parsing.text import clean_name, clean_text
from apps.databases.schedule import watch_for_migrations
from apps.deployments import permissions, validation
from apps.deployments.api import get_environment_or_404
from apps.deployments.services import resolve_environment, resolve_service
from apps.readiness import deploy_gate, fix_naming
from apps.releases.gate import IdentificationState, Requirement, RequirementState
from apps.releases.identity import add_digest
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["deployments"])


class GateQuery(rest_api.Body):
    """The version that a deploy pipeline wants to release, and its target."""

    service: str
    environment: str
    version: str = Field(
        min_length=1, max_length=500, description="A version, Git tag, commit hash, image reference or image digest."
    )
    commit: str = Field("", max_length=64, description="Commit to deploy. Distinguishes releases that share a version.")
    image_digest: str = Field("", max_length=500, description="Image to deploy. Distinguishes builds of one commit.")


class GateRelease(rest_api.ResponseSchema):
    """The release that the gate checked."""

    id: UUID
    version: str
    commit: str
    image_digest: str


class RequiredVerification(rest_api.ResponseSchema):
    """Whether the release satisfies the environment's `requires_verification_in`."""

    environment: str | None = Field(description="Null if you may not see that environment.")
    state: RequirementState = Field(description="Only `verified` and `exempt` pass.")

    @classmethod
    def from_requirement(cls, requirement: Requirement) -> Self:
        return cls(environment=requirement.source_name or None, state=requirement.state)


class GateRollbackReadiness(rest_api.ResponseSchema):
    """Whether the release could be rolled back once it is live."""

    state: str = Field(description="`ready`, `at_risk`, `not_ready` or `unknown`.")
    target_version: str | None = Field(
        description="The release that it would be rolled back to. Null if there is none."
    )
    overridden_until: datetime | None = Field(description="Set if an override keeps readiness from blocking it.")


class GateResponse(rest_api.ResponseSchema):
    """Whether a version may be deployed."""

    passes: bool = Field(serialization_alias="pass")
    reasons: list[str]
    warnings: list[str] = Field(description="They do not affect `pass`.")
    identified: bool = Field(description="Whether the name identifies one known release. A new release passes without.")
    identification: IdentificationState
    release: GateRelease | None
    required_verification: RequiredVerification | None = Field(description="Null if the environment has no such rule.")
    rollback_readiness: GateRollbackReadiness | None = Field(description="Null if the environment is archived.")
    awaits_fix_for: str | None = Field(description="The rollback that blocks the release until someone names its fix.")


class NewFix(rest_api.Body):
    """The rollback whose fault is fixed, and the release that has the fix."""

    rollback: str = Field(max_length=20, description="The gate's `awaits_fix_for`, such as RB-7, or its group's CR-2.")
    version: str = Field("", max_length=500, description="If it is not a new release, nothing is lifted.")
    commit: str = Field("", max_length=64)
    image_digest: str = Field("", max_length=500)


class FixResponse(rest_api.ResponseSchema):
    """Whether naming the fix lifted a block."""

    lifted: bool
    detail: str


@router.get("/gate", response=GateResponse, by_alias=True, summary="Check the deploy gate")
def ask_gate(request: Request, query: Query[GateQuery]) -> GateResponse:
    """For deploy pipelines. Returns `pass`, every reason that blocks the release, and whether it was identified."""
    service = resolve_service(request, query.service)
    environment = resolve_environment(request, service, query.environment)
    permissions.may_see_releases(request.actor, environment).raise_if_denied()
    release_visibility = permissions.get_release_visibility(request.actor)

    version = clean_name(query.version, "version", limit=500)
    commit = clean_text(query.commit, "commit", limit=64, required=False)
    release_name = add_digest(version, validation.clean_image_digest(query.image_digest))  # such as "v2@sha256:…"
    result = deploy_gate.evaluate_gate(
        service, environment, release_name, commit, release_visibility, get_internal_visibility(request.actor)
    )
    if result.passes:
        watch_for_migrations(environment)

    assert result.identification is not None
    release = result.identification.release
    return GateResponse(
        passes=result.passes,
        reasons=list(result.reasons),
        warnings=[*result.warnings, *token_expiry.list_gate_warnings(request.token)],
        identified=release is not None,
        identification=result.identification.state,
        release=GateRelease.model_validate(release) if release else None,
        required_verification=RequiredVerification.from_requirement(result.requirement) if result.requirement else None,
        rollback_readiness=GateRollbackReadiness.model_validate(result.rollback) if result.rollback else None,
        awaits_fix_for=result.fix_block.reference if result.fix_block else None,
    )


@router.post("/services/{slug}/environments/{name}/fixes", response=FixResponse, summary="Name the fix for a rollback")
@rest_api.idempotent
def name_fix(request: Request, slug: str, name: str, body: NewFix) -> FixResponse:
    """Lifts the deploy gate's block if `rollback` is the environment's latest that awaits a fix, and otherwise nothing.

    Requires the `write` scope, and accepts a service token. It does not replace a redeployment approval.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    environment = get_environment_or_404(request, slug, name)
    commit = clean_text(body.commit, "commit", limit=64, required=False)
    digest = validation.clean_image_digest(body.image_digest)
    version = clean_name(body.version, "version", limit=500) if body.version else commit
    release_name = add_digest(version, digest) if version else digest
    result = fix_naming.name_fix(
        environment, by=request.actor, rollback=body.rollback, version=release_name, commit=commit
    )
    return FixResponse.model_validate(result)
