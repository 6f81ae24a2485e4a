"""What people look at: lists, a rollback's page and its live parts, a decision, the log."""

from __future__ import annotations

import json
from uuid import UUID

from django.http import HttpResponse, StreamingHttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request
from apps.accounts.rest_api import leaf, tell_taken
from apps.accounts.visibility import inside_of, within
from apps.incidents import streams
from apps.rollbacks.api.as_json import log_file, log_row, logged, whole_log
from apps.rollbacks.engine.worker import workers_alive
from apps.rollbacks.models import Rollback
from apps.rollbacks.views import run_page
from apps.rollbacks.views.forms import FilterForm
from apps.rollbacks.views.viewer_context import found, found_alone, own_deeds, own_page
from apps.timeline.live import stream


@require_GET
def rollbacks(request: Request) -> HttpResponse:
    """Every rollback, newest first, with filters."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    form = FilterForm(request.GET, person=request.person)
    rows = within(form.apply(Rollback.objects.visible_to(request.person)), inside_of(request.person))
    rows = rows.select_related("service", "environment", "question", "incident", "requester")
    context = {"rollbacks": leaf(request, rows, order="-proposed_at"), "form": form, "filtered": form.filtered}
    return render(request, "rollbacks/list.html", context)


@require_GET
def rollback(request: Request, pk: UUID) -> HttpResponse:
    """The one page of a rollback: the plan to agree on, then the run, then what it came to."""
    one = found(request, pk)
    cursor = stream.newest_seq(request.organisation.pk)
    return render(request, "rollbacks/detail.html", {**own_page(request, one), "cursor": cursor})


@require_GET
def rollback_stream(request: Request, pk: UUID) -> StreamingHttpResponse:
    """The page's stream."""
    return streams.page_stream(request, "rollback", found_alone(request, pk))


@require_GET
def progress(request: Request, pk: UUID) -> HttpResponse:
    """The same fragments by a plain GET."""
    return streams.poll(request, "rollback", found_alone(request, pk))


@require_GET
def ballot(request: Request, pk: UUID) -> HttpResponse:
    """The reader's own part of the approval card, read again when something changed.

    The page names the plan that its reader has before them: where another one stands now, it offers no vote.
    """
    one = found(request, pk)
    context = own_page(request, one)
    read = request.GET.get("plan_hash", "")
    if read and read != one.plan_hash:
        changed = {"may": False, "asker": False, "changed": read, "because": "The plan changed while you read."}
        context["ballot"] = {**context["ballot"], **changed}
    return render(request, "rollbacks/_ballot_again.html", context)


@require_GET
def workers(request: Request, pk: UUID) -> HttpResponse:
    """Whether a worker is alive; with what follows for the reader's vote when that has changed since they looked."""
    found_alone(request, pk)
    if request.GET.get("were") == str(int(workers_alive() > 0)):
        return HttpResponse(status=204)
    return render(request, "rollbacks/_workers_again.html", own_page(request, found(request, pk)))


@require_GET
def deeds(request: Request, pk: UUID) -> HttpResponse:
    """What the reader may do to the run, read again when something changed."""
    one = found_alone(request, pk)
    voted_on = one.state == "awaiting_approval"  # the bar of a phone has the ballot then
    context = own_page(request, found(request, pk)) if voted_on else own_deeds(request.person, one)
    return render(request, "rollbacks/_deeds_again.html", context)


@require_GET
def seen(request: Request, pk: UUID) -> HttpResponse:
    """What is seen from outside, and the time that is spent.

    Where the run has moved on meanwhile, the page's stream tells everything.
    """
    one = found(request, pk)
    if request.GET.get("state") != one.state:
        return HttpResponse(status=204)
    return render(request, "rollbacks/_seen_again.html", run_page.context(one))


@require_GET
def plan(request: Request, pk: UUID) -> HttpResponse:
    """The exact canonical bytes, as people approve them."""
    one = found_alone(request, pk)
    answer = HttpResponse(bytes(one.plan.canonical), content_type="application/json")
    answer["Content-Disposition"] = f'inline; filename="plan-{one.plan_hash[:12]}.json"'
    return answer


@require_GET
def rollback_log(request: Request) -> HttpResponse:
    """The rollback log, with a CSV and a JSON file of the same rows."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    rows = logged(within(Rollback.objects.visible_to(request.person), inside_of(request.person)))
    if request.GET.get("format") == "csv":
        return log_file(rows, taken_by=request.person)
    if request.GET.get("format") == "json":
        tell_taken("rollback-log.json", by=request.person)
        written = json.dumps(list(whole_log(rows)), ensure_ascii=False, indent=1)
        return HttpResponse(written, content_type="application/json")
    page = leaf(request, rows, order="-proposed_at", usual=50)
    return render(request, "rollbacks/log.html", {"rows": page.showing([(one, log_row(one)) for one in page])})
