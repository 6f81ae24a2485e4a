"""View for a dry run of a playbook revision against an environment, or against a past or open incident."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from django import forms
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.core.exceptions import NotFoundError
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.core.pickers.widgets import PickerWidget
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.playbooks import permissions
from apps.playbooks.definition import SEVERITIES, Definition
from apps.playbooks.editor import MAX_POSITION_DIGITS
from apps.playbooks.library import find_latest_draft, get_definition
from apps.playbooks.lifecycle import lint_revision
from apps.playbooks.lookups import get_revision_or_404
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.views import build_header_context
from apps.providers.permissions import may_query
from apps.rollbacks.advice import dry_run, last_dry_run
from apps.rollbacks.views.environment_selection import select_environment
from apps.rollbacks.views.input_fields import build_input_field, format_default, parse_input
from apps.rollbacks.views.proposal_pickers import Picker, attach_pickers, build_pickers, render_choices
from apps.web.pickers import get_picker
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


class DryRunForm(forms.Form):
    """The environment, severity, target and playbook inputs of a dry run. An incident replaces the first two."""

    environment = PickerField(label="Environment")
    severity = forms.ChoiceField(label="Severity", choices=[(severity, severity) for severity in SEVERITIES])
    target = forms.CharField(label="Target release", required=False, max_length=200)
    unlisted_target = forms.CharField(label="Version or commit", required=False, max_length=200)

    def __init__(self, query: QueryDict, definition: Definition, person: Person, *, has_incident: bool) -> None:
        """Bind the form to `query`, with defaults for the fields that it omits."""
        self.input_specs = definition.inputs
        self.query = data = query.copy()
        data.setdefault("severity", dry_run.DEFAULT_SEVERITY)
        for spec in self.input_specs:
            data.setdefault(f"input-{spec.name}", format_default(spec))
        if not has_incident and not query.get("environment"):
            likely_environments = dry_run.list_likely_environments(definition, person)[:1]
            if likely_environments:
                data["environment"] = str(likely_environments[0].pk)
        super().__init__(data, use_required_attribute=False)
        self.empty_target_label = "Default target" if definition.kind == "rollback" else "No release selected"
        for spec in self.input_specs:
            self.fields[f"input-{spec.name}"] = build_input_field(spec)
        bind_pickers(self, environment=get_picker("environments", person, SEE_INTERNAL))
        if has_incident:  # the incident supplies these
            del self.fields["environment"], self.fields["severity"]

    def clean(self) -> dict[str, Any]:
        """Accept missing inputs, which the dry run reports among its issues."""
        for spec in self.input_specs:
            name = f"input-{spec.name}"
            if self.has_error(name, "required"):
                del self.errors[name]
                self.cleaned_data[name] = ""
        return self.cleaned_data

    def offer_releases(self, person: Person, environment: Environment) -> None:
        """List the environment's releases as targets. Call this after validation, which determines the environment."""
        if self.data.get("target_environment") not in (None, str(environment.pk)):
            self.cleaned_data["target"] = ""  # it was selected from another environment's releases
        target = self.cleaned_data.get("target", "")
        picker = get_picker("releases", person, str(environment.pk))
        release = picker.resolve_instance(target)
        if "target" in self.errors or (target and not release):
            return  # keep the text, which the dry run resolves or reports
        widget = PickerWidget()
        widget.picker, widget.empty = picker, self.empty_target_label
        self.fields["target"].widget = widget
        self.query["target"] = str(release.pk) if release else ""

    def get_options(self) -> dict[str, Any]:
        """Return the target and inputs for `dry_run.simulate_playbook`. The form must be valid."""
        inputs = {spec.name: parse_input(spec, self.cleaned_data[f"input-{spec.name}"]) for spec in self.input_specs}
        return {"target": self.cleaned_data["unlisted_target"] or self.cleaned_data["target"], "inputs": inputs}

    @property
    def has_custom_inputs(self) -> bool:
        return any(self.query.get(f"input-{spec.name}") != format_default(spec) for spec in self.input_specs)


