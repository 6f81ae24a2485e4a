"""Records and revokes schema exemptions.

An exemption can remove a loss from later plans, and with it an approver or the bar on automatic rollbacks. It therefore
needs a second user's approval. Stored plans do not change, but revoking one can outdate those that relied on it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet

from apps.accounts.dual_control import PendingChange, SensitiveChange, request_second_approval
from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE_DESTRUCTION, PROPOSE
from apps.accounts.permissions import Actor, may
from apps.core.exceptions import ApplicationError, InvalidInputError, PermissionResult, deny
from apps.databases import events
from apps.databases.evidence import list_databases
from apps.databases.migration_exemptions import fetch_last_report_time
from apps.databases.models import (
    MAX_REASON_LENGTH,
    MIGRATION_EXEMPTION_KINDS,
    ExemptionKind,
    SchemaBaseline,
    SchemaComparison,
    SchemaExemption,
)
from apps.databases.sources import DATABASE_ROLES, get_bindings
from apps.deployments.models import Deployment, Environment
from apps.deployments.permissions import may_see_releases
from apps.deployments.services import lock_environment, require_active, resolve_deployment_id
from apps.timeline.audit_log import record_event

EXEMPTION_CHANGE_KIND = "schema.exemption"


@dataclass(frozen=True)
class ExemptionRequest:
    """What a user wants to record. Without a `deployment`, it applies to every release."""

    kind: ExemptionKind
    reason: str
    object_key: str = ""
    deployment: Deployment | None = None
    migration: str = ""


def may_manage_exemptions(person: Actor, environment: Environment) -> PermissionResult:
    """Users who may propose a rollback in the environment and see its releases may record and revoke exemptions."""
    if not isinstance(person, Person):
        return deny("Only a user can record or revoke a schema exemption. Use a personal token.")
    return may(person, PROPOSE, environment) and may_see_releases(person, environment)


def find_no_database_record(environment_id: UUID) -> SchemaExemption | None:
    """Return the record that there is no database, unless a database has been seen since. It may need confirmation."""
    record = _get_valid_exemptions(environment_id).filter(kind=ExemptionKind.NO_DATABASE).first()
    return None if record is None or has_database_connection(record.environment) else record


def is_confirmed_without_database(environment_id: UUID) -> bool:
    record = find_no_database_record(environment_id)
    return record is not None and not record.needs_confirmation


def _get_valid_exemptions(environment_id: UUID) -> QuerySet[SchemaExemption]:
    """Return the exemptions, except a claim of "no database" that a schema read or a release's migration followed."""
    baselines = SchemaBaseline.objects.filter(environment=environment_id, taken_at__gt=OuterRef("created_at"))
    releases = Deployment.objects.filter(environment=environment_id, created_at__gt=OuterRef("created_at"))
    is_contradicted = Exists(baselines) | Exists(releases.exclude(migrations=[]))
    exemptions = SchemaExemption.objects.filter(environment=environment_id)
    return exemptions.exclude(is_contradicted, kind=ExemptionKind.NO_DATABASE)


def has_database_connection(environment: Environment) -> bool:
    """Return True if a connection of any provider fills a database role, or the host offers a database."""
    is_readable = Q(pk__in=get_bindings().filter(environment=environment))
    return environment.connections.filter(Q(role__in=DATABASE_ROLES) | is_readable).exists()


@transaction.atomic
def record_exemption(
    environment: Environment, request: ExemptionRequest, *, by: Actor
) -> SchemaExemption | PendingChange:
    """Record the exemption, or return the change that awaits a second approver. Idempotent.

    Raises ForbiddenError, InvalidInputError or ApplicationError.
    """
    exemption = _build_exemption(environment, request, by)
    existing = _find_existing(exemption)
    if existing and not existing.needs_confirmation:
        return existing
    _require_applicable(exemption)
    return request_second_approval(_build_change(exemption), by=by) or _save(exemption, existing)


def apply_approved_exemption(by: Person, payload: Mapping[str, Any]) -> None:
    """Record an exemption after a second user has approved it."""
    environment = Environment.objects.get(pk=payload["environment"], organisation_id=by.organisation_id)
    deployment = None
    if payload["deployment"]:
        deployment = environment.deployments.get(pk=resolve_deployment_id(payload["deployment"]))
    kind, migration = ExemptionKind(payload["kind"]), payload.get("migration", "")
    request = ExemptionRequest(kind, payload["reason"], payload["object_key"], deployment, migration)
    exemption = _build_exemption(environment, request, by)
    if exemption.last_reported_at and exemption.last_reported_at > datetime.fromisoformat(payload["last_reported_at"]):
        raise ApplicationError(
            f"Migration {migration} was deployed or reported again after this request. Nothing was changed. Reject "
            "the request, and record the exemption again if it still holds.",
            code="migration_reported_again",
        )
    if exemption.kind == ExemptionKind.NO_DATABASE:  # one may have been connected while the request was pending
        _require_applicable(exemption)
    existing = _find_existing(exemption)
    if existing is None or existing.needs_confirmation:
        _save(exemption, existing)


