"""Public views for subscribing, confirming, choosing components and unsubscribing. No account is required."""

from __future__ import annotations

from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts.authentication import get_client_ip
from apps.accounts.models import Organisation
from apps.core.exceptions import ApplicationError, NotFoundError
from apps.incidents.models import Incident
from apps.status_pages.models import Component, Link, Subscription
from apps.status_pages.status_page import public_page, shared_links
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.subscribers.email_texts import find_subscription
from apps.status_pages.subscribers.unsubscribing import unsubscribe
from apps.status_pages.views.forms import ComponentSelectionForm, EditSubscriptionForm, SubscribeForm
from apps.status_pages.views.shared_links import add_privacy_headers


@login_not_required
@require_http_methods(["GET", "POST"])
def subscribe(request: HttpRequest, slug: str) -> HttpResponse:
    """Subscribe to the status page, or to one of its ongoing incidents with `?incident=`."""
    page = public_page.get_open_page(slug)
    incident_id = request.GET.get("incident")
    incident = _get_announced_incident(public_page.build_page(page), incident_id) if incident_id else None
    return _handle_subscribe_form(request, page.organisation, incident=incident)


def _get_announced_incident(page: public_page.PublicPage, incident_id: str) -> Incident:
    """Find an ongoing incident with public updates by its own ID or a duplicate's. Raises NotFoundError."""
    for entry in page.ongoing:
        entry_ids = [str(incident.pk) for incident in (entry.incident, *entry.duplicates)]
        if entry.updates and incident_id in entry_ids:
            return entry.titled_incident  # whichever of the merged incidents has a title that is already public
    message = "This incident has been resolved or is not on this status page."
    raise NotFoundError(message, says=message)  # `says` replaces the generic text of the 404 page


@login_not_required
@require_http_methods(["GET", "POST"])
def subscribe_by_link(request: HttpRequest, token: str) -> HttpResponse:
    """Subscribe to the updates that a share link's audience sees for its incident."""
    link = shared_links.resolve_token(token)
    return _handle_subscribe_form(request, link.organisation, incident=link.incident, link=link)


@csrf_exempt  # one-click unsubscribe from an email client has no CSRF token (RFC 8058)
@login_not_required
@require_http_methods(["GET", "POST"])
def subscription_detail(request: HttpRequest, token: str) -> HttpResponse:
    """Show the subscription. Only POST unsubscribes, because email clients prefetch links."""
    if request.method == "POST":
        return _make_private(render(request, "status_pages/unsubscribed.html", {"result": unsubscribe(token)}))
    subscription = find_subscription(token)
    if subscription is None:
        return _make_private(render(request, "status_pages/unsubscribed.html", {"result": None}))
    form = _build_subscription_form(subscription)
    return _render_subscription(request, subscription, token, form)


@login_not_required
@require_POST
def confirm_subscription(request: HttpRequest, token: str) -> HttpResponse:
    """Confirm the subscription, and save its component selection."""
    subscription = find_subscription(token)
    detail_url = reverse("status_pages:subscription", args=[token])
    if subscription is None:
        return redirect(detail_url)
    form = _build_subscription_form(subscription, request.POST)
    if not form.is_valid():
        return _render_subscription(request, subscription, token, form)
    subscriptions.confirm(subscription, form.get_selected_ids())
    return redirect(f"{detail_url}?kept")  # the parameter makes the page confirm the save


def _render_subscription(
    request: HttpRequest, subscription: Subscription, token: str, form: ComponentSelectionForm
) -> HttpResponse:
    context = {
        "subscription": subscription,
        "form": form,
        "token": token,
        "was_saved": "kept" in request.GET,  # the redirect after a save appends ?kept
        "follows_nothing": subscription.has_selection and not subscription.components.exists(),
    }
    status = 422 if form.errors else 200
    return _make_private(render(request, "status_pages/subscription.html", context, status=status))


def _handle_subscribe_form(
    request: HttpRequest, organisation: Organisation, incident: Incident | None, link: Link | None = None
) -> HttpResponse:
    """Show or process the form to subscribe to one incident or, if `incident` is None, to the whole status page.

    `link` is the share link through which the visitor arrived, if they did not come from the public page.
    """
    components = [] if incident else list(Component.objects.active().filter(organisation=organisation))
    form = SubscribeForm(request.POST or None, components=components)
    status = 200
    return_url = shared_links.get_url(link) if link else reverse("status_pages:public", args=[organisation.slug])
    context: dict[str, object] = {
        "organisation_name": organisation.name,
        "feed_slug": None if link else organisation.slug,  # share link visitors are not offered the public feed
        "form": form,
        "return_url": return_url,
        "incident": incident,
        "link": link,
    }
    if request.method == "POST" and form.is_valid():
        try:
            subscriptions.enforce_ip_rate_limit(get_client_ip(request))
            subscriptions.request_subscription(
                organisation,
                form.cleaned_data["address"],
                component_ids=form.get_selected_ids(),
                incident=incident,
                link=link,
            )
        except ApplicationError as error:
            field_name = "address" if error.extra.get("field") else None  # show any field error at the email field
            form.add_error(field_name, error.message)
            status = error.status
        else:
            context["sent_to"] = form.cleaned_data["address"].strip()
            return _make_private(render(request, "status_pages/subscription_requested.html", context))
    elif form.errors:
        status = 422
    context["can_subscribe"] = subscriptions.get_email_connection(organisation) is not None
    return _make_private(render(request, "status_pages/subscribe.html", context, status=status))


def _make_private(response: HttpResponse) -> HttpResponse:
    """Add privacy headers, but allow same-origin referrers so that browsers report the origin of our form posts."""
    response = add_privacy_headers(response)
    response["Referrer-Policy"] = "same-origin"
    return response


def _list_selectable_components(subscription: Subscription) -> list[Component]:
    """Return the components to choose from, or none unless the subscription is to the status page."""
    components = Component.objects.active().filter(organisation_id=subscription.organisation_id)
    return [] if subscription.incident_id or subscription.person_id else list(components)


def _build_subscription_form(subscription: Subscription, data: QueryDict | None = None) -> EditSubscriptionForm:
    selected_ids = list(subscription.components.values_list("component_id", flat=True))
    return EditSubscriptionForm(data, components=_list_selectable_components(subscription), selected_ids=selected_ids)
