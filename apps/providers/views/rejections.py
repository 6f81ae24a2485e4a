"""The list of rejected webhook deliveries."""

from __future__ import annotations

from django import forms
from django.http import HttpResponse, QueryDict
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.accounts.models import Organisation
from apps.providers import permissions, registry
from apps.providers.connections.rejections import get_visible_rejections
from apps.providers.models import Connection, RejectionReason
from apps.web.requests import Request
from apps.web.rest_api import paginate_history


class RejectionFilterForm(forms.Form):
    """Filters for the list. Empty fields match everything."""

    connection = forms.ModelChoiceField(Connection.objects.none(), required=False, empty_label="All connections")
    reason = forms.ChoiceField(choices=[("", "All reasons"), *RejectionReason.choices], required=False)

    def __init__(self, data: QueryDict | None, *, organisation: Organisation) -> None:
        super().__init__(data)
        field = self.fields["connection"]
        assert isinstance(field, forms.ModelChoiceField)
        slugs = [provider.slug for provider in registry.list_providers() if provider.hook]
        field.queryset = Connection.objects.active_in(organisation).filter(provider__in=slugs)


@require_GET
def rejected_delivery_list(request: Request) -> HttpResponse:
    """List the rejected deliveries of all connections, newest first."""
    permissions.may_see(request.person).raise_if_denied()
    form = RejectionFilterForm(request.GET, organisation=request.organisation)
    rejections = get_visible_rejections(request.person)
    if not form.is_valid():
        rejections = rejections.none()
    if connection := form.cleaned_data.get("connection"):
        rejections = rejections.filter(connection=connection)
    if reason := form.cleaned_data.get("reason"):
        rejections = rejections.filter(reason=reason)
    context = {"form": form, "rejections": paginate_history(request, rejections, order="-last_received_at")}
    return render(request, "providers/rejected_deliveries.html", context, status=422 if form.errors else 200)