@require_http_methods(["GET", "POST"])
def dry_run_page(request: Request, slug: str) -> HttpResponse:
    """Simulate a playbook revision, for a selected incident or else for a selected environment and severity.

    The playbook's own provider queries need a POST, so that a link cannot run them.
    """
    person = request.person
    data = request.POST if request.method == "POST" else request.GET
    permissions.may_edit(person).raise_if_denied()
    playbook = get_or_404(Playbook.objects.select_related("organisation", "published"), request, slug=slug)
    revision = _get_revision(request, playbook)
    incidents = dry_run.list_recent_incidents(person)
    incident = next((recent for recent in incidents if str(recent.pk) == data.get("incident")), None)
    form = DryRunForm(data, get_definition(revision), person, has_incident=incident is not None)

    is_valid = form.is_valid()
    selection = None
    if incident:
        # An incident can affect several environments. `selection` has the chosen one, and links to the others.
        selection = select_environment(request, incident, request.path, incident=incident.pk, revision=revision.number)
    environment = selection.environment if selection else form.cleaned_data.get("environment")
    pickers = _build_pickers(request, revision, environment, incident) if environment else {}
    if "choices" in request.GET:
        return render_choices(request, pickers.get(request.GET["choices"]), incident.started_at if incident else None)

    if environment:
        form.offer_releases(person, environment)
    simulation = _simulate(request, form, revision, environment, incident) if is_valid and environment else None
    step = _get_open_step(request)
    if simulation and step and "repeat" in request.GET:  # “Run again” in the editor, which shows the result itself
        return redirect("playbooks:step", playbook.slug, step)

    # An incident supplies the environment. Otherwise the form preselects one, if any is available.
    has_environment = bool(incident or form.data.get("environment"))
    context = {
        **build_header_context(playbook, "dry_run", person),
        "error_count": len(lint_revision(revision).errors),
        "revision": revision,
        "options_form": form,
        "target_environment": environment,
        "input_fields": attach_pickers(form, pickers),
        "has_environments": has_environment,
        "incidents": incidents,
        "selected_incident": incident,
        "dry_run": simulation,
        "selection": selection,
        "open_step": step,
    }
    return render(request, "rollbacks/dry_run.html", context)


def _simulate(
    request: Request, form: DryRunForm, revision: Revision, environment: Environment, incident: Incident | None
) -> dry_run.DryRun:
    """Simulate the revision with the form's valid options, and keep the result for the user's editor."""
    person = request.person
    is_post = request.method == "POST"
    if incident:
        simulation = dry_run.simulate_playbook(
            revision, incident, by=person, environment=environment, runs_custom_reads=is_post, **form.get_options()
        )
    else:
        severity = form.cleaned_data["severity"]
        simulation = dry_run.simulate_in(
            revision, environment, by=person, severity=severity, runs_custom_reads=is_post, **form.get_options()
        )
    options = {
        "environment": environment.pk,
        "incident": incident and incident.pk,
        **{name: form.cleaned_data.get(name) for name in ("severity", "target", "unlisted_target")},
    }
    last_dry_run.save(
        simulation,
        revision.playbook,
        get_definition(revision),
        by=person,
        options=options,
        is_repeatable=not is_post and not form.has_custom_inputs,
    )
    return simulation


def _get_open_step(request: Request) -> int | None:
    """Return the position of the step in whose editor the dry run was started."""
    step = request.POST.get("step") or request.GET.get("step", "")
    return int(step) if step.isdecimal() and len(step) <= MAX_POSITION_DIGITS else None


def _build_pickers(
    request: Request, revision: Revision, environment: Environment, incident: Incident | None
) -> dict[str, Picker]:
    """Return the inputs' pickers. A draft can name any resource, so its lists need permission to query the provider."""
    query = {"revision": revision.number, "environment": environment.pk, "incident": incident.pk if incident else ""}
    pickers = build_pickers(request.person, environment, get_definition(revision), f"{request.path}?{urlencode(query)}")
    if revision.pk == revision.playbook.published_id:
        return pickers
    return {name: picker for name, picker in pickers.items() if may_query(request.person, picker.source.connection)}


def _get_revision(request: Request, playbook: Playbook) -> Revision:
    if number := request.GET.get("revision"):
        return get_revision_or_404(request, playbook.slug, number)
    revision = find_latest_draft(playbook) or playbook.published
    if revision is None:
        raise NotFoundError("This playbook has no revision to dry-run.")
    return revision
