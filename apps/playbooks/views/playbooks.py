"""Playbook views: list, detail, revision actions and the YAML editor, which works without JavaScript."""

from __future__ import annotations

from urllib.parse import urlencode

from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import HttpResponse, JsonResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.requests import Request
from apps.accounts.rest_api import get_or_404
from apps.approvals.baseline.review import describe_effect_on
from apps.core.exceptions import ApplicationError
from apps.core.list_pages import search_queryset
from apps.playbooks import library, lifecycle, permissions
from apps.playbooks.editor import drafts, unsaved
from apps.playbooks.editor.forms import ControlForm, DraftForm, Operation
from apps.playbooks.file_format.schema import json_schema
from apps.playbooks.git import sources
from apps.playbooks.models import AutosavedForm, Playbook, Revision
from apps.playbooks.review import get_open_requests
from apps.playbooks.views import contexts

YAML_EDITOR_PAGE = "text"  # the key under which the YAML editor stores its autosaves
SAVED_AS_DRAFT = "saved as a draft"
IN_REVIEW = "in review and will be published once approved"
SEARCH_FIELDS = ("name", "slug", "published__content")
PLAYBOOK_QUERYSET = Playbook.objects.select_related(
    "organisation", "published__published_by", "published__created_by", "retired_by", "git_source__pushed_by"
)


@require_GET
def list_playbooks(request: Request) -> HttpResponse:
    """List the playbooks with their published revision and current draft."""
    permissions.may_read(request.person).raise_if_denied()
    playbooks = library.get_playbooks(request.organisation.pk)
    page = search_queryset(request, playbooks, search_fields=SEARCH_FIELDS, singular="playbook", plural="playbooks")
    return render(request, "playbooks/list.html", contexts.build_list_context(page, request.person))


@require_GET
def playbook_detail(request: Request, slug: str) -> HttpResponse:
    """Show the published revision, or the latest draft if none is published."""
    permissions.may_read(request.person).raise_if_denied()
    playbook = get_or_404(PLAYBOOK_QUERYSET.all(), request, slug=slug)
    draft = library.find_latest_draft(playbook)
    context = contexts.build_detail_context(playbook, draft, request.person)
    git_source = sources.find_source(playbook)
    latest = draft or playbook.published
    is_edited_since_push = bool(git_source and latest and sources.has_portal_changes(git_source, latest))
    return render(request, "playbooks/playbook.html", {**context, "is_ahead_of_source": is_edited_since_push})


@require_POST
def unlink_playbook(request: Request, slug: str) -> HttpResponse:
    playbook = sources.unlink(get_or_404(Playbook.objects.all(), request, slug=slug), by=request.person)
    messages.success(request, f"{playbook.name} is no longer managed in Git. Its revisions are unchanged.")
    return redirect("playbooks:playbook", slug)


@require_GET
def new_playbook(request: Request) -> HttpResponse:
    """Open the editor with a minimal starter playbook."""
    permissions.may_edit(request.person).raise_if_denied()
    return _open_editor(request, None, {"content": drafts.STARTER_PLAYBOOK})


@require_POST
def create_playbook(request: Request) -> HttpResponse:
    """Save the submitted YAML as the first draft of a new playbook, and continue to publishing if requested."""
    permissions.may_edit(request.person).raise_if_denied()
    form = DraftForm(request.POST)
    if not form.is_valid():
        return _render_editor(request, None, form, status=422)
    try:
        revision = drafts.create(request.organisation, by=request.person, content=form.text)
    except ApplicationError as error:
        return _render_save_error(request, None, form, error)
    if ControlForm(request.POST).get("operation") == Operation.PUBLISH:
        return _continue_to_publication(request, revision)
    return redirect_after_save(request, revision)


