"""The view behind the incident page's composer."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_POST

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.approvals.models import ApprovalRequest
from apps.core.exceptions import ApplicationError
from apps.core.forms import add_form_error
from apps.incidents.views import get_internal_incident, submit_note
from apps.status_pages.subscribers.confirmations import describe_update_delivery
from apps.status_pages.updates.forms import UPDATE_FIELDS, ComposerForm
from apps.status_pages.updates.lifecycle import post_to_audiences
from apps.status_pages.updates.message_templates import list_templates, render_template
from apps.web.requests import Request


@require_POST
def compose(request: Request, pk: UUID) -> HttpResponse:
    """Add a note, post or preview an update, or list or insert templates. Unsaved input is redisplayed."""
    incident = get_internal_incident(request, pk)
    form = ComposerForm(request.POST, request.FILES, incident=incident, person=request.person)
    if "show" in request.POST:
        return _render_section(request, form)
    try:
        if template_name := request.POST.get("template"):
            form.may_post_update.raise_if_denied()
            filled_form = form.copy_unbound()
            filled_form.insert_template(render_template(incident, template_name))
            return _render_composer(request, filled_form)
        form.permission.raise_if_denied()
        if form.is_valid() and not form.is_premature_resolution:  # for which the composer offers to resolve
            next_url = submit_note(request, incident, form) if form.is_note else _submit_update(request, form)
            return _redirect_after_save(request, next_url)
    except ApplicationError as error:
        add_form_error(form, error)
        return _render_composer(request, form, status=error.status)
    return _render_composer(request, form, status=422)


def _submit_update(request: Request, form: ComposerForm) -> str:
    """Post the update in a valid form, or request its approval. Return the URL to redirect to."""
    fields = {name: form.cleaned_data[name] for name in UPDATE_FIELDS}
    outcome = post_to_audiences(form.incident, form.audiences, by=request.person, **fields)
    if isinstance(outcome, ApprovalRequest):
        messages.info(request, "Approval requested. The update will be published once it is approved.")
        return reverse("status_pages:pending_updates", args=[form.incident.pk])
    messages.success(request, f"Update posted. {describe_update_delivery(outcome)}".strip())
    return form.incident.get_absolute_url()


def _redirect_after_save(request: Request, url: str) -> HttpResponse:
    """Redirect to `url`. For htmx, also trigger the event that makes static/js/composer.js discard its draft."""
    if _is_htmx(request):
        return HttpResponse(status=204, headers={"HX-Trigger": "portal:composer-saved", "HX-Redirect": url})
    return redirect(url)


def _render_section(request: Request, form: ComposerForm) -> HttpResponse:
    """Render the template menu or the preview, which load on demand. Without JavaScript, render the whole form."""
    form.may_post_update.raise_if_denied()
    context: dict[str, object] = {"incident": form.incident, "form": form.copy_unbound()}
    if request.POST["show"] == "templates":
        context |= {"show_templates": True, "message_templates": list_templates(form.incident)}
        partial = "status_pages/_composer_templates.html"
    else:
        try:
            form.permission.raise_if_denied()
            context["draft_updates"] = form.build_updates()
        except ApplicationError as error:
            context["preview_error"] = error.message
        context |= {"show_preview": True, "may_add_rules": may(request.person, ADMINISTER)}
        partial = "status_pages/_composer_preview.html"
    return render(request, partial if _is_htmx(request) else "status_pages/composer.html", context)


def _render_composer(request: Request, form: ComposerForm, status: int = 200) -> HttpResponse:
    """Render the composer in place for htmx, and on a page of its own without JavaScript."""
    template = "status_pages/_composer.html" if _is_htmx(request) else "status_pages/composer.html"
    return render(request, template, {"form": form, "incident": form.incident}, status=status)


def _is_htmx(request: Request) -> bool:
    return request.headers.get("HX-Request") == "true"
