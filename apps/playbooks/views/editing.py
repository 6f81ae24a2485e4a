"""What all editor pages share: handling a submitted form, the header, and the validation panel."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from urllib.parse import urlencode

from django.contrib import messages
from django.http import HttpResponse, HttpResponseRedirect
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_http_methods

from apps.accounts.models import Person
from apps.core.editing.forms import is_autosave, render_autosave
from apps.core.exceptions import NotFoundError
from apps.playbooks import library, permissions
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.editor import drafts, sections
from apps.playbooks.editor.draft_form import DraftForm, YamlForm
from apps.playbooks.editor.message_form import MessageForm
from apps.playbooks.editor.section_form import SectionForm
from apps.playbooks.editor.settings_layout import list_unused_sections, split_settings
from apps.playbooks.editor.step_actions import find_saved_position
from apps.playbooks.editor.step_form import StepForm
from apps.playbooks.editor.step_outline import build_outline
from apps.playbooks.models import Playbook
from apps.playbooks.views import publishing
from apps.playbooks.views.playbooks import get_editable_playbook
from apps.playbooks.views.preview import build_preview_context
from apps.playbooks.views.undo import find_removal, record_removal
from apps.web.requests import Request

DRY_RUN_OPTIONS = ("environment", "incident", "severity", "target", "unlisted_target", "repeat")


@require_http_methods(["GET", "POST"])
def edit_yaml(request: Request, slug: str) -> HttpResponse:
    form = YamlForm(get_editable_playbook(request, slug), request.POST or None)
    return handle_form(request, form, lambda: render_editor(request, "playbooks/draft.html", form, "text"))


@require_http_methods(["GET", "POST"])
def edit_section(request: Request, slug: str, part: str) -> HttpResponse:
    playbook = get_editable_playbook(request, slug)
    section = sections.SECTIONS_BY_SLUG.get(part)
    if section is None:
        raise NotFoundError("Editor section not found.")
    form = SectionForm(playbook, section, request.POST or None, request.person)
    return handle_form(request, form, lambda: _render_section(request, form))


def _render_section(request: Request, form: SectionForm) -> HttpResponse:
    """Render a section. `?show=` names a setting to show even if it is not set, or is `all`."""
    edited_list = form.remove_row.rpartition("-")[0]
    context = {
        "settings_sections": sections.SETTINGS_SECTIONS,
        "unused_sections": list_unused_sections(form),
        "layout": split_settings(form.layout, [*request.GET.getlist("show"), edited_list]),
        "removal": find_removal(request, form.playbook, form.section.slug),
    }
    tab = "checklists" if form.section is sections.CHECKLISTS else "settings"
    return render_editor(request, "playbooks/section.html", form, tab, context)


@require_http_methods(["GET", "POST"])
def show_preview(request: Request, slug: str = "") -> HttpResponse:
    """Render the validation panel, which is loaded after each save. A POST validates its `content` instead."""
    permissions.may_edit(request.person).raise_if_denied()
    playbook = get_editable_playbook(request, slug) if slug else None
    content = request.POST.get("content") or (drafts.get_content(playbook) if playbook else "")
    context = build_preview_context(
        playbook, content, request.person, request.GET.get("tab", "text"), _get_step(request)
    )
    context["may_publish"] = permissions.may_publish(request.person)
    if playbook:
        context |= build_header_context(playbook, "", request.person)
    if context.get("position") and isinstance(definition := context["definition"], Definition):
        context["outline"] = build_outline(definition, request.organisation.pk)
    return render(request, "playbooks/_preview_update.html", context)


def _get_step(request: Request) -> int | None:
    """Return the position of the step whose page sent the request. Others' changes may have moved it."""
    last_segment = (request.htmx.current_url_abs_path or "").partition("?")[0].rstrip("/").rpartition("/")[2]
    return int(last_segment) if last_segment.isdecimal() and len(last_segment) < 5 else None


def handle_form(request: Request, form: DraftForm, render_page: Callable[[], HttpResponse]) -> HttpResponse:
    """Show the form, or save it and continue as its `operation` asks: autosave, save, dry_run or publish."""
    operation = request.POST.get("operation") or request.GET.get("operation")
    if not form.is_bound:
        return render_page()
    if operation == "discard":  # posted without fields by pages of version 0.6.0 and earlier
        return redirect(request.get_full_path())
    is_saved = form.save(by=request.person)
    if is_saved and (removal := form.build_removal(request.POST)):
        record_removal(request, form.playbook, removal)
    if is_autosave(request):
        return render_autosave(request, form, url=form.get_url(), is_outdated=form.is_outdated)
    if not is_saved or form.is_row_change:
        return render_page()

    slug = form.playbook.slug
    if operation == "dry_run":
        return HttpResponseRedirect(_get_dry_run_url(request, form))
    form.playbook.refresh_from_db(fields=["published"])
    draft = library.find_latest_draft(form.playbook)
    if draft is None:
        messages.info(request, "There are no changes since the published revision.")
    elif operation == "publish":
        comment = request.POST.get("comment")
        query = f"?{urlencode({'comment': comment})}" if comment else ""
        return redirect(reverse("playbooks:revision", args=[slug, draft.number]) + query)
    else:
        messages.success(request, "Draft saved.")
    return HttpResponseRedirect(form.get_url())


def _get_dry_run_url(request: Request, form: DraftForm) -> str:
    """Return the dry run of the template that the form edits, or else of the playbook."""
    if isinstance(form, MessageForm) and not form.is_deletion:
        return f"{form.get_url()}&{urlencode({'dry_run': 1, 'incident': request.POST.get('incident', '')})}"
    query: dict[str, object] = {name: request.GET[name] for name in DRY_RUN_OPTIONS if name in request.GET}
    if isinstance(form, StepForm):
        query["step"] = find_saved_position(form.own_content, form.position, form.saved_content)
    return f"{reverse('rollbacks:dry_run', args=[form.playbook.slug])}?{urlencode(query)}"


def render_editor(
    request: Request, template: str, form: DraftForm, tab: str, context: Mapping[str, object] | None = None
) -> HttpResponse:
    playbook = form.playbook
    position = getattr(form, "position", None)
    full_context = {
        "form": form,
        **build_header_context(playbook, tab, request.person),
        **build_preview_context(playbook, drafts.get_content(playbook), request.person, tab, position),
        **(context or {}),
    }
    return render(request, template, full_context, status=form.http_status)


def build_header_context(playbook: Playbook, active_tab: str, person: Person) -> dict[str, object]:
    draft = library.find_latest_draft(playbook)
    return {
        "playbook": playbook,
        "draft": draft,
        "active_tab": active_tab,
        "may_publish": permissions.may_publish(person),
        **publishing.build_review_context(draft),
    }
