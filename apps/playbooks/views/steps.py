"""Views to edit a draft's steps and their order. Every action works without JavaScript."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps

from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods, require_POST

from apps.core.exceptions import ApplicationError
from apps.playbooks.editor import drafts, step_actions
from apps.playbooks.editor.availability import find_unavailable_uses
from apps.playbooks.editor.draft_form import read_base
from apps.playbooks.editor.new_steps import list_step_choices
from apps.playbooks.editor.removals import Removal
from apps.playbooks.editor.step_actions import StepChange
from apps.playbooks.editor.step_form import StepForm
from apps.playbooks.models import Playbook
from apps.playbooks.views.conversions import build_conversion_context, redirect_with_error
from apps.playbooks.views.editing import handle_form, render_editor
from apps.playbooks.views.playbooks import get_editable_playbook
from apps.playbooks.views.undo import find_removal, record_removal
from apps.web.requests import Request


def _flash_errors(view: Callable[..., HttpResponse]) -> Callable[..., HttpResponse]:
    @wraps(view)
    def wrapper(request: Request, slug: str, **kwargs: int) -> HttpResponse:
        try:
            return view(request, slug, **kwargs)
        except ApplicationError as error:
            return redirect_with_error(request, slug, error)

    return wrapper


@require_http_methods(["GET", "POST"])
def edit_step(request: Request, slug: str, position: int) -> HttpResponse:
    form = StepForm(get_editable_playbook(request, slug), position, request.POST or None)
    form.fields["name"].widget.attrs["autofocus"] = "added" in request.GET
    return handle_form(request, form, lambda: _render_step(request, form))


@require_POST
@_flash_errors
def add_step(request: Request, slug: str) -> HttpResponse:
    """Save the open step, then append a step to the draft as it is now, and open that one."""
    playbook = get_editable_playbook(request, slug)
    step_type = request.POST.get("step_type") or request.GET.get("step_type", "")
    form = _get_open_step(request, playbook)
    if form and not form.save(by=request.person):
        return _render_step(request, form, f"{request.path}?step_type={step_type}")
    return _change_draft(request, playbook, lambda content: step_actions.add(content, step_type), "?added=1")


@require_POST
@_flash_errors
def move_step(request: Request, slug: str, position: int) -> HttpResponse:
    """Move a step up, down or to a position, and return the focus to the button that was pressed."""
    destination = request.POST.get("destination") or request.GET.get("destination", "")
    query = f"?pressed={'down' if destination == 'down' else 'up'}"
    return _change_shown_steps(request, slug, lambda content: step_actions.move(content, position, destination), query)


@require_POST
@_flash_errors
def duplicate_step(request: Request, slug: str, position: int) -> HttpResponse:
    return _change_shown_steps(request, slug, lambda content: step_actions.duplicate(content, position))


@require_POST
@_flash_errors
def remove_step(request: Request, slug: str, position: int) -> HttpResponse:
    removals: list[Removal] = []

    def remove(content: str) -> StepChange:
        name = str(step_actions.get_step(content, position)["name"])
        change = step_actions.remove(content, position)
        removals.append(Removal(name, content, change.content, position=position))
        return change

    response = _change_shown_steps(request, slug, remove, skips_invalid_input=True)
    if response.status_code == 302:
        record_removal(request, get_editable_playbook(request, slug), removals[0])
    return response


def _get_open_step(request: Request, playbook: Playbook) -> StepForm | None:
    """Return the step form that was submitted along with an action, if any."""
    position = request.POST.get("position", "")
    is_valid = position.isdecimal() and len(position) <= step_actions.MAX_POSITION_DIGITS
    return StepForm(playbook, int(position), request.POST) if is_valid else None


def _change_shown_steps(
    request: Request, slug: str, action: Callable[[str], StepChange], query: str = "", skips_invalid_input: bool = False
) -> HttpResponse:
    """Run `action` on the steps as the page showed them, after the open step's input, and merge both into the draft."""
    playbook = get_editable_playbook(request, slug)
    form = _get_open_step(request, playbook)
    if form is None or (skips_invalid_input and not form.has_valid_input()):
        return _change_draft(request, playbook, action, query, uses_posted_base=True)
    changes: list[StepChange] = []

    def change(content: str) -> str:
        changes.append(action(content))
        return changes[0].content

    if not form.save(by=request.person, change=change):
        return _render_step(request, form, request.get_full_path())
    return redirect(form.get_url(changes[0].position) + query)


def _change_draft(
    request: Request,
    playbook: Playbook,
    action: Callable[[str], StepChange],
    query: str = "",
    uses_posted_base: bool = False,
) -> HttpResponse:
    base = read_base(playbook, request.POST if uses_posted_base else None)
    content, position = action(base)
    saved = drafts.save(playbook, by=request.person, base=base, content=content)
    return redirect(step_actions.get_step_url(playbook.slug, content, position, saved) + query)


def _render_step(request: Request, form: StepForm, retry_url: str = "") -> HttpResponse:
    """Render the step with the list that it was edited in. A choice in a conflict is posted to `retry_url`."""
    playbook = form.playbook
    context = {
        "retry_url": retry_url,
        "step_choices": list_step_choices(playbook.organisation_id),
        "unavailable_uses": find_unavailable_uses(form.definition, request.person),
        "removal": find_removal(request, playbook),
        "move_direction": request.GET.get("pressed", ""),  # the move button to refocus: "up" or "down"
        **build_conversion_context(request, playbook, form.definition, form.position),
    }
    return render_editor(request, "playbooks/step.html", form, "steps", context)
