"""The user's recent removals from a draft, which are stored in the session, and the view that undoes one."""

from __future__ import annotations

from dataclasses import asdict

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from apps.core.exceptions import ApplicationError
from apps.playbooks import library
from apps.playbooks.editor import removals
from apps.playbooks.editor.removals import Removal
from apps.playbooks.editor.step_actions import get_step_url
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.views.playbooks import get_editable_playbook
from apps.web.requests import Request
from rollback_portal.stored_json import parse_stored

SESSION_KEY = "playbook_removals"
MAX_REMOVALS = 5


@require_POST
def undo_removal(request: Request, slug: str) -> HttpResponse:
    """Undo the posted `removal`, by default the latest, and return to the page on which it was made."""
    draft = library.find_latest_draft(get_editable_playbook(request, slug))
    recent = _load(request, draft)
    removal = next((entry for entry in recent if request.POST.get("removal") in (None, entry.id)), None)
    if draft is None or removal is None:
        messages.error(request, "There is no recent removal to undo.")
        return redirect("playbooks:step", slug, 1)
    content = draft.content
    try:
        content = removals.undo(removal, draft, by=request.person)
    except ApplicationError as error:
        if error.status in (403, 404):
            raise
        messages.error(request, error.message)
    else:
        recent.remove(removal)
        _store(request, draft, recent)
        messages.success(request, f"“{removal.name}” was restored.")
    if removal.section:
        return redirect("playbooks:section", slug, removal.section)
    return redirect(get_step_url(slug, removal.before, removal.position, content))


def record_removal(request: Request, playbook: Playbook, removal: Removal) -> None:
    if draft := library.find_latest_draft(playbook):
        _store(request, draft, [removal, *_load(request, draft)])


def find_removal(request: Request, playbook: Playbook, section: str = "") -> Removal | None:
    """Return the latest removal in a section or, without one, in the steps."""
    draft = library.find_latest_draft(playbook) if SESSION_KEY in request.session else None
    return next((removal for removal in _load(request, draft) if removal.section == section), None)


def _load(request: Request, draft: Revision | None) -> list[Removal]:
    stored = request.session.get(SESSION_KEY, {}).get(str(draft.pk), []) if draft else []
    return [parse_stored(Removal, fields) for fields in stored]


def _store(request: Request, draft: Revision, recent: list[Removal]) -> None:
    request.session[SESSION_KEY] = {str(draft.pk): [asdict(removal) for removal in recent[:MAX_REMOVALS]]}
