"""Try a draft out before it is published: on an incident of the past, or on one that is open."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.accounts.requests import Request
from apps.accounts.rest_api import find
from apps.playbooks import permissions
from apps.playbooks.library import newest_draft
from apps.playbooks.models import Playbook
from apps.playbooks.views.contexts import around
from apps.rollbacks.advice import dry_run
from apps.timeline.exceptions import Missing


@require_GET
def trial(request: Request, slug: str) -> HttpResponse:
    """Show what the newest text would have done in the chosen incident. Providers are read, nothing is sent."""
    permissions.may_edit(request.person).or_refuse()
    playbook = find(Playbook.objects.select_related("organisation", "published"), request, slug=slug)
    revision = newest_draft(playbook) or playbook.published
    if revision is None:
        raise Missing("There is no text to try out yet.")
    incidents = dry_run.incidents_for(request.person)
    chosen = next((one for one in incidents if one.pk == _uuid(request.GET.get("incident", ""))), None)
    found = dry_run.try_out(revision, chosen, by=request.person) if chosen else None
    context = {
        "revision": revision,
        "incidents": incidents,
        "chosen": chosen,
        "trial": found,
        **around(playbook, "try", request.person),
    }
    return render(request, "rollbacks/trial.html", context)


def _uuid(text: str) -> UUID | None:
    try:
        return UUID(text)
    except ValueError:
        return None
