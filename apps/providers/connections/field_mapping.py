"""Previews a connection's field mapping on a sample body. Nothing is stored and no alert is raised."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from apps.accounts.permissions import Actor
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.providers import permissions, registry
from apps.providers.connections import validate, webhooks
from apps.providers.models import Connection, Receipt
from rollback_portal.sdk.capabilities.field_mapping import MappingResult, SupportsFieldMapping


@dataclass(frozen=True)
class MappingPreview:
    """What a sample would produce, and the path and value of its fields."""

    result: MappingResult
    fields: Sequence[tuple[str, str]]


def has_field_mapping(connection: Connection) -> bool:
    return isinstance(registry.get_provider(connection.provider), SupportsFieldMapping)


def require_field_mapping(connection: Connection) -> SupportsFieldMapping:
    """Return the connection's provider. Raises ApplicationError if it has a fixed format."""
    provider = registry.get_provider(connection.provider)
    if not isinstance(provider, SupportsFieldMapping):
        raise ApplicationError(f"{provider.name} connections have no field mapping.", code="no_field_mapping")
    return provider


def find_last_delivery(connection: Connection) -> Receipt | None:
    """Return the latest authenticated delivery, whether or not it was accepted."""
    return connection.receipts.order_by("-received_at").first()


def preview(
    connection: Connection, *, by: Actor, settings: Mapping[str, object] | None = None, sample: bytes | None = None
) -> MappingPreview:
    """Preview the alerts that the field mapping in `settings` extracts from the webhook body `sample`.

    They default to the saved settings and the last delivery. Only administrators may preview, because a delivery can
    contain sensitive data. Raises ForbiddenError, InvalidInputError or ApplicationError.
    """
    permissions.may_connect(by).raise_if_denied()
    mapper = require_field_mapping(connection)
    declared_settings = registry.get_provider(connection.provider).settings
    raw_settings = connection.settings if settings is None else settings
    settings = validate.clean_fields(declared_settings, raw_settings, "settings")

    if sample is None:
        receipt = find_last_delivery(connection)
        if receipt is None:
            raise InvalidInputError("This connection has no delivery yet. Provide a sample.", field="sample")
        sample = bytes(receipt.body)
    scheme = webhooks.get_scheme_or_fallback(connection.provider)
    try:
        payload = webhooks.parse_payload(scheme, headers={}, body=sample)
    except webhooks.InvalidPayloadError as error:
        raise InvalidInputError(str(error), field="sample") from None
    return MappingPreview(mapper.map_payload(payload, settings), mapper.list_fields(payload))
