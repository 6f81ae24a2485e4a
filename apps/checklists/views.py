"""Checklist views: one-click check-off, and the item page with notes, evidence and history."""

from __future__ import annotations

from uuid import UUID

from django import forms
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import filter_visible_to, may
from apps.checklists import lifecycle
from apps.checklists.models import Item
from apps.checklists.permissions import may_check_off
from apps.checklists.states import DONE, NOT_APPLICABLE, OPEN, UNDONE
from apps.core.editing.edit_form import EditForm
from apps.core.exceptions import NotFoundError
from apps.core.forms import capture_form_errors
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.incidents.views import get_incident_to_edit, render_incident_page
from apps.people.sign_in import get_next_url
from apps.web.edits import with_edit_lock
from apps.web.pickers import get_picker
from apps.web.requests import Request

RESULT_CHOICES = ((DONE, "Done"), (NOT_APPLICABLE, "Not applicable"), (UNDONE, "Reopen"))


class ItemResultForm(EditForm):
    """The result for an item, with an optional note and evidence."""

    field_dependencies = {"note": "result", "evidence": "result"}

    result = forms.ChoiceField(label="Result", choices=RESULT_CHOICES, widget=forms.RadioSelect, initial=DONE)
    note = forms.CharField(label="Note", required=False, max_length=4000, widget=forms.Textarea(attrs={"rows": 2}))
    evidence = forms.CharField(
        label="Evidence",
        required=False,
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="A URL, metrics or other supporting details.",
    )

    def __init__(self, item: Item, data: QueryDict | None = None) -> None:
        super().__init__(data, initial={"result": item.state})
        if item.state == OPEN:  # the field still accepts it, from a page that was loaded while the item was closed
            self.fields["result"].widget.choices = [choice for choice in RESULT_CHOICES if choice[0] != UNDONE]


class CheckOffForm(forms.Form):
    """The button that was pressed. Its value is `<item id>:<result>`."""

    completion = forms.CharField()


class AssignTaskForm(forms.Form):
    owner = PickerField(label="Assignee", empty="Assign to…")
    text = forms.CharField(
        label="Task",
        max_length=lifecycle.MAX_ITEM_LENGTH,
        widget=forms.TextInput({"placeholder": "Add a task", "autocomplete": "off"}),
    )

    def __init__(
        self, data: QueryDict | None = None, *, person: Person, incident_id: UUID, owner: Person | None = None
    ) -> None:
        super().__init__(data, initial={"owner": owner.pk if owner else None}, auto_id="task_%s")
        bind_pickers(self, owner=get_picker("task-owners", person, incident_id))


@require_http_methods(["GET", "POST"])
def assign_task(request: Request, pk: UUID) -> HttpResponse:
    """Assign a task from the incident's page or, without JavaScript, on a page of its own."""
    is_inline = "HX-Request" in request.headers
    incident = get_incident_to_edit(request, pk)
    form = AssignTaskForm(
        request.POST if request.method == "POST" else None, person=request.person, incident_id=incident.pk
    )
    if form.is_valid():
        with capture_form_errors(form):
            item = lifecycle.assign_task(incident, by=request.person, **form.cleaned_data)
            if not is_inline:
                return redirect(item)
            form = AssignTaskForm(
                person=request.person, incident_id=incident.pk, owner=item.owner
            )  # the stream shows the new task
    template = "checklists/_task_form.html" if is_inline else "incidents/action_form.html"
    return render_incident_page(request, template, incident, {"form": form, "action_label": "Assign task"})


@require_GET
def item_detail(request: Request, pk: UUID) -> HttpResponse:
    """Show an item with its completion history."""
    item = _get_item_or_404(request, pk)
    form = ItemResultForm(item)
    return render(request, "checklists/item.html", _build_item_context(request, item, form))


@require_POST
def check_off_item(request: Request) -> HttpResponse:
    """Set a checklist item's result from the clicked button, whose value is `<item id>:<result>`."""
    form = CheckOffForm(request.POST)
    if not form.is_valid():
        raise NotFoundError("Checklist item not found.")
    item_id, _, result = form.cleaned_data["completion"].partition(":")
    item = _get_item_or_404(request, item_id)
    lifecycle.set_item_result(item, by=request.person, result=result)
    if request.headers.get("HX-Request"):
        return HttpResponse(status=204, headers={"HX-Trigger": "portal:changed"})  # the page's lists reload themselves
    if "next" in request.POST:
        return redirect(f"{get_next_url(request)}#item-{item.pk}")
    return redirect(item)


@require_POST
@with_edit_lock
def check_off_item_with_note(request: Request, pk: UUID) -> HttpResponse:
    """Set an item's result with a note and evidence."""
    item = _get_item_or_404(request, pk)
    form = ItemResultForm(item, request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            lifecycle.set_item_result(item, by=request.person, **form.cleaned_data)
            return redirect(item)
    return render(request, "checklists/item.html", _build_item_context(request, item, form), status=422)


def _get_item_or_404(request: Request, item_id: UUID | str) -> Item:
    try:
        pk = UUID(str(item_id))
    except ValueError:
        raise NotFoundError("Checklist item not found.")
    items = Item.objects.select_related("checklist__incident__service").prefetch_related("completions__person")
    item = filter_visible_to(items.filter(pk=pk), request.person).first()
    if item is None:
        raise NotFoundError("Checklist item not found.")
    may(request.person, SEE_INTERNAL, item).raise_if_denied()
    return item


def _build_item_context(request: Request, item: Item, form: ItemResultForm) -> dict[str, object]:
    incident = item.checklist.incident
    return {
        "item": item,
        "incident": incident,
        "form": form,
        "may_check_off": may_check_off(request.person, item),
    }
