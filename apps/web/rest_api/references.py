"""Looks up rows referenced by a request. Foreign, hidden and nonexistent rows are indistinguishable."""

from __future__ import annotations

from typing import TypeVar, cast

from django.core.exceptions import ObjectDoesNotExist, ValidationError
from django.db.models import Model, QuerySet
from django.http import HttpRequest

from apps.accounts.permissions import Principal, filter_visible_to
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.web.requests import Request

ModelT = TypeVar("ModelT", bound=Model)
NOT_FOUND_MESSAGE = "Not found."


def get_or_404(model_or_queryset: type[ModelT] | QuerySet[ModelT], request: HttpRequest, **lookup: object) -> ModelT:
    """Return the visible row that the URL refers to, as in `get_or_404(Drill, request, pk=id)`.

    Raises NotFoundError (404) with the same message for a foreign, hidden, unknown or malformed ID.
    """
    if (row := _find_visible(model_or_queryset, get_viewer(request), lookup)) is None:
        raise NotFoundError(NOT_FOUND_MESSAGE)
    return row


def resolve_reference(
    model_or_queryset: type[ModelT] | QuerySet[ModelT], request: HttpRequest, field: str, **lookup: object
) -> ModelT:
    """Return the row that a body field refers to: `resolve_reference(Service, request, "service", slug=body.service)`.

    Raises InvalidInputError (422 `unknown_reference`) with the same message for a foreign, hidden or unknown row.
    """
    if (row := _find_visible(model_or_queryset, get_viewer(request), lookup)) is None:
        raise InvalidInputError(f"{field}: not found.", code="unknown_reference", field=field)
    return row


def get_viewer(request: HttpRequest) -> Principal:
    """Return the actor whose visibility applies: the signed-in person, or the token's person or service account."""
    return getattr(request, "actor", None) or cast(Request, request).person


def _find_visible(
    model_or_queryset: type[ModelT] | QuerySet[ModelT], viewer: Principal, lookup: dict[str, object]
) -> ModelT | None:
    """Return the matching row, or None if it is missing, hidden from the viewer or the lookup value is malformed."""
    has_unprintable_value = any(isinstance(value, str) and not value.isprintable() for value in lookup.values())
    if has_unprintable_value:  # Postgres would reject a NUL
        return None
    queryset = (
        model_or_queryset if isinstance(model_or_queryset, QuerySet) else model_or_queryset._default_manager.all()
    )
    try:
        queryset = filter_visible_to(queryset.filter(**lookup), viewer)
        is_unique_lookup = "pk" in lookup
        return queryset.get() if is_unique_lookup else queryset.first()  # get() avoids a needless ORDER BY
    except ObjectDoesNotExist, ValidationError, ValueError:
        return None
