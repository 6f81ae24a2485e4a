"""Views for the overview, the declaration form and the incident page."""

from __future__ import annotations

from urllib.parse import urlencode
from uuid import UUID

from django import forms
from django.http import HttpResponse, StreamingHttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may_in_any_scope
from apps.core.exceptions import InvalidInputError
from apps.core.forms import add_form_error
from apps.core.list_pages import search_list
from apps.core.local_times import show_dst_notes
from apps.dashboard import feed, incident_page, overview
from apps.dashboard.situation import Situation
from apps.deployments.models import Service
from apps.deployments.permissions import may_propose_somewhere, may_see_service_releases
from apps.getting_started.stages import get_setup_hint
from apps.incidents import lifecycle
from apps.incidents.impact import ImpactChange, copy_for_viewer
from apps.incidents.models import Incident
from apps.incidents.permissions import can_see_internal, may_declare
from apps.incidents.timeline import overview_stream, page_stream, poll_incident, poll_overview
from apps.incidents.views import DeclareForm, get_incident_or_404, get_internal_incident
from apps.paging.declaration import build_paging_option, page_if_selected
from apps.people.audit_log import may_read_audit_log
from apps.rollbacks.advice import get_declaration_context
from apps.status_pages.views import render_stakeholder_home
from apps.timeline.live import get_latest_seq
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


class DeclarationTriageForm(forms.Form):
    """The triage answers on the declaration form, and the button that evaluates them."""

    suggest_severity = forms.BooleanField(required=False)
    wrong = forms.CharField(required=False)
    percent = forms.CharField(required=False)

    def build_query(self) -> str:
        """Return a query string that passes the triage answers to the incident page, so they are not asked again."""
        # The questions are what is wrong, and what percentage is affected.
        answers = {name: self[name].value() for name in ("wrong", "percent") if self[name].value()}
        if not answers:
            return ""
        params = {"wrong": "", **answers}  # that page recognises a submitted form by the presence of "wrong"
        return f"?{urlencode(params)}"


@require_GET
def home(request: Request) -> HttpResponse:
    """Show the overview to internal viewers, and the current status to everyone else."""
    if not can_see_internal(request.person):
        return render_stakeholder_home(request)
    cursor = get_latest_seq(request.organisation.pk)  # live updates start after this event
    context = {
        "overview": overview.Overview(request.organisation.pk, get_internal_visibility(request.person)),
        "cursor": cursor,
        "setup_hint": get_setup_hint(request.person),
        "may_propose": may_propose_somewhere(request.person),
    }
    return render(request, "dashboard/overview.html", context)


