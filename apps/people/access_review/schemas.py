"""Response schemas for access reviews."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from pydantic import AliasChoices, Field

from apps.accounts.models import AccessReview
from apps.people.access_review.listing import AccessEntry
from apps.web import rest_api


class AccessReviewToken(rest_api.ResponseSchema):
    """An active personal token."""

    id: UUID
    name: str
    scopes: list[str]
    created_at: rest_api.PreciseTimestamp
    last_used_at: rest_api.PreciseTimestamp | None
    expires_at: rest_api.PreciseTimestamp | None


class AccessReviewPermission(rest_api.ResponseSchema):
    """A permission in one service or environment."""

    scope: str = Field(
        validation_alias=AliasChoices("scope", "place"),
        description="The service's slug, followed by a space and the environment's name if it has one.",
    )
    permission: str = Field(validation_alias=AliasChoices("permission", "right"), description="The permission.")


# Confirmed reviews store this as JSON, so a new field needs a default. The aliases are the stored keys.
class AccessReviewPerson(rest_api.ResponseSchema):
    """A user's access and credentials."""

    id: UUID
    name: str
    email: str
    roles: list[str] = Field(description="Role names.")
    permissions: list[str] = Field(
        validation_alias=AliasChoices("permissions", "rights"), description="Organisation-wide permissions."
    )
    scoped_permissions: list[AccessReviewPermission] = Field(
        validation_alias=AliasChoices("scoped_permissions", "rights_in_places")
    )
    last_sign_in: rest_api.PreciseTimestamp | None
    second_factors: list[str] = Field(description="`authenticator app` and `passkey`, if the user has them.")
    tokens: list[AccessReviewToken]
    remarks: list[str] = Field(description="Findings that the reviewer should check.")

    @classmethod
    def from_entry(cls, entry: AccessEntry) -> Self:
        return cls(
            id=entry.person.pk,
            name=entry.person.name,
            email=entry.person.email,
            roles=list(entry.roles),
            permissions=sorted(entry.permissions),
            scoped_permissions=[
                AccessReviewPermission(scope=scope, permission=permission)
                for scope, permission in entry.scoped_permissions
            ],
            last_sign_in=entry.last_sign_in,
            second_factors=list(entry.factors),
            tokens=[AccessReviewToken.model_validate(token) for token in entry.tokens],
            remarks=entry.remarks,
        )

    def to_stored_json(self) -> dict[str, object]:
        """Serialise the entry for storage, with the legacy keys `right` (permission) and `place` (scope)."""
        stored = self.model_dump(mode="json", exclude={"permissions", "scoped_permissions"})
        scoped_permissions = [{"place": entry.scope, "right": entry.permission} for entry in self.scoped_permissions]
        return {**stored, "rights": self.permissions, "rights_in_places": scoped_permissions}


class AccessConfirmationResponse(rest_api.ResponseSchema):
    """A completed access review."""

    id: UUID
    quarter: str
    confirmed_at: datetime
    confirmed_by: str

    @classmethod
    def from_model(cls, review: AccessReview) -> AccessConfirmationResponse:
        return AccessConfirmationResponse.from_row(review, confirmed_by=review.person.name)


class AccessConfirmationDetailResponse(AccessConfirmationResponse):
    """A completed access review, with the access list as it was confirmed."""

    people: list[AccessReviewPerson]

    @classmethod
    def from_model(cls, review: AccessReview) -> Self:
        return cls(**dict(AccessConfirmationResponse.from_model(review)), people=review.people)


class AccessReviewResponse(rest_api.ResponseSchema):
    """The review status of the current quarter, and one page of the access list."""

    quarter: str
    confirmed: bool
    overdue: str | None = Field(description="The quarter that ended without a review, if one did.")
    newest: AccessConfirmationResponse | None
    content_hash: str = Field(description="A hash of the whole access list.")
    people: list[AccessReviewPerson]
    next: str | None = Field(description="Pass it as `after` to get the next page. Null on the last page.")
