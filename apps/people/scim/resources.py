"""The SCIM resources, where they differ from the library's, and the translation of filters to SQL."""

from collections.abc import Callable
from typing import Annotated, Any
from uuid import UUID

import scim2_models as scim
from django.db.models import Q
from pydantic import Field, field_validator
from scim2_models.path.expressions import Comparison, FilterNode, LogicalExpr, ValuePath


class Email(scim.ComplexAttribute):
    """An email address. The library's type would normalise it, and reject internal domains."""

    value: str | None = None
    display: str | None = None
    type: str | None = None
    primary: bool | None = None


class User(scim.User[scim.AnyExtension]):
    """A member of the organisation."""

    emails: list[Email] | None = None  # type: ignore[assignment]

    @classmethod
    def to_schema(cls) -> scim.Schema:
        """Announce `emails` as required, although an address in `userName` is accepted instead."""
        schema = super().to_schema()
        schema["emails"].required = scim.Required.true
        schema["emails"]["value"].required = scim.Required.true
        return schema


class Manager(scim.ComplexAttribute):
    """A user's manager, who need not be a user of the portal."""

    value: str | None = None


class EnterpriseUser(scim.EnterpriseUser):
    """Employment details, which are stored but not used."""

    manager: Manager | None = None  # type: ignore[assignment]

    @field_validator("manager", mode="before")
    @classmethod
    def accept_manager_id(cls, manager: object) -> object:
        """Entra ID sends the ID instead of an object."""
        return {"value": manager} if isinstance(manager, str) else manager


class Member(scim.ComplexAttribute):
    """A user in a group. Groups cannot be nested."""

    value: Annotated[str | None, scim.Mutability.immutable] = None
    ref: Annotated[scim.Reference["User"] | None, scim.Mutability.immutable] = Field(
        None, serialization_alias="$ref", validation_alias="$ref"
    )


class Group(scim.Group):
    """A group, which administrators can map to roles."""

    members: list[Member] | None = None  # type: ignore[assignment]

    def _drop_empty_values(self, serialized: dict[str, Any]) -> None:
        """Keep an empty `members`, which the library omits. Without it, authentik adds no one when it reconciles."""
        is_empty_group = serialized.get("members") == []
        super()._drop_empty_values(serialized)
        if is_empty_group:
            serialized["members"] = []


UserResource: Any = User[EnterpriseUser]


def parse_id(text: str | None) -> UUID | None:
    """Return the ID as a UUID, or None if it is malformed."""
    try:
        return UUID(text or "")
    except ValueError:
        return None


def translate_filter(node: FilterNode, match_attribute: Callable[[str, str], Q | None], prefix: str = "") -> Q:
    """Translate a filter of `eq` and `and`. Raises InvalidFilterException for anything else.

    `match_attribute` takes a lowercase attribute path and a value, and returns None if the path is unsupported.
    """
    if isinstance(node, LogicalExpr) and node.op == "and":
        return Q(*(translate_filter(term, match_attribute, prefix) for term in node.terms))
    if isinstance(node, ValuePath):
        return translate_filter(node.val_filter, match_attribute, f"{node.attr_path.attr}.")
    if isinstance(node, Comparison) and node.op == "eq" and isinstance(node.value, str):
        path = prefix + node.attr_path.attr
        if node.attr_path.sub_attr:
            path += f".{node.attr_path.sub_attr}"
        condition = match_attribute(path.lower(), node.value)
        if condition is not None:
            return condition
    raise scim.InvalidFilterException(
        detail="Filters support only 'eq' and 'and', on id, externalId, userName, emails, displayName and members."
    )