@require_GET
def all_environments(request: Request) -> HttpResponse:
    """List every environment in the overview's order."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    dashboard = overview.Overview(request.organisation.pk, get_internal_visibility(request.person))
    page = search_list(request, dashboard.ranked_environments, singular="environment", plural="environments")
    context = {
        "environments": page.with_rows(dashboard.load_rows(page.rows)),
        "may_propose": may_propose_somewhere(request.person),
    }
    return render(request, "dashboard/environments.html", context)


@require_GET
def home_stream(request: Request) -> StreamingHttpResponse:
    return overview_stream(request, "now")


@require_GET
def home_poll(request: Request) -> HttpResponse:
    """Polling fallback for `home_stream`."""
    return poll_overview(request, "now")


@require_GET
def pending_actions(request: Request) -> HttpResponse:
    """Render only the fragment with the items that await the viewer."""
    context = {"overview": overview.Overview(request.organisation.pk, get_internal_visibility(request.person))}
    return render(request, "dashboard/_inbox.html", context)


@require_http_methods(["GET", "POST"])
def new_incident(request: Request) -> HttpResponse:
    may_declare(request.person).raise_if_denied()
    triage_form = DeclarationTriageForm(request.POST)
    form = _build_declare_form(request, is_triage_request=triage_form["suggest_severity"].value())
    if form.is_valid():
        try:
            incident = _declare_incident(request, form)
        except InvalidInputError as error:
            add_form_error(form, error)
        else:
            page_if_selected(request, incident)
            show_dst_notes(request, form)
            return redirect(f"{incident.get_absolute_url()}{triage_form.build_query()}")
    context = {
        "form": form,
        "triage": get_declaration_context(request.person, request.POST),
        "paging": build_paging_option(request.person, form, request.POST),
    }
    return render(request, "incidents/new.html", context, status=422 if form.errors else 200)


def _build_declare_form(request: Request, *, is_triage_request: bool) -> DeclareForm:
    """Return the declaration form, which is bound only if the user submitted the declaration."""
    environment_id = request.GET.get("environment") or request.POST.get("environment")
    if is_triage_request:  # the user only requested a severity suggestion, so redisplay the input without validation
        form = DeclareForm(None, person=request.person, environment_id=environment_id)
        multi_select_fields = ("parts", "additional_environments")  # `dict()` would keep only their last values
        list_values = {name: request.POST.getlist(name) for name in multi_select_fields}
        form.initial = {**request.POST.dict(), **list_values}
        return form

    form = DeclareForm(request.POST or None, person=request.person, environment_id=environment_id)
    if request.method == "GET":
        # A link can prefill these fields.
        form.initial.update({name: request.GET[name] for name in ("title", "summary") if name in request.GET})
    return form


def _declare_incident(request: Request, form: DeclareForm) -> Incident:
    """Declare the incident described by a valid form. Raises InvalidInputError."""
    fields = form.cleaned_data
    fields["components"] = fields.pop("parts")  # the form's name for the affected components
    environment = fields.pop("environment")
    additional_environments = fields.pop("additional_environments")
    impact = fields.pop("impact")
    if impact or additional_environments:
        affected_environments = [environment, *additional_environments]
        fields["environments"] = [ImpactChange(selected, impact) for selected in affected_environments]
    return lifecycle.declare_once(
        request.organisation, by=request.person, service=environment.service, environment=environment, **fields
    )


@require_GET
def incident_detail(request: Request, pk: UUID) -> HttpResponse:
    """Show an incident. Viewers without internal access are redirected to its status page."""
    incident = get_incident_or_404(request, pk)
    if not can_see_internal(request.person, incident):
        return redirect(incident.status_url)
    incident = copy_for_viewer(incident, get_internal_visibility(request.person))
    cursor = get_latest_seq(request.organisation.pk)  # live updates start after this event
    situation = Situation(incident, request.person, DeclarationTriageForm(request.GET).build_query())
    context = {
        **incident_page.build_viewer_context(situation, request, include_details="details" in request.GET),
        "feed": feed.build_feed(situation, feed.get_events(situation)),
        "oldest_first": request.GET.get("order") == "oldest",
        "lazy_tabs": incident_page.LAZY_TABS,
        "tab": _get_tab(request),
        "cursor": cursor,
    }
    return render(request, "incidents/incident.html", context)


@require_GET
def incident_stream(request: Request, pk: UUID) -> StreamingHttpResponse:
    return page_stream(request, _get_topic_name(request), get_internal_incident(request, pk, allow_merged=True))


@require_GET
def incident_poll(request: Request, pk: UUID) -> HttpResponse:
    """Polling fallback for `incident_stream`."""
    return poll_incident(request, _get_topic_name(request), get_internal_incident(request, pk, allow_merged=True))


@require_GET
def viewer_fragments(request: Request, pk: UUID) -> HttpResponse:
    """Render the parts of the incident page that depend on the viewer, for a live update."""
    incident = get_internal_incident(request, pk, allow_merged=True)
    if incident.merged_into_id:
        return HttpResponse(status=204)  # the stream announces the merge
    situation = Situation(incident, request.person)
    context = incident_page.build_viewer_context(situation, request, include_details=True)
    # A run's panel updates itself, so replace it only if another run takes its place.
    displayed_panel_key = request.GET.get("decision")
    context["has_new_decision"] = displayed_panel_key != situation.decision_key
    return render(request, "incidents/_viewer_partials.html", context)


@require_GET
def chart_fragment(request: Request, pk: UUID) -> HttpResponse:
    """Render the chart, and the other fragments that change with each reading."""
    incident = get_internal_incident(request, pk, allow_merged=True)
    if incident.merged_into_id:
        return HttpResponse(status=204)
    return render(request, "incidents/_chart_partials.html", {"situation": Situation(incident), "incident": incident})


@require_GET
def tab_fragment(request: Request, pk: UUID) -> HttpResponse:
    """Render the contents of the tab named by `?tab=`."""
    situation = Situation(get_internal_incident(request, pk))
    context = incident_page.build_tab_context(situation, request)
    return render(request, "incidents/_tab.html", {**context, "tab": _get_tab(request)})


@require_GET
def follow_up_list(request: Request, pk: UUID) -> HttpResponse:
    """List an incident's follow-ups, with the actions that export its evidence and close it."""
    incident = get_internal_incident(request, pk)
    context = incident_page.build_tab_context(Situation(incident), request)
    context["may_read_audit_log"] = may_read_audit_log(request)
    return render(request, "incidents/follow_ups.html", context)


@require_GET
def service_state(request: Request, slug: str) -> HttpResponse:
    """Render the service page's state panel, for a live update."""
    service = get_or_404(Service, request, slug__or_former=slug)
    may_see_service_releases(request.person, service).raise_if_denied()
    return render(request, "deployments/_service_state.html", {"service": service})


def _get_tab(request: Request) -> str:
    tab = request.GET.get("tab", "")
    return tab if tab in incident_page.LAZY_TABS else "timeline"


def _get_topic_name(request: Request) -> str:
    return "incident-oldest-first" if request.GET.get("order") == "oldest" else "incident"