@require_http_methods(["GET", "POST"])
def edit_draft(request: Request, slug: str) -> HttpResponse:
    """Show the editor with the latest draft. A POST saves it, and also publishes it if requested."""
    playbook = get_editable_playbook(request, slug)
    operation = ControlForm(request.POST).get("operation")
    if operation == Operation.DISCARD:
        unsaved.discard(playbook, YAML_EDITOR_PAGE, by=request.person)
        return redirect("playbooks:draft", slug)
    if request.method == "POST":
        return _handle_save(request, playbook, operation)
    content, version = drafts.get_editor_content(playbook)
    return _open_editor(request, playbook, {"content": content, **version._asdict()})


@require_POST
def preview_draft(request: Request, slug: str = "") -> HttpResponse:
    """Render the live preview for the editor's text and autosave it. No draft is changed."""
    permissions.may_edit(request.person).raise_if_denied()
    playbook = get_or_404(PLAYBOOK_QUERYSET.all(), request, slug=slug) if slug else None
    autosave = unsaved.store(playbook, YAML_EDITOR_PAGE, request.POST, by=request.person)
    context = contexts.build_preview_context(playbook, DraftForm(request.POST).text, request.person)
    return render(request, "playbooks/_preview_update.html", {**context, "autosave": autosave})


@require_POST
def restore_revision(request: Request, slug: str, number: int) -> HttpResponse:
    """Copy an earlier revision to a new draft and open it in the editor."""
    draft = lifecycle.restore(_get_revision(request, slug, number), by=request.person)
    messages.success(request, f"Revision {number} restored as draft revision {draft.number}. Nothing is published yet.")
    return redirect("playbooks:draft", slug)


@require_POST
def discard_draft(request: Request, slug: str, number: int) -> HttpResponse:
    lifecycle.discard(_get_revision(request, slug, number), by=request.person)
    messages.success(request, f"Draft revision {number} discarded. The published revision is unchanged.")
    return redirect("playbooks:playbook", slug)


@login_not_required
@require_GET
def playbook_schema(request: Request) -> HttpResponse:
    """Return the playbook JSON Schema for editors and CI pipelines. No login is required."""
    return JsonResponse(json_schema(), content_type="application/schema+json")


def get_editable_playbook(request: Request, slug: str) -> Playbook:
    """Return the playbook. Raises `ForbiddenError` unless the user may edit playbooks, then `NotFoundError`."""
    permissions.may_edit(request.person).raise_if_denied()
    return get_or_404(PLAYBOOK_QUERYSET.all(), request, slug=slug)


def _get_revision(request: Request, slug: str, number: int) -> Revision:
    revisions = Revision.objects.select_related("playbook__organisation", "playbook__published")
    return get_or_404(revisions, request, playbook__slug=slug, number=number)


def _open_editor(request: Request, playbook: Playbook | None, initial: dict[str, object]) -> HttpResponse:
    """Render the editor with the user's autosave if there is one, otherwise with `initial`."""
    autosave = unsaved.find(playbook, YAML_EDITOR_PAGE, by=request.person)
    if autosave:
        initial |= unsaved.to_query_dict(autosave).dict()
    return _render_editor(request, playbook, DraftForm(initial=initial), autosave=autosave)


def _handle_save(request: Request, playbook: Playbook, operation: str) -> HttpResponse:
    """Save the submitted YAML as a draft, then continue to the dry run or publication that `operation` requests."""
    form = DraftForm(request.POST)
    if not form.is_valid():
        return _render_editor(request, playbook, form, status=422)
    if operation == Operation.DRY_RUN and _matches_saved_text(playbook, form):
        return redirect_to_dry_run(request, playbook.slug)

    comment = form.cleaned_data["comment"]
    try:
        if operation == Operation.PUBLISH and comment:  # publishing requires a comment
            revision = drafts.save_and_publish(
                playbook, by=request.person, content=form.text, version=form.get_version(), comment=comment
            )
        else:
            revision = drafts.save(playbook, by=request.person, content=form.text, version=form.get_version())
    except ApplicationError as error:
        return _render_save_error(request, playbook, form, error)

    if operation == Operation.DRY_RUN:
        _discard_yaml_autosaves(request, playbook)
        return redirect_to_dry_run(request, playbook.slug)
    if operation == Operation.PUBLISH:
        was_only_saved = _describe_outcome(revision) == SAVED_AS_DRAFT  # neither published nor sent for review
        if was_only_saved:  # ask for the missing comment or justifications for lint warnings
            return _continue_to_publication(request, revision, comment)
    return redirect_after_save(request, revision)


