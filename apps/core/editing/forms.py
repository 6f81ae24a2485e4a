"""The base of forms that save by merging, and what their pages show of a conflict. See also `autosave.js`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, QueryDict
from django.shortcuts import render

from apps.core.editing.merge import Side
from apps.core.exceptions import ApplicationError


@dataclass(frozen=True)
class ConflictRow:
    """A conflict as text. An empty value was removed, and an empty `author` is unknown."""

    key: str
    label: str
    local: str
    remote: str
    author: str
    is_own: bool = False  # the same user wrote both, in different windows


class ErrorRow(NamedTuple):
    """A form error, with the label and fragment ID of the place to correct it, if there is one."""

    message: str
    label: str = ""
    anchor: str = ""


class EditConflictError(ApplicationError):
    """Nothing was saved, because the user must first choose between their values and someone else's."""

    def __init__(self, conflicts: Sequence[ConflictRow], **extra: object) -> None:
        labels = "; ".join(conflict.label for conflict in conflicts)
        message = f"Changed while you were editing: {labels}. Nothing was saved."
        super().__init__(message, code="changed_meanwhile", **extra)
        self.conflicts = conflicts


class MergingForm(forms.Form):
    """A form that carries the version it was rendered from in `base`, and choices between conflicting values."""

    base = forms.CharField(required=False, strip=False, widget=forms.HiddenInput)
    conflicts: Sequence[ConflictRow] = ()

    @property
    def choices(self) -> dict[str, Side]:
        """The side that the user chose, by conflict key. Each is posted as `keep=<side>:<key>`."""
        posted = self.data.getlist("keep") if isinstance(self.data, QueryDict) else []
        pairs = (value.partition(":") for value in posted)
        return {key: Side(side) for side, _, key in pairs if side in (Side.LOCAL, Side.REMOTE)}

    @property
    def error_rows(self) -> list[ErrorRow]:
        rows = [ErrorRow(str(message)) for message in self.non_field_errors()]
        for field in self:
            rows += [ErrorRow(str(message), str(field.label), field.auto_id) for message in field.errors]
        return rows

    def set_base(self, base: str) -> None:
        """After a save, make the form's own input the base of its next changes.

        The merged result is not the base: the form does not show other people's changes, so it would revert them.
        """
        data = self.data.copy() if isinstance(self.data, QueryDict) else QueryDict(mutable=True)
        data["base"] = base
        self.data = data

    @property
    def http_status(self) -> int:
        """The HTTP status of a page that shows this form."""
        if self.conflicts:
            return 409
        return 422 if self.errors else 200


def is_autosave(request: HttpRequest) -> bool:
    return request.POST.get("operation") == "autosave"


def is_restore(request: HttpRequest) -> bool:
    """Return True if the browser posts the stored input of a `data-explicit-save` form, to show it without saving."""
    return request.POST.get("operation") == "restore"


def confirm_explicit_save(request: HttpRequest, message: str) -> None:
    """Show a success message that also makes the browser drop its copy of a `data-explicit-save` form's input."""
    messages.success(request, message, extra_tags="saved")


def render_autosave(request: HttpRequest, form: MergingForm, *, url: str, is_outdated: bool) -> HttpResponse:
    """Respond to an autosave with the form's state. `url` is the page that now shows what the form edits.

    `is_outdated` is True if the stored version has other people's changes, which the form does not show.
    """
    context = {"form": form, "page_url": url, "is_outdated": is_outdated}
    return render(request, "parts/_autosave.html", context, status=form.http_status)
