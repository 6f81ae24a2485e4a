"""Postmortem views."""

from __future__ import annotations

import json
from itertools import chain
from urllib.parse import urlencode
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.models import get_organisation_time_zone
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility, may_in_any_scope
from apps.approvals.rules import may_self_approve, suggest_self_approval
from apps.checklists.pagination import FollowUpList
from apps.core.editing.forms import EditConflictError, confirm_explicit_save, is_autosave, is_restore, render_autosave
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.core.forms import add_form_error, capture_form_errors, clean_or_raise
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.incidents.views import get_incident_or_404, get_internal_incident, render_incident_page
from apps.people.audit_log import may_read_audit_log
from apps.people.sign_in import get_next_url
from apps.playbooks.printing import parse_document
from apps.postmortems import (
    charts,
    evidence,
    follow_ups,
    lifecycle,
    review_requests,
    sharing,
    staleness,
    timeline_selection,
    working_copy,
)
from apps.postmortems.document import OUT_OF_DATE_NOTICE, export_download, render_document
from apps.postmortems.draft import list_reported_causes
from apps.postmortems.facts import load_facts
from apps.postmortems.forms import (
    MAX_REVISION_NUMBER,
    MeetingForm,
    PublicVersionForm,
    ReviewRequestForm,
    RevisionForm,
    RevisionNumberForm,
    TaskForm,
)
from apps.postmortems.html_as_text import escape_html
from apps.postmortems.meeting import build_calendar_response, get_default_start
from apps.postmortems.models import Postmortem, PostmortemRevision
from apps.postmortems.permissions import may_review, require_full_history
from apps.postmortems.public_version import DEFAULT_SECTIONS, TITLE_SECTION, get_public_sections, render_public_document
from apps.postmortems.states import PostmortemState
from apps.status_pages.permissions import may_post_update
from apps.timeline.entries import parse_int_param
from apps.web.requests import Request
from apps.web.rest_api import paginate_history, record_download

MAX_LISTED_REVISIONS = 30


@require_GET
def postmortem_list(request: Request) -> HttpResponse:
    """List resolved incidents, newest first, with their postmortem if they have one."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    incidents = filter_by_visibility(
        Incident.objects.visible_to(request.person), get_internal_visibility(request.person)
    )
    incidents = incidents.unmerged().filter(resolved_at__isnull=False).select_related("postmortem", "service")
    page = paginate_history(request, incidents, order="-declared_at")
    context = {"incidents": page, "out_of_date_ids": staleness.find_out_of_date(page)}
    return render(request, "postmortems/list.html", context)


@require_GET
def postmortem_detail(request: Request, pk: UUID) -> HttpResponse:
    """Show the latest or a requested revision, or offer to start the postmortem."""
    incident = _get_incident(request, pk)
    context = {
        "incident": incident,
        "may_lead": may_lead(request.person, incident),
    }
    postmortem = Postmortem.objects.filter(incident=incident).select_related("reviewer").first()
    if postmortem is None:
        return render(request, "postmortems/not_started.html", context)
    return render(
        request, "postmortems/postmortem.html", {**context, **_build_detail_context(request, incident, postmortem)}
    )


@require_POST
def create_postmortem(request: Request, pk: UUID) -> HttpResponse:
    """Start the postmortem with a generated first draft."""
    lifecycle.start(_get_incident(request, pk), by=request.person)
    return redirect("postmortems:edit", pk)


@require_http_methods(["GET", "POST"])
def edit_postmortem(request: Request, pk: UUID) -> HttpResponse:
    """Edit the working copy. A rejected form keeps its base, so that a retry reverts no one's changes."""
    incident = _get_incident(request, pk)
    may_lead(request.person, incident).raise_if_denied()
    postmortem = _get_postmortem(incident)
    content = working_copy.get_content(postmortem)
    selected = set(chain(content[lifecycle.TIMELINE_FIELD], *postmortem.revisions.values_list("event_seqs", flat=True)))
    events = timeline_selection.list_candidates(incident, selected)  # saving would deselect an unlisted event
    event_numbers = [event.seq or 0 for event in events]  # the form selects timeline events by audit log position
    form = RevisionForm(request.POST or None, postmortem=postmortem, content=content, numbers=event_numbers)
    is_outdated = False
    if form.is_valid() and request.POST.get("operation") != "discard":
        try:
            changes = lifecycle.clean_changes(postmortem, form.cleaned_data)
            content = working_copy.save(
                postmortem, by=request.person, base=form.cleaned_data["base"], changes=changes, choices=form.choices
            )
        except EditConflictError as error:
            form.conflicts = error.conflicts
        except ApplicationError as error:
            add_form_error(form, error)
        else:
            form.set_base(json.dumps(changes))
            is_outdated = content != changes
    if is_autosave(request):
        return render_autosave(request, form, url=request.path, is_outdated=is_outdated)
    if form.is_valid() and not form.conflicts:
        try:
            return redirect(_apply_operation(request, postmortem, form), pk)
        except ApplicationError as error:  # the input is already in the working copy
            messages.error(request, error.message)
            return redirect("postmortems:edit", pk)
    context = {
        "incident": incident,
        "postmortem": postmortem,
        "form": form,
        "entries": timeline_selection.build_entries(incident, events),
        "charts": charts.build_charts(incident),
        "facts": load_facts(incident),
        "tasks": follow_ups.list_tasks(incident),
        "task_form": _build_task_form(request, incident, None),
        "may_self_approve": may_self_approve(request.person),
        "missing_causes": _list_missing_causes(incident, content["causes"]),
        "changes": staleness.list_changes(incident, postmortem.latest_revision),
    }
    return render(request, "postmortems/edit.html", context, status=form.http_status)