def _matches_saved_text(playbook: Playbook, form: DraftForm) -> bool:
    saved_text = drafts.get_editor_content(playbook).text
    submitted_text = form.text.replace("\r\n", "\n")
    return submitted_text.strip() == saved_text.strip()


def _continue_to_publication(request: Request, draft: Revision, comment: str = "") -> HttpResponse:
    """Clear the autosave and redirect to the publication form, for a draft that lacks a description or has warnings."""
    _discard_yaml_autosaves(request, draft.playbook)
    return redirect_to_publication(draft, comment)


def _discard_yaml_autosaves(request: Request, playbook: Playbook) -> None:
    for owner in (None, playbook):  # a new playbook is autosaved under None
        unsaved.discard(owner, YAML_EDITOR_PAGE, by=request.person)


def redirect_to_publication(revision: Revision, comment: str = "") -> HttpResponse:
    revision_url = reverse("playbooks:revision", args=[revision.playbook.slug, revision.number])
    query_string = f"?{urlencode({'comment': comment})}" if comment else ""
    return redirect(f"{revision_url}{query_string}#publish")


def redirect_to_dry_run(request: Request, slug: str) -> HttpResponse:
    """Redirect to a dry run of the latest revision in the environment that the request's query string names."""
    query_string = urlencode({"environment": request.GET.get("environment", "")})
    return redirect(f"{reverse('rollbacks:dry_run', args=[slug])}?{query_string}")


def _render_save_error(
    request: Request, playbook: Playbook | None, form: DraftForm, error: ApplicationError
) -> HttpResponse:
    """Re-render the user's text with the error. After a conflict, resubmitting overwrites the current draft."""
    if error.status in (403, 404):
        raise error
    if error.code == "changed_meanwhile" and playbook is not None:
        # Someone else saved first. Adopt their version, so that the next submission passes the conflict check.
        current_version = drafts.get_editor_content(playbook).version
        form = DraftForm({**request.POST.dict(), **current_version._asdict()})
    return _render_editor(request, playbook, form, error=error, status=error.status)


def _render_editor(
    request: Request,
    playbook: Playbook | None,
    form: DraftForm,
    *,
    error: ApplicationError | None = None,
    status: int = 200,
    autosave: AutosavedForm | None = None,
) -> HttpResponse:
    context = contexts.build_editor_context(playbook, form, request.person, error)
    return render(request, "playbooks/draft.html", {**context, "autosave": autosave}, status=status)


def redirect_after_save(request: Request, revision: Revision) -> HttpResponse:
    """Clear the autosave, then report the outcome."""
    _discard_yaml_autosaves(request, revision.playbook)
    return redirect_with_outcome(request, revision)


def redirect_with_outcome(request: Request, revision: Revision) -> HttpResponse:
    """Flash the revision's state, and redirect to the playbook, to the review or back to the editor."""
    outcome = _describe_outcome(revision)
    slug = revision.playbook.slug
    messages.success(request, f"Revision {revision.number} of {revision.playbook.name} is {outcome}.")
    if outcome == "published" and (effect := describe_effect_on(request.person, revision.playbook_id)):
        messages.info(request, effect)
    if outcome == IN_REVIEW:
        return redirect("playbooks:revision", slug, revision.number)
    return redirect("playbooks:playbook" if outcome == "published" else "playbooks:draft", slug)


def _describe_outcome(revision: Revision) -> str:
    """Describe the revision's state after saving: published, in review or saved as a draft."""
    if revision.state == "published":
        return "published"
    return IN_REVIEW if get_open_requests(revision).exists() else SAVED_AS_DRAFT
