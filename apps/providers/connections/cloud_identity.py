"""How an organisation appears to cloud providers, and whether it may use the portal's own cloud identity."""

from __future__ import annotations

import os
from dataclasses import replace
from uuid import UUID

from apps.accounts.models import Organisation
from rollback_portal.sdk.contract import ConnectionConfig


def get_external_id(organisation_id: UUID) -> str:
    """Return the external ID for the trust policies of an organisation's roles. It is unique, but not a secret."""
    return f"rollback-portal-{organisation_id}"


def may_use_portal_identity(organisation_id: UUID) -> bool:
    """Return True if the operator has named the organisation. Runs a query only if any organisation is named."""
    #: CLOUD_IDENTITY_ORGANISATIONS [providers]: Slugs of the organisations that may use the portal's own cloud
    #: identity. They can then assume every role that trusts it.
    slugs = os.environ.get("CLOUD_IDENTITY_ORGANISATIONS", "").replace(",", " ").split()
    return bool(slugs) and Organisation.objects.filter(pk=organisation_id, slug__in=slugs).exists()


def add_identity(access: ConnectionConfig, organisation_id: UUID) -> ConnectionConfig:
    """Return the configuration with the organisation's external ID and its permission to use the portal's identity."""
    return replace(
        access,
        external_id=get_external_id(organisation_id),
        may_use_portal_identity=may_use_portal_identity(organisation_id),
    )
