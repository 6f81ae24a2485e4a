"""What "Needs you" asks about the public status page."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import get_permissions
from apps.dashboard.personal_work import PersonalWork
from apps.status_pages.status_page import list_outage_entries
from rollback_portal.text import join_names


class Prompt(NamedTuple):
    title: str
    subject: str
    url: str
    action: str


def iter_status_page_prompts(person: Person, work: PersonalWork) -> Iterator[Prompt]:
    entries = list_outage_entries(person, timezone.now()) if work["has_undecided_outages"] else []
    undecided = [entry for entry in entries if entry.may_review and not entry.decision]
    failing = {
        entry.component.name for entry in undecided if entry.is_current and entry.sets_state and not entry.is_announced
    }
    unexplained = {entry.component.name for entry in undecided if entry.needs_review}
    for title, names in (
        ("The status page shows an outage", failing),
        ("Uptime is hidden until failed checks are reviewed", unexplained),
    ):
        if names:
            yield Prompt(title, join_names(sorted(names), limit=3), reverse("status_pages:outages"), "Review")
    if work["needs_outage_setting"] and ADMINISTER in get_permissions(person):
        title = "Choose whether the status page shows measured outages"
        yield Prompt(title, "", reverse("status_pages:edit_status_page"), "Choose")
