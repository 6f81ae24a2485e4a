"""REST API for an environment's schema compatibility and its exemptions."""

from __future__ import annotations

from datetime import datetime
from typing import Literal, Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts.dual_control import PendingChange
from apps.databases import exemptions
from apps.databases.evidence import Database
from apps.databases.migration_exemptions import has_lapsed
from apps.databases.models import MAX_REASON_LENGTH, ExemptionKind, SchemaExemption
from apps.deployments.api import get_environment_or_404
from apps.deployments.models import Deployment, Environment
from apps.deployments.permissions import may_see_releases
from apps.releases.targets import get_by_identifier
from apps.rollbacks.advice.schema_report import build_report
from apps.rollbacks.api.schemas.base import AliasedSchema, Verbatim
from apps.rollbacks.planning.plan_types import SchemaVerdictSpec
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["rollbacks"], by_alias=True)
SCHEMA_PATH = "/services/{slug}/environments/{name}/schema"
TARGET_DESCRIPTION = "A deployment's ID, reference or version."


class SchemaQuery(rest_api.Body):
    """The release to assess."""

    target: str = Field("", max_length=500, description=f"{TARGET_DESCRIPTION} Defaults to the rollback target.")


class NewSchemaExemption(rest_api.Body):
    """A statement about the environment's code or database."""

    kind: Literal[
        "unused_object", "no_startup_migrations", "no_database", "migration_reversed", "migration_misreported"
    ]
    object: str = Field("", max_length=1000, description="For `unused_object`: one of a change's `affected_objects`.")
    migration: str = Field("", max_length=200, description="For a `migration_*` kind: the ID that was reported.")
    target: str = Field("", max_length=500, description=f"{TARGET_DESCRIPTION} Omit it to cover every release.")
    reason: str = Field(min_length=1, max_length=MAX_REASON_LENGTH)


class SchemaExemptionResponse(rest_api.ResponseSchema):
    """A recorded exemption."""

    id: UUID
    kind: str
    object: str
    migration: str
    target: UUID | None = Field(description="The deployment's ID, or null for every release.")
    statement: str
    reason: str
    created_by: str
    created_at: datetime
    has_lapsed: bool = Field(description="If true, its migration was deployed or reported again, so it has no effect.")
    needs_confirmation: bool = Field(description="If true, it does not affect plans. Record it again to confirm it.")

    @classmethod
    def from_model(cls, exemption: SchemaExemption) -> Self:
        return cls.from_row(
            exemption,
            object=exemption.object_key,
            target=exemption.deployment_id,
            created_by=exemption.created_by.name,
            has_lapsed=has_lapsed(exemption),
        )


class SchemaDatabase(rest_api.ResponseSchema):
    """A database whose catalogue is read."""

    connection: str
    name: str = Field(description="`SERVICE:NAME` in a Compose project, and otherwise the connection's name.")
    engine: str | None = Field(description="`postgres`, `sqlite` or `mysql`, which includes MariaDB.")
    read_at: datetime | None
    error: str = Field(description="Why the latest read failed, or empty.")

    @classmethod
    def from_database(cls, database: Database) -> Self:
        return cls.from_row(database, connection=database.connection.name)


class SchemaPendingUndo(rest_api.ResponseSchema):
    """The SQL that undoes the repairs in effect in one database. A part that does not apply is empty."""

    connection: str
    history_sql: str = Field(description="Restores the migration history. Run it just before the next deployment.")
    backfill_sql: str = Field(description="Finds and fills the rows that have NULL. Replace its `<value>`.")
    undo_sql: str = Field(description="Restores the required columns. Run it once the fix is live.")


class SchemaCompatibilityResponse(AliasedSchema):
    """Whether a target can run against the present schema."""

    target: UUID | None = Field(description="The deployment's ID, or null if there is no earlier release.")
    schema_verdict: Verbatim[SchemaVerdictSpec] | None = Field(
        serialization_alias="schema", description="As in a rollback, but with every change."
    )
    repair_blocker: str = Field(description="Why a plan cannot run `schema.repair`, or empty.")
    pending_undos: list[SchemaPendingUndo]
    databases: list[SchemaDatabase]
    exemptions: list[SchemaExemptionResponse]
    html_url: str


@router.get(SCHEMA_PATH, response=SchemaCompatibilityResponse, summary="Get a target's schema compatibility")
def get_schema_compatibility(
    request: Request, slug: str, name: str, query: Query[SchemaQuery]
) -> SchemaCompatibilityResponse:
    """Uses stored snapshots. To read the database again, request a readiness check."""
    environment = get_environment_or_404(request, slug, name)
    may_see_releases(request.actor, environment).raise_if_denied()
    report = build_report(environment, _find_target(environment, query.target))
    path = reverse("schema:detail", args=[environment.service.slug, environment.name])
    return SchemaCompatibilityResponse(
        target=report.target.pk if report.target else None,
        schema_verdict=report.verdict.as_json(max_changes=None) if report.verdict else None,
        repair_blocker=report.repair_blocker,
        pending_undos=[SchemaPendingUndo.model_validate(undo) for undo in report.pending_undos],
        databases=[SchemaDatabase.from_database(database) for database in report.databases],
        exemptions=[SchemaExemptionResponse.from_model(exemption) for exemption in report.exemptions],
        html_url=settings.BASE_URL + path,
    )


@router.post(
    f"{SCHEMA_PATH}/exemptions",
    response={201: SchemaExemptionResponse, 202: rest_api.PendingChangesResponse},
    summary="Record a schema exemption",
)
@rest_api.idempotent
def create_schema_exemption(request: Request, slug: str, name: str, body: NewSchemaExemption) -> Status:
    """Returns 202 until a second user approves it. Existing plans do not change."""
    rest_api.require_scope(request, rest_api.WRITE)
    environment = get_environment_or_404(request, slug, name)
    person = rest_api.require_person(request)
    exemptions.may_manage_exemptions(person, environment).raise_if_denied()
    target = _find_target(environment, body.target)
    exemption_request = exemptions.ExemptionRequest(
        ExemptionKind(body.kind), body.reason, body.object, target, body.migration.strip()
    )
    result = exemptions.record_exemption(environment, exemption_request, by=person)
    if isinstance(result, PendingChange):
        pending_change = rest_api.PendingChangeSummary(
            title=result.title, approvers=result.approvers, html_url=result.url
        )
        return Status(202, rest_api.PendingChangesResponse(waits_for=[pending_change]))
    return Status(201, SchemaExemptionResponse.from_model(result))


@router.delete("/schema-exemptions/{id}", response={204: None}, summary="Revoke a schema exemption")
def delete_schema_exemption(request: Request, id: str) -> Status:
    """Takes effect immediately for new plans."""
    rest_api.require_scope(request, rest_api.WRITE)
    exemption = rest_api.get_or_404(SchemaExemption, request, pk=id)
    exemptions.revoke_exemption(exemption, by=rest_api.require_person(request))
    return Status(204, None)


def _find_target(environment: Environment, identifier: str) -> Deployment | None:
    return get_by_identifier(environment, identifier.strip(), query_host=False) if identifier else None
