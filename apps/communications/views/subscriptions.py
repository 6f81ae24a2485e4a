"""Where people ask for mails, agree to them, choose what they hear of, and leave. Nobody needs an account for it."""

from __future__ import annotations

from typing import Any

from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts import rate_limits
from apps.accounts.models import Organisation
from apps.communications.models import Component, Subscription
from apps.communications.status_page import public_page, shared_links
from apps.communications.subscribers import subscriptions
from apps.communications.subscribers.mail_texts import subscription_of
from apps.communications.views.forms import AddressForm, PartsForm
from apps.communications.views.shared_links import told_to_nobody_else
from apps.timeline.exceptions import Missing, Refused


@login_not_required
@require_http_methods(["GET", "POST"])
def subscribe(request: HttpRequest, slug: str) -> HttpResponse:
    """Ask for mails about the status page, or about one incident of which it tells (`?incident=`)."""
    page = public_page.opened(slug)
    asked = request.GET.get("incident")
    told = [one.incident for one in public_page.public_page(page).now if one.updates] if asked else []
    on_it = {str(incident.pk): incident for incident in told}
    if asked and asked not in on_it:
        raise Missing("It is over, or does not stand on this page.", says="It is over, or does not stand on this page.")
    return _ask(request, page.organisation, incident=on_it.get(asked or ""))


@login_not_required
@require_http_methods(["GET", "POST"])
def subscribe_by_link(request: HttpRequest, word: str) -> HttpResponse:
    """Ask for mails about the incident that a link leads to, as its audience reads of it."""
    link = shared_links.followed(word)
    return _ask(request, link.organisation, incident=link.incident, link=link)


@csrf_exempt  # a mail program that ends the mails with one press has no token of ours (RFC 8058)
@login_not_required
@require_http_methods(["GET", "POST"])
def subscription(request: HttpRequest, word: str) -> HttpResponse:
    """What an address hears; a POST ends it. Looking changes nothing: mail programs open links by themselves."""
    if request.method == "POST":
        subscriptions.leave(word)
    found = subscription_of(word)
    if found is None:
        return _private(render(request, "communications/subscription_over.html"))
    chosen = list(found.parts.values_list("component_id", flat=True))
    form = PartsForm(None, components=_parts(found), chosen=chosen)
    context = {"subscription": found, "form": form, "word": word, "kept": "kept" in request.GET}
    return _private(render(request, "communications/subscription.html", context))


@login_not_required
@require_POST
def create_agreement(request: HttpRequest, word: str) -> HttpResponse:
    """Say yes to the mails, and choose what they are about."""
    found, there = subscription_of(word), reverse("communications:subscription", args=[word])
    if found is None:
        return redirect(there)
    form = PartsForm(request.POST, components=_parts(found))
    subscriptions.agree(found, form.chosen() if form.is_valid() else ())
    return redirect(f"{there}?kept")


def _ask(request: HttpRequest, organisation: Organisation, **about: Any) -> HttpResponse:
    """Show the form, take it, and say what happens next; a refusal leaves everything that was typed."""
    components = [] if about["incident"] else list(Component.objects.filter(organisation=organisation))
    form, status = AddressForm(request.POST or None, components=components), 200
    context = {"organisation_name": organisation.name, "form": form, "back": _back(organisation, about), **about}
    if request.method == "POST" and form.is_valid():
        try:
            subscriptions.count_from(rate_limits.address_of(request))
            subscriptions.ask(organisation, form.cleaned_data["address"], parts=form.chosen(), **about)
        except Refused as refusal:
            form.add_error("address" if refusal.extra.get("field") else None, refusal.message)
            status = refusal.status
        else:
            context["sent_to"] = form.cleaned_data["address"].strip()
            return _private(render(request, "communications/subscription_asked.html", context))
    elif form.errors:
        status = 422
    context["possible"] = subscriptions.mail_of(organisation) is not None
    return _private(render(request, "communications/subscribe.html", context, status=status))


def _private(answer: HttpResponse) -> HttpResponse:
    """Keep the address to ourselves; without any referrer a browser would not say where our own forms come from."""
    answer = told_to_nobody_else(answer)
    answer["Referrer-Policy"] = "same-origin"
    return answer


def _back(organisation: Organisation, about: dict[str, Any]) -> str:
    """Return the page that somebody came from."""
    link = about.get("link")
    return shared_links.address_of(link) if link else reverse("communications:public", args=[organisation.slug])


def _parts(found: Subscription) -> list[Component]:
    """Return what there is to choose from; who asked about one incident has chosen."""
    rows = Component.objects.filter(organisation_id=found.organisation_id)
    return [] if found.incident_id else list(rows)
