"""Sets the environment in which a release must be verified before it may be deployed to another."""

from __future__ import annotations

from uuid import UUID

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment

SETTING = "requires_verification_in"


def set_requirement(environment: Environment, source: Environment | None) -> list[str]:
    """Set the environment in which releases must be verified first, or None for none. Return the change descriptions.

    The caller has checked the permission. For an existing environment, it holds the organisation's lock, which
    serializes the check for cycles. Raises InvalidInputError.
    """
    source_id = source.pk if source else None
    if environment.requires_verification_in_id == source_id:
        return []
    if source:
        _validate_source(environment, source)
    environment.requires_verification_in = source
    environment.save(update_fields=[SETTING])
    # The audit event is shown to users who may see only this environment, so it does not name the other one.
    state = "required" if source else "no longer required"
    return [f"verification in another environment {state}"]


def _validate_source(environment: Environment, source: Environment) -> None:
    """Raise InvalidInputError unless `source` is another active environment of the service and creates no cycle."""
    environments = Environment.objects.filter(service=environment.service_id).in_bulk()
    if source.pk not in environments or source.pk == environment.pk:
        raise InvalidInputError("Select another environment of this service.", field=SETTING)
    if environments[source.pk].archived_at:
        raise InvalidInputError(f"{source.name} is archived. Restore it, or select another environment.", field=SETTING)

    # Follow the chain of requirements. Removing each visited environment guarantees that the loop ends.
    upstream_id: UUID | None = source.pk
    while upstream_id in environments:
        upstream = environments.pop(upstream_id)
        upstream_id = upstream.requires_verification_in_id
        if upstream_id == environment.pk:
            raise InvalidInputError(
                f"{source.name} already waits for {environment.name}, directly or through another environment, so no "
                "release could reach either. Remove that rule first.",
                code="cycle",
                field=SETTING,
            )
