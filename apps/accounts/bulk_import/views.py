"""The page on which a list is brought: a file or text, then what it would make, then one press."""

from __future__ import annotations

from typing import Any, cast

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from apps.accounts.bulk_import.forms import ListForm
from apps.accounts.bulk_import.kinds import Asked, Kind
from apps.accounts.bulk_import.preview import Preview, bring, look, seal_of
from apps.accounts.form_posts import blame
from apps.accounts.reauthentication import require_fresh, take_pending
from apps.accounts.requests import Request
from apps.accounts.rest_api import csv_answer
from apps.timeline.exceptions import Forbidden, Refused

SHOWN = 200  # rows of each group; the text below has them all


@require_http_methods(["GET", "POST"])
def bring_list(request: Request, kind: Kind) -> HttpResponse:
    """Show the form, or what a list would make; with `deed=keep` make it. `?format=csv` gives what is here."""
    kind.may(request.person).or_refuse()
    asked = Asked(request.organisation, request.person)
    if request.GET.get("format") == "csv":
        columns = [column.name for column in kind.columns]
        return csv_answer(f"{kind.slug}.csv", columns, kind.kept(asked), taken_by=request.person)
    given: Any = request.POST if request.method == "POST" else take_pending(request, request.path)
    form = ListForm(kind, request.person, given, request.FILES or None, initial=request.GET.dict())
    preview = None
    if form.is_valid():
        asked = Asked(request.organisation, request.person, form.options())
        preview = _look(kind, asked, form)
        if preview and request.method == "POST" and _is_meant(request, preview):
            if kind.asks_who:
                require_fresh(request, back=request.path)
            if _bring(request, preview, asked, form):
                return redirect(kind.back)
    return _page(request, kind, form, preview)


def _look(kind: Kind, asked: Asked, form: ListForm) -> Preview | None:
    """Return the preview; what is no list stays in the form with the reason."""
    try:
        return look(kind, asked, form.data_given())
    except Forbidden:
        raise
    except Refused as refusal:
        blame(form, refusal)
        return None


def _is_meant(request: Request, preview: Preview) -> bool:
    """Say whether somebody wants just what the page before has shown: a text that was changed is shown first."""
    seen = request.POST.get("seen", "")
    return request.POST.get("deed") == "keep" and bool(preview.new) and seen == seal_of(preview.text)


def _bring(request: Request, preview: Preview, asked: Asked, form: ListForm) -> bool:
    try:
        told = bring(preview, asked)
    except Forbidden:
        raise
    except Refused as refusal:
        form.add_error(None, refusal.message)
        return False
    messages.success(request, f"{preview.kind.count(len(preview.new))} added. {told}")
    return True


def _page(request: Request, kind: Kind, form: ListForm, preview: Preview | None) -> HttpResponse:
    if preview:  # the text of a file goes on with the page, so that its faults can be mended there
        cast(QueryDict, form.data)["text"] = preview.text
    rows = preview or Preview(kind, "", (), ())
    titled = (("Cannot be read", "broken", rows.wrong), ("New", "", rows.new), ("Nothing to do", "", rows.known))
    groups = [(title, tone, found[:SHOWN], len(found) - SHOWN, len(found)) for title, tone, found in titled if found]
    context = {"kind": kind, "form": form, "preview": preview, "groups": groups, "adds": kind.count(len(rows.new))}
    return render(request, "accounts/list.html", context, status=422 if form.is_bound and form.errors else 200)
