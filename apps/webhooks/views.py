"""The settings pages for webhook endpoints."""

from __future__ import annotations

import json
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.core.forms import capture_form_errors
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from apps.webhooks import lifecycle, sending
from apps.webhooks.forms import EditWebhookForm, NewWebhookForm
from apps.webhooks.models import WebhookDelivery, WebhookEndpoint


@require_GET
def list_endpoints(request: Request) -> HttpResponse:
    lifecycle.may_manage(request.person).raise_if_denied()
    endpoints = WebhookEndpoint.objects.filter(organisation=request.organisation).order_by("name", "pk")
    return render(request, "webhooks/list.html", {"endpoints": endpoints.select_related("owner")})


@never_cache
@require_http_methods(["GET", "POST"])
def create_endpoint(request: Request) -> HttpResponse:
    """Add an endpoint, and show its secret once."""
    lifecycle.may_manage(request.person).raise_if_denied()
    require_recent_sign_in(request, next_url=request.path)
    form = NewWebhookForm(request.POST or None)
    if form.is_valid():
        fields = form.cleaned_data
        with capture_form_errors(form):
            sending.validate_url(fields["url"])
            issued = lifecycle.create(fields["url"], fields["events"], by=request.person, name=fields["name"])
            return render(request, "webhooks/secret.html", {"endpoint": issued.endpoint, "secret": issued.secret})
    return render(request, "webhooks/form.html", {"form": form}, status=422 if form.is_bound else 200)


@require_GET
def show_endpoint(request: Request, pk: UUID) -> HttpResponse:
    endpoint = _find_endpoint(request, pk)
    deliveries = rest_api.paginate_history(request, endpoint.deliveries.defer("payload"), order="-created_at")
    return render(request, "webhooks/endpoint.html", {"endpoint": endpoint, "deliveries": deliveries})


@require_http_methods(["GET", "POST"])
@with_edit_lock
def edit_endpoint(request: Request, pk: UUID) -> HttpResponse:
    endpoint = _find_endpoint(request, pk)
    require_recent_sign_in(request, next_url=request.path)
    form = EditWebhookForm(request.POST or None, initial={"name": endpoint.name, "events": endpoint.events})
    if form.is_valid():
        fields = form.cleaned_data
        with capture_form_errors(form):
            lifecycle.update(endpoint, by=request.person, name=fields["name"], event_names=fields["events"])
            return redirect(endpoint)
    context = {"form": form, "endpoint": endpoint}
    return render(request, "webhooks/form.html", context, status=422 if form.is_bound else 200)


@never_cache
@require_POST
def rotate_secret(request: Request, pk: UUID) -> HttpResponse:
    endpoint = _find_endpoint(request, pk)
    require_recent_sign_in(request, next_url=endpoint.get_absolute_url())
    issued = lifecycle.rotate_secret(endpoint, by=request.person)
    return render(request, "webhooks/secret.html", {"endpoint": endpoint, "secret": issued.secret, "is_rotation": True})


@require_POST
def enable_endpoint(request: Request, pk: UUID) -> HttpResponse:
    endpoint = _find_endpoint(request, pk)
    require_recent_sign_in(request, next_url=endpoint.get_absolute_url())
    lifecycle.enable(endpoint, by=request.person)
    messages.success(request, "The endpoint is enabled, and you are its owner.")
    return redirect(endpoint)


@require_POST
def disable_endpoint(request: Request, pk: UUID) -> HttpResponse:
    endpoint = lifecycle.disable(_find_endpoint(request, pk), by=request.person)
    return redirect(endpoint)


@require_POST
def delete_endpoint(request: Request, pk: UUID) -> HttpResponse:
    lifecycle.delete(_find_endpoint(request, pk), by=request.person)
    messages.success(request, "Endpoint deleted.")
    return redirect("webhooks:list")


@require_POST
def send_test(request: Request, pk: UUID) -> HttpResponse:
    delivery = lifecycle.send_test(_find_endpoint(request, pk), by=request.person)
    messages.success(request, "Test event queued.")
    return redirect(delivery.endpoint)


@require_http_methods(["GET", "POST"])
def show_or_resend_delivery(request: Request, pk: UUID) -> HttpResponse:
    lifecycle.may_manage(request.person).raise_if_denied()
    delivery = rest_api.get_or_404(WebhookDelivery, request, pk=pk)
    if request.method == "POST":
        lifecycle.resend(delivery, by=request.person)
        messages.success(request, "Delivery queued.")
        return redirect(delivery.endpoint)
    payload = json.dumps(delivery.payload, indent=2, sort_keys=True)
    context = {"delivery": delivery, "endpoint": delivery.endpoint, "payload": payload}
    return render(request, "webhooks/delivery.html", context)


def _find_endpoint(request: Request, pk: UUID) -> WebhookEndpoint:
    lifecycle.may_manage(request.person).raise_if_denied()
    return rest_api.get_or_404(WebhookEndpoint, request, pk=pk)
