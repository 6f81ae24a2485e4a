"""Views to read and publish a revision, and to confirm, retire or reinstate a playbook."""

from __future__ import annotations

from collections.abc import Mapping

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from apps.approvals.views import build_decision_context, describe_effect_on, may_view_request
from apps.core.exceptions import ApplicationError
from apps.core.forms import ReasonForm
from apps.playbooks import defaults, lifecycle, permissions
from apps.playbooks.editor.forms import PublicationForm
from apps.playbooks.lifecycle import publication, review, upkeep
from apps.playbooks.linter.linter import LintReport
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.views import contexts, publishing
from apps.playbooks.views.playbooks import PLAYBOOK_QUERYSET
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_GET
def revision_detail(request: Request, slug: str, number: int) -> HttpResponse:
    """Show a revision and its diff to the previous published one, with the form to publish or review it."""
    permissions.may_read(request.person).raise_if_denied()
    revision = _get_revision(request, slug, number)
    form = _build_publication_form(revision)
    comment = request.GET.get("comment") or revision.comment
    needs_comment = revision.state == "draft" and not comment
    # The comment doubles as the justification for lint warnings. If there are any, the author must write it.
    if needs_comment and not form.open_findings:
        comment = publishing.suggest_change_description(revision)
    form.initial = {"edits": revision.edits, "content_hash": revision.content_hash, "comment": comment}
    return _render_revision(request, revision, form)


@require_POST
def publish_revision(request: Request, slug: str, number: int) -> HttpResponse:
    """Publish a draft, unless it changed after it was loaded. If it is rejected, the form keeps its input."""
    revision = _get_revision(request, slug, number)
    permissions.may_publish(request.person, revision).raise_if_denied()
    form = _build_publication_form(revision, request.POST)
    if not form.is_valid():
        return _render_revision(request, revision, form, status=422)
    earlier_options = defaults.load_options(request.person)
    try:
        published = lifecycle.publish(
            revision,
            by=request.person,
            comment=form.cleaned_data["comment"],
            edits=form.cleaned_data["edits"],  # the draft's edit count when the form was loaded
            seen_hash=form.cleaned_data["content_hash"],
            justifications=form.get_reasons(),
        )
    except ApplicationError as error:
        is_published_or_in_review = error.code in ("already_published", "already_asked")
        if error.status in (403, 404) or is_published_or_in_review:
            raise
        # The error page shows the current draft, so update the locks to let a resubmission publish it.
        locks = {"edits": revision.edits, "content_hash": revision.content_hash}
        form = _build_publication_form(revision, request.POST.dict() | locks)
        return _render_revision(request, revision, form, error, status=error.status)
    outcome = f"Revision {published.number} of {revision.playbook.name} is"
    if published.state != "published":
        messages.success(request, f"{outcome} in review and will be published once approved.")
        return redirect("playbooks:revision", slug, number)
    messages.success(request, f"{outcome} published.")
    _report_default_changes(request, earlier_options, "Publishing changed")
    if effect := describe_effect_on(request.person, revision.playbook_id):
        messages.info(request, effect)
    return redirect("playbooks:playbook", slug)


def _report_default_changes(request: Request, earlier_options: list[defaults.PlaybookOption], lead: str) -> None:
    for change in defaults.list_changes(earlier_options, defaults.load_options(request.person), request.person):
        messages.warning(request, change.describe(lead))


def _get_revision(request: Request, slug: str, number: int) -> Revision:
    playbook = get_or_404(PLAYBOOK_QUERYSET.all(), request, slug=slug)
    revision = get_or_404(playbook.revisions.select_related("created_by", "published_by"), request, number=number)
    revision.playbook = playbook
    return revision


def _build_publication_form(revision: Revision, data: Mapping[str, object] | None = None) -> PublicationForm:
    """Return the publication form. Only a draft is linted, so a published revision needs no justifications."""
    if revision.state == "draft":
        lint_report = publication.lint_revision(revision)
    else:
        lint_report = LintReport(findings=(), rules_passed=0)
    return PublicationForm(
        data,
        lint_report=lint_report,
        earlier_reasons=publication.get_previous_justifications(revision.playbook),
    )


def _render_revision(
    request: Request,
    revision: Revision,
    form: PublicationForm,
    error: ApplicationError | None = None,
    status: int = 200,
) -> HttpResponse:
    context = contexts.build_revision_context(revision, request.person, form, error)
    open_review = context["review"]
    if isinstance(open_review, review.OpenReview):
        approval_request = open_review.approval_request
        context["may_view_review"] = may_view_request(request, approval_request)
        # Offer the vote only if the approval request covers the content shown. It was loaded after the revision,
        # so someone may have edited the draft and requested a new review in between.
        if context["may_view_review"] and review.is_unchanged(revision, approval_request):
            context |= build_decision_context(
                request, approval_request, return_url=approval_request.url, shows_facts=False
            )
    return render(request, "playbooks/revision.html", context, status=status)


@require_POST
def confirm_review(request: Request, slug: str) -> HttpResponse:
    """Record that the user has reviewed the published revision and found it correct."""
    playbook = upkeep.confirm(get_or_404(Playbook.objects.all(), request, slug=slug), by=request.person)
    messages.success(request, f"{playbook.name} marked as reviewed.")
    return redirect("playbooks:playbook", slug)


@require_POST
def retire_playbook(request: Request, slug: str) -> HttpResponse:
    """Retire the playbook, so that it is no longer offered for new runs."""
    reason = ReasonForm(request.POST).get_reason()
    earlier_options = defaults.load_options(request.person)
    playbook = upkeep.retire(get_or_404(Playbook.objects.all(), request, slug=slug), by=request.person, reason=reason)
    messages.success(request, f"{playbook.name} retired. Runs in progress are not affected.")
    _report_default_changes(request, earlier_options, "Retiring it changed")
    return redirect("playbooks:playbook", slug)


@require_POST
def reinstate_playbook(request: Request, slug: str) -> HttpResponse:
    earlier_options = defaults.load_options(request.person)
    playbook = upkeep.reinstate(get_or_404(Playbook.objects.all(), request, slug=slug), by=request.person)
    messages.success(request, f"{playbook.name} reinstated.")
    _report_default_changes(request, earlier_options, "Reinstating it changed")
    return redirect("playbooks:playbook", slug)