@transaction.atomic
def revoke_exemption(exemption: SchemaExemption, *, by: Actor) -> None:
    """Delete the exemption. That only makes later plans stricter, so it needs no second approver. Idempotent."""
    environment = lock_environment(exemption.environment)
    may_manage_exemptions(by, environment).raise_if_denied()
    deleted_count, _ = SchemaExemption.objects.filter(pk=exemption.pk).delete()
    if deleted_count:
        record_event(events.EXEMPTION_REVOKED, environment, by=by, **_get_event_details(exemption))


def _build_exemption(environment: Environment, request: ExemptionRequest, by: Actor) -> SchemaExemption:
    """Lock the environment, check the permission and the input, and return an unsaved exemption."""
    environment = lock_environment(environment)
    may_manage_exemptions(by, environment).raise_if_denied()
    assert isinstance(by, Person)
    require_active(environment)
    reason = " ".join(request.reason.split())
    if not 0 < len(reason) <= MAX_REASON_LENGTH:
        raise InvalidInputError(f"Enter a reason of at most {MAX_REASON_LENGTH} characters.", field="reason")
    needs_object = request.kind == ExemptionKind.UNUSED_OBJECT
    has_object = bool(request.object_key)
    if needs_object != has_object:
        raise InvalidInputError("Name an object if, and only if, the kind is unused_object.", field="object")
    if (request.kind in MIGRATION_EXEMPTION_KINDS) != bool(request.migration):
        raise InvalidInputError(
            "Name a migration if, and only if, the kind is migration_reversed or migration_misreported.",
            field="migration",
        )
    if request.deployment and (request.migration or request.kind == ExemptionKind.NO_DATABASE):
        raise InvalidInputError("This kind applies to the whole environment. Omit the target.", field="target")
    exemption = SchemaExemption(
        organisation_id=environment.organisation_id,
        environment=environment,
        kind=request.kind,
        object_key=request.object_key,
        migration=request.migration,
        deployment=request.deployment,
        reason=reason,
        created_by=by,
    )
    if request.migration:
        exemption.last_reported_at = fetch_last_report_time(exemption)
        if exemption.last_reported_at is None:
            raise InvalidInputError(
                f"No deployment in {environment} reports this migration as destructive. Use the ID that was reported.",
                code="unknown_reference",
                field="migration",
            )
    return exemption


def _find_existing(exemption: SchemaExemption) -> SchemaExemption | None:
    exemptions = _get_valid_exemptions(exemption.environment_id)
    return exemptions.filter(
        kind=exemption.kind,
        object_key=exemption.object_key,
        deployment=exemption.deployment,
        migration=exemption.migration,
        last_reported_at=exemption.last_reported_at,
    ).first()


def _require_applicable(exemption: SchemaExemption) -> None:
    environment = exemption.environment
    if exemption.kind == ExemptionKind.NO_DATABASE and has_database_connection(environment):
        raise ApplicationError(
            f"{environment} has a database. Nothing was changed. First remove its connection from the environment, "
            "or run the runner's installer with --no-read-schema.",
            code="has_database",
        )
    if exemption.object_key and not _is_affected(environment, exemption.object_key):
        raise InvalidInputError(
            "No schema change affects this object. Use one of a change's affected objects, such as "
            "column:public.orders.note.",
            code="unknown_reference",
            field="object",
        )


def _is_affected(environment: Environment, object_key: str) -> bool:
    present_ids = [database.snapshot_id for database in list_databases(environment.pk) if database.snapshot_id]
    comparisons = SchemaComparison.objects.filter(present__in=present_ids)
    return comparisons.filter(changes__contains=[{"affected_keys": [object_key]}]).exists()


def _build_change(exemption: SchemaExemption) -> SensitiveChange:
    """Describe the exemption as a change for a second user to approve."""
    environment = exemption.environment
    scope = "that release" if exemption.deployment else "any release"
    effect = f"Rollbacks to {scope} will no longer need this risk accepted."
    if exemption.kind == ExemptionKind.NO_DATABASE:
        effect = "Unreported migrations will no longer be a warning in plans, or stop an automatic rollback."
    arguments = {
        "environment": str(environment.pk),
        "kind": str(exemption.kind),
        "object_key": exemption.object_key,
        "deployment": str(exemption.deployment_id or ""),
        "reason": exemption.reason,
    }
    if exemption.last_reported_at:
        arguments |= {"migration": exemption.migration, "last_reported_at": exemption.last_reported_at.isoformat()}
    return SensitiveChange(
        action=EXEMPTION_CHANGE_KIND,
        subject=environment,
        title=f"Record for {environment} that {exemption.statement}",
        arguments=arguments,
        affected_permissions=frozenset({APPROVE_DESTRUCTION}),
        detail=f"{effect} Reason: {exemption.reason}",
    )


def _save(exemption: SchemaExemption, unconfirmed: SchemaExemption | None) -> SchemaExemption:
    """Store the exemption, or confirm the earlier record of it."""
    stored = unconfirmed or exemption
    stored.was_approval_checked = True
    stored.save()
    details = _get_event_details(exemption)
    record_event(events.EXEMPTION_RECORDED, exemption.environment, by=exemption.created_by, **details)
    return stored


def _get_event_details(exemption: SchemaExemption) -> dict[str, Any]:
    environment = exemption.environment
    return {
        "service": environment.service.name,
        "environment": environment.name,
        "statement": exemption.statement,
        "reason": exemption.reason,
    }
