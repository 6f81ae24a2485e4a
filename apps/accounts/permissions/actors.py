"""Types for the actor of an operation. Annotate `by` with the narrowest type that its callers pass."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias
from uuid import UUID

from apps.accounts.models import Person
from apps.timeline.audit_log import System


@dataclass(frozen=True)
class ServiceAccount:
    """The actor of a service token. It can report, but never propose, approve or administer."""

    name: str
    organisation_id: UUID
    permission_codes: frozenset[str]
    pk: None = None
    active: bool = True


class ScimActor(System):
    """The identity provider. Unlike SYSTEM, it is not exempt from dual control."""

    name = "SCIM provisioning"  # stored with audit events, and used to find them


SCIM = ScimActor()

Principal: TypeAlias = Person | ServiceAccount  # an authenticated caller, which belongs to an organisation
Actor: TypeAlias = Principal | System
