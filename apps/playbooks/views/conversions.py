"""Views to convert a manual step to an action, and to undo that. They work without JavaScript."""

from __future__ import annotations

from dataclasses import asdict

from django import forms
from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from apps.approvals.permissions import get_role_names
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.playbooks import library
from apps.playbooks.definition.playbook import Definition, HumanStep
from apps.playbooks.editor import conversion, conversion_choices
from apps.playbooks.editor.conversion import Conversion
from apps.playbooks.editor.draft_form import read_base
from apps.playbooks.editor.new_steps import list_connections
from apps.playbooks.editor.step_outline import build_outline
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from apps.playbooks.views import presenters
from apps.playbooks.views.playbooks import get_editable_playbook
from apps.web.requests import Request
from rollback_portal.stored_json import parse_stored

SESSION_KEY = "converted_step"


class ConversionForm(forms.Form):
    """The replacement's key, the new step's name, and the positions to absorb."""

    action = forms.CharField(required=False)
    name = forms.CharField(
        label="Step name", required=False, max_length=MAX_NAME_LENGTH, help_text="Defaults to the action's name."
    )

    def __init__(self, data: QueryDict, step_count: int) -> None:
        super().__init__(data)
        self.accepted_keys = data.getlist("confirm")  # the automated actions whose risk the author has accepted
        # The positions of adjacent manual steps that the action replaces too.
        self.fields["absorb"] = forms.TypedMultipleChoiceField(
            required=False, coerce=int, choices=[(position, position) for position in range(1, step_count + 1)]
        )


@require_http_methods(["GET", "POST"])
def convert_step(request: Request, slug: str, position: int) -> HttpResponse:
    """Show the actions that can replace a manual step. A POST converts the step and opens the new one."""
    playbook = get_editable_playbook(request, slug)
    content = read_base(playbook, request.POST)
    data = request.POST if request.method == "POST" else request.GET
    form = ConversionForm(data, step_count=len(parse(content).steps))
    try:
        if request.method == "GET":
            return _render_picker(request, playbook, content, position, form)
        input_error = None
        if form.is_valid():
            try:
                return _convert(request, playbook, content, position, form)
            except InvalidInputError as error:
                input_error = error
        return _render_picker(request, playbook, content, position, form, input_error, status=422)
    except ApplicationError as error:  # rendering the picker can fail too, for example if the step is not manual
        return redirect_with_error(request, slug, error)


@require_POST
def undo_conversion(request: Request, slug: str) -> HttpResponse:
    """Undo the user's most recent conversion in this draft."""
    playbook = get_editable_playbook(request, slug)
    latest = _find_latest_conversion(request, playbook)
    if latest is None:
        return redirect_with_error(request, slug, ApplicationError("There is no recent conversion to undo."))
    try:
        position = conversion.undo(playbook, latest, by=request.person)
    except ApplicationError as error:
        return redirect_with_error(request, slug, error)
    del request.session[SESSION_KEY]
    messages.success(request, f"“{latest.original_name}” is a manual step again.")
    return redirect("playbooks:step", slug, position)


def build_conversion_context(
    request: Request, playbook: Playbook, definition: Definition, position: int
) -> dict[str, object]:
    """Return each step with the actions that could automate it, and how to undo a conversion at `position`."""
    steps = definition.steps
    outline = build_outline(definition, playbook.organisation_id)
    offers = [
        conversion_choices.list_offers(step, conversion_choices.get_surroundings(steps, number))
        if isinstance(step, HumanStep)
        else []
        for number, step in enumerate(steps, start=1)
    ]
    context: dict[str, object] = {
        "listed_steps": list(zip(outline, offers, strict=True)),
        "step_type": outline[position - 1].type,
        "offers": offers[position - 1],
        "is_manual": isinstance(steps[position - 1], HumanStep),
    }
    last_conversion = _find_latest_conversion(request, playbook)
    if last_conversion and position in last_conversion.find_positions(steps):
        context["conversion"] = last_conversion
        context["original_instructions"] = presenters.format_template(last_conversion.original_instructions)
    return context


def _convert(request: Request, playbook: Playbook, base: str, position: int, form: ConversionForm) -> HttpResponse:
    """Replace a manual step with the selected action, and store the conversion in the session for undo."""
    converted = conversion.convert(
        playbook,
        position,
        form.cleaned_data["action"],
        by=request.person,
        base=base,
        absorb=form.cleaned_data["absorb"],  # positions of adjacent manual steps to replace too
        name=form.cleaned_data["name"],
        accepted_keys=form.accepted_keys,  # the actions whose risk the author has accepted
    )
    request.session[SESSION_KEY] = {"draft": _get_draft_id(playbook), "conversion": asdict(converted)}
    return redirect("playbooks:step", playbook.slug, converted.action_position)


def _find_latest_conversion(request: Request, playbook: Playbook) -> Conversion | None:
    stored = request.session.get(SESSION_KEY)
    if not stored or stored["draft"] != _get_draft_id(playbook):
        return None
    return parse_stored(Conversion, stored["conversion"])


def _get_draft_id(playbook: Playbook) -> str:
    draft = library.find_latest_draft(playbook)
    return str(draft.pk) if draft else ""


def redirect_with_error(request: Request, slug: str, error: ApplicationError) -> HttpResponse:
    """Flash the error and open the first step. Permission and not-found errors are raised instead."""
    if error.status in (403, 404):
        raise error
    messages.error(request, error.message)
    return redirect("playbooks:step", slug, 1)


def _render_picker(
    request: Request,
    playbook: Playbook,
    content: str,
    position: int,
    form: ConversionForm,
    error: ApplicationError | None = None,
    status: int = 200,
) -> HttpResponse:
    """Render the page for choosing the automated action that replaces the manual step at `position`."""
    definition = parse(content)
    steps = definition.steps
    step = conversion.get_manual_step(steps, position)
    nearby_steps = conversion_choices.get_surroundings(steps, position)
    action_groups = conversion_choices.list_groups(step, list_connections(playbook.organisation_id), nearby_steps)
    step_rows = presenters.build_step_rows(definition, get_role_names(playbook.organisation_id))
    # The action can also replace ("absorb") adjacent manual steps.
    replaceable_positions = {position, *conversion.list_absorbable(steps, position)}
    context = {
        "playbook": playbook,
        "form": form,
        "error": error,
        "position": position,
        "base": content,
        "groups": action_groups,
        "selected_key": form["action"].value(),
        "accepted_keys": form.accepted_keys if request.method == "POST" else [],  # a link cannot accept a risk
        "replaced_steps": [row for row in step_rows if row.position in replaceable_positions],
        "absorbed": form["absorb"].value() or [],
    }
    return render(request, "playbooks/convert_step.html", context, status=status)