def _apply_operation(request: Request, postmortem: Postmortem, form: RevisionForm) -> str:
    """Do what the editor's button asks for, and return the URL name of the next page."""
    operation = request.POST.get("operation")
    if operation == "discard":
        working_copy.discard(postmortem, by=request.person, expected_content=form.cleaned_data["base"])
        messages.success(request, "Edits discarded.")
        return "postmortems:postmortem"
    if operation not in ("revise", "request_review", "publish"):
        confirm_explicit_save(request, "Draft saved.")
        return "postmortems:edit"

    if operation == "publish":  # a new revision would regenerate text that the user has not read
        lifecycle.require_current_facts(postmortem)
    revision = working_copy.commit(
        postmortem,
        by=request.person,
        expected_content=lifecycle.clean_changes(postmortem, form.cleaned_data),
        expected_state=form.cleaned_data["state"],
    )
    if operation == "request_review":
        return "postmortems:request_review"
    postmortem.refresh_from_db(fields=["state"])
    if operation == "publish" and postmortem.state != PostmortemState.PUBLISHED:
        lifecycle.publish(postmortem, by=request.person, number=revision.number)
        messages.success(request, "Post-mortem published.")
    else:
        messages.success(request, f"Saved as revision {revision.number}.")
    return "postmortems:postmortem"


@require_http_methods(["GET", "POST"])
def request_review(request: Request, pk: UUID) -> HttpResponse:
    """Select who is asked to review the latest revision."""
    incident = _get_incident(request, pk)
    may_lead(request.person, incident).raise_if_denied()
    postmortem = _get_postmortem(incident)
    if postmortem.state != PostmortemState.DRAFT:
        messages.info(request, f"This revision is already {postmortem.state}.")
        return redirect("postmortems:postmortem", pk)
    form = ReviewRequestForm(request.POST or None, postmortem=postmortem)
    if form.is_valid():
        with capture_form_errors(form):
            review_requests.request_review(postmortem, by=request.person, reviewer=form.cleaned_data["reviewer"])
            return redirect("postmortems:postmortem", pk)
    context = {"form": form, "self_approval_advice": suggest_self_approval(request.person)}
    return render_incident_page(request, "postmortems/request_review.html", incident, context)


def _list_missing_causes(incident: Incident, causes_text: str) -> list[str]:
    """Return the reported root causes whose first line is not yet in the post-mortem."""
    missing_causes = []
    for cause in list_reported_causes(incident):
        first_line, _, _ = cause.partition("\n")
        if first_line not in causes_text:
            missing_causes.append(cause)
    return missing_causes


