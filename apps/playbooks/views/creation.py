"""Creates a playbook from a name and a starting point, or from YAML."""

from __future__ import annotations

from django import forms
from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.core.forms import add_form_error
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.playbooks import permissions
from apps.playbooks.definition.effects import EffectKind
from apps.playbooks.definition.labelled_text import with_labels
from apps.playbooks.editor import drafts, starters, suggestions
from apps.playbooks.editor.new_steps import MANUAL_STEP, build_new_step, list_step_choices
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH
from apps.playbooks.yaml_text.problems import Problem
from apps.playbooks.yaml_text.writer import emit
from apps.web.pickers import get_picker
from apps.web.requests import Request


class StarterForm(forms.Form):
    """A new playbook's name, service and starting point."""

    name = forms.CharField(max_length=MAX_NAME_LENGTH, widget=forms.TextInput(attrs={"autofocus": True}))
    service = PickerField(empty="All services", required=False)
    starting_point = forms.ChoiceField(
        choices=[*((kind, starter.label) for kind, starter in starters.STARTERS.items()), (starters.BLANK, "Blank")],
        initial=EffectKind.RELEASE,
        widget=forms.RadioSelect,
        help_text="The steps use the service's connections. Without a suitable connection, they are manual.",
    )

    def __init__(self, data: QueryDict | None, *, person: Person) -> None:
        super().__init__(data)
        picker = get_picker("services", person)
        bind_pickers(self, service=picker)
        if len(services := picker.plain_choices or []) == 1:
            self.initial["service"] = services[0].value


class ManualStepForm(forms.Form):
    """A blank playbook's first step if it is manual. Unlike other steps, it does nothing until it has a name."""

    step_name = forms.CharField(
        max_length=MAX_NAME_LENGTH,
        widget=forms.TextInput(attrs={"autofocus": True}),
        help_text="What the responder must do. You can add instructions next.",
    )


class YamlForm(forms.Form):
    """A whole playbook as YAML."""

    content = forms.CharField(
        label="Playbook YAML", strip=False, widget=forms.Textarea(attrs={"class": "code", "spellcheck": "false"})
    )


@require_GET
def new_playbook(request: Request) -> HttpResponse:
    """Show the starting points or, if the query describes a blank playbook, ask for its first step."""
    permissions.may_edit(request.person).raise_if_denied()
    if request.GET.get("starting_point") != starters.BLANK:
        return _render_page(request)
    form = StarterForm(request.GET, person=request.person)
    if not form.is_valid():
        return _render_page(request, 422, form=form)
    return _render_first_step(request, form, ManualStepForm() if request.GET.get("step_type") == MANUAL_STEP else None)


@require_POST
def create_playbook(request: Request) -> HttpResponse:
    """Save the first draft of a new playbook and open it in the editor or, for a suggestion, for publishing."""
    permissions.may_edit(request.person).raise_if_denied()
    if "content" in request.POST:
        return _create_from_yaml(request, YamlForm(request.POST))
    form = StarterForm(request.POST, person=request.person)
    if not form.is_valid():
        return _render_page(request, 422, form=form)
    is_suggestion = "suggested" in request.POST
    starting_point, service = form.cleaned_data["starting_point"], form.cleaned_data["service"]
    if starting_point == starters.BLANK:
        return _create_blank(request, form)
    if is_suggestion and service:  # a colleague or an earlier click may have created the draft
        for suggestion in suggestions.list_suggestions(request.person, service=service):
            if suggestion.starting_point == starting_point and suggestion.draft:
                return redirect("playbooks:revision", suggestion.draft.playbook.slug, suggestion.draft.number)
    playbook = starters.build_playbook(**form.cleaned_data, person=request.person)
    try:
        draft = drafts.create(request.organisation, by=request.person, content=emit(playbook.fields))
    except ApplicationError as error:
        add_form_error(form, error)
        return _render_page(request, error.status, form=form)
    if playbook.lacks_connection:
        messages.info(request, "No connected provider has an action for this, so the draft starts with manual steps.")
    if starting_point == EffectKind.DATA and starters.lacks_restore_approver(request.organisation.pk):
        messages.warning(request, "No user can approve a restore yet. Give someone a role that can approve restores.")
    if is_suggestion:
        return redirect("playbooks:revision", draft.playbook.slug, draft.number)
    return redirect("playbooks:step", draft.playbook.slug, 1)


def _create_blank(request: Request, form: StarterForm) -> HttpResponse:
    """A playbook must have a step, so nothing is saved until the user has chosen the first one."""
    step_type = request.POST.get("step_type", "")
    if not step_type or (step_type == MANUAL_STEP and "step_name" not in request.POST):
        return redirect(reverse("playbooks:new", query={**_get_starter_values(form), "step_type": step_type}))
    step = build_new_step(step_type)
    step_form = ManualStepForm(request.POST) if step_type == MANUAL_STEP else None
    if step_form:
        if not step_form.is_valid():
            return _render_first_step(request, form, step_form, 422)
        step |= dict.fromkeys(("name", "manual"), step_form.cleaned_data["step_name"])
    fields = starters.build_base_fields(form.cleaned_data["name"], form.cleaned_data["service"], request.person)
    try:
        draft = drafts.create(request.organisation, by=request.person, content=emit({**fields, "steps": [step]}))
    except ApplicationError as error:
        step_problems = [problem for problem in error.extra.get("problems", ()) if problem["path"].startswith("steps")]
        if step_form and step_problems:
            step_form.add_error("step_name", with_labels(step_problems[0]["message"]))
            return _render_first_step(request, form, step_form, error.status)
        add_form_error(form, error)
        return _render_page(request, error.status, form=form)
    return redirect("playbooks:step", draft.playbook.slug, 1)


def _get_starter_values(form: StarterForm) -> dict[str, str]:
    name, service = form.cleaned_data["name"], form.cleaned_data["service"]
    return {"name": name, "service": service.slug if service else "", "starting_point": starters.BLANK}


def _render_first_step(
    request: Request, form: StarterForm, step_form: ManualStepForm | None, status: int = 200
) -> HttpResponse:
    context = {
        "starter_values": _get_starter_values(form),
        "picker_url": reverse("playbooks:new", query=_get_starter_values(form)),
        "step_form": step_form,
        "step_choices": [] if step_form else list_step_choices(request.organisation.pk),
    }
    return render(request, "playbooks/first_step.html", context, status=status)


def _create_from_yaml(request: Request, form: YamlForm) -> HttpResponse:
    if not form.is_valid():
        return _render_page(request, 422, yaml_form=form)
    try:
        draft = drafts.create(request.organisation, by=request.person, content=form.cleaned_data["content"])
    except ApplicationError as error:
        problems = [Problem(**problem) for problem in error.extra.get("problems", ())]
        form.add_error("content", "The playbook is invalid. Nothing was saved." if problems else error.message)
        return _render_page(request, error.status, yaml_form=form, problems=problems)
    return redirect("playbooks:draft", draft.playbook.slug)


def _render_page(request: Request, status: int = 200, **context: object) -> HttpResponse:
    empty_forms = {"form": StarterForm(None, person=request.person), "yaml_form": YamlForm()}
    return render(request, "playbooks/new.html", empty_forms | context, status=status)
