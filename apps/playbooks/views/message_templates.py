"""The page that lists, previews and edits the message templates of all playbooks."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from django import forms
from django.db.models import Q
from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_http_methods

from apps.core.forms import clean_or_raise
from apps.core.list_pages import search_list
from apps.playbooks import library, permissions
from apps.playbooks.definition.guidance import Message
from apps.playbooks.editor.message_form import MessageForm
from apps.playbooks.editor.message_preview import list_placeholders
from apps.playbooks.models import Playbook
from apps.playbooks.views.editing import build_header_context, handle_form
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

MAX_EXPANDED_TEMPLATES = 10


class SelectionForm(forms.Form):
    """The query string: a playbook's slug, and either the name of one of its templates or `new`.

    `dry_run` shows the template's dry run instead of its form.
    """

    playbook = forms.CharField(required=False)
    template = forms.CharField(required=False, empty_value=None)
    new = forms.BooleanField(required=False)
    dry_run = forms.BooleanField(required=False)


@dataclass(frozen=True)
class TemplateGroup:
    """A playbook with the templates of its latest revision."""

    playbook: Playbook
    templates: Sequence[Message]

    @property
    def search_text(self) -> str:
        return " ".join([self.playbook.name, *(template.name for template in self.templates)])


@require_http_methods(["GET", "POST"])
def edit_templates(request: Request, slug: str = "") -> HttpResponse:
    """Show the selected template, by default the first. A POST previews it or changes its playbook's draft.

    With a `slug`, the page is a tab of that playbook's editor.
    """
    may_use = permissions.may_edit if slug or request.method == "POST" else permissions.may_read
    may_use(request.person).raise_if_denied()
    selection = clean_or_raise(SelectionForm(request.GET))
    selected_slug = slug or selection["playbook"]
    if not selected_slug and request.method == "GET":
        selected_slug = next((group.playbook.slug for group in _list_groups(request) if group.templates), "")
        if not selected_slug:
            return _render_page(request, None, slug)
    playbook = _get_playbook(request, selected_slug)
    operation = request.POST.get("operation") or request.GET.get("operation")
    name = "" if selection["new"] else selection["template"]  # "" opens a blank form, and None the first template
    form = MessageForm(playbook, request.POST or None, name, is_deletion=operation == "delete")
    if operation == "preview":
        if request.htmx:
            context = {"form": form, "may_edit": True, "incident_choice": _get_incident_choice(request)}
            return render(request, "message_templates/_preview_update.html", context)
        return _render_page(request, form, slug)
    if selection["dry_run"] and not form.is_bound and not form.is_new:
        return _render_dry_run(request, form)
    is_missing = form.is_new and not form.is_bound and (name or not permissions.may_edit(request.person))
    return handle_form(request, form, lambda: _render_page(request, None if is_missing else form, slug))


def _get_incident_choice(request: Request) -> str:
    """Return the ID of the incident to preview with, "sample", or "" for the default."""
    return request.POST.get("incident") or request.GET.get("incident", "")


def _render_dry_run(request: Request, form: MessageForm) -> HttpResponse:
    context = {
        **build_header_context(form.playbook, "messages", request.person),
        "form": form,
        "incident_choice": _get_incident_choice(request),
    }
    return render(request, "message_templates/dry_run.html", context)


def _get_playbook(request: Request, slug: str) -> Playbook:
    playbooks = library.get_playbooks(request.organisation.pk).exclude(revisions=None)
    return get_or_404(playbooks, request, slug=slug)


def _list_groups(request: Request, slug: str = "") -> list[TemplateGroup]:
    """Return the playbook `slug`, or else all that are not retired, those with templates first."""
    selected = Q(slug=slug) if slug else Q(retired_at=None)
    playbooks = list(library.get_playbooks(request.organisation.pk).filter(selected))
    drafts = library.find_latest_drafts(playbooks)
    groups = []
    for playbook in playbooks:
        revision = drafts.get(playbook.pk) or playbook.published
        if revision:
            groups.append(TemplateGroup(playbook, library.get_definition(revision).messages))
    return sorted(groups, key=lambda group: not group.templates)


def _render_page(request: Request, form: MessageForm | None, slug: str) -> HttpResponse:
    groups = _list_groups(request, slug)
    page = search_list(
        request, groups, get_text=lambda group: group.search_text, singular="playbook", plural="playbooks"
    )
    context: dict[str, object] = {
        "groups": page,
        "expand_all": bool(page.query) or sum(len(group.templates) for group in page) <= MAX_EXPANDED_TEMPLATES,
        "form": form,
        "selection": SelectionForm(request.GET),
        "may_edit": permissions.may_edit(request.person),
        "is_editor_tab": bool(slug),
        "incident_choice": _get_incident_choice(request),
    }
    if form or slug:
        playbook = form.playbook if form else _get_playbook(request, slug)
        context |= build_header_context(playbook, "messages", request.person)
    if form:
        context["placeholders"] = list_placeholders(form.definition)
        context["retry_url"] = f"{form.get_url()}&operation=delete" if form.is_deletion else ""
    return render(request, "message_templates/page.html", context, status=form.http_status if form else 200)