@require_GET
def download_markdown(request: Request, pk: UUID) -> HttpResponse:
    incident = _get_incident(request, pk)
    text = export_download(incident, _get_requested_revision(request, _get_postmortem(incident)))
    filename = f"postmortem-{incident.reference}.md"
    headers = {"Content-Disposition": f'attachment; filename="{filename}"'}
    return HttpResponse(text, content_type="text/markdown; charset=utf-8", headers=headers)


@require_GET
def public_version(request: Request, pk: UUID) -> HttpResponse:
    """Show the redacted public version with the selected sections. `?format=md` downloads it."""
    incident = _get_incident(request, pk)
    form = PublicVersionForm(request.GET if "sections" in request.GET else None)
    sections = form.cleaned_data["sections"] if form.is_valid() else DEFAULT_SECTIONS
    postmortem = _get_postmortem(incident)
    revision = postmortem.latest_revision
    text = render_public_document(incident, revision, sections)
    if staleness.is_out_of_date(postmortem):
        text = f"{OUT_OF_DATE_NOTICE}\n\n{text}"  # without the changes, which are internal
    if request.GET.get("format") == "md":
        headers = {"Content-Disposition": 'attachment; filename="what-happened.md"'}
        return HttpResponse(escape_html(text), content_type="text/markdown; charset=utf-8", headers=headers)
    query_string = urlencode({"sections": sections, "format": "md"}, doseq=True)
    context = {
        "incident": incident,
        "form": form,
        "parts": parse_document(text),
        "file_url": f"?{query_string}",
        "revision": revision,
        "sections": sections,
        "is_shared": sharing.find_shared_version(incident) is not None,
        "may_share": sharing.may_share(request.person, postmortem),
        "may_post_update": may_post_update(request.person, incident),
    }
    return render(request, "postmortems/public.html", context)


@require_POST
def update_sharing(request: Request, pk: UUID) -> HttpResponse:
    """Share the previewed sections with stakeholders, or stop sharing."""
    postmortem = _get_postmortem(_get_incident(request, pk))
    if "stop" in request.POST:
        sharing.stop_sharing(postmortem, by=request.person)
        messages.success(request, "The post-mortem is no longer shared.")
    else:
        sections = clean_or_raise(PublicVersionForm(request.POST))["sections"]
        sharing.share(postmortem, by=request.person, number=_get_posted_revision_number(request), sections=sections)
        messages.success(request, "Post-mortem shared. The stakeholder page links to it.")
    return redirect("postmortems:postmortem", pk)


@require_GET
def shared_postmortem(request: Request, pk: UUID) -> HttpResponse:
    """Show stakeholders the shared public version. A link that is no longer shared leads to the incident's status."""
    incident = get_incident_or_404(request, pk)
    version = sharing.find_shared_version(incident)
    if version is None:
        messages.info(request, "No post-mortem is shared with you for this incident.")
        return redirect(incident.status_url)
    parts = parse_document(render_public_document(incident, version.revision, version.sections))
    title = get_public_sections(incident, version.revision)[TITLE_SECTION]
    timezone.activate(get_organisation_time_zone(request.organisation))
    return render(request, "postmortems/shared.html", {"incident": incident, "title": title, "parts": parts})


@require_GET
def download_meeting(request: Request, pk: UUID) -> HttpResponse:
    """Download the postmortem meeting as an iCalendar file."""
    incident = _get_incident(request, pk)
    form = MeetingForm(request.GET or None, incident=incident)
    starts_at = form.cleaned_data["starts_at"] if form.is_valid() else get_default_start(incident)
    return build_calendar_response(incident, starts_at, by=request.person)


@require_POST
def export_evidence(request: Request, pk: UUID) -> HttpResponse:
    """Download the incident's evidence bundle and record the export in the audit log."""
    incident = _get_incident(request, pk)
    may_read_audit_log(request).raise_if_denied()
    response = evidence.build_response(incident)
    record_download(evidence.get_filename(incident), by=request.person)
    return response


@require_POST
def review_postmortem(request: Request, pk: UUID) -> HttpResponse:
    """Approve the revision that the user has read."""
    postmortem = _get_postmortem(_get_incident(request, pk))
    lifecycle.review(postmortem, by=request.person, number=_get_posted_revision_number(request))
    messages.success(request, "Post-mortem reviewed and ready to publish.")
    return redirect("postmortems:postmortem", pk)


