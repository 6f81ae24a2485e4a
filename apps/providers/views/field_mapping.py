"""The page on which a connection's field mapping is previewed and saved."""

from __future__ import annotations

from collections.abc import Mapping

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.views.decorators.http import require_http_methods

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.models import Person
from apps.providers import permissions
from apps.providers.connections import field_mapping, lifecycle
from apps.providers.models import Connection
from apps.providers.views.connections import visible_connections
from apps.providers.views.forms import EditConnectionForm, call_with_form_errors
from apps.web.edits import INFRASTRUCTURE_LOCK, edit_lock
from apps.web.requests import Request

MAX_PREVIEWED_ALERTS = 10


class FieldMappingForm(EditConnectionForm):
    """A connection's mapping settings, and a sample body to try them on."""

    sample = forms.CharField(
        label="Sample body",
        required=False,
        help_text="Paste the JSON that the monitor sends. Leave it empty to use the last delivery.",
        widget=forms.Textarea({"rows": 5, "spellcheck": "false"}),
    )

    def __init__(self, connection: Connection, data: Mapping[str, object] | None = None) -> None:
        super().__init__(connection, data)
        self.connection = connection
        del self.fields["name"]
        self.order_fields(["sample"])

    @property
    def is_save_requested(self) -> bool:
        """Whether the form was submitted with the Save button instead of Preview."""
        return "save" in self.data

    def preview(self, by: Person) -> field_mapping.MappingPreview | None:
        """Preview the entered mapping. On failure, add the errors to the form and return None."""
        sample = self.cleaned_data["sample"].encode("utf-8", "replace") or None
        return call_with_form_errors(
            self, lambda: field_mapping.preview(self.connection, by=by, settings=self._get_settings(), sample=sample)
        )

    def save(self, by: Person) -> Connection | None:
        """Save the mapping. On failure, add the errors to the form and return None."""
        return call_with_form_errors(
            self, lambda: lifecycle.update(self.connection, by=by, settings=self._get_settings())
        )

    def _get_settings(self) -> dict[str, object]:
        return self.get_entered_values("settings", self.provider.settings)


@require_http_methods(["GET", "POST"])
def edit_field_mapping(request: Request, connection_id: str) -> HttpResponse:
    """Edit how a webhook's payload fields map to alerts.

    The Save button saves the mapping. Any other request previews it, using the sample payload entered in the form or
    else the last webhook delivery.
    """
    permissions.may_connect(request.person).raise_if_denied()
    updated_connection = None
    with edit_lock(request, INFRASTRUCTURE_LOCK):
        connection = get_object_or_404(visible_connections(request), pk=connection_id)
        field_mapping.require_field_mapping(connection)
        form = FieldMappingForm(connection, request.POST or None)
        if form.is_save_requested:
            require_recent_sign_in(request, next_url=request.path)
            updated_connection = form.save(request.person) if form.is_valid() else None
    if updated_connection:
        lifecycle.run_connection_check(updated_connection, by=request.person)  # rerun the connection's checks
        messages.success(request, "Field mapping saved. It applies to new deliveries.")
        return redirect("providers:connection", connection.pk)

    last_delivery = field_mapping.find_last_delivery(connection)
    preview = None
    if not form.is_save_requested and (last_delivery or form.is_bound):
        if not form.is_bound:  # on GET, submit the saved mapping, since only a bound form can show preview errors
            form = FieldMappingForm(connection, form.initial)
        preview = form.preview(request.person) if form.is_valid() else None

    has_own_sample = bool(form["sample"].value())
    context = {
        "connection": connection,
        "form": form,
        "preview": preview,
        "previewed_alerts": preview.result.alerts[:MAX_PREVIEWED_ALERTS] if preview else [],
        "last_delivery": None if has_own_sample else last_delivery,
    }
    status = 422 if request.POST and form.errors else 200
    return render(request, "providers/field_mapping.html", context, status=status)
