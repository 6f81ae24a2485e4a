"""Picker for published playbooks, with the most recently used first."""

from __future__ import annotations

from typing import Any

from django.db.models import Exists, F, OuterRef, QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.core.pickers.picker import QuerySetPicker
from apps.playbooks.library import get_available, get_playbooks
from apps.playbooks.models import Playbook
from apps.web.pickers import picker_factory


class PlaybookPicker(QuerySetPicker):
    noun = "playbook"
    value_field = "slug"
    name_fields = (("name",), ("slug",))

    def __init__(self, rows: QuerySet[Playbook]) -> None:
        namesakes = rows.filter(name__iexact=OuterRef("name")).exclude(pk=OuterRef("pk"))
        super().__init__(rows.annotate(has_namesake=Exists(namesakes)))

    def get_text(self, row: Any) -> str:
        return f"{row.name} ({row.slug})" if row.has_namesake else str(row)

    def order_by_likelihood(self) -> QuerySet[Playbook]:
        return self.rows.order_by(F("last_used_at").desc(nulls_last=True), "name")


@picker_factory("playbooks", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def available_playbooks(person: Person, qualifier: str) -> PlaybookPicker:
    """Return the playbooks that new plans may use, limited to the kind `qualifier` if it is given."""
    available = get_available(person.organisation_id)
    return PlaybookPicker(available.filter(kind=qualifier) if qualifier else available)


@picker_factory("playbooks-of-all-times", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def all_published_playbooks(person: Person, qualifier: str) -> PlaybookPicker:
    """Return all published playbooks, including retired ones, for historical reports."""
    return PlaybookPicker(get_playbooks(person.organisation_id).filter(published__isnull=False))