@require_POST
def publish_postmortem(request: Request, pk: UUID) -> HttpResponse:
    postmortem = _get_postmortem(_get_incident(request, pk))
    lifecycle.publish(postmortem, by=request.person, number=_get_posted_revision_number(request))
    messages.success(request, "Post-mortem published.")
    return redirect("postmortems:postmortem", pk)


@require_http_methods(["GET", "POST"])
def create_task(request: Request, pk: UUID) -> HttpResponse:
    incident = _get_incident(request, pk)
    may_lead(request.person, incident).raise_if_denied()
    postmortem = _get_postmortem(incident)
    if request.method == "GET":  # signing in returns here if the session expired before the form was submitted
        return redirect("postmortems:postmortem", pk)
    form = _build_task_form(request, incident, request.POST)
    if form.is_valid() and not is_restore(request):
        with capture_form_errors(form):
            follow_ups.add_task(postmortem, by=request.person, **form.cleaned_data)
            confirm_explicit_save(request, "Follow-up added.")
            return redirect(get_next_url(request, default=postmortem.get_absolute_url()))
    context = {
        "incident": incident,
        "may_lead": may_lead(request.person, incident),
    }
    context |= {**_build_detail_context(request, incident, postmortem), "task_form": form}
    context["return_url"] = get_next_url(request, default=postmortem.get_absolute_url())
    return render(request, "postmortems/postmortem.html", context, status=422 if form.errors else 200)


def _build_detail_context(request: Request, incident: Incident, postmortem: Postmortem) -> dict[str, object]:
    """Return the detail page's context: the rendered revision, the history, the tasks and the forms."""
    revision = _get_requested_revision(request, postmortem)
    latest = postmortem.latest_revision
    return {
        "postmortem": postmortem,
        "revision": revision,
        "changes": staleness.list_changes(incident, revision),
        "is_old_revision": revision.number != latest.number,
        "parts": parse_document(render_document(incident, revision, for_page=True)),
        "charts": charts.get_charts(incident, revision),
        "has_edits": working_copy.has_edits(postmortem),
        "revisions": postmortem.revisions.select_related("author")[:MAX_LISTED_REVISIONS],
        "tasks": follow_ups.list_tasks(incident),
        "open_follow_up_count": FollowUpList.from_incident(incident).open_count,
        "task_form": _build_task_form(request, incident, None),
        "meeting_form": MeetingForm(incident=incident),
        "may_review": may_review(request.person, incident, latest),
        "may_self_approve": may_self_approve(request.person),
    }


def _build_task_form(request: Request, incident: Incident, data: QueryDict | None) -> TaskForm:
    has_tracker = follow_ups.find_tracker(incident) is not None
    return TaskForm(data, person=request.person, incident_id=incident.pk, tracker=has_tracker, auto_id="task_%s")


def _get_incident(request: Request, pk: UUID) -> Incident:
    """Return the incident. Its post-mortem covers every environment and run, so the viewer must see them all.

    Activates the organisation's time zone, because the text that all authors share is written in it.
    """
    timezone.activate(get_organisation_time_zone(request.organisation))
    incident = get_internal_incident(request, pk)
    require_full_history(incident)
    return incident


def _get_postmortem(incident: Incident) -> Postmortem:
    postmortem = Postmortem.objects.filter(incident=incident).select_related("reviewer").first()
    if postmortem is None:
        raise NotFoundError("This incident has no post-mortem yet.")
    postmortem.incident = incident
    return postmortem


def _get_requested_revision(request: Request, postmortem: Postmortem) -> PostmortemRevision:
    """Return the revision named in the query string, or the latest one."""
    revision_number = parse_int_param(request, "revision", default=0, maximum=MAX_REVISION_NUMBER)
    if not revision_number:
        return postmortem.latest_revision
    revision = postmortem.revisions.select_related("author").filter(number=revision_number).first()
    if revision is None:
        raise NotFoundError("Post-mortem revision not found.")
    return revision


def _get_posted_revision_number(request: Request) -> int:
    """Return the number of the revision that the user was viewing."""
    form = RevisionNumberForm(request.POST)
    if not form.is_valid():
        raise InvalidInputError("A valid revision number is required. Nothing was changed.", field="number")
    return int(form.cleaned_data["number"])
