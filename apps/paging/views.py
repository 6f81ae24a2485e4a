"""Views that send and cancel a page, and acknowledge it from the incident, a secret link or a voice call."""

from __future__ import annotations

from dataclasses import dataclass
from uuid import UUID

from django import forms
from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.models import Person
from apps.core.api.problems import RateLimitError
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.core.forms import add_form_error
from apps.incidents.permissions import may_declare
from apps.incidents.views import DeclareForm, get_internal_incident, render_action_form
from apps.paging import lifecycle, manual_paging, recipients, status
from apps.paging.declaration import build_paging_option
from apps.paging.forms import SendPageForm
from apps.paging.messages import describe_alert
from apps.paging.models import Page
from apps.paging.page_links import INVALID_LINK_MESSAGE, get_linked_notification
from apps.status_pages.views import add_privacy_headers
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


class KeypressForm(forms.Form):
    """The key that the recipient of a call pressed, under Twilio's field name. Valid only for 1."""

    Digits = forms.ChoiceField(choices=[("1", "Acknowledge")])


@dataclass(frozen=True)
class PageLink:
    """The page and recipient that a secret link identifies."""

    page: Page
    recipient: Person
    link_url: str  # where the notification leads


@require_http_methods(["GET", "POST"])
def send_page(request: Request, pk: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    manual_paging.require_may_page(request.person, incident)
    form = SendPageForm(request.POST if request.method == "POST" else None, incident=incident, sender=request.person)
    if form.is_valid():
        try:
            page = manual_paging.send_page(incident, by=request.person, **form.cleaned_data)
        except (InvalidInputError, RateLimitError) as error:
            add_form_error(form, error)
        else:
            messages.success(request, status.describe_sending(page))
            return redirect(incident)
    return render_action_form(request, incident, form, "Send page")


@require_GET
def paging_option(request: Request) -> HttpResponse:
    """Render the declaration form's paging option for the selected severity and environments."""
    may_declare(request.person).raise_if_denied()
    form = DeclareForm(request.GET, person=request.person, environment_id=request.GET.get("environment"))
    option = build_paging_option(request.person, form, request.GET)
    return render(request, "paging/_declaration_option.html", {"paging": option, "form": form})


@require_POST
def cancel_page(request: Request, pk: UUID) -> HttpResponse:
    page = lifecycle.cancel(get_or_404(Page, request, pk=pk), by=request.person)
    messages.success(request, status.describe_outcome(page) if page.acknowledged_at else "Page cancelled.")
    return redirect(page.subject_url)


@require_POST
def acknowledge_page(request: Request, pk: UUID) -> HttpResponse:
    page = lifecycle.acknowledge(get_or_404(Page, request, pk=pk), by=request.person)
    messages.success(request, status.describe_outcome(page))
    return redirect(page.subject_url)


@csrf_exempt  # the secret link authenticates the request, not a cookie
@login_not_required
@require_http_methods(["GET", "POST"])
def page_link(request: HttpRequest, token: str) -> HttpResponse:
    """Show a page to its recipient. Only a POST acknowledges it, because mail scanners open links."""
    link = _open_link(token)
    page = link.page
    if request.method == "POST":
        lifecycle.acknowledge(page, by=link.recipient)
        return redirect("paging:page_link", token)
    context = {
        "page": page,
        "recipient": link.recipient,
        "next_url": link.link_url if page.failure_id and link.link_url else page.subject_url,
        "alert_state": describe_alert(page),
        "outcome": status.describe_outcome(page),
    }
    return add_privacy_headers(render(request, "paging/page.html", context))


@csrf_exempt
@login_not_required
@require_POST
def page_keypress(request: HttpRequest, token: str) -> HttpResponse:
    """Acknowledge the page if the recipient of the call pressed 1, and return the spoken reply as TwiML."""
    link = _open_link(token)
    reply = "The page was not acknowledged."
    if KeypressForm(request.POST).is_valid():
        page = lifecycle.acknowledge(link.page, by=link.recipient)
        reply = "The page is already closed." if page.resolved_at else "Acknowledged."
    return HttpResponse(f"<Response><Say>{reply}</Say></Response>", content_type="text/xml")


@csrf_exempt
@login_not_required
@require_POST
def page_callback(request: HttpRequest, token: str) -> HttpResponse:
    """Acknowledge the page for a push service, whose app has its own button and which expects no redirect."""
    link = _open_link(token)
    lifecycle.acknowledge(link.page, by=link.recipient)
    return HttpResponse("Acknowledged.", content_type="text/plain")


def _open_link(token: str) -> PageLink:
    """Raises `NotFoundError` if the link is invalid or its recipient has lost access."""
    notification = get_linked_notification(token)
    assert notification.page is not None
    assert notification.person is not None
    if not recipients.can_see_page(notification.person, notification.page):
        raise NotFoundError(INVALID_LINK_MESSAGE)
    return PageLink(notification.page, notification.person, notification.link_url)
