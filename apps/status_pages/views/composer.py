"""The view behind the incident page's composer."""

from __future__ import annotations

from collections.abc import Mapping
from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_POST

from apps.core.exceptions import ApplicationError
from apps.core.forms import add_form_error
from apps.incidents.models import Incident
from apps.incidents.views import get_internal_incident, submit_note
from apps.status_pages.updates.forms import AUDIENCES, ComposerForm
from apps.status_pages.updates.message_templates import MessageTemplate, list_templates, render_template
from apps.status_pages.views.updates import get_template_values, submit_update
from apps.web.requests import Request


@require_POST
def compose(request: Request, pk: UUID) -> HttpResponse:
    """Add a note, post an update, or list or insert templates. The input is redisplayed unless it was saved."""
    incident = get_internal_incident(request, pk)
    form = ComposerForm(request.POST, request.FILES, incident=incident, person=request.person)
    try:
        form.permission.raise_if_denied()
        if form.requested_template is not None:  # a template's name, or "" to list the templates
            return _render_templates(request, form)
        if form.is_valid():
            if form.is_note:
                next_url = submit_note(request, incident, form)
            else:
                next_url = submit_update(request, incident, form)
            return _redirect_after_save(request, next_url)
    except ApplicationError as error:
        add_form_error(form, error)
        return _render_composer(request, incident, {"form": form}, status=error.status)
    return _render_composer(request, incident, {"form": form}, status=422)


def _redirect_after_save(request: Request, url: str) -> HttpResponse:
    """Redirect to `url`. For htmx, also trigger the event that makes static/js/composer.js discard its draft."""
    if _is_htmx(request):
        return HttpResponse(status=204, headers={"HX-Trigger": "portal:composer-saved", "HX-Redirect": url})
    return redirect(url)


def _render_templates(request: Request, submitted_form: ComposerForm) -> HttpResponse:
    """Redisplay the composer with the list of message templates, or with the requested template inserted."""
    submitted_form.may_post_update.raise_if_denied()
    incident = submitted_form.incident
    values = {field.name: field.data for field in submitted_form if field.name in submitted_form.data}
    context: dict[str, object]
    if submitted_form.requested_template:
        template = render_template(incident, submitted_form.requested_template)
        _insert_template(values, template, submitted_form)
        context = {"template_problem": template.problem}
    else:
        context = {"message_templates": list_templates(incident), "show_templates": True}
    form = ComposerForm(incident=incident, person=request.person)
    form.initial.update(values)
    return _render_composer(request, incident, {**context, "form": form})


def _insert_template(values: dict[str, str], template: MessageTemplate, form: ComposerForm) -> None:
    """Apply the template to the field `values`. Its text replaces the default text, but follows any typed text."""
    typed_text = values.get("text", "").strip()
    selected_audience = values.get("audience", "")
    values.update(get_template_values(template))
    values.pop("other_audiences", None)  # they were selected for another text
    if form.incident.resolved_at:
        values["next_update_minutes"] = ""  # none can be scheduled
    if not typed_text or typed_text == form.default_update_text:
        return
    values["text"] = f"{typed_text}\n\n{template.text}"
    if selected_audience in AUDIENCES:
        # Neither text may reach a wider audience than it was written for. AUDIENCES is narrowest first.
        values["audience"] = min(selected_audience, template.audience, key=AUDIENCES.index)


def _render_composer(
    request: Request, incident: Incident, context: Mapping[str, object], status: int = 200
) -> HttpResponse:
    """Render the composer in place for htmx, and on a page of its own without JavaScript."""
    context = {**context, "incident": incident}
    if _is_htmx(request):
        return render(request, "status_pages/_composer.html", context, status=status)
    return render(request, "status_pages/composer.html", context, status=status)


def _is_htmx(request: Request) -> bool:
    return request.headers.get("HX-Request") == "true"
