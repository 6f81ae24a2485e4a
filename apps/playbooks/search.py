"""The search source for playbooks."""

from __future__ import annotations

from django.urls import reverse

from apps.accounts.permissions import Principal
from apps.playbooks.models import Playbook
from apps.playbooks.permissions import may_read
from apps.web.search import ResultKind, SearchQuery, SearchResult, search_source


@search_source(ResultKind.PLAYBOOK)
def search_playbooks(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    if not may_read(viewer):
        return []
    playbooks = Playbook.objects.filter(organisation_id=viewer.organisation_id)
    return [
        SearchResult(
            id=str(playbook.pk),
            title=playbook.name,
            url=reverse("playbooks:playbook", args=[playbook.slug]),
            detail=_describe_playbook(playbook),
        )
        for playbook in query.search_by_name(playbooks, "slug")[:limit]
    ]


def _describe_playbook(playbook: Playbook) -> str:
    if playbook.retired_at:
        return f"{playbook.slug} · Retired"
    return playbook.slug if playbook.published_id else f"{playbook.slug} · Draft"
