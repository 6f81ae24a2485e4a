"""The More features page."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.core.base_path import with_base_path
from apps.portal.navigation.menu import (
    SECTIONS,
    SETTINGS,
    MenuItem,
    list_allowed_pages,
    list_menu_entries,
    list_personal_pages,
)
from apps.web.requests import Request


@require_GET
def list_features(request: Request) -> HttpResponse:
    """List the viewer's optional pages and tabs. Those in use stay listed, so that directions to them always hold."""
    entries = list_menu_entries(list_allowed_pages(request.person))
    groups: dict[str, list[MenuItem]] = defaultdict(list)
    for section in SECTIONS:
        for page in section.pages:
            is_tab = section is not SETTINGS and page is not section.pages[0]
            if page in entries and (page.feature or is_tab):
                groups[page.group or section.group].append(page)
    groups["Your account"] = list_personal_pages(request.person)
    links = {title: [replace(page, url=with_base_path(page.url)) for page in pages] for title, pages in groups.items()}
    return render(request, "shell/features.html", {"groups": links})
