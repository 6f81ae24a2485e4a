"""The status page, and telling people: find, call, show."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse, StreamingHttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.form_posts import blame
from apps.accounts.requests import Request
from apps.approvals.models import Question
from apps.communications.models import WaitingUpdate
from apps.communications.permissions import may_tell
from apps.communications.status_page import live
from apps.communications.subscribers import subscriptions
from apps.communications.updates import approval, corrections, lifecycle, unannounced_incidents
from apps.communications.updates.message_templates import ReadyText, ready_text, ready_texts
from apps.communications.views.forms import PROMISES, CorrectionForm, UpdateForm
from apps.incidents.models import Incident
from apps.incidents.page.situation import strip
from apps.incidents.permissions import sees_inside
from apps.incidents.streams import OUTSIDE, still
from apps.incidents.views.lookup import incident_of, inside_incident
from apps.timeline.exceptions import Missing, Unacceptable
from apps.timeline.live import stream


@require_GET
def status(request: Request, pk: UUID) -> HttpResponse:
    """What stakeholders read. The same for everybody, whatever rights they have."""
    found = incident_of(request, pk)
    context = {
        **live.context(found, oldest_first=_oldest_first(request)),
        "cursor": stream.newest_seq(request.organisation.pk),
        "inside": sees_inside(request.person, found),
        "mails": subscriptions.mail_of(request.organisation) is not None,
        "followed": subscriptions.followed_by(request.person, found),
    }
    return render(request, "communications/status.html", context)


@require_POST
def create_following(request: Request, pk: UUID) -> HttpResponse:
    """Mail me what stakeholders are told of this."""
    found = incident_of(request, pk)
    subscriptions.follow(found, by=request.person)
    messages.success(request, f"Every update goes to {request.person.email} as well.")
    return redirect(found.status_url)


@require_GET
def status_stream(request: Request, pk: UUID) -> StreamingHttpResponse:
    """The status page's stream."""
    found = incident_of(request, pk)
    topic = stream.Topic(request.organisation.pk, _topic(request), str(found.pk), OUTSIDE)
    return stream.fragment_stream(topic, allowed=still(request.person, OUTSIDE, found))


@require_GET
def status_now(request: Request, pk: UUID) -> HttpResponse:
    """The same fragment by a plain GET."""
    found = incident_of(request, pk)
    render_now = stream.RENDERERS[_topic(request)].render
    assert render_now is not None
    return HttpResponse(render_now(str(found.pk), OUTSIDE))


@require_http_methods(["GET", "POST"])
def create_update(request: Request, pk: UUID) -> HttpResponse:
    """Write an update, with ready texts to begin from; post it."""
    found = inside_incident(request, pk)
    may_tell(request.person, found).or_refuse()
    texts = ready_texts(found)
    chosen = _chosen(request, found, texts)
    form = UpdateForm(request.POST or None, initial=_begin_with(request, chosen))
    if form.is_valid():
        try:
            outcome = lifecycle.post_update(found, by=request.person, **_given(form))
        except Unacceptable as refusal:
            blame(form, refusal)
        else:
            if isinstance(outcome, Question):
                messages.info(request, "Not published yet: others must approve this update first.")
                return redirect("communications:waiting", found.pk)
            messages.success(request, "It was told.")
            return redirect(found)
    context = {
        "form": form,
        "incident": found,
        "texts": texts,
        "unmeasured": chosen.problem if chosen else "",
        "strip": strip(found),
        "others": approval.who_first(found),
        "kept_back": approval.waiting_for(found).count(),
    }
    return render(request, "communications/update.html", context, status=422 if form.errors else 200)


@require_http_methods(["GET", "POST"])
def edit_update(request: Request, pk: UUID, one: UUID) -> HttpResponse:
    """Correct words that were told already."""
    found = inside_incident(request, pk)
    may_tell(request.person, found).or_refuse()
    told = found.updates.filter(pk=one).first()
    if told is None:
        raise Missing("There is no such thing here.")
    form = CorrectionForm(request.POST or None, initial={"text": told.text})
    if form.is_valid():
        try:
            outcome = corrections.correct(told, by=request.person, text=form.cleaned_data["text"])
        except Unacceptable as refusal:
            form.add_error("text", refusal.message)
        else:
            if isinstance(outcome, Question):
                messages.info(request, "Nothing was changed yet: others must approve the new words first.")
                return redirect("communications:waiting", found.pk)
            messages.success(request, "Corrected. Nobody was mailed again.")
            return redirect(found)
    context = {"form": form, "incident": found, "told": told, "strip": strip(found)}
    return render(request, "communications/edit_update.html", context, status=422 if form.errors else 200)


@require_POST
def create_public_silence(request: Request, pk: UUID) -> HttpResponse:
    """Say that an incident is not for the public."""
    found = inside_incident(request, pk)
    unannounced_incidents.keep_from_the_public(found, by=request.person, reason=request.POST.get("reason", ""))
    messages.success(request, "Kept from the public. You can still post a public update later.")
    return redirect(found)


@require_GET
def waiting(request: Request, pk: UUID) -> HttpResponse:
    """The words about an incident that wait until others agree; their author may take them back."""
    found = inside_incident(request, pk)
    context = {"incident": found, "words": approval.waiting_for(found), "strip": strip(found)}
    return render(request, "communications/waiting.html", context)


@require_POST
def create_withdrawal(request: Request, pk: UUID, one: UUID) -> HttpResponse:
    """Take one's own words back before they are told."""
    found = inside_incident(request, pk)
    kept = WaitingUpdate.objects.filter(incident=found, pk=one).first()
    if kept is None:
        raise Missing("There is no such thing here.")
    approval.take_back(kept, by=request.person)
    messages.success(request, "Withdrawn. Nothing was published.")
    return redirect("communications:waiting", found.pk)


def _given(form: UpdateForm) -> dict[str, Any]:
    return {**form.cleaned_data, "phase": form.cleaned_data["phase"] or None}


def _chosen(request: Request, incident: Incident, texts: list[ReadyText]) -> ReadyText | None:
    name = request.GET.get("template", "")
    known = request.method == "GET" and any(one.name == name for one in texts)
    return ready_text(incident, name) if known else None


def _begin_with(request: Request, chosen: ReadyText | None) -> dict[str, Any]:
    if chosen is None:
        return {"audience": request.GET.get("audience", "")}
    minutes = str(chosen.cadence_minutes or "")
    promised = minutes if minutes in dict(PROMISES) else "15"
    return {
        "audience": chosen.audience,
        "text": chosen.text,
        "next_update_minutes": promised,
        "channel": chosen.channel,
    }


def _oldest_first(request: Request) -> bool:
    return request.GET.get("order") == "oldest"


def _topic(request: Request) -> str:
    return live.OLDEST_FIRST if _oldest_first(request) else live.NEWEST_FIRST
