"""The search source for users."""

from __future__ import annotations

from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import Principal, may_in_any_scope
from apps.web.search import ResultKind, SearchQuery, SearchResult, search_source


@search_source(ResultKind.USER)
def search_people(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find users by name or email. Erased users are excluded."""
    if not may_in_any_scope(viewer, SEE_INTERNAL):
        return []
    people = Person.objects.filter(organisation_id=viewer.organisation_id, erased_at=None)
    return [
        SearchResult(
            id=str(person.pk),
            title=person.name,
            url=reverse("people:person", args=[person.pk]),
            detail=_describe_person(person),
        )
        for person in query.search_by_name(people, "email")[:limit]
    ]


def _describe_person(person: Person) -> str:
    if person.active:
        return person.email
    return f"{person.former_email or person.email} · {'Invited' if person.is_invited else 'Deactivated'}"
